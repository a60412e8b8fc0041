//! What streams keep between their attempts.

use std::net::IpAddr;

use recoup_model::cluster::observation::Failure;

use super::{declared::DeclaredStreams, delivery::KeptWatches, substitutes::Substitutes};
use crate::kubernetes::{client::api::Server, state::KubernetesCluster};

/// The state of a cluster's streams.
#[derive(Default)]
pub struct ObserverState {
    /// The endpoint and the slot of the last acknowledged write.
    pub last_write: std::sync::Mutex<Option<(recoup_model::cluster::observation::Endpoint, u64)>>,
    pub(crate) declared: DeclaredStreams,
    /// For `recoup observe`: the user's namespace, which it reads and writes as a guest. Experiments use the objects of
    /// their fixture.
    pub guest_of: Option<String>,
    /// None unless nodes may be replaced while recoup's workload is observed.
    pub substitutes: Option<Substitutes>,
    pub(super) watches: KeptWatches,
}

impl KubernetesCluster {
    /// The API server that the attempt of this number asks about a state. Experiments break single servers, so they ask
    /// all in turn; a guest may reach only its kubeconfig's address for long.
    pub(super) fn reader(&self, number: u64) -> &Server {
        if self.observer.guest_of.is_some() { &self.api.lb } else { self.api.in_turn(number) }
    }

    /// The address of the prober that sends a node's requests.
    pub(super) fn prober_of(&self, node: &str) -> Result<IpAddr, Failure> {
        let substitute = self.observer.substitutes.as_ref().and_then(|all| all.of(node));
        substitute.map_or_else(|| self.node(node).map(|node| node.address), Ok)
    }
}
