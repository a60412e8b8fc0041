//! Checks the preconditions for a verdict: the cluster was healthy and steady before the fault, the fault
//! took effect, and there are enough samples.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    cluster::{
        membership::findings,
        observation::{NodeState, Observation, Observed},
    },
    faults::Effect,
    plan::majority,
    probes::Rate,
    record::event::Phase,
    result::{Reason, ReasonKind},
    suite::{Assertion, Pattern, When},
    time::Offset,
};

use super::{evidence::node_fault::Evidence, host::Failure};
use crate::analysis::{
    attempt::{Attempt, AttemptStatus},
    leftovers::find_leftovers,
    observer_stall::sender_pod_node,
    states::{declared_leases, lease_holders, leases, members, node_lists},
    timeline::{Series, Timeline, responses},
};

/// How long an attempt may be overdue, for example because the host stalled or its result is collected later.
const SILENCE: Duration = Duration::from_secs(30);

/// Returns a reason for each unmet precondition.
pub(crate) fn missing(timeline: &Timeline, evidence: &[Evidence]) -> Vec<Reason> {
    // If the experiment was aborted or never started, other reasons are only consequences.
    let leftovers = || {
        let found = find_leftovers(&timeline.snapshots, timeline.after.as_ref().is_some_and(Vec::is_empty));
        found.into_iter().map(|text| ReasonKind::Leftover.of("").spoiled(text))
    };
    if let Some(reason) = &timeline.aborted {
        return std::iter::once(reason.clone()).chain(leftovers()).collect();
    }
    if let Some(problems) = timeline.before.as_ref().filter(|problems| !problems.is_empty()) {
        return vec![
            ReasonKind::Unsteady.of("").spoiled(format!(
                "the cluster was not healthy before the experiment: {}",
                problems.join("; ")
            )),
        ];
    }
    if timeline.observation().is_some() {
        // `recoup observe` has no steps, so the entire observation is its baseline.
        if timeline.plan.steps.is_empty() || timeline.phases.contains_key(&Phase::Fault) {
            return too_many_lost(timeline).collect();
        }
        // This occurs only in older records.
        let reason = ReasonKind::Unsteady
            .of("")
            .spoiled("nothing was measured, because the cluster was never in a steady state");
        return std::iter::once(reason).chain(unsteady(timeline)).collect();
    }
    if let Some((members, true)) = membership(timeline) {
        return vec![ReasonKind::Membership.of("").spoiled(format!(
            "no fault was injected, because the experiment depends on etcd's quorum, and etcd's member \
             list does not match the control plane nodes: {members}"
        ))];
    }
    if timeline.steps.is_empty() && !timeline.plan.steps.is_empty() {
        let reasons = unsteady(timeline);
        if !reasons.is_empty() {
            let reason = ReasonKind::Unsteady
                .of("")
                .spoiled("no fault was injected, because the cluster was never in a steady state");
            return std::iter::once(reason).chain(reasons).chain(leftovers()).collect();
        }
    }
    let mut reasons = Vec::new();
    if timeline.before.is_none() && timeline.plan.first_pass.is_none() {
        reasons.push(
            ReasonKind::Unrecorded
                .of("")
                .spoiled("the record has no health check of the cluster from before the fault"),
        );
    }
    if timeline.after.is_none() && timeline.plan.first_pass.is_none() {
        reasons.push(
            ReasonKind::Unrecorded
                .of("")
                .spoiled("the record has no health check of the cluster from after the fault"),
        );
    }
    effect(timeline, &mut reasons);
    for Evidence { step, check, seen, .. } in evidence.iter().filter(|evidence| !evidence.held) {
        let key = timeline.plan.steps.get(*step as usize - 1).map_or("", |step| step.key());
        reasons.push(
            ReasonKind::NoEffect
                .of(key)
                .spoiled(format!("step {step} ({key}): the record does not show that {check}: {seen}")),
        );
    }
    reasons.extend(leftovers());
    reasons.extend(super::requests::lost_relays(timeline));
    leadership(timeline, &mut reasons);
    nodes_changed(timeline, &mut reasons);
    unrouted(timeline, &mut reasons);
    reasons.extend(unsteady_streams(timeline, &decisive_patterns(timeline), &timeline.targets()));
    reasons.extend(too_many_lost(timeline));
    reasons
}

/// The delays that can leave a precondition unmet: those that make streams fail, or leave too few samples.
pub(crate) fn failure(timeline: &Timeline, evidence: &[Evidence], unmet: &Reason) -> Failure {
    let (started, fault, ended) = (timeline.started(), timeline.baseline_end(), timeline.ended());
    match unmet.kind() {
        ReasonKind::Unsteady => Failure::timeout((started, fault)),
        ReasonKind::LostAttempts => Failure::timeout((started, ended)),
        // Unlike the checks on a node, this evidence comes from samples.
        ReasonKind::NoEffect if evidence.iter().any(|evidence| !evidence.held) => {
            Failure::throughout((fault, ended))
        }
        _ => Failure::WrongResult,
    }
}

/// Reports each stream that the verdict depends on, and in which recoup lost more than 10 % of the attempts.
fn too_many_lost(timeline: &Timeline) -> impl Iterator<Item = Reason> {
    // `available` and `recovers` judge lost attempts themselves, because a node that fails to boot has no sender pod.
    let patterns = patterns_of(timeline, |assertion| assertion.availability().is_none());
    matching(timeline, &patterns).into_iter().filter(|series| !is_only_awaited(timeline, series)).filter_map(
        |series| {
            // Ignore attempts of an earlier baseline, and those of a sender pod that the experiment froze or killed.
            let absent = [sender_pod_frozen(timeline, series), pods_killed(timeline, series)].concat();
            let counted = series.attempts.iter().filter(|attempt| {
                let is_absent = absent.iter().any(|(from, to)| attempt.done >= *from && attempt.sent <= *to);
                attempt.sent >= timeline.started() && !is_absent
            });
            let counted: Vec<&Attempt> = counted.collect();
            let all = counted.len();
            let lost = counted.iter().filter(|one| one.outcome == AttemptStatus::Lost).count();
            let name = &series.stream.name;
            (lost * 10 > all).then(|| {
                ReasonKind::LostAttempts
                    .of(name)
                    .spoiled(format!("{name}: recoup could not measure {lost} of {all} attempts"))
            })
        },
    )
}

/// Describes the streams that the verdict depends on, and whose attempts stop before the observation does. No failure is
/// recorded for such a stream, which must not count as success.
pub(crate) fn silenced(timeline: &Timeline) -> Option<String> {
    // A slow injection, such as a vendor's operation, may last almost until the end.
    let fault: Offset = timeline.fault().map(|fault| fault.at.min(fault.low.plus(Duration::from_secs(1))))?;
    let lost: Vec<String> =
        if timeline.plan.causes(Effect::halts_node) { timeline.targets() } else { Vec::new() };
    let is_silent = |series: &&Series| {
        let Rate { period, timeout, .. } = series.stream.rate;
        let last: Option<Offset> = series.attempts.iter().map(|attempt| attempt.done).max();
        // A sender pod on a lost node may be unable to report.
        !sender_pod_node(&series.stream.observation)
            .is_some_and(|node| lost.iter().any(|target| target == node))
            && last.is_some_and(|last| {
                last <= fault || last.plus(period.0 + timeout.0 + SILENCE) < timeline.ended()
            })
    };
    let names: Vec<&str> =
        decisive(timeline).into_iter().filter(is_silent).map(|series| &*series.stream.name).collect();
    (!names.is_empty())
        .then(|| format!("the attempts of {} stop before the end of the observation", names.join(", ")))
}

/// Whether the series is an `object` stream that is readable again and is used only by `succeeds` milestones.
/// Such a stream loses attempts while the API is down, and the bounds of its milestones allow for that.
fn is_only_awaited(timeline: &Timeline, series: &Series) -> bool {
    let plan = &timeline.plan;
    let name = &series.stream.name;
    let others = plan.milestones.iter().filter(|one| !matches!(one.when, When::Succeeds(_)));
    let mut others =
        others.filter_map(|one| one.pattern()).chain(plan.assertions.iter().flat_map(Assertion::patterns));
    plan.declared.get(name).is_some_and(|stream| stream.object.is_some())
        && series.attempts.last().is_some_and(|last| last.outcome != AttemptStatus::Lost)
        && !others.any(|pattern| pattern.fits(name, &[], &[]))
}

/// The differences between etcd's member list and the control plane nodes, and whether they affect the
/// experiment.
pub(crate) fn membership(timeline: &Timeline) -> Option<(String, bool)> {
    let found = findings(timeline.membership.as_ref()?, &timeline.topology);
    let matters = majority::depends_on_majority(&timeline.plan, &timeline.topology);
    (!found.is_empty()).then(|| (found.join("; "), matters))
}

/// The streams that the verdict depends on: those of milestones with a budget, and of assertions.
pub(crate) fn decisive(timeline: &Timeline) -> Vec<&Series> {
    matching(timeline, &decisive_patterns(timeline))
}

/// The streams whose outages the suite judges itself.
pub(crate) fn with_outage_limit(timeline: &Timeline) -> Vec<&Series> {
    use Assertion::{Balance, NoLostWrites, Slowdown};
    matching(
        timeline,
        &patterns_of(timeline, |assertion| !matches!(assertion, Slowdown(_) | NoLostWrites(_) | Balance(_))),
    )
}

fn matching<'t>(timeline: &'t Timeline, patterns: &[Pattern]) -> Vec<&'t Series> {
    let mut found: Vec<&Series> = patterns.iter().flat_map(|pattern| timeline.matching(pattern)).collect();
    // `metricMoves` itself checks whether there are enough readings: one instance is sufficient.
    found.retain(|series| !matches!(series.stream.observation, Observation::Metrics { .. }));
    found.sort_by(|a, b| a.stream.name.cmp(&b.stream.name));
    found.dedup_by(|a, b| a.stream.name == b.stream.name);
    found
}

fn decisive_patterns(timeline: &Timeline) -> Vec<Pattern> {
    patterns_of(timeline, |_| true)
}

/// The patterns of the milestones with a budget, and of the assertions for which `counts` is true.
fn patterns_of(timeline: &Timeline, counts: impl Fn(&&Assertion) -> bool) -> Vec<Pattern> {
    let plan = &timeline.plan;
    let milestones = plan
        .milestones
        .iter()
        .filter(|m| plan.depends_on(m) && !matches!(m.when, When::Deleted | When::Gone));
    let patterns = milestones.filter_map(|milestone| milestone.pattern());
    patterns.chain(plan.assertions.iter().filter(counts).flat_map(Assertion::patterns)).collect()
}

/// The periods in which a step froze the node of the stream's sender pod.
fn sender_pod_frozen(timeline: &Timeline, series: &Series) -> Vec<(Offset, Offset)> {
    let Some(node) = sender_pod_node(&series.stream.observation) else { return Vec::new() };
    let frozen = timeline.faults().filter(|(_, step, _)| step.has(|effect| *effect == Effect::NodeHangs));
    let traces = frozen.filter_map(|(.., trace)| trace);
    let spans = traces.filter(|trace| trace.targets.iter().any(|target| target == node)).map(|trace| {
        let until = trace.undone.iter().filter(|(other, ..)| other == node).map(|(.., ended)| *ended);
        (trace.started, until.max().unwrap_or(timeline.ended()))
    });
    spans.collect()
}

/// The periods in which the source or destination pod of the stream may have been missing, because a step had
/// killed it.
fn pods_killed(timeline: &Timeline, series: &Series) -> Vec<(Offset, Offset)> {
    if !matches!(series.stream.observation, Observation::PodMesh { .. }) {
        return Vec::new();
    }
    timeline.steps.values().filter_map(|trace| Some((trace.started, trace.replaced?.at))).collect()
}

/// Why the baseline so far shows no steady state.
pub(crate) fn unsteady(timeline: &Timeline) -> Vec<Reason> {
    let mut reasons: Vec<Reason> =
        unsteady_streams(timeline, &decisive_patterns(timeline), &timeline.targets());
    leadership(timeline, &mut reasons);
    reasons
}

/// Why the streams that `@target` may select show no steady state. Before the first step, any node may become
/// a target.
pub(crate) fn unsteady_if_targeted(timeline: &Timeline) -> Vec<Reason> {
    // Without targets, `@others` selects every node.
    let patterns: Vec<Pattern> = (decisive_patterns(timeline).iter())
        .filter(|pattern| pattern.0.contains("@target"))
        .map(|pattern| Pattern(pattern.0.replace("@target", "@others")))
        .collect();
    unsteady_streams(timeline, &patterns, &timeline.nodes)
}

/// Why the streams that match `patterns` show no steady state in the baseline.
fn unsteady_streams(timeline: &Timeline, patterns: &[Pattern], targets: &[String]) -> Vec<Reason> {
    let mut reasons: Vec<Reason> = Vec::new();
    for series in matching(timeline, patterns) {
        baseline(timeline, series, targets, &mut reasons);
    }
    reasons
}

/// Reports leadership changes that happen or begin in the baseline. After such a change, later changes cannot
/// be attributed to the fault.
fn leadership(timeline: &Timeline, reasons: &mut Vec<Reason>) {
    reasons.extend(super::requests::late_leaders(timeline));
    let from = timeline.started();
    let to = timeline.baseline_end();
    let inside = |sent: Offset, done: Offset| sent >= from && done < to;
    let decisive = decisive(timeline);
    let declared =
        declared_leases(timeline).filter(|(name, _)| decisive.iter().any(|one| one.stream.name == *name));
    for (name, series) in leases(timeline).chain(declared) {
        let holders = lease_holders(series).filter(|(sent, done, _)| inside(*sent, *done));
        let holders: BTreeSet<&str> = holders.map(|(.., holder)| holder).collect();
        if holders.len() > 1 {
            let all = holders.into_iter().collect::<Vec<_>>().join(", ");
            reasons.push(
                ReasonKind::Unsteady
                    .of(&series.stream.name)
                    .spoiled(format!("the Lease {name} changed its holder before the fault: {all}")),
            );
        }
    }
    let mut leaders = BTreeSet::new();
    let mut without = BTreeSet::new();
    for (member, series) in members(timeline) {
        for (.., response) in responses(series).filter(|(sent, done, _)| inside(*sent, *done)) {
            match response {
                Observed::Member { leader: Some(leader), .. } => drop(leaders.insert(leader)),
                Observed::Member { leader: None, .. } => drop(without.insert(member)),
                _ => {}
            }
        }
    }
    if leaders.len() > 1 {
        reasons.push(ReasonKind::Unsteady.of("").spoiled("the raft leader changed before the fault"));
    }
    if !without.is_empty() {
        let members = without.into_iter().collect::<Vec<_>>().join(", ");
        reasons.push(
            ReasonKind::Unsteady
                .of("")
                .spoiled(format!("etcd on {members} reported no raft leader before the fault")),
        );
    }
}

/// Reports nodes that joined, left, were cordoned or got another address during the experiment. Kubernetes itself
/// cordons no node, so a cordon means that somebody else is draining it.
///
/// These changes are expected:
///
/// - A vendor operation may replace nodes, as long as their number does not drop.
/// - An autoscaler may add nodes for the pods of a drained node.
/// - A target node may be cordoned or leave, because a cloud provider removes a powered-off node.
pub(crate) fn nodes_changed(timeline: &Timeline, reasons: &mut Vec<Reason>) {
    let lists = node_lists(timeline);
    let (Some(&(.., first)), Some(&(.., last))) = (lists.first(), lists.last()) else { return };
    if timeline.plan.has_operation() && last.len() >= first.len() {
        return;
    }
    let targets = timeline.targets();
    let has = |list: &[NodeState], name: &str| list.iter().any(|node| node.name == name);
    let mut found = BTreeSet::new();
    for &(.., list) in &lists {
        let joined = list.iter().filter(|node| !has(first, &node.name) && !timeline.plan.maintains_node());
        let joined = joined.map(|node| (&*node.name, "joined"));
        let left = first.iter().filter(|node| !has(list, &node.name) && !targets.contains(&node.name));
        let left = left.map(|node| (&*node.name, "left"));
        let open = |name: &str| first.iter().any(|node| node.name == name && !node.is_cordoned());
        let cordoned = list.iter().filter(|node| node.is_cordoned() && open(&node.name));
        let cordoned = cordoned.filter(|node| !targets.contains(&node.name));
        found.extend(joined.chain(left).chain(cordoned.map(|node| (&*node.name, "was cordoned"))));
    }
    reasons.extend(found.into_iter().map(|(node, how)| {
        ReasonKind::NodeChanged.of(node).spoiled(format!("node {node} {how} during the experiment"))
    }));
    reasons.extend(first.iter().filter_map(|node| {
        let (old, new) = node.address.zip(last.iter().find(|later| later.name == node.name)?.address)?;
        (old != new).then(|| {
            ReasonKind::NodeChanged.of(&node.name).spoiled(format!(
                "node {} changed its address from {old} to {new}, so recoup could not measure it afterwards; give \
                 the machine a fixed address",
                node.name
            ))
        })
    }));
}

/// Reports nodes that have no stream through the echo Service because their kube-proxy does not sync
/// Services. This prevents a verdict only if a pattern selects that specific node. For a pattern with `*`,
/// the other nodes are sufficient.
fn unrouted(timeline: &Timeline, reasons: &mut Vec<Reason>) {
    let is_there = |name: &str| timeline.series.iter().any(|series| series.stream.name == name);
    let targets = timeline.targets();
    for node in &timeline.nodes {
        let name = format!("workload/service/{node}");
        if is_there(&name) || !is_there(&format!("workload/pod/{node}")) {
            continue;
        }
        let needs =
            |pattern: &&Pattern| !pattern.0.ends_with("/*") && pattern.fits(&name, &targets, &timeline.nodes);
        if let Some(pattern) = decisive_patterns(timeline).iter().find(needs) {
            let pattern = &pattern.0;
            reasons.push(ReasonKind::Unsteady.of(&name).spoiled(format!(
                "{node} did not route to the echo Service before the fault, so {pattern} cannot be judged"
            )));
        }
    }
}

/// Every fault needs evidence from each of its target nodes.
fn effect(timeline: &Timeline, reasons: &mut Vec<Reason>) {
    for (n, step, trace) in timeline.faults() {
        let key = step.key();
        // If a rule matched no request, its evidence explains why.
        let has_missed = timeline.requests.over.contains(&n);
        let Some(trace) = trace.filter(|trace| has_missed || !trace.injected.is_empty()) else {
            reasons.push(ReasonKind::NoEffect.of(key).spoiled(format!("step {n} ({key}) was not executed")));
            continue;
        };
        for (node, check, effective, seen) in &trace.evidence {
            if !effective {
                let on = if node.is_empty() { String::new() } else { format!(" on {node}") };
                reasons.push(ReasonKind::NoEffect.of(key).spoiled(format!(
                    "step {n} ({key}) had no effect{on}; expected: {check}; found: {seen}"
                )));
            }
        }
        let shown = |node: &&String| trace.evidence.iter().any(|(other, ..)| other == *node);
        let unshown = trace.targets.iter().filter(|node| !shown(node));
        reasons.extend(unshown.map(|node| {
            ReasonKind::NoEffect.of(key).spoiled(format!(
                "step {n} ({key}): there is no evidence that the fault took effect on {node}"
            ))
        }));
        if trace.evidence.is_empty() && trace.targets.is_empty() {
            reasons.push(
                ReasonKind::NoEffect
                    .of(key)
                    .spoiled(format!("step {n} ({key}): there is no evidence that the fault took effect")),
            );
        }
    }
}

/// Whether the suite asserts a `gap` of `0s` for the stream. That cannot be judged if the stream already
/// fails without a fault.
fn may_lose_nothing(timeline: &Timeline, series: &Series, targets: &[String]) -> bool {
    timeline.plan.assertions.iter().any(|assertion| match assertion {
        Assertion::Gap(gap) if gap.max.0.is_zero() => {
            gap.of.fits(&series.stream.name, targets, &timeline.nodes)
        }
        _ => false,
    })
}

/// The minimum number of attempts in a baseline, however short it is.
const MIN_BASELINE_ATTEMPTS: u128 = 10;

fn baseline(timeline: &Timeline, series: &Series, targets: &[String], reasons: &mut Vec<Reason>) {
    let from = timeline.started();
    let to = timeline.baseline_end();
    let inside: Vec<_> =
        series.attempts.iter().filter(|a| a.sent >= from && a.sent < to && a.known_at() < to).collect();
    let bad = inside.iter().filter(|attempt| attempt.bad()).count();
    let failed = inside.iter().filter(|attempt| matches!(attempt.outcome, AttemptStatus::Bad(_))).count();
    let counted = inside.iter().filter(|attempt| attempt.good()).count() + bad;
    let expected = to.since(from).as_micros() / series.stream.rate.period.0.as_micros().max(1);
    // At one attempt per second, a baseline of 10 s has ten attempts, but the first and the last may fall
    // outside it.
    let is_discovered: bool =
        series.stream.observation.tested_function().is_some_and(|(function, _)| function.is_discovered());
    // Such an operation has succeeded just before the baseline, and may take longer than the baseline.
    if is_discovered && series.stream.observation.is_sequential() && bad == 0 {
        return;
    }
    let requested = if series.stream.observation.is_sequential() {
        1
    } else {
        (expected * 8 / 10).max(MIN_BASELINE_ATTEMPTS.min(expected.saturating_sub(2)))
    };
    let name = &series.stream.name;
    let mut unsteady = |text: String| reasons.push(ReasonKind::Unsteady.of(name).spoiled(text));
    if timeline.plan.fails_at_first(&series.stream.observation) {
        // The stream must fail at first, or its success cannot be attributed to a step.
        if counted > bad {
            unsteady(format!(
                "{name}: an attempt succeeded before the first step, although the stream sets `failsAtFirst`"
            ));
        }
    } else if (counted as u128) < requested.max(1) {
        unsteady(format!(
            "{name}: only {counted} attempts before the fault, at least {requested} are needed"
        ));
    } else if failed > 0 && may_lose_nothing(timeline, series, targets) {
        unsteady(format!(
            "{name}: {failed} of {counted} attempts failed before the fault, so a `gap` of 0s cannot be \
             judged"
        ));
    } else if bad >= 2 && bad * 50 > counted {
        unsteady(format!("{name}: {bad} of {counted} attempts failed before the fault"));
    } else if bad == counted {
        unsteady(format!("{name}: no attempt succeeded before the fault"));
    }
}
