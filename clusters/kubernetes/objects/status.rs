//! Derives an object's readiness from its status, with the rules of kstatus, which Helm 4 and Flux also use.
//! See `checkGenericProperties` in
//! <https://github.com/kubernetes-sigs/cli-utils/blob/master/pkg/kstatus/status/generic.go>.

use recoup_model::faults::is_custom;
use serde_json::{Map, Value};

use super::actions::is_deleted;

/// Why an object is not ready.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unready {
    pub why: String,
    /// Whether the problem is unlikely to resolve by itself.
    pub is_stuck: bool,
}

impl Unready {
    pub fn waits(why: impl Into<String>) -> Unready {
        Unready { why: why.into(), is_stuck: false }
    }

    pub fn stuck(why: impl Into<String>) -> Unready {
        Unready { why: why.into(), is_stuck: true }
    }
}

fn is(value: &Value, text: &str) -> bool {
    value.as_str().is_some_and(|value| value.eq_ignore_ascii_case(text))
}

fn conditions(object: &Value) -> impl Iterator<Item = &Value> {
    object["status"]["conditions"].as_array().into_iter().flatten()
}

/// Finds the condition whose `type` is `kind`, ignoring case.
pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    conditions(object).find(|one| is(&one["type"], kind))
}

fn condition_message(condition: &Value) -> Option<&str> {
    ["message", "reason"].iter().filter_map(|field| condition[field].as_str()).find(|text| !text.is_empty())
}

/// Returns `None` if the object's condition `kind` has `status` for the current generation. Otherwise
/// explains the mismatch.
pub(super) fn judge_condition(object: &Value, kind: &str, status: &str) -> Option<Unready> {
    let desired =
        if status.eq_ignore_ascii_case("True") { kind.to_owned() } else { format!("{kind}={status}") };
    let is_old = |one: &Value| {
        one["observedGeneration"]
            .as_u64()
            .is_some_and(|seen| Some(seen) < object["metadata"]["generation"].as_u64())
    };
    let detail = match condition(object, kind) {
        Some(found) if is_old(found) => {
            Some("the controller has not observed the latest generation".to_owned())
        }
        Some(found) if is(&found["status"], status) => return None,
        Some(found) => condition_message(found).map(str::to_owned),
        None => {
            let others = Vec::from_iter(conditions(object).filter_map(|one| one["type"].as_str()));
            (!others.is_empty()).then(|| format!("the object only has the conditions {}", others.join(", ")))
        }
    };
    let detail = detail.map(|detail| format!(": {detail}")).unwrap_or_default();
    Some(Unready::waits(format!("the condition {desired} is not met{detail}")))
}

/// Explains from its status why an object is not ready. Returns `None` if the object is ready.
pub(super) fn judge(object: &Value) -> Option<Unready> {
    let status = &object["status"];
    let kind = object["kind"].as_str().filter(|_| !is_custom(object)).unwrap_or_default();
    let has_pods =
        matches!(kind, "Deployment" | "StatefulSet" | "ReplicaSet" | "DaemonSet" | "ReplicationController");
    // A finished Job may be deleted automatically (`ttlSecondsAfterFinished`).
    if is_deleted(object) && kind != "Job" {
        return Some(Unready::waits("the object is being deleted"));
    }
    let seen = status["observedGeneration"].as_u64().or(has_pods.then_some(0));
    if seen.is_some_and(|seen| Some(seen) < object["metadata"]["generation"].as_u64()) {
        return Some(Unready::waits("the controller has not observed the latest generation"));
    }
    let raised = |(kind, status): (&str, &str)| {
        let found = condition(object, kind).filter(|one| one["status"] == status)?;
        Some(condition_message(found).map_or_else(|| format!("{kind} is {status}"), str::to_owned))
    };
    let failures: &[(&str, &str)] = match kind {
        "Job" => &[("Failed", "True")],
        "CustomResourceDefinition" => &[("NamesAccepted", "False")],
        "Deployment" => &[("ReplicaFailure", "True"), ("Progressing", "False")],
        _ => &[("ReplicaFailure", "True"), ("Stalled", "True")],
    };
    let failed = failures.iter().copied().find_map(raised).map(Unready::stuck);
    if let Some(unready) = failed.or_else(|| raised(("Reconciling", "True")).map(Unready::waits)) {
        return Some(unready);
    }
    let needed = match kind {
        _ if has_pods => return judge_rollout(object, kind).map(Unready::waits),
        "CustomResourceDefinition" => "Established",
        "APIService" => "Available",
        "Job" if object["spec"]["suspend"] == true => return None,
        "Job" => "Complete",
        "Pod" if status["phase"] == "Succeeded" => return None,
        "Pod" if status["phase"] == "Failed" => return Some(Unready::stuck("the pod failed")),
        _ if kind == "Pod" || condition(object, "Ready").is_some() => "Ready",
        _ => return None,
    };
    judge_condition(object, needed, "True")
}

/// Explains why the rollout of a workload is incomplete. Returns `None` if the rollout is complete.
fn judge_rollout(object: &Value, kind: &str) -> Option<String> {
    let spec = &object["spec"];
    let status = &object["status"];
    let count = |value: &Value| value.as_u64().unwrap_or_default();
    let (desired, fields) = match kind {
        "DaemonSet" => (
            count(&status["desiredNumberScheduled"]),
            ["numberReady", "numberAvailable", "updatedNumberScheduled", "currentNumberScheduled"],
        ),
        _ => {
            (count(&spec["replicas"]), ["readyReplicas", "availableReplicas", "updatedReplicas", "replicas"])
        }
    };
    let [ready, available, updated, all] = fields.map(|field| count(&status[field]));
    let strategy = &spec["updateStrategy"];
    let rolls = !kind.starts_with("Replica") && strategy["type"] != "OnDelete" && spec["paused"] != true;
    let to_update =
        if rolls { desired.saturating_sub(count(&strategy["rollingUpdate"]["partition"])) } else { 0 };
    let counts =
        [(ready, desired, "ready"), (updated, to_update, "updated"), (available, desired, "available")];
    match counts.into_iter().find(|(has, needs, _)| has < needs) {
        Some((has, needs, state)) => Some(format!("{has} of {needs} pods are {state}")),
        None => (rolls && all > desired).then(|| format!("the workload has {all} pods instead of {desired}")),
    }
}

/// Describes a status that is missing and may never appear: a custom resource may have no controller, and a
/// PVC may have no pod that triggers its binding. `has_status` is whether the kind has the `status`
/// subresource.
pub(super) fn missing_status(object: &Value, has_status: bool) -> Option<&'static str> {
    let status = &object["status"];
    if is_custom(object) {
        return (has_status && status.as_object().is_none_or(Map::is_empty))
            .then_some("the object has no status");
    }
    (object["kind"] == "PersistentVolumeClaim" && status["phase"] != "Bound")
        .then_some("the PVC is not bound")
}
