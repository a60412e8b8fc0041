//! Starts the probes and CPU measurements of an experiment, and keeps the probes' last responses.

use std::sync::Arc;

use recoup_clusters::{Cluster, Observer};
use recoup_model::{
    cluster::observation::{Observation, Observed, PodState},
    probes::Stream,
};
use tokio::task::JoinSet;

use crate::{
    probing::{
        overhead::{self, Saturation},
        probes::{self, LastResponses},
    },
    record::recorder::Recorder,
};

/// The continuous measurements of an experiment. Clones share the last responses.
#[derive(Clone)]
pub struct Monitoring {
    latest: LastResponses,
    saturation: Saturation,
    allows_for_workers: bool,
}

impl Monitoring {
    /// With `allows_for_workers`, the CPU measurements tell the judge to allow for the CPU use of the run's
    /// other workers.
    pub fn new(allows_for_workers: bool) -> Monitoring {
        Monitoring { latest: LastResponses::default(), saturation: Saturation::default(), allows_for_workers }
    }

    /// Probes `streams` until the returned tasks are shut down. See [`probes::start`].
    pub fn start_probes(
        &self,
        streams: &[Stream],
        observer: &Arc<dyn Observer>,
        recorder: &Recorder,
    ) -> JoinSet<()> {
        probes::start(streams, observer, recorder, self.latest.clone(), &self.saturation)
    }

    /// Records the CPU use of the nodes' host until the returned task is dropped.
    pub fn watch_cpu(&self, cluster: &Arc<dyn Cluster>, recorder: &Recorder) -> JoinSet<()> {
        overhead::watch_host(
            Arc::clone(cluster) as Arc<dyn Observer>,
            recorder,
            self.allows_for_workers,
            self.saturation.clone(),
        )
    }

    /// Returns the last successful response of the probe that makes `observation`.
    pub fn last_response(&self, observation: &Observation) -> Option<Observed> {
        self.latest.get(&observation.stream())
    }

    /// Returns the echo pods, as last seen by the probes.
    pub fn pods(&self) -> Vec<PodState> {
        match self.last_response(&Observation::Pods) {
            Some(Observed::Pods(pods)) => pods,
            _ => Vec::new(),
        }
    }
}
