//! Says why the pods of a workload are not ready. It quotes nothing that a container has printed.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod};
use recoup_model::{
    cluster::{
        drain::Unready,
        observation::Failure,
        workloads::{Replica, Workload},
    },
    humanize,
};

use crate::kubernetes::{
    client::api::{REQUEST_TIMEOUT, Server},
    objects::states::unschedulable,
    workload::names::pods_in,
};

/// The number of pods of one workload that recoup reads.
const PODS: usize = 3;
/// The maximum length of a reason, in characters.
const LENGTH: usize = 300;
/// The reasons of the events that say why a pod has no container yet.
const BEFORE_START: [&str; 5] =
    ["Failed", "FailedMount", "FailedAttachVolume", "FailedMapVolume", "FailedCreatePodSandBox"];
/// The number of restarts after which a container does not just wait for its dependencies. A reboot is one of them.
const RESTARTS: i32 = 3;

/// A reason that a slow host can have.
fn slow(why: String) -> Unready {
    Unready { why, is_unschedulable: false, is_stuck: false }
}

/// A failure of the kubelet to start a container.
fn of_start(reason: &str, message: &str) -> Unready {
    let is_timeout: bool = ["timed out", "deadline exceeded"].iter().any(|words| message.contains(words));
    // The network plugin of a booting node may not be running yet.
    let is_stuck: bool = !is_timeout && reason != "FailedCreatePodSandBox";
    Unready { is_stuck, ..slow(format!("does not start: {reason}: {message}")) }
}

/// The reason of the first unready pod that has one. Pods come first if their node had a ready pod `before` the fault.
pub async fn diagnose(
    server: &Server,
    object: &str,
    workload: &Workload,
    before: &BTreeSet<String>,
) -> Result<Option<Unready>, Failure> {
    let namespace: &str = &workload.namespace;
    let mut unready: Vec<&Replica> = workload.pods.iter().filter(|pod| !pod.is_ready).collect();
    unready.sort_by_key(|pod| !before.contains(&pod.node));
    let names: Vec<&String> =
        workload.unscheduled.iter().chain(unready.iter().map(|pod| &pod.name)).take(PODS).collect();
    for name in names {
        let pod_path = format!("{}?fieldSelector=metadata.name%3D{name}", pods_in(namespace));
        let events_path = format!(
            "/api/v1/namespaces/{namespace}/events?fieldSelector=type%3DWarning,involvedObject.name%3D{name}"
        );
        let (pods, events) = tokio::join!(
            server.list::<Pod>(&pod_path, REQUEST_TIMEOUT),
            server.list::<Event>(&events_path, REQUEST_TIMEOUT)
        );
        let events: Vec<Event> = events.unwrap_or_default();
        if let Some(pod) = pods?.first()
            && let Some(found) = explain(pod, &events)
        {
            let data: String = host_path_left_behind(pod, before).unwrap_or_default();
            return Ok(Some(Unready {
                why: humanize::cut(format!("Pod {namespace}/{name} {}{data}", found.why), LENGTH),
                ..found
            }));
        }
    }
    if workload.desired.is_none_or(|desired| desired <= workload.existing()) {
        return Ok(None);
    }
    let path = format!("/api/v1/namespaces/{namespace}/events?fieldSelector=reason%3DFailedCreate");
    Ok(of_creation(object, &server.list::<Event>(&path, REQUEST_TIMEOUT).await.unwrap_or_default()))
}

/// A clause about the hostPath volume of a pod that has moved, and whose container fails on its new node.
fn host_path_left_behind(pod: &Pod, before: &BTreeSet<String>) -> Option<String> {
    let spec = pod
        .spec
        .as_ref()
        .filter(|spec| spec.node_name.as_ref().is_some_and(|node| !before.contains(node)))?;
    let mut containers = pod.status.as_ref()?.container_statuses.iter().flatten();
    let volume = spec.volumes.iter().flatten().find_map(|volume| volume.host_path.as_ref())?;
    containers
        .any(|container| container.restart_count > 0)
        .then(|| format!(". The files in its hostPath {} did not move with it", volume.path))
}

/// Why the controller of the workload `object` cannot create a pod.
fn of_creation(object: &str, events: &[Event]) -> Option<Unready> {
    let (kind, name) = (object.split(' ').next()?, object.rsplit('/').next()?);
    let is_own = |event: &&Event| {
        let owner: &str = event.involved_object.name.as_deref().unwrap_or_default();
        // A ReplicaSet has the name of its Deployment, and a hash.
        if kind == "Deployment" {
            owner.rsplit_once('-').is_some_and(|(own, _)| own == name)
        } else {
            owner == name
        }
    };
    let message: &str =
        events.iter().filter(is_own).max_by_key(|event| &event.last_timestamp)?.message.as_ref()?;
    // A quota has room again once the old pod is gone.
    let is_stuck: bool = ["violates PodSecurity", "denied"].iter().any(|words| message.contains(words));
    let why: &str = message.split_once("forbidden: ").map_or(message, |(_, why)| why);
    Some(Unready {
        is_stuck,
        ..slow(humanize::cut(format!("its controller cannot create a pod: {why}"), LENGTH))
    })
}

fn explain(pod: &Pod, events: &[Event]) -> Option<Unready> {
    if let Some(why) = unschedulable(pod) {
        // The first sentence counts the nodes by their reasons. The others are about preemption.
        let why: String = format!("cannot be scheduled: {}", why.split(". ").next().unwrap_or(why));
        return Some(Unready { is_unschedulable: true, ..slow(why) });
    }
    let status = pod.status.as_ref()?;
    let ready = status.conditions.iter().flatten().find(|condition| condition.type_ == "Ready");
    let unready_since = ready.and_then(|ready| ready.last_transition_time.as_ref());
    let recent: Vec<&Event> =
        events.iter().filter(|event| event.last_timestamp.as_ref() >= unready_since).collect();
    let first =
        status.init_container_statuses.iter().flatten().map(|container| ("init container", container));
    let containers =
        first.chain(status.container_statuses.iter().flatten().map(|container| ("container", container)));
    let mut unready = containers.filter(|(_, container)| !container.ready);
    unready
        .find_map(|(kind, container)| of_container(kind, container, &recent))
        .or_else(|| of_events(&recent))
}

fn of_container(kind: &str, container: &ContainerStatus, events: &[&Event]) -> Option<Unready> {
    let (name, state) = (&container.name, container.state.as_ref()?);
    if let Some(waiting) = &state.waiting
        && let Some(reason) = waiting.reason.as_deref()
        && !["ContainerCreating", "PodInitializing", "CrashLoopBackOff"].contains(&reason)
    {
        return Some(of_start(reason, waiting.message.as_deref().unwrap_or_default()));
    }
    // After a reboot, the last exit has the reason `Unknown`, whatever keeps the container from starting.
    let exit = state.terminated.as_ref().or_else(|| container.last_state.as_ref()?.terminated.as_ref());
    let Some(exit) = exit.filter(|exit| exit.reason.as_deref() != Some("Unknown")) else {
        return state
            .running
            .as_ref()
            .map(|_| slow(format!("runs, but its {kind} {name} does not become ready")));
    };
    let has_failed = |probe: &&str| {
        events.iter().any(|event| {
            event.message.as_ref().is_some_and(|text| text.starts_with(&format!("{probe} probe failed")))
        })
    };
    Some(match ["Liveness", "Startup"].into_iter().find(has_failed) {
        Some(probe) => slow(format!(
            "is restarted by its {} probe before its {kind} {name} is ready",
            probe.to_lowercase()
        )),
        None => Unready {
            why: format!(
                "restarts repeatedly: its {kind} {name} exits with {} ({}); `kubectl logs --previous` shows why",
                exit.exit_code,
                exit.reason.as_deref().unwrap_or("no reason")
            ),
            is_unschedulable: false,
            is_stuck: container.restart_count >= RESTARTS,
        },
    })
}

fn of_events(events: &[&Event]) -> Option<Unready> {
    // The kubelet follows each failed pull with a summary, such as `Error: ErrImagePull`.
    let is_specific = |event: &Event| event.message.as_ref().is_some_and(|text| !text.starts_with("Error: "));
    let relevant = events
        .iter()
        .filter(|event| event.reason.as_deref().is_some_and(|reason| BEFORE_START.contains(&reason)));
    let Event { reason, message, .. } =
        relevant.max_by_key(|event| (is_specific(event), &event.last_timestamp))?;
    Some(of_start(reason.as_ref()?, message.as_ref()?))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A pod that has not been ready since minute 10, whose last exit had a reason. Each event has its minute.
    fn explained(exit: &str, state: &Value, events: &[(u32, &str, &str)]) -> Option<(String, bool)> {
        let at = |minute: u32| format!("2027-01-01T00:{minute:02}:00Z");
        let last = json!({"terminated": {"exitCode": 255, "reason": exit, "message": "private"}});
        let status = json!({
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": at(10)}],
            "containerStatuses": [{"name": "app", "ready": false, "restartCount": 4, "state": state, "lastState": last}],
        });
        let events = events.iter().map(|(minute, reason, message)| json!({"metadata": {}, "involvedObject": {}, "reason": reason, "message": message, "lastTimestamp": at(*minute)}));
        let events: Vec<Event> = serde_json::from_value(events.collect()).unwrap();
        explain(&serde_json::from_value(json!({"status": status})).unwrap(), &events)
            .map(|found| (found.why, found.is_stuck))
    }

    #[test]
    fn a_pod_that_is_rejected_is_explained_by_the_event_of_its_own_controller() {
        let event = |owner: &str, message: &str| json!({"metadata": {}, "involvedObject": {"name": owner}, "message": message});
        let events: Vec<Event> = serde_json::from_value(json!([
            event("web-abc", "pods \"web-abc-x\" is forbidden: violates PodSecurity"),
            event("web-api-abc", "exceeded quota"),
        ]))
        .unwrap();
        let found = |object| of_creation(object, &events).map(|found| (found.why, found.is_stuck));
        assert_eq!(
            found("Deployment a/web"),
            Some(("its controller cannot create a pod: violates PodSecurity".into(), true))
        );
        assert!(!found("Deployment a/web-api").unwrap().1 && found("StatefulSet a/web").is_none());
    }

    #[test]
    fn neither_the_exit_in_a_reboot_nor_an_earlier_event_is_taken_for_the_cause() {
        let (back_off, running) =
            (json!({"waiting": {"reason": "CrashLoopBackOff"}}), json!({"running": {}}));
        assert_eq!(explained("Unknown", &back_off, &[(5, "FailedMount", "no")]), None);
        for (exit, state, events, start, is_stuck) in [
            (
                "Unknown",
                &back_off,
                &[(11, "Failed", "no image"), (12, "Failed", "Error: ErrImagePull")][..],
                "does not start: Failed: no image",
                true,
            ),
            ("Unknown", &back_off, &[(11, "FailedMount", "timed out")], "does not start: FailedMount", false),
            ("Unknown", &running, &[], "runs, but its container app does not", false),
            (
                "Error",
                &running,
                &[(11, "Unhealthy", "Liveness probe failed: private")],
                "is restarted by its liveness probe",
                false,
            ),
            ("Error", &back_off, &[], "restarts repeatedly: its container app exits with 255 (Error)", true),
        ] {
            let found = explained(exit, state, events).unwrap();
            assert!(
                found.0.starts_with(start) && found.1 == is_stuck && !found.0.contains("private"),
                "{found:?}"
            );
        }
    }
}
