use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Count, Effect, EvidenceCheck, Fault, Injection, InjectionError, Site, Target, all};
use crate::{
    action::{Capability, HoldMethod, NodeAction, Process, StaticPod},
    await_process::{LONGEST_WAIT, ProcessChange, ProcessWait},
    time::Span,
};

/// The timeout for a graceful exit: the pod's grace period plus the kubelet's 20 s manifest check interval.
/// See `FileCheckFrequency` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
const GONE_LIMIT: Duration = Duration::from_secs(60);

/// `staticPod:` terminates a static pod's process and prevents its restart, as if the binary failed to start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StaticPodFault {
    /// The static pod: `etcd`, `kube-apiserver`, `kube-controller-manager` or `kube-scheduler`.
    pub pod: StaticPod,
    /// The target nodes, for example `controlPlane` or `raftLeader`.
    pub on: Target,
    /// Number of nodes, or `majority` (default 1).
    #[serde(default, skip_serializing_if = "is_one")]
    pub count: Count,
    /// Duration of the fault, for example `30s`.
    #[serde(rename = "for")]
    pub duration: Span,
    /// Sends SIGKILL if `true` (default), and SIGTERM if `false`.
    #[serde(default = "yes")]
    pub kill: bool,
}

/// `manifestRemoved:` moves a static pod's manifest away, as an administrator might by mistake. The kubelet
/// then terminates the pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct ManifestFault(pub StaticPodFault);

/// With fewer control plane nodes, losing a majority means losing all members.
const SMALLEST_QUORUM: usize = 3;

fn is_one(count: &Count) -> bool {
    *count == Count::default()
}

fn yes() -> bool {
    true
}

/// Evidence that no process of a component runs: after the injection, and at the end of the fault.
pub(super) fn not_running_checks(site: &Site<'_>, process: Process, duration: Span) -> [EvidenceCheck; 2] {
    let wait = ProcessWait { process, change: ProcessChange::NoneLeft, within: LONGEST_WAIT };
    let none_runs = EvidenceCheck::new(
        site.node,
        format!("{process} is not running during the fault"),
        NodeAction::AwaitProcess(wait),
        GONE_LIMIT.min(duration.0),
        |seen| seen.waited.is_some_and(|waited| waited.happened()),
    );
    let last = EvidenceCheck::new(
        site.node,
        format!("{process} is still not running at the end of the fault"),
        NodeAction::Inspect { process },
        Duration::ZERO,
        |seen| seen.processes.is_empty(),
    );
    [none_runs, last]
}

impl StaticPodFault {
    fn effect(&self, manifest_removed: bool) -> Effect {
        Effect::StaysDown { process: self.pod.process(), graceful: !self.kill, manifest_removed }
    }

    fn how(&self) -> &'static str {
        if self.kill { "killed" } else { "terminated" }
    }

    fn inject_by(&self, site: &Site<'_>, by: HoldMethod) -> Injection {
        let pod = self.pod;
        let process = self.pod.process();
        let [first, last] = not_running_checks(site, process, self.duration);
        Injection {
            undo: all([NodeAction::StaticPodRestore { pod }]),
            actions: all([NodeAction::StaticPodHold { pod, kill: self.kill, by }]),
            checks: vec![first],
            final_checks: vec![last],
            ..Injection::default()
        }
    }
}

impl Fault for StaticPodFault {
    target_and_duration!();

    fn count(&self) -> u32 {
        self.count.of(SMALLEST_QUORUM)
    }

    fn effects(&self) -> Vec<Effect> {
        vec![self.effect(false)]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::StaticPods]
    }

    fn describe(&self, nodes: &str) -> String {
        let pod = self.pod.process();
        let duration = self.duration;
        let how = self.how();
        format!("static pod {pod} on {nodes} {how} and kept down for {duration}")
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        Ok(self.inject_by(site, HoldMethod::Runtime))
    }
}

impl Fault for ManifestFault {
    fn on(&self) -> Option<&Target> {
        Some(&self.0.on)
    }

    fn count(&self) -> u32 {
        self.0.count()
    }

    fn duration(&self) -> Option<Span> {
        Some(self.0.duration)
    }

    fn effects(&self) -> Vec<Effect> {
        vec![self.0.effect(true)]
    }

    fn needs(&self) -> Vec<Capability> {
        vec![Capability::StaticPods]
    }

    fn describe(&self, nodes: &str) -> String {
        let pod = self.0.pod.process();
        let duration = self.0.duration;
        let how = self.0.how();
        format!("manifest of {pod} on {nodes} moved aside for {duration}, process {how}")
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        Ok(self.0.inject_by(site, HoldMethod::Manifest))
    }
}
