//! Stands in for stopped kubelets: sends their heartbeats, and reports what the echo pods would do.
//!
//! The Node objects are real, because the scheduler and the controllers of DaemonSets and EndpointSlices need them.

use std::{collections::HashMap, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::{
    coordination::v1::Lease,
    core::v1::{Node, Pod},
};
use kube::{
    Api, Resource as _, ResourceExt as _,
    api::{DeleteParams, Patch, PatchParams, Preconditions, Request},
};
use recoup_model::{cluster::json::text, time::Span};
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::pods::status;
use crate::{Poll, kubernetes::objects::states::typed};

/// The time that a pod takes to start, and to stop unless it has the option `--shutdown`.
const TRANSITION: Duration = Duration::from_millis(300);
const HEARTBEAT: Duration = Duration::from_secs(5);
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The simulation, which runs until it is dropped.
pub struct SimulatedKubelets {
    client: kube::Client,
    tasks: JoinSet<()>,
    /// Whether each pod is being deleted, by UID.
    deletions: HashMap<String, watch::Sender<bool>>,
}

impl SimulatedKubelets {
    /// Takes over `nodes`, and raises their pod limit. A kubelet restores that limit when it starts.
    pub async fn start(client: kube::Client, nodes: Vec<String>) -> Result<SimulatedKubelets, kube::Error> {
        let mut tasks: JoinSet<()> = JoinSet::new();
        for node in nodes {
            let room = json!({"status": {"capacity": {"pods": "2000"}, "allocatable": {"pods": "2000", "cpu": "100", "memory": "1Ti"}}});
            Api::<Node>::all(client.clone())
                .patch_status(&node, &PatchParams::default(), &Patch::Merge(room))
                .await?;
            let leases: Api<Lease> = Api::namespaced(client.clone(), "kube-node-lease");
            tasks.spawn(async move {
                loop {
                    let renewal =
                        Patch::Merge(json!({"spec": {"renewTime": format!("{:.6}", Timestamp::now())}}));
                    if let Err(error) = leases.patch(&node, &PatchParams::default(), &renewal).await {
                        tracing::debug!(%error, node, "a simulated heartbeat failed");
                    }
                    sleep(HEARTBEAT).await;
                }
            });
        }
        Ok(SimulatedKubelets { client, tasks, deletions: HashMap::new() })
    }

    /// Reacts to a new version of a pod.
    pub fn apply(&mut self, pod: &Value) {
        if pod["spec"]["nodeName"].is_null() {
            return;
        }
        let deletion = self.deletions.entry(text(&pod["metadata"]["uid"]).to_owned()).or_insert_with(|| {
            let (sender, receiver) = watch::channel(false);
            self.tasks.spawn(run(self.client.clone(), typed::<Pod>(pod).unwrap_or_default(), receiver));
            sender
        });
        deletion.send_replace(pod["metadata"]["deletionTimestamp"].is_string());
    }

    /// Forgets a pod that was removed.
    pub fn remove(&mut self, uid: &str) {
        self.deletions.remove(uid);
        while self.tasks.try_join_next().is_some() {}
    }
}

/// Reports the life of a pod, which follows the options of the canary process.
async fn run(client: kube::Client, pod: Pod, mut deletion: watch::Receiver<bool>) {
    let args: Vec<&String> = pod
        .spec
        .iter()
        .flat_map(|spec| &spec.containers)
        .flat_map(|container| container.args.iter().flatten())
        .collect();
    let option =
        |name: &str| args.iter().find_map(|arg| Some(arg.strip_prefix(name)?.parse::<Span>().ok()?.0));
    let pods = Request::new(Pod::url_path(&(), pod.namespace().as_deref()));
    let name = pod.name_any();
    let report = |exit_code: Option<u8>| {
        let patch = json!({"metadata": {"uid": pod.uid()}, "status": status(&pod, exit_code)});
        send(
            &client,
            pods.patch_subresource("status", &name, &PatchParams::default(), &Patch::Strategic(patch)).ok(),
        )
    };
    sleep(TRANSITION).await;
    report(None).await;
    let lifetime = option("--run-for=").unwrap_or(Duration::MAX);
    let is_deleted = timeout(lifetime, deletion.wait_for(|is_deleted| *is_deleted)).await.is_ok();
    if is_deleted {
        sleep(option("--shutdown=").unwrap_or(TRANSITION)).await;
    }
    report(Some(u8::from(args.iter().any(|arg| *arg == "--fail")))).await;
    let is_deleted = deletion.wait_for(|is_deleted| *is_deleted).await.is_ok();
    if is_deleted {
        let same_pod = Preconditions { uid: pod.uid(), resource_version: None };
        send(
            &client,
            pods.delete(&name, &DeleteParams::default().grace_period(0).preconditions(same_pod)).ok(),
        )
        .await;
    }
}

/// Retries a request until it succeeds, or until its pod is gone or replaced.
async fn send(client: &kube::Client, request: Option<hyper::Request<Vec<u8>>>) {
    let Some(request) = request else { return };
    let is_final = |error: &kube::Error| matches!(error, kube::Error::Api(status) if matches!(status.code, 404 | 409 | 422));
    if let Err(error) =
        Poll::new(TRANSITION, RETRY_TIMEOUT).retry(|| client.request_text(request.clone()), is_final).await
    {
        tracing::debug!(%error, "a simulated pod was not updated");
    }
}
