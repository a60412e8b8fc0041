//! Counts ready pods.

use std::net::IpAddr;

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    streams::ReadyPods,
};

use super::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{client::failure::observer, observe::addresses::PodList, state::KubernetesCluster},
};

pub(super) struct Count {
    pods: PodList,
    at_least: u32,
}

impl Count {
    pub async fn open(settings: &ReadyPods, cluster: &KubernetesCluster) -> Result<Count, Failure> {
        Ok(Count { pods: PodList::open(&settings.of(), &cluster.api).await?, at_least: settings.at_least })
    }
}

#[async_trait]
impl DeclaredStream for Count {
    /// An API that does not answer says nothing about the pods.
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let ready = self.pods.ready(attempt.timeout).await;
        let ready =
            ready.map_err(|failure| observer(format!("the API does not list the pods: {failure}")))?.len();
        if ready >= self.at_least as usize {
            return Ok(Observed::Answered);
        }
        Err(Failure::new(
            FailureClass::Unavailable,
            format!("{ready} of at least {} pods are ready", self.at_least),
        ))
    }
}
