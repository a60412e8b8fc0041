//! Outages of one stream: bounds that always hold, and the most likely start and end between them.
//!
//! The bounds make few assumptions. The service was down at some moment between the sending of a failed attempt and its end
//! (or the moment from which it was slow), and up at some moment of a successful one. This holds for attempts that overlap,
//! that hang until the service is back, and that are refused at once. A long operation, such as a change that must
//! converge, shows more: it lacks its result for as long as it runs, so an outage lasts at least from the start of the first
//! failed operation to the end of the last one.
//!
//! The estimates assume more, and are used only for the reported figure:
//!
//! - A quick failure (refused, reset, a 5xx) happened when it was received. The outage began between the last good answer
//!   and it, and ended between the last such failure and the sending of the first good attempt.
//! - An attempt that hung met the service one median response time after it was sent.
//! - Late answers that arrive together, although their requests were sent apart, were delayed by the same outage. It ended
//!   one median response time before the first of them. A late answer that others overtook was late by itself.

use std::{cell::LazyCell, collections::BTreeMap, sync::Arc, time::Duration};

use recoup_model::{cluster::observation::FailureClass, result::Outage, time::Offset};

use super::attempt::{Attempt, Outcome};

/// An answer slower than three median response times plus this margin was delayed by more than connection setup.
const DELAYED: Duration = Duration::from_millis(10);

/// When a service is thawed, its pending answers arrive within this time, or within a median response time.
const TOGETHER: Duration = Duration::from_millis(1);

/// The outages in attempts that are ordered by the moment of sending. A slow answer counts as down from its sending, and as
/// up at its end.
pub fn outages(attempts: &[Attempt]) -> Vec<Outage> {
    outages_until(attempts, |_| false)
}

/// The [`outages`] that had not ended before a moment, such as the start of a fault.
pub(crate) fn outages_since(attempts: &[Attempt], moment: Offset) -> Vec<Outage> {
    outages(attempts).into_iter().filter(|outage| outage.lasts_until(moment)).collect()
}

/// The length of the longest of [`outages_since`]; one that has not ended lasts until `end`.
pub(crate) fn longest_since(attempts: &[Attempt], moment: Offset, end: Offset) -> Duration {
    outages_since(attempts, moment).iter().map(|outage| outage.length(end)).max().unwrap_or_default()
}

/// Like [`outages`], but an attempt for which `ends` is true is the last of its outage.
fn outages_until(attempts: &[Attempt], ends: fn(&Attempt) -> bool) -> Vec<Outage> {
    let counted: Vec<&Attempt> = attempts.iter().filter(|attempt| attempt.outcome != Outcome::Lost).collect();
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

/// Like [`outages`], but answers that took longer than `longest` count as slow, even if the stream's own limit is
/// higher. A completed operation ends an outage however slow it was, so consecutive operations are not added up.
pub fn outages_beyond(attempts: &[Attempt], longest: Duration) -> Vec<Outage> {
    let completed = |attempt: &Attempt| attempt.operation && attempt.answer().is_some();
    if attempts.iter().all(|attempt| !attempt.good() || attempt.response_time() <= longest) {
        return outages_until(attempts, completed);
    }
    let others = with_outcomes(attempts, |attempt| match &attempt.outcome {
        Outcome::Good(answer) if attempt.response_time() > longest => Outcome::Slow(Arc::clone(answer)),
        other => other.clone(),
    });
    outages_until(&others, completed)
}

/// Like [`outages`], but only unanswered attempts count, except those that were sent after `last` and cut off by the
/// end of observation.
pub(crate) fn outages_unanswered(attempts: &[Attempt], last: Offset) -> Vec<Outage> {
    let others = with_outcomes(attempts, |attempt| match &attempt.outcome {
        Outcome::Slow(answer) => Outcome::Good(Arc::clone(answer)),
        _ if attempt.cut_off(last) => Outcome::Lost,
        other => other.clone(),
    });
    outages(&others)
}

fn with_outcomes(attempts: &[Attempt], outcome: impl Fn(&Attempt) -> Outcome) -> Vec<Attempt> {
    attempts.iter().map(|attempt| Attempt { outcome: outcome(attempt), ..attempt.clone() }).collect()
}

/// The median response time of good answers; zero if there are none.
fn median(attempts: &[&Attempt]) -> Duration {
    recoup_model::stats::median(attempts.iter().filter(|a| a.good()).map(|a| took(a))).unwrap_or_default()
}

fn took(attempt: &Attempt) -> Duration {
    attempt.done.since(attempt.sent)
}

/// True if the attempt was not refused, but got a late answer or none.
fn hung(attempt: &Attempt) -> bool {
    matches!(attempt.outcome, Outcome::Bad(FailureClass::Timeout) | Outcome::Slow(_))
}

fn middle(a: Offset, b: Offset) -> Offset {
    Offset(a.0.midpoint(b.0))
}

fn outage(before: &[&Attempt], bad: &[&Attempt], after: &[&Attempt], usual: Duration) -> Outage {
    let first = bad.first().map_or(Offset(0), |attempt| attempt.sent);
    // Only an attempt that had ended by then shows that the service was still up.
    let last_good = before.iter().rev().find(|attempt| attempt.done <= first && attempt.answer().is_some());
    let start_low = last_good.map_or(Offset(0), |attempt| attempt.up_until());
    let start_high = bad.iter().map(|attempt| attempt.down_from()).min().unwrap_or(first);
    let end_low = bad.iter().map(|attempt| attempt.down_until()).max().unwrap_or(first).max(start_low);
    // Attempts overlap: a later one may have been answered sooner. The last slow answer is an answer too.
    let mut to = bad.last().filter(|attempt| attempt.answer().is_some()).map(|attempt| attempt.done);
    let mut first_good: Option<&Attempt> = None;
    for attempt in after.iter().take_while(|attempt| attempt.good()) {
        if to.is_some_and(|to| attempt.sent >= to) {
            break;
        }
        to = Some(to.map_or(attempt.done, |to| to.min(attempt.done)));
        first_good = first_good.filter(|good| good.done <= attempt.done).or(Some(attempt));
    }
    let likely_start = last_good.map(|good| {
        // The start of an operation is known exactly: no earlier one had failed.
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
            Outcome::Bad(class) => class.to_string(),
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

/// The most frequent message of the attempts that failed for that reason, in one line.
fn usual_error(bad: &[&Attempt], reason: &str) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for attempt in bad {
        if let (Some(error), Outcome::Bad(class)) = (&attempt.error, &attempt.outcome)
            && class.to_string() == reason
        {
            *counts.entry(error).or_default() += 1;
        }
    }
    let (error, _) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    Some(error.split_whitespace().collect::<Vec<_>>().join(" ")).filter(|error| !error.is_empty())
}

/// The estimated end, given the failed attempts, the first good answer after them, and the first answer of any kind.
fn likely_end(bad: &[&Attempt], good: Option<&Attempt>, to: Offset, usual: Duration) -> Option<Offset> {
    let last = bad.last()?;
    // A request that waited for the service is answered one median response time after its return.
    let back = to.minus(usual);
    let Some(good) = good else { return Some(back) };
    if answered_together(bad, good, usual) {
        let late = bad.iter().filter(|one| one.answer().is_some() && one.done >= last.sent.plus(usual));
        let first = late.map(|one| one.done).min().unwrap_or(to);
        return Some(first.min(to).minus(usual));
    }
    let delayed = took(good) > usual * 3 + DELAYED;
    Some(match (hung(last), delayed) {
        // The last attempt was overtaken or timed out. If the good answer was delayed too, it marks the recovery.
        (true, true) => back,
        (true, false) => middle(last.sent.plus(usual), good.done),
        (false, true) => middle(last.done, back),
        // A new connection is slower than a kept one, so assume that the service was up when the attempt was sent.
        (false, false) => middle(last.done, good.sent),
    })
}

/// True if the late answers arrived together with each other or with the first good one, although they were sent apart. A
/// service that returns answers the waiting requests in any order, which takes a moment.
fn answered_together(bad: &[&Attempt], good: &Attempt, usual: Duration) -> bool {
    let Some((last, before)) = bad.split_last().filter(|(last, _)| last.answer().is_some()) else {
        return false;
    };
    let apart = |one: Offset, other: Offset| one.since(other).max(other.since(one));
    let near = |one: &Attempt, other: &Attempt| {
        one.answer().is_some() && apart(one.done, other.done) * 2 <= apart(one.sent, other.sent)
    };
    let at_once = last.done <= good.done.plus(usual.max(TOGETHER));
    at_once || near(last, good) || before.last().is_some_and(|one| near(one, last))
}

/// The longest outage since `from` that could have remained unseen: between the sending of one good attempt and the answer
/// to the next.
pub fn resolution(attempts: &[Attempt], from: Offset, to: Offset) -> Duration {
    let good: Vec<&Attempt> =
        attempts.iter().filter(|attempt| attempt.good() && attempt.done >= from).collect();
    let between = good.windows(2).map(|pair| pair[1].done.since(pair[0].sent)).max().unwrap_or_default();
    // An outage may begin between two attempts. Only a stream that starts later says nothing about the time before.
    let began = attempts.first().map_or(from, |attempt| from.max(attempt.sent));
    let head = good.first().map_or(to.since(from), |attempt| attempt.done.since(began));
    // The last attempts may have been lost. With fewer than two answers, the attempts may also have ended early.
    let end = if good.len() < 2 { to } else { attempts.last().map_or(to, |attempt| attempt.done) };
    let tail = good.last().map_or(to.since(from), |attempt| end.since(attempt.sent));
    between.max(head).max(tail)
}

/// The longest time between two moments in which no valid attempt was under way.
pub(crate) fn unseen(attempts: &[Attempt], from: Offset, to: Offset) -> Duration {
    let counted = attempts.iter().filter(|attempt| attempt.outcome != Outcome::Lost);
    let mut longest = Duration::ZERO;
    let mut known = from;
    for attempt in counted.skip_while(|attempt| attempt.done < from).take_while(|attempt| attempt.sent < to) {
        longest = longest.max(attempt.sent.since(known));
        known = known.max(attempt.sent.plus(attempt.response_time()));
    }
    longest.max(to.since(known))
}
