//! Waits until objects of any kind are ready, and says why one is not.

use std::time::Duration;

use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::LabelSelector};
use kube::core::Selector;
use recoup_model::{
    actions::Part,
    cluster::{
        objects::{ObjectRef, PodSelector},
        observation::Failure,
    },
    figure,
};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{
    api::{ObjectApi, refusal},
    states::{deleting, name, pod_state, unschedulable},
    waiting::PERIOD,
};
use crate::kubernetes::client::{api::REQUEST_TIMEOUT, failure::is_final};

/// A kubelet tries again after 10 s, and a controller sooner. What is refused for longer stays refused.
const PATIENCE: Duration = Duration::from_secs(15);
/// A container may exit a few times until what it needs has started. Its fourth restart comes after 70 s.
const RESTARTS: i32 = 4;
/// The `waiting` reasons of a container that does not start without somebody's help.
const STUCK: [&str; 6] = [
    "ErrImagePull",
    "ImagePullBackOff",
    "ErrImageNeverPull",
    "InvalidImageName",
    "CreateContainerConfigError",
    "CreateContainerError",
];

/// Why an object is not ready.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unready {
    pub why: String,
    /// Waiting will not help, if this lasts.
    pub is_stuck: bool,
}

fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|one| one["type"] == kind)
}

/// What the object's own status says; none if it is ready.
pub(super) fn judge(object: &Value) -> Option<Unready> {
    let (spec, status) = (&object["spec"], &object["status"]);
    let waits = |why: String| Some(Unready { why, is_stuck: false });
    let said =
        |one: &Value| one["message"].as_str().or(one["reason"].as_str()).unwrap_or_default().to_owned();
    let is_true = |kind| condition(object, kind).is_some_and(|one| one["status"] == "True");
    let is_built_in = |kind| {
        object["kind"] == kind && ["apps/v1", "batch/v1", "v1"].iter().any(|one| object["apiVersion"] == *one)
    };
    let has_pods = ["Deployment", "StatefulSet", "ReplicaSet", "DaemonSet"].into_iter().any(is_built_in);
    let seen = status["observedGeneration"].as_u64().or(has_pods.then_some(0));
    if seen.is_some_and(|seen| Some(seen) < object["metadata"]["generation"].as_u64()) {
        return waits("its controller has not seen it yet".to_owned());
    }
    let failure = if is_built_in("Job") { "Failed" } else { "ReplicaFailure" };
    if let Some(failed) = condition(object, failure).filter(|_| is_true(failure)) {
        return Some(Unready { why: said(failed), is_stuck: true });
    }
    let count = |value: &Value| value.as_u64().unwrap_or_default();
    if has_pods {
        let (wanted, ready) = match is_built_in("DaemonSet") {
            true => {
                let ready = count(&status["numberReady"]).min(count(&status["updatedNumberScheduled"]));
                (count(&status["desiredNumberScheduled"]), ready)
            }
            false => (count(&spec["replicas"]), count(&status["readyReplicas"])),
        };
        return waits(format!("{ready} of {wanted} pods are ready")).filter(|_| ready < wanted);
    }
    let needed = match object["kind"].as_str().unwrap_or_default() {
        "CustomResourceDefinition" => "Established",
        "APIService" => "Available",
        _ if is_built_in("Job") => "Complete",
        _ if is_built_in("Pod") && status["phase"] == "Succeeded" => return None,
        _ if is_built_in("Pod") || condition(object, "Ready").is_some() => "Ready",
        _ => return None,
    };
    let detail = condition(object, needed).map(said).filter(|said| !said.is_empty());
    let detail = detail.map(|said| format!(": {said}")).unwrap_or_default();
    waits(format!("it is not {needed}{detail}")).filter(|_| !is_true(needed))
}

/// Why a pod is not ready, if it says more than that.
pub(super) fn judge_pod(pod: &Pod) -> Option<Unready> {
    let about =
        |why: String, is_stuck| Unready { why: format!("pod {} {why}", name(&pod.metadata)), is_stuck };
    if let Some(why) = unschedulable(pod) {
        // An autoscaler may add a node.
        return Some(about(format!("cannot be scheduled: {why}"), false));
    }
    let status = pod.status.as_ref()?;
    let mut all = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    all.find_map(|container| {
        let state = container.state.as_ref().filter(|_| !container.ready)?;
        let waiting = state.waiting.as_ref();
        if let Some(reason) = waiting.and_then(|one| one.reason.as_deref()).filter(|one| STUCK.contains(one))
        {
            let message = waiting.and_then(|one| one.message.as_deref()).unwrap_or_default();
            let cure = if reason.contains("Pull") {
                "; a local image needs `loadImage` and a tag other than latest"
            } else {
                ""
            };
            return Some(about(format!("does not start: {reason}: {message}{cure}"), true));
        }
        if let Some(ended) = container.last_state.as_ref().and_then(|last| last.terminated.as_ref()) {
            let said = ended
                .message
                .as_deref()
                .and_then(|text| text.trim().lines().last())
                .or(ended.reason.as_deref());
            let why = format!("keeps exiting: {} (exit code {})", said.unwrap_or_default(), ended.exit_code);
            return Some(about(why, container.restart_count >= RESTARTS));
        }
        state
            .running
            .as_ref()
            .map(|_| about(format!("fails the readiness probe of {}", container.name), false))
    })
}

impl ObjectApi {
    async fn unready(&self, object: &ObjectRef) -> Result<Option<Unready>, Failure> {
        let api = self.of(object, None, REQUEST_TIMEOUT).await?;
        let Some(now) = self.get(&api, object, Part::Whole).await? else {
            return Ok(Some(Unready { why: "somebody has deleted it".to_owned(), is_stuck: true }));
        };
        let Some(own) = judge(&now) else { return Ok(None) };
        let selector = serde_json::from_value::<LabelSelector>(now["spec"]["selector"].clone()).ok();
        let selector = selector.and_then(|one| Selector::try_from(one).ok()).filter(|one| !one.selects_all());
        let pods = match (selector, &object.namespace) {
            (Some(selector), Some(namespace)) => {
                let (namespace, selector) = (namespace.clone(), Some(selector.to_string()));
                let of = PodSelector { namespace, selector, ..PodSelector::default() };
                self.pods(&of, REQUEST_TIMEOUT).await.unwrap_or_default()
            }
            _ => serde_json::from_value(now).into_iter().collect(),
        };
        let unready = pods.iter().filter(|pod| !deleting(&pod.metadata) && !pod_state(pod).ready);
        Ok(Some(match unready.filter_map(judge_pod).max_by_key(|one| one.is_stuck) {
            Some(pod) => {
                Unready { why: format!("{}; {}", own.why, pod.why), is_stuck: own.is_stuck || pod.is_stuck }
            }
            None => own,
        }))
    }

    pub(super) async fn await_ready(&self, objects: &[ObjectRef], within: Duration) -> Result<(), Failure> {
        let began = Instant::now();
        let mut left: Vec<(&ObjectRef, Option<Instant>)> =
            objects.iter().map(|object| (object, None)).collect();
        while !left.is_empty() {
            let mut still = Vec::new();
            for (object, stuck_since) in left {
                let Unready { why, is_stuck } = match self.unready(object).await {
                    Ok(None) => continue,
                    Ok(Some(unready)) => unready,
                    Err(failure) => Unready { is_stuck: is_final(&failure), why: failure.message },
                };
                let stuck_since = is_stuck.then(|| stuck_since.unwrap_or_else(Instant::now));
                if began.elapsed() >= within || stuck_since.is_some_and(|since| since.elapsed() >= PATIENCE) {
                    let waited = figure::duration(began.elapsed());
                    return Err(refusal(408, format!("{object} is not ready after {waited}: {why}")));
                }
                still.push((object, stuck_since));
            }
            left = still;
            if !left.is_empty() {
                sleep(PERIOD).await;
            }
        }
        Ok(())
    }
}
