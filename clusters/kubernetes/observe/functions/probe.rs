//! What the test of a function implements, and what it may use.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use recoup_model::cluster::{
    accepted_risks::AcceptedRisk, discovery::Discovery, function::ClusterFunction, observation::FailureClass,
    topology::NodeRole,
};

use super::{
    any_server::{AnyServer, AttemptApi},
    client_pods::ClientPods,
    pod_feed::PodFeed,
    prelude::*,
    trial::gap,
};
use crate::{Attempt, Poll, kubernetes::client::lists::retried};

/// How long a function may fail before its first success.
pub(super) const FIRST_SUCCESS: Duration = Duration::from_secs(20);
/// The maximum number of objects of one function to which recoup sends requests.
pub(super) const MAX_OBJECTS: usize = 20;

/// The test of one function during one experiment.
#[async_trait]
pub(super) trait Probe: Send + Sync {
    /// The RBAC permissions that the test needs in addition to those of every plan.
    fn permissions() -> &'static [Permission]
    where
        Self: Sized;

    /// Finds out whether the cluster offers the function, and prepares the attempts.
    async fn open(opening: &mut Opening<'_>) -> Result<Self, Unopened>
    where
        Self: Sized;

    /// Makes one attempt to use the function.
    async fn attempt(&self, tester: &Tester<'_>) -> Result<Observed, Failure>;

    /// The query with which the sender pod of a node makes the attempts by itself.
    fn query(&self, _cluster: &KubernetesCluster, _node: &str) -> Result<String, Failure> {
        Err(observer("a sender pod cannot test this function by itself"))
    }

    /// Removes what the attempts have left behind. Describes what may remain.
    async fn release(&self, _server: &Server) -> Vec<String> {
        Vec::new()
    }
}

/// Why a function is not tested.
pub(super) enum Unopened {
    /// The cluster does not offer the function, because it has none of this.
    Absent(&'static str),
    Unmeasurable(Failure),
    /// recoup could not list what the cluster offers.
    Unread(Failure),
}

impl From<Failure> for Unopened {
    fn from(failure: Failure) -> Unopened {
        Unopened::Unmeasurable(failure)
    }
}

/// Retries a list of what the cluster offers.
pub(super) async fn discover<T, F: Future<Output = Result<T, Failure>>>(
    list: impl FnMut() -> F,
) -> Result<T, Unopened> {
    retried(list).await.map_err(Unopened::Unread)
}

/// What a probe may use while it opens.
pub(super) struct Opening<'a> {
    pub cluster: &'a KubernetesCluster,
    pub function: ClusterFunction,
    pub servers: &'a Arc<AnyServer>,
    /// Set if requests come from client pods instead of the host network.
    pub clients: Option<&'a ClientPods>,
    pub accepted: &'a [AcceptedRisk],
    /// The node that the experiment takes away, if it is known.
    pub target: Option<&'a str>,
    pub found: Discovery,
    /// The first probe that needs the feed opens it for all.
    pub feed: Option<Result<Arc<PodFeed>, Failure>>,
}

impl Opening<'_> {
    /// The pods and workloads of the cluster.
    pub async fn feed(&mut self) -> Result<Arc<PodFeed>, Unopened> {
        let feed: Result<Arc<PodFeed>, Failure> = match self.feed.take() {
            Some(known) => known,
            None => PodFeed::open(&self.cluster.api).await.map(Arc::new),
        };
        self.feed.insert(feed).clone().map_err(Unopened::Unread)
    }

    /// Adds a stream for an object.
    pub fn offer(&mut self, object: &str) {
        self.found.offerings.push((self.function, object.to_owned()));
    }

    /// Reports that an object is not tested.
    pub fn skip(&mut self, object: &str, failure: &Failure) {
        self.found.gaps.push(gap(self.function, Some(object), failure));
    }

    /// Returns the probe once it works. A firewall or missing RBAC permissions may prevent that even without a fault.
    pub async fn await_first_success<P: Probe>(&self, probe: P) -> Result<P, Unopened> {
        let Opening { cluster, servers, clients, .. } = *self;
        let node =
            cluster.fingerprint.with_role(NodeRole::Worker).next().or(cluster.fingerprint.nodes.first());
        let subject: &str = &node.ok_or_else(|| observer("the API lists no nodes"))?.name;
        let attempt = Attempt { number: 0, timeout: Duration::from_secs(2) };
        let once = || async {
            probe.attempt(&Tester { cluster, api: servers.attempt(attempt), clients, subject, attempt }).await
        };
        let poll = Poll::new(Duration::from_millis(500), FIRST_SUCCESS);
        poll.retry(once, |failure| failure.class == FailureClass::Rejected).await?;
        Ok(probe)
    }
}

/// What a probe may use in one attempt.
pub(super) struct Tester<'a> {
    pub cluster: &'a KubernetesCluster,
    pub api: AttemptApi,
    /// See [`Opening::clients`].
    pub clients: Option<&'a ClientPods>,
    /// The node or the object of the stream. Empty if the function has a single stream.
    pub subject: &'a str,
    pub attempt: Attempt,
}

impl Tester<'_> {
    pub fn clients(&self) -> Result<&ClientPods, Failure> {
        self.clients.ok_or_else(|| observer("the experiment has no client pods"))
    }

    /// The entry of the stream's object.
    pub fn select<'m, T>(&self, by_object: &'m BTreeMap<String, T>) -> Result<&'m T, Failure> {
        by_object.get(self.subject).ok_or_else(|| observer(format!("{} is not tested", self.subject)))
    }

    /// Sends the [query](Probe::query) of a probe to the sender pod of the stream's node.
    pub async fn ask_sender_pod(&self, probe: &dyn Probe) -> Result<Observed, Failure> {
        let Tester { cluster, subject, attempt, .. } = *self;
        cluster
            .sender_pod
            .ask(cluster.sender_pod_of(subject)?, &probe.query(cluster, subject)?, attempt.timeout)
            .await?;
        Ok(Observed::Answered)
    }
}
