//! The fields of a pod that rules read.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Amounts, Labels,
    fields::{condition, has_condition, number},
};
use crate::cluster::json::{items, text};

/// The fields of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub struct Pod {
    /// Empty until the pod is bound.
    pub node: String,
    pub phase: PodPhase,
    /// The first that exists of `status.reason`, the reason of a true `DisruptionTarget` condition, and the
    /// reason of a false `PodScheduled` condition.
    pub reason: String,
    pub ready: bool,
    pub ip: String,
    pub host_network: bool,
    /// For a mirror pod, the UID of the static pod.
    pub mirror_of: Option<String>,
    /// The init containers in their order, and then the app containers.
    pub containers: Vec<Container>,
    /// The sum of the requests of the app containers, which is a lower bound of what the scheduler counts.
    pub requests: Amounts,
    /// The key and the `tolerationSeconds` of each toleration of the effect NoExecute. An empty key matches every taint.
    pub tolerations: Vec<(String, Option<u64>)>,
    /// The labels that the pod's node must have.
    #[serde(default)]
    pub node_selector: Labels,
    /// The names of the pod's PVCs.
    pub pvcs: Vec<String>,
}

/// The phase of a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub enum PodPhase {
    #[default]
    Pending,
    Running,
    Succeeded,
    Failed,
    Unknown,
}

/// The spec and the status of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub struct Container {
    pub name: String,
    pub role: ContainerRole,
    /// The effective restart policy. Empty if the pod has `restartPolicyRules`.
    pub restart_policy: String,
    pub has_startup_probe: bool,
    pub has_readiness_probe: bool,
    /// Whether a probe runs a command, which needs the container runtime.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_exec_probe: bool,
    /// The container ID, without the name of the runtime.
    pub id: String,
    pub state: RunState,
    pub started: bool,
    pub ready: bool,
    pub restarts: u32,
}

/// The role of a container in its pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ContainerRole {
    /// An init container that runs to completion.
    Init,
    /// An init container with `restartPolicy: Always`.
    Sidecar,
    /// An entry of `spec.containers`.
    #[default]
    App,
}

/// The state of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RunState {
    /// The kubelet has not reported a status.
    #[default]
    Unreported,
    /// The container is waiting for this reason.
    Waiting(String),
    /// The container is running.
    Running,
    /// The container terminated with this exit code.
    Terminated(i64),
}

impl Pod {
    pub(super) fn parse(pod: &Value) -> Pod {
        let (spec, status) = (&pod["spec"], &pod["status"]);
        let init = items(&spec["initContainers"]).map(|one| Container::parse(pod, one, true));
        let app = items(&spec["containers"]).map(|one| Container::parse(pod, one, false));
        let reason_of = |name: &str, expected: &str| {
            condition(pod, name).filter(|one| one["status"] == expected)?["reason"].as_str()
        };
        let reason = status["reason"].as_str().or_else(|| reason_of("DisruptionTarget", "True"));
        // The scheduler ignores the spec of a resize that the kubelet has rejected. Kubernetes 1.33 replaced
        // `status.resize` with a condition.
        let is_infeasible =
            reason_of("PodResizePending", "True") == Some("Infeasible") || status["resize"] == "Infeasible";
        let requests = items(if is_infeasible { &status["containerStatuses"] } else { &spec["containers"] })
            .map(|one| Amounts::parse(&one["resources"]["requests"]));
        let tolerations =
            items(&spec["tolerations"]).filter(|one| ["", "NoExecute"].contains(&text(&one["effect"])));
        let pvcs =
            items(&spec["volumes"]).filter_map(|one| one["persistentVolumeClaim"]["claimName"].as_str());
        Pod {
            node: text(&spec["nodeName"]).to_owned(),
            phase: PodPhase::deserialize(&status["phase"]).unwrap_or_default(),
            reason: reason.or_else(|| reason_of("PodScheduled", "False")).unwrap_or_default().to_owned(),
            ready: has_condition(pod, "Ready"),
            ip: text(&status["podIP"]).to_owned(),
            host_network: spec["hostNetwork"] == true,
            mirror_of: pod["metadata"]["annotations"]["kubernetes.io/config.mirror"]
                .as_str()
                .map(str::to_owned),
            containers: init.chain(app).collect::<Box<[Container]>>().into(),
            requests: requests.fold(Amounts::default(), Amounts::plus),
            tolerations: tolerations
                .map(|one| (text(&one["key"]).to_owned(), one["tolerationSeconds"].as_u64()))
                .collect(),
            node_selector: Labels::parse(&spec["nodeSelector"]),
            pvcs: pvcs.map(str::to_owned).collect(),
        }
    }

    /// Whether the phase is Succeeded or Failed.
    pub fn is_terminal(&self) -> bool {
        matches!(self.phase, PodPhase::Succeeded | PodPhase::Failed)
    }

    /// The containers with a role.
    pub fn with_role(&self, role: ContainerRole) -> impl Iterator<Item = &Container> {
        self.containers.iter().filter(move |container| container.role == role)
    }
}

impl Container {
    fn parse(pod: &Value, spec: &Value, is_init: bool) -> Container {
        let statuses = &pod["status"][if is_init { "initContainerStatuses" } else { "containerStatuses" }];
        let status = items(statuses).find(|one| one["name"] == spec["name"]).unwrap_or(&Value::Null);
        let role = match is_init {
            true if spec["restartPolicy"] == "Always" => ContainerRole::Sidecar,
            true => ContainerRole::Init,
            false => ContainerRole::App,
        };
        let mut all = items(&pod["spec"]["initContainers"]).chain(items(&pod["spec"]["containers"]));
        let policy = match spec["restartPolicy"].as_str().or(pod["spec"]["restartPolicy"].as_str()) {
            _ if all.any(|one| one["restartPolicyRules"].is_array()) => "",
            None | Some("Always") if role == ContainerRole::Init => "OnFailure",
            policy => policy.unwrap_or("Always"),
        };
        let state = match status["state"].as_object().and_then(|state| state.iter().next()) {
            Some((key, _)) if key == "running" => RunState::Running,
            Some((key, state)) if key == "terminated" => {
                RunState::Terminated(state["exitCode"].as_i64().unwrap_or(0))
            }
            Some((_, state)) => RunState::Waiting(text(&state["reason"]).to_owned()),
            None => RunState::Unreported,
        };
        Container {
            name: text(&spec["name"]).to_owned(),
            role,
            restart_policy: policy.to_owned(),
            has_startup_probe: spec["startupProbe"].is_object(),
            has_readiness_probe: spec["readinessProbe"].is_object(),
            has_exec_probe: ["livenessProbe", "readinessProbe", "startupProbe"]
                .iter()
                .any(|probe| spec[probe]["exec"].is_object()),
            id: text(&status["containerID"]).rsplit('/').next().unwrap_or_default().to_owned(),
            state,
            started: status["started"] == true,
            ready: status["ready"] == true,
            restarts: number(&status["restartCount"]),
        }
    }

    /// Whether the kubelet reports the container as running.
    pub fn is_running(&self) -> bool {
        self.state == RunState::Running
    }
}
