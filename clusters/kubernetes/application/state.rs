//! Reads the state of the application's parts and pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use recoup_model::cluster::{
    application::{ApplicationPart, ApplicationPod, ApplicationState, PodStatus},
    objects::ObjectRef,
    observation::Failure,
};
use serde_json::Value;

use super::{
    members::Members,
    owners::{Reader, STATEFUL_SET, WORKLOADS, is_custom, part_of, unless_forbidden},
};
use crate::kubernetes::objects::{
    states::{containers, deleting, has_ended, label, name, node_of, pod_state, unschedulable},
    status::condition,
};

const GONE: &str = "the object does not exist";

/// The facts about a part of the application that recoup remembers from earlier reads.
#[derive(Default)]
pub struct PartHistory {
    most_ready: u32,
    /// Whether the part has an owner, which may delete the part on purpose.
    is_owned: bool,
}

/// Derives the application's state from its `pods`. To save requests, a controller is read only on the first
/// call and while it has fewer ready pods than before.
pub async fn read(
    reader: &mut Reader<'_>,
    members: &Members,
    pods: &[Pod],
    earlier: &mut BTreeMap<ObjectRef, PartHistory>,
) -> Result<ApplicationState, Failure> {
    let mut state = ApplicationState::default();
    for object in &members.with_pods {
        let own: Vec<&Pod> = pods.iter().filter(|pod| part_of(pod) == *object).collect();
        let ready =
            own.iter().map(|pod| u32::from(is_long_running(pod) && status(pod) == PodStatus::Ready)).sum();
        let mut part = ApplicationPart { object: object.clone(), ready, desired: None, problem: None };
        let is_short = earlier.get(object).map(|known| ready < known.most_ready);
        let mut found = None;
        if is_short != Some(false) {
            found = unless_forbidden(reader.get(object).await.map(Some))?;
        }
        let known = earlier.entry(object.clone()).or_default();
        known.most_ready = known.most_ready.max(ready);
        match (&found, is_short) {
            (Some(Some(now)), None) => {
                known.is_owned = (WORKLOADS.contains(&&*object.kind) || is_custom(&object.kind))
                    && now["metadata"]["ownerReferences"].is_array()
            }
            // The controller is already deleted, and its pods are waiting for garbage collection.
            (Some(None), None) => known.is_owned = true,
            (Some(Some(now)), _) => part.desired = desired(now),
            (Some(None), Some(true)) if known.is_owned => part.desired = Some(0),
            (Some(None), Some(true)) => part.problem = Some(GONE.to_owned()),
            _ => {}
        }
        let set = found.flatten().filter(|_| object.kind == STATEFUL_SET).unwrap_or_default();
        state.pods.extend(own.into_iter().map(|pod| describe(pod, &set)));
        state.parts.push(part);
    }
    for object in &members.with_condition {
        let problem = match reader.get(object).await?.as_ref().map(|now| condition(now, "Ready")) {
            None => Some(GONE.to_owned()),
            Some(Some(ready)) if ready["status"] == "True" => None,
            Some(ready) => {
                let reason =
                    ready.and_then(|one| one["reason"].as_str()).map(|reason| format!(" ({reason})"));
                Some(format!("the Ready condition is not True{}", reason.unwrap_or_default()))
            }
        };
        state.parts.push(ApplicationPart {
            object: object.clone(),
            ready: problem.is_none().into(),
            desired: None,
            problem,
        });
    }
    Ok(state)
}

fn desired(controller: &Value) -> Option<u32> {
    let places = ["/spec/replicas", "/spec/instances", "/status/desiredNumberScheduled"];
    places.iter().find_map(|place| controller.pointer(place)?.as_u64()?.try_into().ok())
}

/// Whether the pod is meant to keep running (`restartPolicy: Always`), unlike the pod of a Job.
fn is_long_running(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.restart_policy.as_deref()).is_none_or(|policy| policy == "Always")
}

/// The statuses of a pod's init containers and regular containers.
pub fn all_containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status
        .iter()
        .flat_map(|status| status.init_container_statuses.iter().flatten())
        .chain(containers(pod))
}

fn status(pod: &Pod) -> PodStatus {
    let phase = pod.status.as_ref().and_then(|status| status.reason.clone().or(status.phase.clone()));
    let states = || all_containers(pod).filter(|one| !one.ready).filter_map(|one| one.state.as_ref());
    let waiting = states().find_map(|state| state.waiting.as_ref()?.reason.as_deref());
    // A kubelet may show a container in its back-off as terminated.
    let has_exited = is_long_running(pod) && states().any(|state| state.terminated.is_some());
    match waiting {
        _ if has_ended(pod) => PodStatus::Ended(phase.unwrap_or_default()),
        _ if deleting(&pod.metadata) => PodStatus::Terminating,
        _ if pod_state(pod).ready => PodStatus::Ready,
        _ if has_exited || waiting == Some("CrashLoopBackOff") => PodStatus::BackOff,
        Some(reason) => PodStatus::NotReady(reason.to_owned()),
        None => PodStatus::NotReady(
            phase.filter(|phase| phase != "Running").unwrap_or_else(|| "NotReady".to_owned()),
        ),
    }
}

/// Summarizes a pod. `set` is the pod's StatefulSet, or null if no StatefulSet was read.
fn describe(pod: &Pod, set: &Value) -> ApplicationPod {
    let mut states =
        all_containers(pod).filter(|one| !one.ready).flat_map(|one| one.state.iter().chain(&one.last_state));
    // The termination message is omitted, because it may contain the end of the container's log.
    let ended = states.find_map(|state| state.terminated.as_ref());
    let ended = ended
        .map(|one| format!("{}, exit code {}", one.reason.as_deref().unwrap_or("terminated"), one.exit_code));
    let status = status(pod);
    let revision = label(&pod.metadata, "controller-revision-hash");
    // A pod that still runs the previous revision may just be waiting for its turn in a rolling update.
    let runs = status == PodStatus::NotReady("NotReady".to_owned()) || status == PodStatus::BackOff;
    let is_former = runs && set["status"]["currentRevision"].as_str() == revision;
    let is_other = set["status"]["updateRevision"].as_str().is_some_and(|desired| Some(desired) != revision);
    ApplicationPod {
        of: part_of(pod),
        name: name(&pod.metadata).to_owned(),
        uid: pod.metadata.uid.clone().unwrap_or_default(),
        node: node_of(pod).unwrap_or_default().to_owned(),
        restarts: all_containers(pod).map(|one| one.restart_count.unsigned_abs()).sum(),
        detail: unschedulable(pod).map(str::to_owned).or(ended),
        outdated: status.is_unready() && is_other && !is_former,
        status,
    }
}
