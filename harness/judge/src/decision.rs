//! Decides the reasons and the verdict of an experiment, from the results of its conditions and its unmet
//! preconditions.

use recoup_model::{
    faults::Effect,
    plan::Plan,
    result::{AssertionResult, Cause, ExperimentResult, Party, Reason, ReasonKind, SideEffect, Verdict},
    time::Span,
};

use super::{
    host::{Attribution, Failure},
    parties,
    precondition::{nodes_changed, unsteady},
};
use crate::analysis::{outage::outages, timeline::Timeline};

/// The results of all conditions, each attributed to the cluster or the application.
struct Conditions {
    /// The milestones, assertions and enforced rules of the plan.
    own: Vec<Reason>,
    steps: Vec<Reason>,
    invariants: Vec<Reason>,
    /// The health of the application's pods, and side effects.
    others: Vec<Reason>,
    /// Why the cluster was not healthy afterwards.
    health: Option<Reason>,
}

impl Conditions {
    fn of(result: &ExperimentResult, plan: &Plan, state: Vec<Reason>, health: Option<Reason>) -> Conditions {
        let of_cluster = |reason: Reason| reason.against(parties::cluster(plan));
        let milestones = result.milestones.iter().filter(|one| one.milestone.decides());
        let milestones =
            milestones.map(|one| one.reason().against(parties::of_milestone(plan, &one.milestone)));
        let assertions = result.assertions.iter().enumerate();
        let mut assertions = assertions.map(|(n, one)| one.reason().against(parties::of_assertion(plan, n)));
        let whole =
            result.application.iter().map(|one| one.whole.reason().against(parties::application(plan)));
        Conditions {
            own: milestones.chain(assertions.by_ref().take(plan.assertions.len())).chain(state).collect(),
            steps: assertions
                .map(|one| match one.kind() {
                    ReasonKind::Exercise => one.against(parties::application(plan)),
                    _ => one,
                })
                .collect(),
            invariants: result.invariants.iter().map(AssertionResult::reason).map(of_cluster).collect(),
            others: whole.chain(result.bystanders.iter().map(SideEffect::reason).map(of_cluster)).collect(),
            health,
        }
    }
}

fn has_failed(reason: &&Reason) -> bool {
    reason.ground.verdict == Verdict::Fail
}

/// Sets the reasons of `result`, which determine its verdict. `unmet_preconditions` are the unmet preconditions.
pub(crate) fn decide(
    result: &mut ExperimentResult,
    timeline: &Timeline,
    state: Vec<Reason>,
    mut unmet_preconditions: Vec<Reason>,
    attribution: &mut Attribution<'_>,
) {
    let plan = &timeline.plan;
    let unrecovered = Failure::unrecovered((timeline.baseline_end(), timeline.ended()));
    let health = unhealthy(timeline).map(|reason| attribution.apply((reason, unrecovered.clone())));
    let conditions = Conditions::of(result, plan, state, health);
    // If an unsteady application prevented the injection, the cluster was not tested either.
    for unmet in unmet_preconditions.iter_mut().filter(|_| timeline.fault().is_some()) {
        unmet.ground.party = parties::of_precondition(plan, &unmet.ground.topic);
    }
    if unmet_preconditions.is_empty() {
        return result.conclude(reasons_if_valid(&conditions, timeline));
    }
    let is_application = |one: &Reason| one.ground.party == Some(Party::Application);
    let only_application = unmet_preconditions.iter().all(is_application);
    if only_application {
        let of_cluster =
            reasons_if_valid(&conditions, timeline).into_iter().filter(|one| !is_application(one));
        let findings = findings(&conditions, timeline).filter(is_application).map(as_secondary_finding);
        result.conclude(of_cluster.chain(unmet_preconditions).chain(findings));
    } else {
        let procedure = failed_procedure(timeline).map(|reason| attribution.apply((reason, unrecovered)));
        result.conclude(reasons_if_invalid(&conditions, timeline, unmet_preconditions, procedure));
    }
    if result.verdict == Verdict::Fail {
        leave_undecided(result, plan, |party| !only_application || party == Some(Party::Application));
    }
}

/// The reasons if all preconditions are met: every condition that did not hold.
fn reasons_if_valid(conditions: &Conditions, timeline: &Timeline) -> Vec<Reason> {
    let Conditions { own, steps, invariants, others, health } = conditions;
    // A `noLostWrites` assertion in the suite replaces the equivalent invariant.
    let stated =
        own.iter().any(|one| one.kind() == ReasonKind::NoLostWrites && one.ground.concerns(Party::Cluster));
    let invariants = invariants.iter().filter(|one| !stated || one.kind() != ReasonKind::AcknowledgedWrites);
    let all = own.iter().chain(steps).chain(invariants).chain(others);
    let mut reasons: Vec<Reason> =
        all.filter(|one| one.ground.verdict >= Verdict::Inconclusive).cloned().collect();
    if let Some(mut health) = health.clone() {
        if timeline.undo().is_none() {
            health.ground.verdict = Verdict::Inconclusive;
        }
        reasons.push(health);
    }
    if !reasons.iter().any(|one| one.ground.party == Some(Party::Application)) {
        reasons.extend(unrecovered(timeline));
    }
    // If all conditions of the cluster or of the application were skipped, report that party as untested.
    let is_untested = |party: Option<Party>| {
        let mut its = own.iter().chain(&reasons).filter(|one| one.ground.party == party);
        its.all(|one| one.ground.verdict == Verdict::Skipped)
    };
    let untested: Vec<Reason> = own.iter().filter(|one| is_untested(one.ground.party)).cloned().collect();
    [reasons, untested].concat()
}

/// A reason for each condition of the plan that recoup skipped, although the plan does not mark it as optional.
pub(crate) fn skipped_conditions(result: &ExperimentResult, plan: &Plan) -> Vec<Reason> {
    let milestones =
        result.milestones.iter().filter(|result| result.milestone.decides() && !result.milestone.optional);
    let milestones =
        milestones.map(|result| result.reason().against(parties::of_milestone(plan, &result.milestone)));
    // `availability::untested_parts` covers the functions of a cluster.
    let assertions = result.assertions.iter().zip(&plan.assertions).enumerate();
    let assertions = assertions.filter(|(_, (_, assertion))| assertion.availability().is_none());
    let assertions =
        assertions.map(|(index, (result, _))| result.reason().against(parties::of_assertion(plan, index)));
    let application = result.application.iter().filter(|_| plan.app.is_some());
    let application = application.map(|result| result.whole.reason().against(parties::application(plan)));
    let skipped = milestones
        .chain(assertions)
        .chain(application)
        .filter(|reason| reason.ground.verdict == Verdict::Skipped);
    skipped.map(|reason| reason.ground.topic.spoiled(reason.text).against(reason.ground.party)).collect()
}

/// The reasons if a precondition is unmet. Only a violated invariant or a failed maintenance procedure can
/// then fail the experiment. Other findings are reported as inconclusive.
fn reasons_if_invalid(
    conditions: &Conditions,
    timeline: &Timeline,
    mut unmet_preconditions: Vec<Reason>,
    procedure: Option<Reason>,
) -> Vec<Reason> {
    let failed = conditions.invariants.iter().filter(has_failed).cloned();
    let (mut broken, uncertain): (Vec<_>, Vec<_>) =
        failed.partition(|one| one.kind() != ReasonKind::Leadership || are_thaws_known(timeline));
    match procedure {
        Some(failure) if has_failed(&&failure) => {
            // The unmet preconditions are consequences of the failed procedure.
            unmet_preconditions.clear();
            broken.push(failure);
        }
        explained => unmet_preconditions.extend(explained),
    }
    if !broken.is_empty() {
        unmet_preconditions
            .iter_mut()
            .for_each(|one| one.text.insert_str(0, "everything else is inconclusive: "));
    }
    let findings = uncertain.into_iter().chain(findings(conditions, timeline)).map(as_secondary_finding);
    broken.into_iter().chain(unmet_preconditions).chain(findings).collect()
}

/// The failures that a retry must not hide, even if the result is otherwise invalid. An outage counts only if
/// it followed a steady state, and no node joined or left.
fn findings(conditions: &Conditions, timeline: &Timeline) -> impl Iterator<Item = Reason> {
    let mut causes = unsteady(timeline);
    nodes_changed(timeline, &mut causes);
    let is_real = timeline.aborted.is_none() && timeline.fault().is_some() && causes.is_empty();
    let has_working_proxy = timeline.requests.lost_relays.is_empty();
    let stands = move |reason: &&Reason| match reason.kind() {
        ReasonKind::State => true,
        ReasonKind::Gap => is_real,
        // These conditions do not depend on samples.
        ReasonKind::Exercise
        | ReasonKind::Unchanged
        | ReasonKind::AtMost
        | ReasonKind::NoPanic
        | ReasonKind::NoWritesWithoutLease => is_real && has_working_proxy,
        _ => false,
    };
    let own = conditions.own.iter().chain(&conditions.steps).filter(stands);
    conditions.others.iter().chain(own).chain(&conditions.health).filter(has_failed).cloned()
}

/// Downgrades a finding to inconclusive.
fn as_secondary_finding(mut finding: Reason) -> Reason {
    finding.ground.verdict = Verdict::Inconclusive;
    finding
}

/// Reports a stream of the application that was still failing when observation ended. This prevents a pass
/// even if no assertion covers the stream.
fn unrecovered(timeline: &Timeline) -> Option<Reason> {
    let app = timeline.plan.app.as_ref()?;
    timeline.series.iter().filter(|series| app.declares(&series.stream.name)).find_map(|series| {
        let name = &series.stream.name;
        let last = outages(&series.attempts).pop().filter(|one| one.to.is_none())?;
        let length = Span(last.length(timeline.ended()));
        let text = format!(
            "the stream {name} had been failing for {length} when observation ended; add a `gap` assertion \
             to set the longest acceptable outage"
        );
        let reason = ReasonKind::Gap.of(name).reason(Verdict::Inconclusive, Some(Cause::Finding), text);
        (length > timeline.plan.stable).then(|| reason.against(Some(Party::Application)))
    })
}

fn unhealthy(timeline: &Timeline) -> Option<Reason> {
    let problems = timeline.after.as_ref().filter(|problems| !problems.is_empty())?;
    let text = format!("the cluster was not healthy afterwards: {}", problems.join("; "));
    Some(ReasonKind::Health.of("").failed(text).against(parties::cluster(&timeline.plan)))
}

/// Reports a maintenance procedure that recoup executed, but that left the cluster in an unexpected state.
fn failed_procedure(timeline: &Timeline) -> Option<Reason> {
    let (number, step, trace, (node, check, _, seen)) =
        timeline.faults().find_map(|(number, step, trace)| {
            Some((number, step, trace?, trace?.evidence.iter().find(|(_, _, held, _)| !held)?))
        })?;
    let is_procedure = timeline.aborted.is_none() && step.fault().rebuilds().is_some();
    (is_procedure && trace.missed_outcomes.contains(check)).then(|| {
        let text =
            format!("step {number} ({}) failed on {node}; expected: {check}; found: {seen}", step.key());
        ReasonKind::Procedure.of(step.key()).failed(text).against(parties::cluster(&timeline.plan))
    })
}

/// Whether the record shows when each frozen process resumed. The leadership invariant needs these times,
/// because a leader may keep writing for a while after it resumes. A time is unknown if the freeze ended
/// prematurely or its undo was not recorded.
fn are_thaws_known(timeline: &Timeline) -> bool {
    let frozen = timeline.faults().filter(|(_, step, _)| step.has(Effect::freezes));
    frozen.filter_map(|(.., trace)| trace).all(|trace| {
        let is_undone = |node: &String| trace.undone.iter().any(|(other, ..)| other == node);
        trace.evidence.iter().all(|(_, _, held, _)| *held) && trace.targets.iter().all(is_undone)
    })
}

/// If an experiment fails despite an unmet precondition, downgrades the failed conditions that depend on the
/// precondition to inconclusive.
fn leave_undecided(result: &mut ExperimentResult, plan: &Plan, is_invalid: impl Fn(Option<Party>) -> bool) {
    let assertions =
        result.assertions.iter_mut().enumerate().filter(|(_, one)| one.kind() != ReasonKind::NoLostWrites);
    let assertions = assertions.map(|(n, one)| (parties::of_assertion(plan, n), &mut one.verdict));
    let milestones = result
        .milestones
        .iter_mut()
        .map(|one| (parties::of_milestone(plan, &one.milestone), &mut one.verdict));
    let bystanders = result.bystanders.iter_mut().map(|one| (parties::cluster(plan), &mut one.verdict));
    for (_, verdict) in assertions.chain(milestones).chain(bystanders).filter(|(party, _)| is_invalid(*party))
    {
        *verdict = Verdict::Inconclusive.min(*verdict);
    }
}
