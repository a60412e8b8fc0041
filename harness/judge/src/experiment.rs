//! Judges one experiment, both while it runs and afterwards.

use recoup_model::{
    cluster::{
        observation::{Observation, Route},
        topology::Fingerprint,
    },
    faults::{Effect, Step},
    plan::{ResolvedPlan, regression::Layout},
    record::event::{Event, Record},
    result::{
        AssertionResult, ExperimentResult, FaultWindow, LoadResult, MilestoneResult, Reason, ReasonKind,
        SideEffect, StreamResult, Topic, Verdict, WindowSpan,
        coverage::{Coverage, RiskResult},
    },
    suite::{Assertion, Milestone, Since, When, Window},
    time::{Offset, Span},
};

use super::{
    assertion,
    decision::{decide, skipped_conditions},
    evidence::{gather, node_fault::Evidence},
    growth::service_growth,
    host::{Attribution, Host},
    invariants::{leadership, members, reads, watch, writes},
    load::load_results,
    milestone::{self, judge_milestone},
    outcome::{AssertionOutcome, Judged},
    parties,
    precondition::{self, decisive, membership, missing, unsteady, unsteady_if_targeted},
    requests::{awaits_resumption, awaits_watches},
    side_effects::side_effects,
    suggested_fixes::suggested_fixes,
};
use crate::{
    analysis::{
        attempt::Attempt,
        metrics::{changes::metric_moves, readings},
        milestone_time,
        outage::outages,
        request_rows::request_rows,
        state_rows::state_rows,
        switched_off,
        timeline::{MilestoneOutcome, Series, Timeline},
        windows::{response_times, windows},
    },
    error::MissingData,
    impacts::Impacts,
};

/// Judges an experiment from its records. The same records always give the same result.
pub fn judge(plan: &ResolvedPlan, fingerprint: &Fingerprint, records: &[Record]) -> ExperimentResult {
    let mut live = LiveJudge::new(plan, fingerprint);
    records.iter().for_each(|record| live.push(record));
    live.result()
}

/// How long to wait for a milestone that was not seen.
const UNSEEN: Span = Span::seconds(5);

/// Judges an experiment incrementally, as its records arrive.
#[derive(Clone, Debug)]
pub struct LiveJudge {
    pub(crate) timeline: Timeline,
    simulated: bool,
    instance: String,
    layout: Layout,
    /// Why an observation stopped short of what the user requested. Its measurements are still valid.
    shortfall: Option<String>,
}

impl LiveJudge {
    /// Creates a judge for an experiment that has no records yet.
    pub fn new(plan: &ResolvedPlan, fingerprint: &Fingerprint) -> LiveJudge {
        LiveJudge {
            timeline: Timeline::new(plan, fingerprint),
            simulated: fingerprint.provider.simulated(),
            instance: fingerprint.instance.clone(),
            layout: Layout::of(fingerprint),
            shortfall: None,
        }
    }

    /// Adds a record.
    pub fn push(&mut self, record: &Record) {
        match &record.event {
            Event::ExperimentAborted { reason, .. } if self.timeline.plan.steps.is_empty() => {
                self.shortfall = Some(reason.clone());
            }
            _ => self.timeline.push(record),
        }
    }

    /// The results of the experiment's request loads so far.
    pub fn loads(&self) -> Vec<LoadResult> {
        load_results(&self.timeline)
    }

    /// The reasons why the baseline shows no steady state yet, such as failures or too few samples. Empty if
    /// recoup may inject a fault. The target nodes are not selected yet, so `@target` matches nothing.
    pub fn disturbances(&self) -> Vec<String> {
        unsteady(&self.timeline).into_iter().map(|reason| reason.text).collect()
    }

    /// The disturbances that would prevent a verdict if their node became a target. For example,
    /// `health/rejoin/cp3` fails, and an assertion selects `health/rejoin/@target`.
    pub fn disturbances_of_possible_targets(&self) -> Vec<String> {
        unsteady_if_targeted(&self.timeline).into_iter().map(|reason| reason.text).collect()
    }

    /// Whether observation can stop. All of these conditions must have held for the stability window:
    ///
    /// - All faults are undone.
    /// - Every milestone was reached or cannot be reached.
    /// - No stream is failing, or waiting for an operation that the fault may have delayed.
    /// - The application has settled.
    ///
    /// This is cheap to call while faults are active.
    pub fn settled(&self, now: Offset) -> bool {
        let timeline = &self.timeline;
        let plan = &timeline.plan;
        // A rule that matched no request makes the experiment inconclusive, whatever happens later.
        if timeline.requests.has_missed_rule() {
            return true;
        }
        // An exercise already waited for its custom resources, and the final health check waits for them
        // again.
        let is_exercised = matches!(plan.steps.last(), Some(Step::Exercise(_))) && plan.declared.is_empty();
        let application = &timeline.application;
        if !(application.is_settled(now) || (is_exercised && application.has_settled_pods(now))) {
            return false;
        }
        let Some(undo) = timeline.undo() else { return false };
        if timeline.series.iter().any(|series| awaits_operation(series, undo.at, now)) {
            return false;
        }
        // A hanging attempt is recorded at its timeout, which may be later than its `slow` threshold. Allow
        // for the difference.
        let scheduled = timeline.series.iter().filter(|series| !series.stream.observation.is_sequential());
        let waits =
            scheduled.map(|Series { stream, .. }| stream.rate.timeout.0 - stream.rate.outage_threshold());
        let now = now.minus(waits.max().unwrap_or_default());
        let mut steps = (1..).zip(&plan.steps).filter(|(_, step)| !matches!(step, Step::Wait(_)));
        if now < undo.at.plus(plan.stable.0) || !steps.all(|(n, _)| timeline.steps.contains_key(&n)) {
            return false;
        }
        let Some(latest) = self.last_milestone(undo.at, now, |_| true) else { return false };
        let gone = timeline.steps.values().filter_map(|trace| match trace.gone? {
            MilestoneOutcome::At(time) => Some(time.at),
            MilestoneOutcome::Never | MilestoneOutcome::NotSeen(_) => None,
        });
        let latest = gone.fold(latest, Offset::max);
        if now < latest.plus(plan.stable.0) {
            return false;
        }
        // Whether a resumed leader stops writing is known only after its renew deadline.
        if leadership::watched_until(timeline).is_some_and(|until| now < until) {
            return false;
        }
        let unfinished = plan.assertions.iter().any(|assertion| {
            let verdict = || assertion::check(timeline, assertion).0.verdict;
            match assertion {
                Assertion::ComesBack(_) => verdict() != Verdict::Pass,
                Assertion::Recovers(_) => verdict() >= Verdict::Inconclusive,
                Assertion::WatchesReturn(settings) => awaits_watches(timeline, settings, now),
                Assertion::Resumes(settings) => awaits_resumption(timeline, settings, now),
                // The assertion needs enough attempts after the recovery, because the first few may all be
                // slow by chance.
                Assertion::Slowdown(settings) if settings.during == Window::After => {
                    verdict() != Verdict::Pass
                }
                _ => false,
            }
        });
        !unfinished
            && readings::read_since(timeline, latest, now)
            && timeline.series.iter().all(|series| recovered(series, now, plan.stable))
    }

    /// Whether pods are terminating. They may serve requests until their grace period expires, so an outage
    /// may still follow.
    pub fn has_terminating_pods(&self) -> bool {
        let timeline = &self.timeline;
        let mut traces = timeline
            .faults()
            .filter(|(_, step, _)| step.ends_pods_gracefully())
            .filter_map(|(.., trace)| trace);
        timeline.application.has_terminating_pod()
            || traces.any(|trace| {
                trace.gone.is_none() && trace.deletions.values().flatten().any(|one| one.refused.is_none())
            })
    }

    /// Whether the faults can be undone early. The plan must allow this, and every milestone that is measured
    /// from the fault must have been reached at least one stability window ago. Every `available` assertion
    /// must hold.
    pub fn reached(&self, now: Offset) -> bool {
        let timeline = &self.timeline;
        let plan = &self.timeline.plan;
        let Some(fault) = timeline.fault().filter(|_| plan.until_reached) else { return false };
        let longest = plan.steps.iter().filter_map(Step::duration).max().unwrap_or_default();
        // Wait for half of the fault's duration, when recoup takes the reference readings for the final
        // evidence.
        let half = fault.at.plus(longest.0 / 2);
        let latest = || self.last_milestone(half, now, |one| one.since == Since::Fault);
        let is_pending = |assertion: &Assertion| {
            matches!(assertion, Assertion::Available(_))
                && assertion::check(timeline, assertion).0.verdict >= Verdict::Inconclusive
        };
        now >= half
            && latest().is_some_and(|latest| now >= latest.plus(plan.stable.0))
            && !plan.assertions.iter().any(is_pending)
    }

    /// Whether the named milestone was reached. A recovery milestone also counts as reached if no outage
    /// appeared for a few seconds after `from`.
    pub fn has_reached(&self, milestone: &str, from: Offset, now: Offset) -> bool {
        let named = self.timeline.plan.milestones.iter().find(|one| one.name == milestone);
        // Any other milestone, such as a failure, must actually be observed.
        if let Some(one) = named.filter(|one| !matches!(one.when, When::Succeeds(_) | When::Stable(_))) {
            return matches!(milestone_time::find(&self.timeline, one), Ok(MilestoneOutcome::At(_)));
        }
        self.last_milestone(from, now, |one| one.name == milestone).is_some()
    }

    /// When the last milestone that `counts` was reached, or `from` if that is later. `None` while such a
    /// milestone is pending.
    fn last_milestone(
        &self,
        from: Offset,
        now: Offset,
        counts: impl Fn(&Milestone) -> bool,
    ) -> Option<Offset> {
        let mut latest = from;
        for one in self.timeline.plan.milestones.iter().filter(|one| counts(one)) {
            match milestone_time::find(&self.timeline, one) {
                Ok(MilestoneOutcome::At(time)) => latest = latest.max(time.at),
                Ok(MilestoneOutcome::Never) => return None,
                // The milestone may still be observed.
                Ok(MilestoneOutcome::NotSeen(_)) | Err(_) if now < from.plus(UNSEEN.0) => return None,
                Ok(MilestoneOutcome::NotSeen(_)) | Err(_) => {}
            }
        }
        Some(latest)
    }

    /// What `result`, which is this experiment's, shows about the cluster's functions, workloads and risks. `None` if
    /// there is nothing to report.
    pub fn coverage(
        &self,
        result: &ExperimentResult,
        cluster: &Fingerprint,
    ) -> Option<(Coverage, Vec<RiskResult>)> {
        let timeline = &self.timeline;
        let (workloads, requests) = crate::availability::losses(timeline, result);
        let coverage = Coverage {
            experiment: result.id.clone(),
            instance: self.instance.clone(),
            gaps: timeline.plan.discovery.gaps.clone(),
            workloads,
            requests,
            boots: timeline
                .steps
                .values()
                .flat_map(|trace| &trace.boots)
                .map(|(boot, _)| boot.clone())
                .collect(),
        };
        let risks: Vec<RiskResult> = crate::risks::results(timeline, result, cluster, &coverage);
        (!(coverage.is_empty() && risks.is_empty())).then_some((coverage, risks))
    }

    /// Judges the experiment from the records so far.
    pub fn result(&self) -> ExperimentResult {
        let timeline = &self.timeline;
        let plan = &timeline.plan;
        let mut result = ExperimentResult::default();
        result.id.clone_from(&plan.id);
        result.hypothesis.clone_from(&plan.hypothesis);
        result.failover_steps = plan.failover_steps();
        (result.trial, result.simulated) = (plan.trial, self.simulated);
        (result.started, result.ended) = (timeline.started(), timeline.ended());
        if let Some(reason) = &timeline.unmet {
            result.conclude([reason.clone()]);
            return result;
        }
        let host = Host::of(timeline);
        let mut attribution = Attribution::new(&host);
        // The team may repair a game day's fault at any time, so its effect need not persist for the planned
        // duration.
        let evidence = if plan.gameday.is_some() { Vec::new() } else { gather(timeline) };
        let windows = windows(timeline);
        let milestones = plan.milestones.iter().map(|one| {
            let result = judge_milestone(timeline, one);
            let failure = milestone::failure(timeline, &result);
            attribution.apply((result, failure))
        });
        let milestones: Vec<MilestoneResult> = milestones.collect();
        let assertions = plan.assertions.iter().map(|one| assertion::check(timeline, one));
        let mut assertions: Vec<AssertionResult> =
            assertions.chain(super::steps::conditions(timeline)).map(|one| attribution.apply(one)).collect();
        let drains = crate::drain::judge(timeline, &mut attribution);
        (result.drains, result.untested) =
            (drains.results, [plan.untested.clone(), drains.untested].concat());
        assertions.extend(drains.conditions);
        let mut impacts = Impacts::of(timeline);
        let mut state = crate::state::judge(timeline, &impacts, &mut attribution);
        for (process, node, at) in &state.known_exits {
            impacts.add_known_exit(*process, node, *at);
        }
        let side_effects: Vec<SideEffect> =
            side_effects(timeline, &impacts).into_iter().map(|effect| attribution.apply(effect)).collect();
        let unrelated = crate::unrelated_streams::failure(timeline, &impacts, &side_effects);
        state.reasons.extend(unrelated.map(|outage| attribution.apply(outage)));
        let notes = timeline.notes.iter().cloned();
        let membership = membership(timeline).filter(|(_, matters)| !matters).map(|(members, _)| {
            format!("etcd's member list does not match the control plane nodes: {members}")
        });
        result.instance.clone_from(&self.instance);
        result.earlier.clone_from(&plan.earlier);
        result.flags.clone_from(&plan.flags);
        result.faults = fault_windows(timeline, &evidence);
        (result.milestones, result.assertions, result.invariants) =
            (milestones, assertions, invariants(timeline));
        (result.state, result.bystanders, result.machine) = (state.result, side_effects, host.usage);
        result.application = super::application::application(timeline, &mut attribution);
        result.streams =
            timeline.series.iter().map(|series| stream_result(timeline, series, &windows)).collect();
        result.states = [state.rows, state_rows(timeline)].concat();
        result.requests = request_rows(timeline);
        result.metrics = metric_moves(timeline, &windows);
        result.loads = load_results(timeline);
        result.services = service_growth(timeline);
        result.windows = windows;
        result.decisive = decisive(timeline).into_iter().map(|series| series.stream.name.clone()).collect();
        result.cures = suggested_fixes(timeline);
        result.notes = notes
            .chain(membership)
            .chain(timeline.stalls.describe())
            .chain(describe_resent(timeline))
            .chain(switched_off::describe(&timeline.series, &timeline.stops().collect::<Vec<_>>()))
            .chain(readings::describe_silent(timeline))
            .collect();
        let unmet = missing(timeline, &evidence).into_iter().map(|reason| {
            let failure = precondition::failure(timeline, &evidence, &reason);
            attribution.apply((reason, failure))
        });
        let unmet: Vec<Reason> = unmet.collect();
        decide(&mut result, timeline, state.reasons, unmet, &mut attribution);
        plan.gameday.iter().for_each(|scenario| super::gameday::conclude(&mut result, timeline, scenario));
        let unmeasured: Option<String> = match result.verdict {
            Verdict::Pass => unmeasured(&result, timeline).or_else(|| precondition::silenced(timeline)),
            _ => None,
        };
        for reason in self.shortfall.iter().cloned().chain(unmeasured) {
            result.add(ReasonKind::Unmeasured.of("").spoiled(reason));
        }
        if let Some(check) = &plan.regression {
            super::regression::compare(
                &mut result,
                check,
                self.layout,
                &mut attribution,
                parties::cluster(plan),
            );
        }
        if result.verdict == Verdict::Pass {
            skipped_conditions(&result, plan).into_iter().for_each(|reason| result.add(reason));
        }
        if result.verdict != Verdict::Fail {
            crate::availability::untested_parts(timeline).into_iter().for_each(|reason| result.add(reason));
        }
        attribution.report(&mut result);
        result.cures.extend(crate::risks::causes(timeline, &result));
        result.verdicts = parties::verdicts(&result, plan);
        result
    }
}

/// Whether the stream has finished no operation since `undo`, or its current operation is overdue.
///
/// An operation is recorded only when it finishes, so the start of the current one follows from the previous one.
/// Streams that never succeeded are ignored, as in [`recovered`].
fn awaits_operation(series: &Series, undo: Offset, now: Offset) -> bool {
    // `recovers` waits for these operations itself. Some of them have a long period.
    if series.stream.observation.tested_function().is_some_and(|(function, _)| function.is_discovered()) {
        return false;
    }
    let Some(last) = series.attempts.last().filter(|last| last.operation) else { return false };
    let started: Offset = last.done.max(last.sent.plus(series.stream.rate.period.0));
    let is_overdue: bool = now >= started.plus(series.stream.rate.outage_threshold());
    (last.done < undo || is_overdue) && series.attempts.iter().any(Attempt::good)
}

/// Whether the stream's last outage ended at least one stability window ago.
///
/// Also true for streams that may never recover:
///
/// - Streams to individual pods, because a pod may be replaced and a node may be left without pods.
/// - Streams that never succeeded, for example for lack of RBAC permissions.
fn recovered(series: &Series, now: Offset, stable: Span) -> bool {
    let observation = &series.stream.observation;
    if matches!(observation, Observation::Workload { to: Route::Pod, .. } | Observation::PodMesh { .. }) {
        return true;
    }
    let Some(last_bad) = series.attempts.iter().rposition(Attempt::bad) else { return true };
    let good = |attempts: &[Attempt]| attempts.iter().any(Attempt::good);
    !good(&series.attempts)
        || good(&series.attempts[last_bad..]) && now >= series.attempts[last_bad].sent.plus(stable.0)
}

/// Checks all invariants. An invariant that cannot be checked has the verdict Skipped.
fn invariants(timeline: &Timeline) -> Vec<AssertionResult> {
    let mut all: Vec<(Topic, Judged)> =
        vec![(ReasonKind::AcknowledgedWrites.of(""), writes::invariant(timeline))];
    all.extend(watch::invariants(timeline));
    all.extend(leadership::invariants(timeline));
    all.extend(members::invariant(timeline));
    all.extend(reads::invariant(timeline));
    let skipped = |why: MissingData| {
        AssertionOutcome::new(Verdict::Skipped, format!("not checked: {}", why.describe()))
    };
    all.into_iter().map(|(name, judged)| judged.unwrap_or_else(skipped).named(name)).collect()
}

/// Describes the streams without any result in a plan without faults. Such a plan has no baseline check that
/// would report them.
fn unmeasured(result: &ExperimentResult, timeline: &Timeline) -> Option<String> {
    timeline.observation()?;
    if timeline.plan.first_pass.is_some() {
        return None;
    }
    let silent = result.streams.iter().filter(|stream| stream.attempts == 0).map(|stream| &stream.name);
    if silent.clone().count() == result.streams.len() {
        return Some("nothing was measured: recoup recorded no completed request".to_owned());
    }
    let silent: Vec<&str> =
        silent.filter(|name| result.decisive.contains(name)).map(String::as_str).collect();
    (!silent.is_empty()).then(|| format!("recoup recorded no completed request for {}", silent.join(", ")))
}

fn describe_resent(timeline: &Timeline) -> Option<String> {
    let all: u64 = timeline.resent.values().sum();
    (all > 0).then(|| {
        format!(
            "requests that recoup resent because the server had not processed them (HTTP/2 GOAWAY): {all}"
        )
    })
}

fn fault_windows(timeline: &Timeline, evidence: &[Evidence]) -> Vec<FaultWindow> {
    let started = timeline.faults().filter_map(|(n, step, trace)| Some((n, step, trace?)));
    let windows = started.map(|(n, step, trace)| {
        let undone = trace.undone_at();
        let is_operation = step.has(|effect| *effect == Effect::Operation);
        let done = trace.injected.iter().map(|injection| injection.done).max();
        let carried_out = done.filter(|_| is_operation);
        let ends_early = timeline.plan.until_reached && step.duration().is_some();
        let or_less = if ends_early { ", or until its milestones were reached" } else { "" };
        let on_node =
            trace.evidence.iter().map(|(_, check, held, seen)| (check.clone(), *held, seen.clone()));
        let in_record = evidence.iter().filter(|evidence| evidence.step == n);
        let in_record = in_record.map(|e| (e.check.clone(), e.held, e.seen.clone()));
        FaultWindow {
            step: n,
            key: step.key().to_owned(),
            description: format!("{}{or_less}", trace.description),
            targets: trace.targets.clone(),
            from: trace.injected.iter().map(|injection| injection.ended).min().unwrap_or(trace.started),
            to: step.duration().map_or(carried_out, |_| undone),
            evidence: on_node.chain(in_record).collect(),
        }
    });
    windows.collect()
}

fn stream_result(timeline: &Timeline, series: &Series, windows: &[WindowSpan]) -> StreamResult {
    let from = timeline.started();
    let to = timeline.baseline_end();
    // Counted from when the attempt was due: a busy sender pod must not make the cluster look faster.
    let baseline =
        series.attempts.iter().filter(|a| a.sent >= from && a.done <= to && a.response().is_some());
    let mut times: Vec<Span> = baseline.map(|attempt| Span(attempt.done.since(attempt.due))).collect();
    times.sort();
    let quantile =
        |percent: usize| times.get((times.len() * percent / 100).min(times.len().saturating_sub(1))).copied();
    let count =
        |expected: fn(&Attempt) -> bool| series.attempts.iter().filter(|one| expected(one)).count() as u64;
    let good = count(Attempt::good);
    let failed = count(Attempt::bad);
    let mut outages = outages(&series.attempts);
    // Ignore outages during a discarded baseline, which precedes the experiment.
    outages.retain(|outage| outage.to.is_none_or(|to| to > from));
    StreamResult {
        name: series.stream.name.clone(),
        outage_means: timeline.plan.outage_of(&series.stream.observation).map(str::to_owned),
        period: series.stream.rate.period,
        attempts: good + failed,
        failed,
        lost: series.attempts.len() as u64 - good - failed,
        resent: timeline.resent.get(&series.stream.name).copied().unwrap_or_default(),
        p50: quantile(50),
        p99: quantile(99),
        outages,
        windows: windows.iter().map(|span| response_times(series, span)).collect(),
    }
}
