//! The fields of a pod that matter for its workload. Only these are parsed, because a cluster may have many thousand pods.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Affinity, LifecycleHandler, Probe, Toleration, TopologySpreadConstraint},
    apimachinery::pkg::util::intstr::IntOrString,
};
use recoup_model::{
    cluster::workloads::{Owner, Replica},
    history::parse_quantity,
};
use serde::{Deserialize, de::IgnoredAny};

/// The labels of an object, or a selector that requires each of them.
pub type Labels = BTreeMap<String, String>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Pod {
    pub metadata: Metadata,
    pub spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub finalizers: Box<[String]>,
    pub labels: Labels,
    owner_references: Vec<OwnerReference>,
    deletion_timestamp: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct OwnerReference {
    kind: String,
    name: String,
    controller: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Spec {
    pub node_name: String,
    pub priority: i32,
    pub termination_grace_period_seconds: u64,
    pub priority_class_name: String,
    pub preemption_policy: Option<String>,
    pub restart_policy: Option<String>,
    pub scheduler_name: Option<String>,
    pub containers: Box<[Container]>,
    init_containers: Box<[Container]>,
    overhead: Resources,
    resources: Requirements,
    pub resource_claims: Vec<IgnoredAny>,
    pub volumes: Box<[Volume]>,
    pub node_selector: Labels,
    pub affinity: Option<Box<Affinity>>,
    pub tolerations: Box<[Toleration]>,
    pub topology_spread_constraints: Box<[TopologySpreadConstraint]>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Container {
    pub name: String,
    pub image: String,
    pub image_pull_policy: String,
    restart_policy: Option<String>,
    resources: Requirements,
    pub ports: Box<[Port]>,
    pub readiness_probe: Option<Box<Probe>>,
    pub startup_probe: Option<Box<Probe>>,
    pub liveness_probe: Option<Box<Probe>>,
    lifecycle: Lifecycle,
    command: Election,
    args: Election,
}

/// Whether a command line enables leader election. The words themselves are not kept, because they may be secret.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(from = "Vec<String>")]
struct Election(bool);

impl From<Vec<String>> for Election {
    fn from(words: Vec<String>) -> Election {
        let mut flags = words.iter().filter(|word| word.contains("leader-elect")).peekable();
        Election(
            flags.peek().is_some()
                && flags.all(|flag| !flag.ends_with("=false") && !flag.contains("disable")),
        )
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Lifecycle {
    pre_stop: Option<Hook>,
}

/// For how many seconds a hook sleeps, if it does nothing else.
#[derive(Clone, Copy, Deserialize)]
#[serde(from = "LifecycleHandler")]
struct Hook(u32);

impl From<LifecycleHandler> for Hook {
    fn from(LifecycleHandler { sleep, exec, .. }: LifecycleHandler) -> Hook {
        let command: String = exec.and_then(|exec| exec.command).unwrap_or_default().join(" ");
        let of_command: Option<u32> = match Vec::from_iter(command.split_whitespace())[..] {
            [program, seconds] | [_, "-c", program, seconds] if program.ends_with("sleep") => {
                seconds.parse().ok()
            }
            _ => None,
        };
        Hook(sleep.and_then(|sleep| sleep.seconds.try_into().ok()).or(of_command).unwrap_or(0))
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Port {
    name: String,
    container_port: i32,
    pub host_port: i32,
    pub protocol: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Requirements {
    requests: Resources,
    limits: Resources,
}

/// Thousandths of each resource, such as `cpu`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "Labels")]
pub struct Resources(pub Vec<(String, u64)>);

impl From<Labels> for Resources {
    fn from(written: Labels) -> Resources {
        Resources(
            written
                .into_iter()
                .map(|(name, text)| (name, parse_quantity(&text).unwrap_or_default()))
                .collect(),
        )
    }
}

impl Resources {
    /// A resource that is not listed counts as zero.
    pub fn get(&self, name: &str) -> u64 {
        self.0.iter().find(|(own, _)| own == name).map_or(0, |(_, amount)| *amount)
    }

    pub fn add(&mut self, other: &Resources) {
        self.combine(other, u64::saturating_add);
    }

    fn combine(&mut self, other: &Resources, operation: fn(u64, u64) -> u64) {
        for (name, amount) in &other.0 {
            match self.0.iter_mut().find(|(own, _)| own == name) {
                Some((_, own)) => *own = operation(*own, *amount),
                None => self.0.push((name.clone(), *amount)),
            }
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Volume {
    pub persistent_volume_claim: Option<PvcReference>,
    pub host_path: Option<IgnoredAny>,
    empty_dir: Option<IgnoredAny>,
    ephemeral: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PvcReference {
    pub claim_name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    phase: String,
    conditions: Box<[Condition]>,
    container_statuses: Box<[ContainerStatus]>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ContainerStatus {
    state: ContainerState,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ContainerState {
    terminated: Option<Terminated>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Terminated {
    exit_code: i32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Condition {
    r#type: String,
    status: String,
}

impl Pod {
    /// The owner of the pod's workload, with the workload's kind and name.
    pub fn workload(&self) -> (Owner, &str, &str) {
        let Metadata { name, labels, owner_references, .. } = &self.metadata;
        let Some(owner) = owner_references.iter().find(|owner| owner.controller) else {
            return (Owner::Nobody, "Pod", name);
        };
        let deployment: Option<&str> = (labels.get("pod-template-hash"))
            .and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-'));
        match (&*owner.kind, deployment) {
            ("Node", _) => (Owner::Kubelet, "Pod", name),
            ("DaemonSet", _) => (Owner::DaemonSet, &owner.kind, &owner.name),
            ("ReplicaSet", Some(name)) => (Owner::Controller, "Deployment", name),
            _ => (Owner::Controller, &owner.kind, &owner.name),
        }
    }

    /// The name of the pod's workload, for example `Deployment shop/web`.
    pub fn workload_name(&self) -> String {
        let (_, kind, name) = self.workload();
        format!("{kind} {}/{name}", self.metadata.namespace)
    }

    /// See [`recoup_model::cluster::workloads::Workload::elects_leader`].
    pub fn elects_leader(&self) -> bool {
        self.spec.containers.iter().any(|container| container.command.0 || container.args.0)
    }

    /// Whether the pod has terminated, so that it needs no room on its node.
    pub fn has_terminated(&self) -> bool {
        ["Failed", "Succeeded"].contains(&&*self.status.phase)
    }

    /// Whether the pod has neither terminated nor is being deleted.
    pub fn is_active(&self) -> bool {
        self.metadata.deletion_timestamp.is_none() && !self.has_terminated()
    }

    pub fn is_ready(&self) -> bool {
        self.is_active() && self.is_serving()
    }

    /// Whether the pod is Ready, even if it is being deleted. Services use such pods while they have no others.
    pub fn is_serving(&self) -> bool {
        !self.has_terminated()
            && self.status.conditions.iter().any(|found| found.r#type == "Ready" && found.status == "True")
    }

    /// Whether a container has exited because of SIGKILL.
    pub fn was_killed(&self) -> bool {
        let mut exits =
            self.status.container_statuses.iter().filter_map(|status| status.state.terminated.as_ref());
        exits.any(|exit| exit.exit_code == 137)
    }

    pub fn has_pre_stop(&self) -> bool {
        self.spec.containers.iter().any(|container| container.lifecycle.pre_stop.is_some())
    }

    /// For how many seconds all containers with an HTTP probe only sleep after an eviction.
    pub fn pre_stop_sleep(&self) -> u32 {
        let servers = self.spec.containers.iter().filter(|container| {
            let probes = [&container.readiness_probe, &container.liveness_probe, &container.startup_probe];
            probes.into_iter().flatten().any(|probe| probe.http_get.is_some())
        });
        let hooks: Vec<Option<Hook>> = servers.map(|container| container.lifecycle.pre_stop).collect();
        hooks.into_iter().map(|hook| hook.map_or(0, |Hook(seconds)| seconds)).min().unwrap_or(0)
    }

    /// A container that gets SIGTERM at once, although the pod's servers sleep first.
    pub fn early_sidecar(&self) -> Option<&String> {
        let early = self.spec.containers.iter().find(|container| container.lifecycle.pre_stop.is_none());
        early.filter(|_| self.pre_stop_sleep() > 0).map(|container| &container.name)
    }

    /// Whether the pod has a volume that is deleted with it.
    pub fn has_empty_dir(&self) -> bool {
        self.spec.volumes.iter().any(|volume| volume.empty_dir.is_some() || volume.ephemeral.is_some())
    }

    /// Whether the pod may exit permanently, as that of a Job does.
    pub fn completes(&self) -> bool {
        self.spec.restart_policy.as_ref().is_some_and(|policy| policy != "Always")
    }

    /// `None` if the pod has no node, or is not active.
    pub fn replica(&self) -> Option<Replica> {
        (self.is_active() && !self.spec.node_name.is_empty()).then(|| Replica {
            name: self.metadata.name.clone(),
            node: self.spec.node_name.clone(),
            is_ready: self.is_ready(),
        })
    }

    pub fn namespace(&self) -> &str {
        &self.metadata.namespace
    }

    pub fn pvcs(&self) -> impl Iterator<Item = &String> {
        self.spec
            .volumes
            .iter()
            .filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name))
    }

    /// The number of a port that may be given by its name.
    pub fn port(&self, port: &IntOrString) -> Option<i32> {
        match port {
            IntOrString::Int(number) => Some(*number),
            IntOrString::String(name) => {
                self.ports().find(|port| port.name == *name).map(|port| port.container_port)
            }
        }
    }

    pub fn ports(&self) -> impl Iterator<Item = &Port> {
        self.spec.containers.iter().flat_map(|container| &container.ports)
    }

    /// What the scheduler reserves for the pod, including one of the node's `pods`.
    pub fn requests(&self) -> Resources {
        let mut all: Resources = self.total(|requirements| &requirements.requests);
        all.0.push(("pods".to_owned(), 1000));
        all
    }

    pub fn limits(&self) -> Resources {
        self.total(|requirements| &requirements.limits)
    }

    /// See <https://kubernetes.io/docs/concepts/workloads/pods/sidecar-containers/#resource-sharing-within-containers>.
    fn total(&self, of: fn(&Requirements) -> &Resources) -> Resources {
        let (mut running, mut peak) = (Resources::default(), of(&self.spec.resources).clone());
        for container in &self.spec.init_containers {
            let mut together: Resources = running.clone();
            together.add(of(&container.resources));
            peak.combine(&together, u64::max);
            if container.restart_policy.is_some() {
                running = together;
            }
        }
        self.spec.containers.iter().for_each(|container| running.add(of(&container.resources)));
        running.combine(&peak, u64::max);
        running.add(&self.spec.overhead);
        running
    }
}
