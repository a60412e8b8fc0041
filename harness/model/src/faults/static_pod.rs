use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Count, Effect, EvidenceCheck, Fault, Injection, Site, Target, all};
use crate::{
    action::{Capability, HoldMethod, NodeAction, Process, StaticPod},
    await_process::{LONGEST_WAIT, ProcessChange, ProcessWait},
    time::Span,
};

/// Ending by SIGTERM may take the pod's grace period and the interval of the kubelet's file check (20 s).
const GONE_LIMIT: Duration = Duration::from_secs(60);

/// `staticPod:` ends a static pod's process and keeps it from being started again, like a program that cannot start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StaticPodFault {
    /// The static pod.
    pub pod: StaticPod,
    /// The nodes.
    pub on: Target,
    /// Number of nodes, or `majority` (default 1).
    #[serde(default, skip_serializing_if = "is_one")]
    pub count: Count,
    /// Duration of the fault.
    #[serde(rename = "for")]
    pub duration: Span,
    /// End it by SIGKILL (default), otherwise by SIGTERM.
    #[serde(default = "yes")]
    pub kill: bool,
}

/// `manifestRemoved:` moves a static pod's manifest aside, like an operator's mistake; the kubelet then ends the pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct ManifestFault(pub StaticPodFault);

/// With fewer control planes, losing a majority means losing all members.
const SMALLEST_QUORUM: usize = 3;

fn is_one(count: &Count) -> bool {
    *count == Count::default()
}

fn yes() -> bool {
    true
}

/// Evidence that no process of a component runs: after the injection, and at the end of the fault.
pub(super) fn down_signs(site: &Site<'_>, process: Process, duration: Span) -> [EvidenceCheck; 2] {
    let wait = ProcessWait { process, change: ProcessChange::NoneLeft, within: LONGEST_WAIT };
    let none_runs = EvidenceCheck::new(
        site.node,
        format!("no {process} runs during the fault"),
        NodeAction::AwaitProcess(wait),
        GONE_LIMIT.min(duration.0),
        |seen| seen.waited.is_some_and(|waited| waited.happened()),
    );
    let last = EvidenceCheck::new(
        site.node,
        format!("still no {process} runs at the end of the fault"),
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
        let [first, last] = down_signs(site, process, self.duration);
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

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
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

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        Ok(self.0.inject_by(site, HoldMethod::Manifest))
    }
}
