//! Probes that depend on the controllers and the scheduler: scaling a Deployment, and scheduling a pod.

use std::sync::Arc;

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use recoup_model::cluster::observation::{Failure, Observed};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::wait::{READ_TIMEOUT, Wait};
use crate::{
    Attempt,
    kubernetes::{
        client::{
            api::Api,
            http::{Call, MERGE},
        },
        objects::states::{is_settled, node_of},
        state::KubernetesCluster,
        workload::names::{CONVERGE, SCHEDULE, apps, core},
    },
};

/// The reason why an attempt is still waiting.
#[derive(Debug, thiserror::Error)]
enum Pending {
    #[error("the Deployment has not finished scaling")]
    Scaling,
    #[error("the pod is not scheduled yet")]
    Scheduling,
}

impl KubernetesCluster {
    /// Scales a Deployment up in even attempts and down in odd ones, and waits until its status agrees.
    pub(super) async fn converge(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let wait = Wait::new(&self.api, attempt);
        let replicas = u32::from(attempt.number.is_multiple_of(2));
        let path = apps("deployments", CONVERGE);
        let body = json!({ "spec": { "replicas": replicas } }).to_string();
        let changed: Option<Deployment> = wait.change(Call::patch(&path, MERGE, body), None).await?;
        let generation = changed.and_then(|deployment| deployment.metadata.generation).unwrap_or_default();
        let settled = |deployment: &Deployment| {
            is_settled(deployment, generation, replicas).then_some(()).ok_or(Pending::Scaling)
        };
        wait.until(&path, settled).await?;
        Ok(Observed::Answered)
    }

    /// Creates a pod, waits until it is scheduled, and deletes it in the background.
    pub(super) async fn schedule(&self, attempt: Attempt) -> Result<Observed, Failure> {
        let wait = Wait::new(&self.api, attempt);
        let name = format!("{SCHEDULE}-{}", attempt.number);
        let mut pod = self.schedule_pod();
        pod["metadata"]["name"] = json!(name);
        let path = format!("{}/{name}", core("pods"));
        let scheduled = async {
            // A conflict means that an earlier attempt succeeded and its response was lost.
            wait.change::<Value>(Call::post(core("pods"), &pod), Some(409)).await?;
            wait.until(&path, |pod: &Pod| node_of(pod).map(str::to_owned).ok_or(Pending::Scheduling)).await
        };
        let scheduled = scheduled.await;
        tokio::spawn(remove_pod(Arc::clone(&self.api), name));
        scheduled.map(|node| Observed::Scheduled { node })
    }
}

/// Deletes a pod in up to five attempts. The next fixture removes any leftover pod.
async fn remove_pod(api: Arc<Api>, name: String) {
    for turn in 0..5 {
        if api.in_turn(turn).delete_pod(&core("pods"), &name, 0, READ_TIMEOUT).await.is_ok() {
            return;
        }
        sleep(READ_TIMEOUT).await;
    }
}
