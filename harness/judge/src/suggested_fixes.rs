//! Suggests fixes. A fix is a setting that the cluster lacks, and that would have shortened a long outage in
//! the record.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::{
        observation::{Endpoint, Observation},
        safeguard::Safeguard,
    },
    faults::Effect,
    result::SuggestedFix,
    time::Span,
};

use crate::analysis::{outage::longest_since, timeline::Timeline};

/// The default renew deadline. During a longer outage, controllers that use the API server lose their Leases.
/// See `LeaderElectionConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const LONG: Duration = Duration::from_secs(10);

/// The longest time since the fault in which each API server accepted no write, by node.
fn write_outages(timeline: &Timeline) -> Vec<(&String, Duration)> {
    let Some(fault) = timeline.fault() else { return Vec::new() };
    let each = timeline.series.iter().filter_map(|series| {
        let Observation::ApiWrite { via: Endpoint::Node(node), .. } = &series.stream.observation else {
            return None;
        };
        Some((node, longest_since(&series.attempts, fault.low, timeline.ended())))
    });
    each.collect()
}

/// Whether the safeguard shortens the outage that `effect` causes.
fn is_for(safeguard: Safeguard, effect: &Effect) -> bool {
    match safeguard {
        // A frozen or slow member keeps its connections, so the API server would still use it.
        Safeguard::AllEtcdServers => matches!(effect, Effect::StaysDown { process: Process::Etcd, .. }),
        Safeguard::PromptShutdown => {
            matches!(effect, Effect::Ends { process: Process::KubeApiserver, graceful: true, .. })
        }
    }
}

/// Suggests fixes for outages of one API server during which another API server was available.
pub(crate) fn suggested_fixes(timeline: &Timeline) -> Vec<SuggestedFix> {
    let outages = if timeline.plan.lacks.is_empty() { Vec::new() } else { write_outages(timeline) };
    let suggest_fix = |safeguard: &Safeguard| {
        let steps = timeline.faults().filter(|(_, step, _)| step.has(|effect| is_for(*safeguard, effect)));
        let targeted: Vec<&String> =
            steps.filter_map(|(.., trace)| trace).flat_map(|trace| &trace.targets).collect();
        let (node, longest) =
            outages.iter().filter(|(node, _)| targeted.contains(node)).max_by_key(|(_, time)| *time)?;
        let others_served = outages.iter().any(|(_, time)| *time * 2 < *longest);
        (*longest > LONG && others_served).then(|| SuggestedFix {
            outage: format!("{} without writes through {node}", Span(*longest)),
            setting: safeguard.setting().to_owned(),
            experiment: safeguard.experiment().to_owned(),
            risk: None,
        })
    };
    timeline.plan.lacks.iter().filter_map(suggest_fix).collect()
}
