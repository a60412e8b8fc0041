//! The life cycle of a simulated pod.

use std::net::Ipv4Addr;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions},
};
use recoup_model::hash::stable;
use serde_json::{Value, json};

use crate::kubernetes::objects::states::node_of;

/// The `nodeName` of simulated pods.
pub(super) const NODE: &str = "recoup-simulated";

/// False for a pod that is assigned to a real node.
pub(super) fn can_simulate(pod: &Pod) -> bool {
    node_of(pod).is_none_or(|node| node == NODE)
}

/// Whether recoup must bind the pod. DaemonSet pods stay unbound, because the controller would keep replacing
/// a pod that is bound to the wrong node.
fn needs_binding(pod: &Pod) -> bool {
    node_of(pod).is_none() && pod.owner_references().iter().all(|owner| owner.kind != "DaemonSet")
}

/// Binds, starts or removes the pod, if one of these is due.
pub(super) async fn advance(client: &kube::Client, pod: &Pod) -> Result<(), kube::Error> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let name = pod.name_any();
    let is_gated =
        pod.spec.iter().any(|spec| spec.scheduling_gates.as_ref().is_some_and(|gates| !gates.is_empty()));
    let is_pending = pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"));
    if pod.metadata.deletion_grace_period_seconds > Some(0) {
        let same_pod = Preconditions { uid: pod.uid(), resource_version: None };
        api.delete(&name, &DeleteParams::default().grace_period(0).preconditions(same_pod)).await?;
    } else if is_gated || !is_pending || pod.metadata.deletion_timestamp.is_some() {
        return Ok(());
    } else if needs_binding(pod) {
        let binding = json!({ "apiVersion": "v1", "kind": "Binding", "metadata": { "name": name }, "target": { "name": NODE } });
        let _: Value = api.create_subresource("binding", &name, &PostParams::default(), &binding).await?;
    } else {
        let patch =
            json!({ "metadata": { "resourceVersion": pod.resource_version() }, "status": started(pod) });
        api.patch_status(&name, &PatchParams::default(), &Patch::Strategic(patch)).await?;
    }
    Ok(())
}

/// Returns an address in the private multicast range 239.192.0.0/14 (RFC 2365). A TCP connection to it fails at once and
/// sends no packet, so an operator can neither hang nor reach another host.
fn address(pod: &Pod) -> Ipv4Addr {
    let [high, middle, low, ..] = stable(0, &pod.uid().unwrap_or_default()).to_le_bytes();
    Ipv4Addr::new(239, 192 + high % 4, middle, low)
}

/// The status of a pod that is ready or, if it belongs to a Job, has succeeded.
fn started(pod: &Pod) -> Value {
    status(pod, pod.owner_references().iter().any(|owner| owner.kind == "Job").then_some(0))
}

/// The status of a pod that is ready, or whose containers have exited with `exit_code`.
pub(super) fn status(pod: &Pod, exit_code: Option<u8>) -> Value {
    let now = format!("{:.0}", Timestamp::now());
    let keeps_running = exit_code.is_none();
    let (phase, reason) = match exit_code {
        None => ("Running", ""),
        Some(0) => ("Succeeded", "Completed"),
        Some(_) => ("Failed", "Error"),
    };
    let condition = |kind: &str, is_true: bool| json!({ "type": kind, "status": if is_true { "True" } else { "False" }, "lastTransitionTime": now });
    let state = if keeps_running {
        json!({ "running": { "startedAt": now } })
    } else {
        json!({ "terminated": { "exitCode": exit_code, "reason": reason, "startedAt": now, "finishedAt": now } })
    };
    let status = |container: &Container| {
        json!({
            "name": container.name,
            "image": container.image,
            "imageID": "",
            "restartCount": 0,
            "started": keeps_running,
            "ready": keeps_running,
            "state": state,
        })
    };
    let containers: Vec<Value> = pod.spec.iter().flat_map(|spec| &spec.containers).map(status).collect();
    json!({
        "phase": phase,
        "startTime": now,
        "podIP": address(pod),
        "podIPs": [{ "ip": address(pod) }],
        "conditions": [
            condition("PodScheduled", true),
            condition("Initialized", true),
            condition("ContainersReady", keeps_running),
            condition("Ready", keeps_running),
        ],
        "containerStatuses": containers,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pod_of_a_daemon_set_is_not_bound() {
        let pod = |owner| {
            serde_json::from_value(json!({ "metadata": { "ownerReferences": [{ "kind": owner }] } })).unwrap()
        };
        assert!(needs_binding(&pod("ReplicaSet")) && !needs_binding(&pod("DaemonSet")));
    }

    #[test]
    fn the_pod_of_a_job_succeeds_and_any_other_is_ready() {
        for (owner, phase, is_ready) in [("Job", "Succeeded", false), ("StatefulSet", "Running", true)] {
            let pod = json!({
                "metadata": { "ownerReferences": [{ "kind": owner }] },
                "spec": { "containers": [{ "name": "db" }] },
            });
            let status = started(&serde_json::from_value(pod).unwrap());
            assert_eq!(status["phase"], phase);
            assert!(status["podIP"].as_str().unwrap().parse::<Ipv4Addr>().unwrap().is_multicast());
            assert_eq!(status["containerStatuses"][0]["ready"], is_ready);
        }
    }
}
