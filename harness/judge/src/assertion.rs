//! Checks the assertions of a suite against the record of an experiment.

use std::{cmp::Ordering, time::Duration};

use recoup_model::{
    cluster::observation::{Conn, Endpoint, FailureClass, Observation, Observed, Route},
    result::{AssertionResult, Cause, Measure, Outage, ReasonKind, Topic, Verdict},
    suite::{Assertion, Gap, Share},
    time::{Offset, Span},
};

use super::{
    balance, drained, growth,
    invariants::writes,
    load, mesh, metric_changes,
    outcome::{AssertionOutcome, Judged, OUT_OF_REACH, WEAK_FAULT, fail, inconclusive, pass, undecided},
    process_return, requests, slowdown,
};
use crate::{
    analysis::{
        attempt::{Attempt, AttemptStatus, MIN_ATTEMPTS, during},
        node_stall::stalled_node,
        outage::{outages_beyond, outages_without_response, resolution, unseen},
        states,
        timeline::{BoundedTime, Series, Timeline},
    },
    availability,
    error::MissingData,
    host::Failure,
    partial_outage,
};

/// Periods without attempts are ignored up to this duration.
const MAX_IGNORED_GAP: Duration = Duration::from_secs(1);

/// If no attempt may fail, the result is still valid if recoup loses one in this many. On an idle host,
/// recoup loses almost none.
const ATTEMPTS_PER_TOLERATED_LOSS: usize = 50;

/// The shortest `gap` that leaves time for a restart or failover. With a shorter limit, an application's
/// errors are a wrong result instead of a late one.
const RECOVERY: Span = Span::seconds(5);

pub(crate) fn check(timeline: &Timeline, assertion: &Assertion) -> (AssertionResult, Failure) {
    let fault = timeline.origin().ok_or(MissingData::NoFault);
    let judged = fault.and_then(|fault| match assertion {
        Assertion::Available(settings) => availability::available(timeline, settings),
        Assertion::Recovers(settings) => availability::recovers(timeline, settings),
        _ if assertion.patterns().iter().any(|pattern| timeline.out_of_reach(pattern)) => {
            Ok(AssertionOutcome::new(Verdict::Skipped, OUT_OF_REACH))
        }
        Assertion::Gap(settings) => gap(timeline, settings, fault),
        Assertion::Fails(settings) => share(timeline, settings, Attempt::bad, "failed").map(as_evidence),
        Assertion::Succeeds(settings) => share(timeline, settings, Attempt::good, "succeeded"),
        Assertion::SameLeader(_) => same_leader(timeline, fault),
        Assertion::NoLostWrites(_) => writes::check(timeline),
        Assertion::OldHolderStaysOut(lease) => old_holder(timeline, lease, fault),
        Assertion::OldProcessGone(_) => process_return::old_process_gone(timeline),
        Assertion::NoReplacementDuringFault(_) => no_replacement(timeline, fault),
        Assertion::ComesBack(settings) => process_return::comes_back(timeline, settings.within),
        Assertion::Slowdown(settings) => slowdown::slowdown(timeline, settings),
        Assertion::MetricMoves(settings) => metric_changes::moves(timeline, settings),
        Assertion::SameHolder(lease) => same_holder(timeline, lease, fault),
        Assertion::HoldsUpTo(settings) => load::holds_up_to(timeline, settings),
        Assertion::Mesh(settings) => mesh::mesh(timeline, settings.expect),
        Assertion::Balance(streams) => balance::balance(timeline, streams, fault.low),
        Assertion::Drained(settings) => drained::drained(timeline, settings),
        Assertion::Growth(settings) => growth::growth(timeline, *settings),
        Assertion::NoRetries(_) => no_retries(timeline),
        Assertion::WatchesReturn(settings) => requests::watches_return(timeline, settings, fault.low),
        Assertion::Resumes(settings) => requests::resumes(timeline, settings),
        Assertion::AtMost(settings) => requests::at_most(timeline, settings),
        Assertion::NoPanic(_) => requests::no_panic(timeline),
        Assertion::Unchanged(settings) => super::unchanged::unchanged(timeline, settings),
        Assertion::NoRetryStorm(settings) => requests::no_retry_storm(timeline, settings, fault.low),
        Assertion::NoWritesWithoutLease(lease) => requests::no_writes_without_lease(timeline, lease),
    });
    let outcome = judged.unwrap_or_else(|missing| AssertionOutcome::unknown(missing.describe()));
    outcome.with_failure(topic(assertion))
}

/// Makes a failed `fails` assertion inconclusive. Requests that succeed despite a fault show that the fault
/// was weak, not that the cluster is broken.
fn as_evidence(outcome: AssertionOutcome) -> AssertionOutcome {
    match outcome.verdict {
        Verdict::Fail => AssertionOutcome::unknown(format!("{}; {WEAK_FAULT}", outcome.detail)),
        _ => outcome,
    }
}

fn topic(assertion: &Assertion) -> Topic {
    match assertion {
        Assertion::Gap(settings) => ReasonKind::Gap.of(&settings.of.0),
        Assertion::Fails(settings) => ReasonKind::Fails.of(&settings.of.0),
        Assertion::Succeeds(settings) => ReasonKind::Succeeds.of(&settings.of.0),
        Assertion::Slowdown(settings) => ReasonKind::Slowdown.of(&settings.of.0),
        Assertion::Drained(settings) => ReasonKind::Drained.of(&settings.of.0),
        Assertion::Balance(streams) => ReasonKind::Balance.of(&streams.0),
        Assertion::OldHolderStaysOut(lease) => ReasonKind::OldHolderStaysOut.of(lease),
        Assertion::SameHolder(lease) => ReasonKind::SameHolder.of(lease),
        Assertion::MetricMoves(settings) => {
            ReasonKind::MetricMoves.of(format!("{}: {}", settings.component.process(), settings.metric))
        }
        Assertion::SameLeader(_) => ReasonKind::SameLeader.of(""),
        Assertion::NoLostWrites(_) => ReasonKind::NoLostWrites.of(""),
        Assertion::OldProcessGone(_) => ReasonKind::OldProcessGone.of(""),
        Assertion::NoReplacementDuringFault(_) => ReasonKind::NoReplacementDuringFault.of(""),
        Assertion::HoldsUpTo(_) => ReasonKind::HoldsUpTo.of(""),
        Assertion::ComesBack(_) => ReasonKind::ComesBack.of(""),
        Assertion::Mesh(_) => ReasonKind::Mesh.of(""),
        Assertion::Growth(_) => ReasonKind::Growth.of(""),
        Assertion::NoRetries(_) => ReasonKind::NoRetries.of(""),
        Assertion::WatchesReturn(_) => ReasonKind::WatchesReturn.of(""),
        Assertion::Resumes(settings) => ReasonKind::Resumes.of(settings.title()),
        Assertion::Unchanged(_) => ReasonKind::Unchanged.of(""),
        Assertion::AtMost(settings) => ReasonKind::AtMost.of(settings.matching.title()),
        Assertion::NoPanic(_) => ReasonKind::NoPanic.of(""),
        Assertion::Available(settings) => ReasonKind::Available.of(settings.subject()),
        Assertion::Recovers(settings) => ReasonKind::Recovers.of(settings.subject()),
        Assertion::NoRetryStorm(_) => ReasonKind::NoRetryStorm.of(""),
        Assertion::NoWritesWithoutLease(lease) => ReasonKind::NoWritesWithoutLease.of(lease),
    }
}

/// Judges `gap` by the worst outage since the fault. An ongoing outage is worse than a longer outage that
/// ended within the budget.
fn gap(timeline: &Timeline, settings: &Gap, fault: BoundedTime) -> Judged {
    let matching = timeline.require(&settings.of)?;
    let merged = settings.together.then(|| Series::merged(&matching)).flatten();
    let matching = merged.as_ref().map_or(matching, |merged| vec![merged]);
    let max = settings.max;
    let end = timeline.ended();
    let mut worst: Option<(AssertionOutcome, Span)> = None;
    let mut failures: Vec<Failure> = Vec::new();
    for series in &matching {
        // With `max: 0s`, slow responses do not count as failures.
        let mut outages = if max.0.is_zero() {
            outages_without_response(&series.attempts, series.last_awaited(end))
        } else {
            outages_beyond(&series.attempts, max.0)
        };
        outages.retain(|outage| outage.lasts_until(fault.low));
        for outage in outages {
            let (outcome, length) =
                check_outage(timeline, &series.stream.observation, &outage, settings, fault);
            failures.extend((outcome.verdict != Verdict::Pass).then(|| outcome.failure.clone()));
            let worse = |(known, longest): &(AssertionOutcome, Span)| {
                (known.verdict, *longest) < (outcome.verdict, length)
            };
            if worst.as_ref().is_none_or(worse) {
                worst = Some((outcome, length));
            }
        }
    }
    if let Some((outcome, _)) = &worst {
        let mut partial: Vec<AssertionOutcome> = (matching.iter())
            .filter_map(|series| partial_outage::check(timeline, series, settings, fault.low))
            .collect();
        failures.extend(partial.iter().map(|outcome| outcome.failure.clone()));
        if outcome.verdict != Verdict::Fail && !partial.is_empty() {
            return Ok(partial.remove(0).late(Failure::all(failures)));
        }
    }
    // If no request may fail, a lost attempt could hide a failure.
    let lost = if max.0.is_zero() { lost(&matching, fault, end) } else { Vec::new() };
    let unknown = unseen_longer(&matching, max, fault, end).or_else(|| too_many(&lost));
    let allowed: String = allowed(max);
    let unmeasured: Failure = Failure::throughout((fault.low, end));
    let Some((mut outcome, _)) = worst else {
        if let Some(unknown) = unknown {
            return Ok(AssertionOutcome::unknown(format!("{unknown}; {allowed}")).late(unmeasured));
        }
        let of = if matching.len() == 1 { "the stream" } else { "any of the streams" };
        let aside = match lost.iter().map(|(lost, ..)| lost).sum::<usize>() {
            0 => String::new(),
            lost => format!(" (excluding {lost} that recoup could not measure)"),
        };
        let detail = format!("no attempt of {of} failed{aside}; {allowed}");
        let measure = Some(without_outage(&matching, fault, end));
        return Ok(AssertionOutcome { measure, ..AssertionOutcome::new(Verdict::Pass, detail) });
    };
    outcome.failure = Failure::all(failures);
    if let Some(unknown) = unknown.filter(|_| outcome.verdict == Verdict::Pass) {
        outcome.detail += &format!("; {unknown}");
        outcome.verdict = Verdict::Inconclusive;
        outcome.cause = Cause::Spoiled;
        outcome.failure = unmeasured;
    }
    Ok(outcome)
}

fn allowed(max: Span) -> String {
    if max.0.is_zero() { "no failures allowed".to_owned() } else { format!("at most {max} allowed") }
}

/// The duration of the longest operation or, for requests, of the longest outage that the probes could have missed.
fn without_outage(matching: &[&Series], fault: BoundedTime, end: Offset) -> Measure {
    let attempts = matching.iter().flat_map(|series| &series.attempts);
    let operations = attempts.filter(|one| one.operation && one.good() && one.done >= fault.low);
    if let Some(longest) = operations.map(Attempt::response_time).max() {
        let value = Span(longest);
        return Measure::Measured { value, low: value, high: value };
    }
    let each = matching.iter().map(|series| resolution(&series.attempts, fault.low, end));
    Measure::NotSeen { resolution: Span(each.max().unwrap_or_default()) }
}

/// The beginning of a sentence that describes an outage; its length follows.
fn describe(observation: &Observation, slow: bool) -> String {
    let server = |via: &Endpoint| match via {
        Endpoint::Lb => "the API".to_owned(),
        Endpoint::Node(node) => format!("the API server of {node}"),
    };
    let requests = match observation {
        Observation::Converge => return "scaling a Deployment took".into(),
        Observation::Schedule => return "scheduling a new pod took".into(),
        Observation::ApiRead { via, conn: Conn::New, .. } => {
            format!("reads from {} on new connections", server(via))
        }
        Observation::ApiRead { via, .. } => format!("reads from {}", server(via)),
        Observation::ApiWrite { via, .. } => format!("writes to {}", server(via)),
        Observation::Workload { from, to: Route::Service } => {
            format!("requests from {from} to the echo Service")
        }
        Observation::Workload { from, to: Route::Pod } => {
            format!("requests from {from} to an echo pod")
        }
        Observation::Ingress { from, .. } => format!("requests from {from} through the ingress controller"),
        Observation::Mesh { from, to } => format!("requests from {from} to {to}"),
        other => format!("requests of stream {}", other.stream()),
    };
    format!("{requests} {} for", if slow { "were slow" } else { "failed" })
}

/// Checks one outage against its budget, and returns its length too.
fn check_outage(
    timeline: &Timeline,
    observation: &Observation,
    outage: &Outage,
    settings: &Gap,
    fault: BoundedTime,
) -> (AssertionOutcome, Span) {
    let end = timeline.ended();
    let to = outage.to.unwrap_or(end);
    let limit = if timeline.application.has_restart(outage.from, to) { settings.restart } else { None };
    let max = limit.unwrap_or(settings.max);
    let low = outage.to.map_or(end, |_| outage.end_low).since(outage.start_high);
    let value = Span(outage.length(end));
    let high = Span(to.since(outage.start_low));
    let low = Span(low).min(value);
    let measure = match outage.to {
        Some(_) => Measure::Measured { value, low, high },
        None => Measure::Censored { more_than: low },
    };
    // If all failed attempts were sent before the fault, something else may have been the cause.
    let before = outage.end_low < fault.low;
    let too_long = if max.0.is_zero() { !before } else { low > max };
    let stalled = too_long.then(|| stalled_node(timeline, outage)).flatten();
    let verdict = if too_long && stalled.is_none() {
        Verdict::Fail
    } else if value <= max && outage.to.is_some() {
        Verdict::Pass
    } else {
        Verdict::Inconclusive
    };
    // A duration whose bounds straddle the budget is still a valid measurement, so it counts as a finding.
    let cause = if stalled.is_some() { Cause::Spoiled } else { Cause::Finding };
    let reasons: Vec<&str> = outage.reasons.iter().map(|(reason, _)| reason.as_str()).collect();
    let count = if outage.failed == 1 { "1 attempt" } else { &format!("{} attempts", outage.failed) };
    let sent = if before { " sent before the fault" } else { "" };
    let stalled = stalled.map(|stalled| format!("; {stalled}")).unwrap_or_default();
    let is_slow = outage.is_slow();
    let what = match timeline.plan.outage_of(observation) {
        _ if settings.together => format!("all streams that match {} failed at once for", settings.of.0),
        Some(_) if is_slow && !observation.is_sequential() => {
            format!("stream {}: responses were slow for", observation.stream())
        }
        Some(outage) => format!("stream {}: {outage} for", observation.stream()),
        None => describe(observation, is_slow),
    };
    let mostly = if reasons.len() > 1 { "mostly " } else { "" };
    let why = outage.error.as_ref().map_or_else(|| reasons.join(", "), |error| format!("{mostly}{error}"));
    let allowed: String = match limit {
        Some(limit) => format!("at most {limit} allowed, because a pod restarted"),
        None => allowed(max),
    };
    let detail = format!("{what} {measure}, affecting {count} ({why}){sent}{stalled}; {allowed}");
    let is_only_late =
        reasons.iter().all(|reason| *reason == Outage::SLOW || *reason == FailureClass::Timeout.to_string());
    let failure: Failure = match observation {
        Observation::Declared { .. } if !is_only_late && max < RECOVERY => Failure::WrongResult,
        Observation::Declared { .. } => Failure::late_or_stuck(measure, max, (outage.from, to)),
        _ => Failure::over_limit(measure, max, (outage.from, to)),
    };
    (AssertionOutcome { verdict, detail, measure: Some(measure), failure, cause, error: None }, value)
}

/// For each stream: the number of lost or cut-off attempts since the fault, the total number, and the stream
/// name.
fn lost<'t>(matching: &[&'t Series], fault: BoundedTime, end: Offset) -> Vec<(usize, usize, &'t str)> {
    let each = matching.iter().map(|series| {
        let since = || series.attempts.iter().filter(|attempt| attempt.sent >= fault.low);
        let last = series.last_awaited(end);
        let lost = since().filter(|one| one.outcome == AttemptStatus::Lost || one.cut_off(last)).count();
        (lost, since().count(), series.stream.name.as_str())
    });
    each.collect()
}

/// Describes the stream in which recoup lost more than one attempt in [`ATTEMPTS_PER_TOLERATED_LOSS`], because lost attempts could
/// hide failures.
fn too_many(lost: &[(usize, usize, &str)]) -> Option<String> {
    let (lost, all, stream) =
        lost.iter().filter(|(lost, all, _)| lost * ATTEMPTS_PER_TOLERATED_LOSS > *all).max()?;
    Some(format!(
        "{stream}: recoup could not measure {lost} of {all} attempts since the fault, so it is unknown \
         whether any failed"
    ))
}

/// Describes the longest period in which a stream made no attempts, if an outage above `max` could fit into
/// it. Slightly late attempts, and one or two lost attempts, are tolerated.
fn unseen_longer(matching: &[&Series], max: Span, fault: BoundedTime, end: Offset) -> Option<String> {
    let longest = matching.iter().filter_map(|series| {
        let rate = &series.stream.rate;
        // Some attempts are still in flight when observation stops.
        let end = end.minus(rate.outage_threshold().max(rate.period.0));
        let unseen = unseen(&series.attempts, fault.low, end);
        let allowed = max.0.max(rate.period.0 * 3).max(MAX_IGNORED_GAP);
        (unseen > allowed).then_some((unseen, &series.stream.name))
    });
    let (unseen, stream) = longest.max()?;
    Some(format!(
        "recoup has no measurements of {stream} for {}, so it may have missed an outage",
        Span(unseen)
    ))
}

/// Judges the share of attempts for which `counts` is true. The stream with the smallest share decides the
/// verdict.
fn share(timeline: &Timeline, settings: &Share, counts: impl Fn(&Attempt) -> bool, word: &str) -> Judged {
    let matching = timeline.require(&settings.of)?;
    let (undo, when) = match timeline.has_sustained_fault() {
        true => (timeline.first_undo()?, "during the fault"),
        false => (timeline.ended(), "after the fault"),
    };
    let from = timeline.last_injection().unwrap_or_default().plus(settings.after.0);
    let mut least: Option<(f64, usize, usize, &str)> = None;
    let mut failures: Vec<Failure> = Vec::new();
    for series in matching {
        let counted: Vec<&Attempt> =
            during(&series.attempts, from, undo).filter(|attempt| attempt.good() || attempt.bad()).collect();
        let name = series.stream.name.as_str();
        let all = counted.len();
        if all < MIN_ATTEMPTS {
            return Err(MissingData::TooFewAttempts { stream: name.to_owned(), attempts: all, when });
        }
        let hits = counted.iter().filter(|attempt| counts(attempt)).count();
        let share = hits as f64 / all as f64;
        if share < settings.share {
            let missed = counted.iter().filter(|attempt| !counts(attempt));
            failures.push(Failure::Several {
                failures: missed
                    .map(|attempt| Failure::timeout((attempt.sent, attempt.known_at())))
                    .collect(),
                tolerated: (1..=all)
                    .filter(|misses| (all - misses) as f64 / all as f64 >= settings.share)
                    .count(),
            });
        }
        if least.is_none_or(|(least, ..)| share < least) {
            least = Some((share, hits, all, name));
        }
    }
    let (share, hits, count, stream) = least.ok_or(MissingData::NoStream)?;
    let percent = |share: f64| format!("{:.1} %", share * 100.0);
    let detail = format!(
        "{stream}: {hits} of {count} attempts {word} {when} ({}); at least {} required",
        percent(share),
        percent(settings.share)
    );
    if failures.is_empty() {
        pass(detail)
    } else {
        fail(detail).map(|outcome| outcome.late(Failure::all(failures)))
    }
}

fn same_leader(timeline: &Timeline, fault: BoundedTime) -> Judged {
    let (count, statuses) = states::member_statuses(timeline);
    let before = states::leader_before(count, &statuses, fault)?;
    let since = statuses.iter().filter(|status| status.done > fault.low);
    let since =
        since.filter_map(|one| one.response.and_then(|(leader, term)| Some((one.done, leader?, term))));
    let since: Vec<_> = since.collect();
    if let Some((at, other, term)) = since.iter().find(|(_, leader, _)| *leader != before) {
        let after = Span(at.since(fault.at));
        let detail =
            format!("the etcd leader changed to member {other} (term {term}) {after} after the fault");
        return fail(detail).map(|outcome| outcome.late(Failure::timeout((fault.low, *at))));
    }
    if since.len() < MIN_ATTEMPTS {
        return Err(MissingData::TooFewStatuses { responses: since.len() });
    }
    pass(format!(
        "etcd member {before} remained the leader ({} status responses after the fault)",
        since.len()
    ))
}

fn old_holder(timeline: &Timeline, lease: &str, fault: BoundedTime) -> Judged {
    let (before, since) = states::holders(timeline, lease, fault)?;
    let taken = since.iter().find(|(.., holder)| !holder.is_empty() && *holder != before);
    let Some((_, taken, new)) = taken else {
        return inconclusive("no other instance acquired the Lease, so there is no previous holder to check");
    };
    // A request that was sent before the takeover may correctly return the previous holder.
    if let Some((_, done, _)) = since.iter().find(|(sent, _, holder)| sent >= taken && *holder == before) {
        let later = Span(done.since(*taken));
        return fail(format!("{before} held the Lease again {later} after {new} had acquired it"));
    }
    pass(format!("{new} acquired the Lease, and {before} never held it again"))
}

fn same_holder(timeline: &Timeline, lease: &str, fault: BoundedTime) -> Judged {
    let (before, since) = states::holders(timeline, lease, fault)?;
    if let Some((_, done, other)) = since.iter().find(|(.., holder)| *holder != before) {
        let other = if other.is_empty() { "nobody" } else { other };
        let after = Span(done.since(fault.at));
        let detail = format!("{before} lost the Lease: {other} held it {after} after the fault");
        // An application that gives up its Lease after a request fault is not merely late.
        if timeline.plan.lease_named(lease).is_some() && !timeline.requests.hits.is_empty() {
            return fail(detail);
        }
        return fail(detail).map(|outcome| outcome.late(Failure::timeout((fault.low, *done))));
    }
    if since.len() < MIN_ATTEMPTS {
        return Err(MissingData::TooFewLeaseReads { reads: since.len() });
    }
    pass(format!("{before} held the Lease throughout ({} reads after the fault)", since.len()))
}

/// Checks that no echo pod was created during the fault. Listing pods may fail during the fault, so the
/// responses of the pods count as evidence too.
fn no_replacement(timeline: &Timeline, fault: BoundedTime) -> Judged {
    let before = states::pods_before(timeline, fault)?;
    let undo = timeline.first_undo()?;
    let known = |name: &str| before.iter().any(|pod| pod.name == name);
    let mut listed = states::pod_lists(timeline);
    listed.retain(|(sent, done, _)| *sent >= fault.low && *done <= undo);
    if let Some(pod) = listed.iter().flat_map(|(.., pods)| *pods).find(|pod| !known(&pod.name)) {
        return fail(format!("pod {} was created during the fault", pod.name));
    }
    let mut served = 0;
    for attempt in timeline.series.iter().flat_map(|series| during(&series.attempts, fault.low, undo)) {
        if let Some(Observed::Served { pod }) = attempt.response().filter(|_| attempt.done <= undo) {
            served += 1;
            if !known(pod) {
                return fail(format!("the new pod {pod} served a request during the fault"));
            }
        }
    }
    if listed.is_empty() && served < MIN_ATTEMPTS {
        return Err(MissingData::NoPodsDuring);
    }
    pass(format!("no new pod appeared in {} pod lists and {served} responses during the fault", listed.len()))
}

/// Checks that the ingress controller does not retry requests that time out.
fn no_retries(timeline: &Timeline) -> Judged {
    let slow = timeline.slow_requests.ok_or(MissingData::NoSlowRequests)?;
    let detail = format!(
        "the echo pods received {} requests for {} that clients had sent, and were still processing {} \
         when the ingress controller gave up on the last request after {}",
        slow.begun, slow.sent, slow.under_way, slow.longest
    );
    match slow.begun.cmp(&slow.sent.into()) {
        Ordering::Less => undecided(detail),
        Ordering::Equal => pass(detail),
        Ordering::Greater => fail(detail),
    }
}
