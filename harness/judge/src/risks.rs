//! Tests the cluster's risks. Each risk says which event on which nodes should break which functions.

use std::time::Duration;

use recoup_model::{
    cluster::{
        drain::DrainLog,
        forecast::Fate,
        function::ClusterFunction,
        risk::{Risk, RiskTrigger},
        topology::Fingerprint,
    },
    result::{
        ExperimentResult, ReasonKind, SuggestedFix, Verdict,
        coverage::{Coverage, FunctionOutage, OutagePhase, RiskResult},
        drain::DrainResult,
    },
    suite::Assertion,
    time::{Offset, Span},
};

use crate::{
    analysis::{leftovers::boot_changes, timeline::Timeline},
    availability,
    risk_prediction::{StreamOutage, applies_in, predicts, tolerates, triggered_on},
};

/// The precision of a workload's outage.
const SAMPLING: Duration = Duration::from_secs(5);

/// The longest time between the failures of a cause and those of its consequence.
const LAG: Duration = Duration::from_secs(30);

/// The outages that have failed the experiment, and those that are accepted.
fn outages(timeline: &Timeline, result: &ExperimentResult) -> Vec<StreamOutage> {
    let has_failed: bool = result.verdict == Verdict::Fail;
    let assertions = timeline.plan.assertions.iter().zip(&result.assertions);
    let mut all: Vec<StreamOutage> = assertions
        .flat_map(|(assertion, judged)| {
            availability::outages(timeline, assertion, has_failed && judged.verdict == Verdict::Fail)
        })
        .collect();
    // Other conditions also show that a function has failed.
    for topic in result.failures().into_iter().filter(|_| has_failed) {
        let (function, phase) = match topic.kind {
            ReasonKind::Gap if topic.subject.starts_with("workload/service/") => {
                (ClusterFunction::ServiceRouting, OutagePhase::DuringFault)
            }
            ReasonKind::Health | ReasonKind::ComesBack => (ClusterFunction::Rejoin, OutagePhase::AfterUndo),
            _ => continue,
        };
        if !all.iter().any(|known| known.phase == phase) {
            all.push(StreamOutage::throughout(function, phase, timeline.baseline_end(), timeline.ended()));
        }
    }
    all
}

/// Whether the experiment would have noticed what the risk predicts. An error has the reason if it had such a test.
fn was_measured(risk: &Risk, timeline: &Timeline, result: &ExperimentResult) -> Result<(), Option<String>> {
    let function: ClusterFunction = risk.predicted().first().copied().unwrap_or(ClusterFunction::Rejoin);
    let assertions = timeline.plan.assertions.iter().zip(&result.assertions);
    let own: Vec<Verdict> = assertions
        .filter(|(assertion, _)| {
            let phase = if matches!(assertion, Assertion::Recovers(_)) {
                OutagePhase::AfterUndo
            } else {
                OutagePhase::DuringFault
            };
            assertion.availability().is_some_and(|settings| settings.function() == function)
                && applies_in(risk, phase)
        })
        .map(|(_, judged)| judged.verdict)
        .collect();
    if own.is_empty() {
        return Err(None);
    }
    let gaps =
        risk.predicted().iter().take(1).flat_map(|function| timeline.plan.discovery.gaps_of(*function));
    let mut relevant = gaps.filter(|gap| {
        gap.subject.as_ref().is_none_or(|subject| !function.is_per_object() || risk.affects.contains(subject))
    });
    if let Some(gap) = relevant.next() {
        return Err(Some(gap.to_string()));
    }
    let is_valid: bool = result.is_valid();
    match is_valid && own.iter().all(|verdict| *verdict == Verdict::Pass) {
        true => Ok(()),
        false if is_valid && own.contains(&Verdict::Fail) => {
            Err(Some(format!("{function} failed for another reason in {}", result.id)))
        }
        false => Err(Some(format!("{} has no valid result for {function}", result.id))),
    }
}

/// The risks of the inspection, and the packet filters that a boot has changed.
fn candidates(timeline: &Timeline) -> Vec<Risk> {
    let after_boot = boot_changes(&timeline.snapshots).into_iter().map(|evidence| Risk {
        rule: "changed-at-boot".to_owned(),
        object: "packet filter".to_owned(),
        trigger: RiskTrigger::Boot,
        nodes: timeline.snapshots.keys().cloned().collect(),
        evidence,
        fix: "Make the settings that the node applies at boot match those that worked".to_owned(),
        ..Risk::default()
    });
    timeline.plan.risks.iter().filter(|risk| !risk.is_forecast()).cloned().chain(after_boot).collect()
}

/// Whether the outage can be a consequence of `cause`.
fn follows(outage: &StreamOutage, cause: &StreamOutage) -> bool {
    use ClusterFunction::{Heartbeats, InClusterApi, PodNetwork, Rejoin};
    let continues: bool = outage.function == cause.function && outage.phase > cause.phase && !cause.recovered;
    let is_at_boot: bool = outage.phase == cause.phase && outage.phase != OutagePhase::DuringFault;
    let prevents_start: bool = match (outage.function, cause.function) {
        // A network plugin needs the Service `kubernetes` to start, but not to keep forwarding.
        (PodNetwork, InClusterApi) => true,
        // Without these, the node or its system pods do not become ready.
        (Rejoin, Heartbeats | InClusterApi | PodNetwork) => outage.node == cause.node,
        _ => false,
    };
    let is_possible: bool = match &outage.blamed[..] {
        [] => is_at_boot && prevents_start || outage.function.depends_on(cause.function),
        blamed => cause.object.as_ref().is_some_and(|object| blamed.contains(object)),
    };
    let fits_time: bool = outage.phase != cause.phase
        || outage.failing.zip(cause.failing).is_none_or(|((first, last), (began, ended))| {
            first <= ended.plus(LAG) && began <= last.plus(LAG)
        });
    continues || is_possible && fits_time && outage.phase >= cause.phase
}

/// Marks the direct and indirect consequences of the marked outages.
fn add_consequences(outages: &[StreamOutage], is_marked: &mut [bool]) {
    let mut causes: Vec<usize> = (0..outages.len()).filter(|index| is_marked[*index]).collect();
    while let Some(cause) = causes.pop() {
        for (index, outage) in outages.iter().enumerate() {
            if !is_marked[index] && follows(outage, &outages[cause]) {
                is_marked[index] = true;
                causes.push(index);
            }
        }
    }
}

/// Each risk with the outages that it has caused, with the most severe outage first.
fn attribute(timeline: &Timeline, result: &ExperimentResult) -> Vec<(Risk, Vec<StreamOutage>)> {
    let mut open: Vec<StreamOutage> = outages(timeline, result);
    let mut risks: Vec<(Risk, Vec<StreamOutage>)> =
        candidates(timeline).into_iter().map(|risk| (risk, Vec::new())).collect();
    // Each round explains what the earlier ones have left, so that a speculative risk does not claim the outage of
    // another risk, or a consequence of it.
    for round in 0..=2 {
        let mut is_explained: Vec<bool> = vec![false; open.len()];
        for (risk, caused) in &mut risks {
            let nodes: Vec<&String> = triggered_on(risk, timeline);
            let is_due = |outage: &StreamOutage| match round {
                0 => tolerates(timeline, risk, outage),
                _ => round == 1 + u8::from(risk.is_speculative()),
            };
            let mut own: Vec<bool> =
                open.iter().map(|outage| is_due(outage) && predicts(risk, &nodes, outage)).collect();
            // A risk excuses only what it predicts.
            if round > 0 {
                add_consequences(&open, &mut own);
            }
            for ((outage, is_own), is_explained) in open.iter().zip(own).zip(&mut is_explained) {
                if is_own {
                    *is_explained = true;
                    caused.push(outage.clone());
                }
            }
        }
        let mut flags = is_explained.into_iter();
        open.retain(|_| flags.next() == Some(false));
    }
    risks.sort_by_key(|(_, caused)| {
        caused.iter().map(|outage| outage.function.properties().severity_rank).min()
    });
    risks
}

/// Returns a fix for each risk that has failed the experiment.
pub(crate) fn causes(timeline: &Timeline, result: &ExperimentResult) -> Vec<SuggestedFix> {
    if result.verdict != Verdict::Fail {
        return Vec::new();
    }
    let confirmed = attribute(timeline, result)
        .into_iter()
        .filter(|(risk, caused)| caused.iter().any(|outage| !tolerates(timeline, risk, outage)));
    let fix = |(risk, _): (Risk, Vec<StreamOutage>)| SuggestedFix {
        outage: risk.evidence,
        setting: risk.fix,
        experiment: String::new(),
        risk: Some(risk.rule),
    };
    confirmed.map(fix).collect()
}

/// Confirms a forecast if its workload had an outage. A workload that returns without its node refutes a forecast that
/// says otherwise.
fn of_forecast(
    timeline: &Timeline,
    result: &ExperimentResult,
    risk: &Risk,
    cluster: &Fingerprint,
    coverage: &Coverage,
) -> Option<RiskResult> {
    let RiskTrigger::Forecast(fate) = risk.trigger else { return None };
    let tested_on: Vec<String> = triggered_on(risk, timeline).into_iter().cloned().collect();
    let function: ClusterFunction =
        if fate == Fate::PartlyDown { ClusterFunction::Services } else { ClusterFunction::Workloads };
    let is_judged: bool = result.assertions.iter().any(|assertion| {
        assertion.kind() == ReasonKind::Available
            && assertion.function() == Some(function)
            && assertion.verdict != Verdict::Skipped
    });
    if tested_on.is_empty() {
        return None;
    }
    let has_stream: bool = match fate {
        Fate::PartlyDown => {
            timeline.plan.discovery.backends.iter().any(|backend| backend.workload == risk.object)
        }
        _ => availability::was_followed(timeline, &risk.object),
    };
    let undo: Offset = timeline.first_undo().ok().filter(|_| is_judged && has_stream)?;
    let of_pods = coverage.workloads.iter().map(|outage| (&outage.object, outage.from, outage.duration));
    let of_requests = coverage
        .requests
        .iter()
        .filter(|_| fate == Fate::PartlyDown)
        .map(|loss| (&loss.workload, loss.from, loss.duration));
    let own = of_pods
        .chain(of_requests)
        .filter(|(object, from, duration)| **object == risk.object && *from < undo && !duration.0.is_zero());
    let outage = own.max_by_key(|(.., duration)| *duration).map(|(_, from, duration)| FunctionOutage {
        experiment: result.id.clone(),
        function,
        phase: OutagePhase::DuringFault,
        duration: duration.min(Span(undo.since(from))),
        recovered: from.plus(duration.0 + SAMPLING) < undo,
        tolerated: false,
    });
    let outages = outage.filter(|outage| !outage.recovered || matches!(fate, Fate::Moves(_) | Fate::Unknown));
    Some(RiskResult {
        tested_on,
        outages: outages.into_iter().collect(),
        ..RiskResult::untested(risk, cluster)
    })
}

/// Confirms the risk of a blocked drain if its budget has blocked one. Only a completed drain refutes it.
fn of_drain(
    timeline: &Timeline,
    result: &ExperimentResult,
    risk: &Risk,
    cluster: &Fingerprint,
) -> Option<RiskResult> {
    let drain = result.drains.iter().find(|drain| risk.nodes.contains(&drain.node));
    let drain: &DrainResult = drain.filter(|_| risk.trigger == RiskTrigger::Drain)?;
    let mut blocks = timeline.steps.values().flat_map(|trace| &trace.drain).flat_map(DrainLog::blocks);
    let mut tested: RiskResult = RiskResult::untested(risk, cluster);
    if blocks.any(|block| block.budgets().contains(&risk.object)) {
        tested.outages.push(FunctionOutage {
            experiment: result.id.clone(),
            function: ClusterFunction::Workloads,
            phase: OutagePhase::DuringFault,
            duration: drain.duration,
            recovered: false,
            tolerated: false,
        });
    } else if !drain.completed {
        tested.undecided = Some(format!("the drain of {} hung for another reason", drain.node));
        return Some(tested);
    }
    Some(RiskResult { tested_on: vec![drain.node.clone()], ..tested })
}

/// What the experiment shows about each risk whose event it has caused.
pub(crate) fn results(
    timeline: &Timeline,
    result: &ExperimentResult,
    cluster: &Fingerprint,
    coverage: &Coverage,
) -> Vec<RiskResult> {
    let mut all: Vec<RiskResult> = Vec::new();
    for risk in &timeline.plan.risks {
        of_forecast(timeline, result, risk, cluster, coverage)
            .or_else(|| of_drain(timeline, result, risk, cluster))
            .into_iter()
            .for_each(|tested| tested.add_to(&mut all));
    }
    for (risk, mut caused) in attribute(timeline, result) {
        let nodes: Vec<String> = triggered_on(&risk, timeline).into_iter().cloned().collect();
        if nodes.is_empty() || (caused.is_empty() && !timeline.plan.risks.contains(&risk)) {
            continue;
        }
        // Of the streams of one function, the one with the longest outage counts.
        caused.sort_by_key(|outage| {
            (outage.phase, outage.function, outage.recovered, std::cmp::Reverse(outage.duration))
        });
        caused.dedup_by_key(|outage| (outage.phase, outage.function));
        let outages =
            caused.iter().map(|outage @ &StreamOutage { function, phase, duration, recovered, .. }| {
                let tolerated: bool = tolerates(timeline, &risk, outage);
                FunctionOutage {
                    experiment: result.id.clone(),
                    function,
                    phase,
                    duration,
                    recovered,
                    tolerated,
                }
            });
        let mut tested = RiskResult { outages: outages.collect(), ..RiskResult::untested(&risk, cluster) };
        match if caused.is_empty() { was_measured(&risk, timeline, result) } else { Ok(()) } {
            Ok(()) => tested.tested_on = nodes,
            Err(why) => tested.undecided = why,
        }
        tested.add_to(&mut all);
    }
    all
}
