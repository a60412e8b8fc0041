//! Finds the risks that explain a failed experiment.

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        risk::{Risk, RiskTrigger},
    },
    faults::Effect,
    result::{ExperimentResult, ReasonKind, SuggestedFix, Verdict},
};

use crate::analysis::{leftovers::boot_changes, timeline::Timeline};

/// These rules find something unusual that is often harmless. They are a likely cause only if no other rule matches.
const WEAK_RULES: [&str; 3] = ["changed-file", "nodes-differ", "stale-connections"];

/// Returns a fix for each risk whose trigger was injected, if the experiment failed as the risk predicts.
pub(crate) fn matching(timeline: &Timeline, result: &ExperimentResult) -> Vec<SuggestedFix> {
    let after_boot = Vec::from_iter(boot_changes(&timeline.snapshots).into_iter().map(|evidence| Risk {
        rule: "changed-at-boot".to_owned(),
        trigger: RiskTrigger::Boot,
        nodes: timeline.snapshots.keys().cloned().collect(),
        evidence,
        fix: "Make the settings that the node applies at boot match those that worked".to_owned(),
    }));
    let (weak, strong): (Vec<&Risk>, Vec<&Risk>) = timeline
        .plan
        .risks
        .iter()
        .chain(&after_boot)
        .filter(|risk| result.verdict == Verdict::Fail && explains(risk, timeline, result))
        .partition(|risk| WEAK_RULES.contains(&&*risk.rule));
    let fix = |risk: &Risk| SuggestedFix {
        outage: risk.evidence.clone(),
        setting: risk.fix.clone(),
        experiment: String::new(),
        risk: Some(risk.rule.clone()),
    };
    if strong.is_empty() { weak } else { strong }.into_iter().map(fix).collect()
}

fn explains(risk: &Risk, timeline: &Timeline, result: &ExperimentResult) -> bool {
    let faults = timeline.faults().filter(|(.., trace)| {
        trace.is_some_and(|trace| trace.targets.iter().any(|node| risk.nodes.contains(node)))
    });
    let mut effects = faults.flat_map(|(_, step, _)| step.fault().effects());
    let failures = result.failures();
    let mut unavailable = result.failed_functions(ReasonKind::Available);
    if failures
        .iter()
        .any(|topic| topic.kind == ReasonKind::Gap && topic.subject.starts_with("workload/service/"))
    {
        unavailable.push(ClusterFunction::ServiceRouting);
    }
    let is_lost =
        |functions: &[ClusterFunction]| functions.iter().any(|function| unavailable.contains(function));
    let stayed_down = failures
        .iter()
        .any(|topic| matches!(topic.kind, ReasonKind::Recovers | ReasonKind::Health | ReasonKind::ComesBack));
    let ends = |effect: &Effect, component: &str| {
        matches!(effect, Effect::Ends { .. } | Effect::StaysDown { .. }) && effect.hits(component)
    };
    match &risk.trigger {
        RiskTrigger::NodeLoss(functions) => is_lost(functions) && effects.any(|effect| effect.takes_node()),
        RiskTrigger::ApiServerLoss(functions) => {
            is_lost(functions) && effects.any(|effect| effect.hits("kube-apiserver") || effect.hits("etcd"))
        }
        RiskTrigger::Boot => stayed_down && effects.any(|effect| effect == Effect::NodeStops),
        RiskTrigger::Restart(component) => {
            stayed_down && effects.any(|effect| effect == Effect::NodeStops || ends(&effect, component))
        }
        RiskTrigger::Crash(component) => stayed_down && effects.any(|effect| ends(&effect, component)),
        RiskTrigger::Unknown => false,
    }
}
