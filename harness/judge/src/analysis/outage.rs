//! Finds the outages of a stream. Each outage has guaranteed bounds, and an estimated start and end within
//! them.
//!
//! The bounds rest on few assumptions, which also hold for attempts that overlap, hang or fail immediately:
//!
//! - The service was down at some point between the start of a bad attempt and the time at which it failed or
//!   became slow.
//! - The service was up at some point during a successful attempt.
//! - A long operation, such as scaling a Deployment, is unfulfilled for as long as it runs. Its outage
//!   therefore spans at least from the start of the first failed operation to the end of the last one.
//!
//! The estimates assume more, and are used only for the reported duration:
//!
//! - A fast failure (connection refused, a reset, HTTP 5xx) happened when it was received. The outage began
//!   between the last good response and the first failure. It ended between the last failure and the start of
//!   the next good attempt.
//! - An attempt that hung reached the service one median response time after it was sent.
//! - Late responses that arrive together, although their requests were sent at different times, were delayed
//!   by the same outage. That outage ended one median response time before the first of these responses.
//! - A late response that later responses overtook says nothing about the end of the outage.

use std::{cell::LazyCell, collections::BTreeMap, sync::Arc, time::Duration};

use recoup_model::{cluster::observation::FailureClass, result::Outage, time::Offset};

use super::attempt::{Attempt, AttemptStatus};

/// A response that takes three median response times plus this margin was delayed by more than connection
/// setup.
const DELAYED: Duration = Duration::from_millis(10);

/// When a frozen service resumes, its pending responses arrive within this time, or within a median response
/// time.
const TOGETHER: Duration = Duration::from_millis(1);

/// Finds the outages in `attempts`, which must be sorted by send time. For a slow response, the service
/// counts as down from the request until the response.
pub fn outages(attempts: &[Attempt]) -> Vec<Outage> {
    outages_until(attempts, |_| false)
}

/// The [`outages`] that had not ended before a moment, such as the start of a fault.
pub(crate) fn outages_since(attempts: &[Attempt], moment: Offset) -> Vec<Outage> {
    outages(attempts).into_iter().filter(|outage| outage.lasts_until(moment)).collect()
}

/// The duration of the longest of [`outages_since`]. An ongoing outage is measured until `end`.
pub(crate) fn longest_since(attempts: &[Attempt], moment: Offset, end: Offset) -> Duration {
    outages_since(attempts, moment).iter().map(|outage| outage.length(end)).max().unwrap_or_default()
}

/// Like [`outages`], but an attempt for which `ends` is true is the last of its outage.
fn outages_until(attempts: &[Attempt], ends: fn(&Attempt) -> bool) -> Vec<Outage> {
    let counted: Vec<&Attempt> =
        attempts.iter().filter(|attempt| attempt.outcome != AttemptStatus::Lost).collect();
    let usual = LazyCell::new(|| median(&counted));
    let mut all = Vec::new();
    let mut start = 0;
    for run in counted.chunk_by(|a, b| a.bad() == b.bad() && !ends(a)) {
        let end = start + run.len();
        if run[0].bad() {
            all.push(outage(&counted[..start], run, &counted[end..], *usual));
        }
        start = end;
    }
    all
}

/// Like [`outages`], but responses that took longer than `longest` count as slow, even if the stream's
/// threshold is higher. A completed operation always closes its outage, so the durations of consecutive slow
/// operations are not added up.
pub fn outages_beyond(attempts: &[Attempt], longest: Duration) -> Vec<Outage> {
    let completed = |attempt: &Attempt| attempt.operation && attempt.response().is_some();
    if attempts.iter().all(|attempt| !attempt.good() || attempt.response_time() <= longest) {
        return outages_until(attempts, completed);
    }
    let others = with_outcomes(attempts, |attempt| match &attempt.outcome {
        AttemptStatus::Good(response) if attempt.response_time() > longest => {
            AttemptStatus::Slow(Arc::clone(response))
        }
        other => other.clone(),
    });
    outages_until(&others, completed)
}

/// Like [`outages`], but slow responses count as good. Timeouts of attempts that were sent after `last` are
/// ignored, because the end of observation caused them.
pub(crate) fn outages_without_response(attempts: &[Attempt], last: Offset) -> Vec<Outage> {
    let others = with_outcomes(attempts, |attempt| match &attempt.outcome {
        AttemptStatus::Slow(response) => AttemptStatus::Good(Arc::clone(response)),
        _ if attempt.cut_off(last) => AttemptStatus::Lost,
        other => other.clone(),
    });
    outages(&others)
}

fn with_outcomes(attempts: &[Attempt], outcome: impl Fn(&Attempt) -> AttemptStatus) -> Vec<Attempt> {
    attempts.iter().map(|attempt| Attempt { outcome: outcome(attempt), ..attempt.clone() }).collect()
}

/// The median response time of the good attempts, or zero if there are none.
fn median(attempts: &[&Attempt]) -> Duration {
    recoup_model::stats::median(attempts.iter().filter(|a| a.good()).map(|a| took(a))).unwrap_or_default()
}

fn took(attempt: &Attempt) -> Duration {
    attempt.done.since(attempt.sent)
}

/// Whether the attempt was slow or timed out, as opposed to failing immediately.
fn hung(attempt: &Attempt) -> bool {
    matches!(attempt.outcome, AttemptStatus::Bad(FailureClass::Timeout) | AttemptStatus::Slow(_))
}

fn middle(a: Offset, b: Offset) -> Offset {
    Offset(a.0.midpoint(b.0))
}

fn outage(before: &[&Attempt], bad: &[&Attempt], after: &[&Attempt], usual: Duration) -> Outage {
    let first = bad.first().map_or(Offset(0), |attempt| attempt.sent);
    // Only an attempt that completed before the first bad attempt was sent proves that the service was still
    // up.
    let last_good = before.iter().rev().find(|attempt| attempt.done <= first && attempt.response().is_some());
    let start_low = last_good.map_or(Offset(0), |attempt| attempt.up_until());
    let start_high = bad.iter().map(|attempt| attempt.down_from()).min().unwrap_or(first);
    let end_low = bad.iter().map(|attempt| attempt.down_until()).max().unwrap_or(first).max(start_low);
    // Attempts overlap, so a later attempt may complete first. The last slow response also proves recovery.
    let mut to = bad.last().filter(|attempt| attempt.response().is_some()).map(|attempt| attempt.done);
    let mut first_good: Option<&Attempt> = None;
    for attempt in after.iter().take_while(|attempt| attempt.good()) {
        if to.is_some_and(|to| attempt.sent >= to) {
            break;
        }
        to = Some(to.map_or(attempt.done, |to| to.min(attempt.done)));
        first_good = first_good.filter(|good| good.done <= attempt.done).or(Some(attempt));
    }
    let likely_start = last_good.map(|good| {
        // The start is known exactly, because no earlier operation failed.
        if bad.first().is_some_and(|attempt| attempt.operation) {
            return start_high;
        }
        let met = |attempt: &&Attempt| {
            if hung(attempt) { attempt.done.min(attempt.sent.plus(usual)) } else { attempt.done }
        };
        middle(good.done, bad.iter().map(met).min().unwrap_or(first))
            .clamp(start_low.min(start_high), start_high)
    });
    let likely_end =
        to.and_then(|to| Some(likely_end(bad, first_good, to, usual)?.clamp(end_low.min(to), to)));

    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for attempt in bad {
        let reason = match &attempt.outcome {
            AttemptStatus::Bad(class) => class.to_string(),
            _ => Outage::SLOW.to_owned(),
        };
        *counts.entry(reason).or_default() += 1;
    }
    let mut reasons: Vec<(String, u64)> = counts.into_iter().collect();
    reasons.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let failed = bad.len() as u64;
    let error = reasons.first().and_then(|(reason, _)| usual_error(bad, reason));
    Outage {
        from: first,
        to,
        start_low,
        start_high,
        end_low,
        failed,
        reasons,
        error,
        likely_start,
        likely_end,
    }
}

/// The most frequent error message of the attempts that failed with `reason`, as a single line.
fn usual_error(bad: &[&Attempt], reason: &str) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for attempt in bad {
        if let (Some(error), AttemptStatus::Bad(class)) = (&attempt.error, &attempt.outcome)
            && class.to_string() == reason
        {
            *counts.entry(error).or_default() += 1;
        }
    }
    let (error, _) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    Some(error.split_whitespace().collect::<Vec<_>>().join(" ")).filter(|error| !error.is_empty())
}

/// Estimates the end of an outage from its `bad` attempts, the first `good` attempt after them, and the time
/// `to` of the first response, whether slow or not.
fn likely_end(bad: &[&Attempt], good: Option<&Attempt>, to: Offset, usual: Duration) -> Option<Offset> {
    let last = bad.last()?;
    // A queued request completes one median response time after the service recovers.
    let back = to.minus(usual);
    let Some(good) = good else { return Some(back) };
    if responded_together(bad, good, usual) {
        let late = bad.iter().filter(|one| one.response().is_some() && one.done >= last.sent.plus(usual));
        let first = late.map(|one| one.done).min().unwrap_or(to);
        return Some(first.min(to).minus(usual));
    }
    let delayed = took(good) > usual * 3 + DELAYED;
    Some(match (hung(last), delayed) {
        // The last attempt was overtaken or timed out. If the good response was delayed too, it marks the
        // recovery.
        (true, true) => back,
        (true, false) => middle(last.sent.plus(usual), good.done),
        (false, true) => middle(last.done, back),
        // A new connection is slower than a keep-alive connection, so assume that the service was up when the
        // attempt was sent.
        (false, false) => middle(last.done, good.sent),
    })
}

/// Whether the late responses arrived together with each other or with the first good response, although the
/// requests were sent at different times. A recovered service handles its queued requests in any order, which
/// takes a moment.
fn responded_together(bad: &[&Attempt], good: &Attempt, usual: Duration) -> bool {
    let Some((last, before)) = bad.split_last().filter(|(last, _)| last.response().is_some()) else {
        return false;
    };
    let apart = |one: Offset, other: Offset| one.since(other).max(other.since(one));
    let near = |one: &Attempt, other: &Attempt| {
        one.response().is_some() && apart(one.done, other.done) * 2 <= apart(one.sent, other.sent)
    };
    let at_once = last.done <= good.done.plus(usual.max(TOGETHER));
    at_once || near(last, good) || before.last().is_some_and(|one| near(one, last))
}

/// The longest outage since `from` that the stream could have missed. This is the longest time from the start
/// of one good attempt to the end of the next.
pub fn resolution(attempts: &[Attempt], from: Offset, to: Offset) -> Duration {
    let good: Vec<&Attempt> =
        attempts.iter().filter(|attempt| attempt.good() && attempt.done >= from).collect();
    let between = good.windows(2).map(|pair| pair[1].done.since(pair[0].sent)).max().unwrap_or_default();
    // An outage may begin between two attempts. If the stream started after `from`, ignore the time before
    // its start.
    let began = attempts.first().map_or(from, |attempt| from.max(attempt.sent));
    let head = good.first().map_or(to.since(from), |attempt| attempt.done.since(began));
    // The last attempts may have been lost. With fewer than two responses, the stream may also have stopped
    // early.
    let end = if good.len() < 2 { to } else { attempts.last().map_or(to, |attempt| attempt.done) };
    let tail = good.last().map_or(to.since(from), |attempt| end.since(attempt.sent));
    between.max(head).max(tail)
}

/// The longest period between `from` and `to` in which no valid attempt was in flight.
pub(crate) fn unseen(attempts: &[Attempt], from: Offset, to: Offset) -> Duration {
    let counted = attempts.iter().filter(|attempt| attempt.outcome != AttemptStatus::Lost);
    let mut longest = Duration::ZERO;
    let mut known = from;
    for attempt in counted.skip_while(|attempt| attempt.done < from).take_while(|attempt| attempt.sent < to) {
        longest = longest.max(attempt.sent.since(known));
        known = known.max(attempt.sent.plus(attempt.response_time()));
    }
    longest.max(to.since(known))
}
