//! Counts ready pods.

use std::{net::IpAddr, sync::Arc};

use async_trait::async_trait;
use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observed},
    streams::ReadyPods,
};

use super::stream::DeclaredStream;
use crate::{
    Attempt,
    kubernetes::{
        client::{api::Api, failure::observer},
        observe::addresses::PodList,
    },
};

pub(super) struct ReadyPodsStream {
    pods: PodList,
    at_least: u32,
}

impl ReadyPodsStream {
    pub async fn open(settings: &ReadyPods, api: &Arc<Api>) -> Result<ReadyPodsStream, Failure> {
        Ok(ReadyPodsStream { pods: PodList::open(&settings.of(), api).await?, at_least: settings.at_least })
    }
}

#[async_trait]
impl DeclaredStream for ReadyPodsStream {
    /// Counts the ready pods once. An API error is an observer failure, because it says nothing about the
    /// pods.
    async fn attempt(&self, _: Option<IpAddr>, attempt: Attempt) -> Result<Observed, Failure> {
        let ready = self.pods.ready(attempt.timeout).await;
        let ready = ready.map_err(|failure| observer(format!("could not list the pods: {failure}")))?.len();
        if ready >= self.at_least as usize {
            return Ok(Observed::Answered);
        }
        Err(Failure::new(
            FailureClass::Unavailable,
            format!("{ready} of the required {} pods are ready", self.at_least),
        ))
    }
}
