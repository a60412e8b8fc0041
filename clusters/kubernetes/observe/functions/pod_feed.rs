//! Follows all pods in the background.
//!
//! Pods on a lost node stay Ready for about 50 s. The probes therefore say on which nodes the ready pods are, and the
//! judge, which knows the faults, decides whether any of them was running.

use std::{sync::Arc, time::Duration};

use recoup_model::cluster::workloads::Workloads;
use tokio::{sync::Mutex, time::Instant};

use super::prelude::*;
use crate::kubernetes::{
    client::api::Api,
    discovery::{listing::Listing, pod_watch::PodWatch},
    observe::{addresses::Reader, last_known::LastKnown},
};

/// The pause between two watches, each of which lasts for a second.
const PERIOD: Duration = Duration::from_secs(1);
/// For how long the workloads count as current.
const MAX_AGE: Duration = Duration::from_secs(16);

/// What the feed needs.
pub(super) const PERMISSION: Permission = Permission::new(None, "pods", &["list", "watch"]);

pub(super) struct PodFeed {
    pub reader: Arc<Reader>,
    /// The pods and workloads before the fault.
    pub first: Arc<Listing>,
    pods: Arc<Mutex<PodWatch>>,
    known: LastKnown<(Instant, Arc<Workloads>)>,
}

impl PodFeed {
    pub async fn open(api: &Arc<Api>) -> Result<PodFeed, Failure> {
        let pods: PodWatch = PodWatch::list(&api.lb).await?;
        Ok(PodFeed {
            reader: Arc::new(Reader::new(api)),
            first: Arc::clone(&pods.listing),
            known: LastKnown::new((Instant::now(), Arc::new(pods.listing.workloads.clone()))),
            pods: Arc::new(Mutex::new(pods)),
        })
    }

    /// The workloads, unless they are too old.
    pub fn current(&self) -> Result<Arc<Workloads>, Failure> {
        self.known.refresh(PERIOD, || {
            let (reader, first, pods) =
                (Arc::clone(&self.reader), Arc::clone(&self.first), Arc::clone(&self.pods));
            async move {
                let mut pods = pods.lock().await;
                let all: Workloads = reader.ask(|server| pods.update(server, &first.workloads)).await?;
                Ok((Instant::now(), Arc::new(all)))
            }
        });
        let (updated, workloads) = self.known.get();
        (updated.elapsed() < MAX_AGE)
            .then_some(workloads)
            .ok_or_else(|| observer("recoup cannot follow the pods"))
    }
}
