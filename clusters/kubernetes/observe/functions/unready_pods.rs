//! Says why the pods of a workload are not ready. It quotes nothing that a container has printed.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod};
use recoup_model::{
    cluster::workloads::{Replica, Workload},
    humanize,
};
use serde::Deserialize;

use crate::kubernetes::{
    objects::states::unschedulable,
    observe::{addresses::Reader, wait::READ_TIMEOUT},
    workload::names::pods_in,
};

/// The number of pods of one workload that recoup reads.
const PODS: usize = 3;
/// The maximum length of a reason, in characters.
const LENGTH: usize = 300;
/// The reasons of the events that say why a pod has no container yet.
const BEFORE_START: [&str; 5] =
    ["Failed", "FailedMount", "FailedAttachVolume", "FailedMapVolume", "FailedCreatePodSandBox"];

#[derive(Deserialize)]
struct List<T> {
    items: Vec<T>,
}

/// The reason of the first unready pod that has one. Pods come first if their node had a ready pod `before` the fault.
pub(super) async fn diagnose(
    reader: &Reader,
    workload: &Workload,
    before: &BTreeSet<String>,
) -> Option<String> {
    let namespace: &str = &workload.namespace;
    let mut unready: Vec<&Replica> = workload.pods.iter().filter(|pod| !pod.is_ready).collect();
    unready.sort_by_key(|pod| !before.contains(&pod.node));
    for name in workload
        .unscheduled
        .iter()
        .chain(unready.into_iter().map(|pod| &pod.name).collect::<Vec<&String>>())
        .take(PODS)
    {
        let pods: List<Pod> = reader
            .read(&format!("{}?fieldSelector=metadata.name%3D{name}", pods_in(namespace)), READ_TIMEOUT)
            .await
            .ok()?;
        let mut why: Option<String> = pods.items.first().and_then(from_status);
        if why.is_none() {
            let path = format!(
                "/api/v1/namespaces/{namespace}/events?fieldSelector=type%3DWarning,involvedObject.name%3D{name}"
            );
            why = reader
                .read::<List<Event>>(&path, READ_TIMEOUT)
                .await
                .ok()
                .and_then(|events| from_events(&events.items));
        }
        if let Some(why) = why {
            return Some(humanize::cut(format!("Pod {namespace}/{name} {why}"), LENGTH));
        }
    }
    None
}

fn from_status(pod: &Pod) -> Option<String> {
    if let Some(why) = unschedulable(pod) {
        return Some(format!("cannot be scheduled: {}", why.split(" preemption:").next().unwrap_or(why)));
    }
    let status = pod.status.as_ref()?;
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    containers.find_map(|ContainerStatus { name, ready, state, last_state, .. }| {
        let state = state.as_ref().filter(|_| !ready)?;
        if state.running.is_some() {
            return Some(format!("runs, but its container {name} is not ready"));
        }
        let waiting = state.waiting.as_ref()?;
        match waiting.reason.as_deref()? {
            "ContainerCreating" | "PodInitializing" => None,
            "CrashLoopBackOff" => {
                // The container of a rebooted node has the reason `Unknown`, and is in back-off whatever keeps it from starting.
                let exit = last_state
                    .as_ref()?
                    .terminated
                    .as_ref()
                    .filter(|exit| exit.reason.as_deref() != Some("Unknown"))?;
                Some(format!(
                    "restarts repeatedly: its container {name} exits with {} ({})",
                    exit.exit_code,
                    exit.reason.as_deref().unwrap_or("no reason")
                ))
            }
            reason => {
                Some(format!("does not start: {reason}: {}", waiting.message.as_deref().unwrap_or_default()))
            }
        }
    })
}

fn from_events(events: &[Event]) -> Option<String> {
    // The kubelet follows each failed pull with a summary, such as `Error: ErrImagePull`.
    let is_specific = |event: &Event| event.message.as_ref().is_some_and(|text| !text.starts_with("Error: "));
    let relevant = events
        .iter()
        .filter(|event| event.reason.as_deref().is_some_and(|reason| BEFORE_START.contains(&reason)));
    let Event { reason, message, .. } =
        relevant.max_by_key(|event| (is_specific(event), &event.last_timestamp))?;
    Some(format!("does not start: {}: {}", reason.as_ref()?, message.as_ref()?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_exit_in_a_reboot_is_not_taken_for_the_cause() {
        let why_after = |reason, state| {
            let last = json!({"terminated": {"exitCode": 255, "reason": reason, "message": "private"}});
            let status = json!({"containerStatuses": [{"name": "app", "ready": false, "state": state, "lastState": last}]});
            from_status(&serde_json::from_value(json!({"status": status})).unwrap())
        };
        let (why, back_off) =
            (|state| why_after("Unknown", state), json!({"waiting": {"reason": "CrashLoopBackOff"}}));
        assert_eq!(
            [why(json!({"waiting": {"reason": "ContainerCreating"}})), why(back_off.clone())],
            [None, None]
        );
        assert_eq!(why(json!({"running": {}})).unwrap(), "runs, but its container app is not ready");
        assert_eq!(
            why(json!({"waiting": {"reason": "ErrImagePull", "message": "no"}})).unwrap(),
            "does not start: ErrImagePull: no"
        );
        assert_eq!(
            why_after("Error", back_off).unwrap(),
            "restarts repeatedly: its container app exits with 255 (Error)"
        );
    }
}
