//! Leadership: two instances of a lease-holding component never act at once.
//!
//! An instance may write while it holds the Lease. It may not if all answers about the Lease before and after the write name
//! another holder, or if another instance has acted since this one was last named.
//!
//! There is one exception, which is reported: a frozen holder continues after its thaw until it notices that its time is over.
//! client-go checks this by its renew deadline and does not fence writes, so the old holder may write until then, but not
//! later. Observation therefore continues until after that deadline. If it did not, the invariant is not checked.

use std::{ops::RangeInclusive, time::Duration};

use recoup_model::{
    action::Process,
    cluster::observation::{LEASES, holder_node},
    faults::Effect,
    record::event::ComponentWrite,
    result::{Kind, Topic, Verdict},
    time::{Offset, Span},
};

use crate::{
    analysis::{
        states::{Answer, holders, lease_holders, leases},
        timeline::{BoundedTime, Timeline},
    },
    outcome::{Judged, fail, pass},
};

/// The precision of the times in the logs: a command on each node converts them to the run's clock, which takes a few hundred
/// milliseconds on a busy machine. A Lease that nobody released is taken 13 s after its holder's last write at the earliest,
/// so this hides nothing.
const CLOCKS: Duration = Duration::from_secs(1);

/// After a longer time without answers about the Lease its holder is unknown. Shorter leases are not in use.
const SILENCE: Duration = Duration::from_secs(5);

/// client-go's default renew deadline of 10 s and a retry period of 2 s times 2.2, if the record has no settings.
const GRACE: Span = Span::millis(14_400);

/// A holder writes its Lease every two seconds: one that wrongly continues is seen within this time.
const SHOWS: Duration = Duration::from_secs(3);

/// An API server carries out requests that waited while it was frozen within this time after its thaw.
const QUEUED: Duration = Duration::from_secs(5);

/// One result for each Lease, or a single one if there are no logs.
pub(crate) fn invariants(timeline: &Timeline) -> Vec<(Topic, Judged)> {
    let missing = |why: String| vec![(Kind::Leadership.of(""), Err(why))];
    let Some((writes, failure)) = &timeline.acted else {
        return missing("there is no audit log of the API servers that recoup can read".into());
    };
    if let Some(failure) = failure.as_ref().filter(|_| writes.is_empty()) {
        return missing(failure.to_string());
    }
    let each = LEASES.iter().map(|lease| {
        let judged = match (check_lease(timeline, lease, writes), failure) {
            (Ok(outcome), Some(failure)) if outcome.verdict == Verdict::Pass => {
                Err(format!("{}, but not all logs could be read: {failure}", outcome.detail))
            }
            (judged, _) => judged,
        };
        (Kind::Leadership.of(*lease), judged)
    });
    each.collect()
}

fn check_lease(timeline: &Timeline, lease: &str, writes: &[ComponentWrite]) -> Judged {
    let of_lease = leases(timeline).filter(|(name, _)| *name == lease);
    let answers = of_lease.flat_map(|(_, series)| lease_holders(series));
    let answers: Vec<Answer<&str>> =
        answers.map(|(sent, done, holder)| (sent, done, holder_node(holder))).collect();
    let until = answers.iter().map(|(sent, ..)| *sent).max();
    let until = until.ok_or_else(|| format!("the holder of {lease} was never read"))?;
    // The holder is known only during observation.
    let from = timeline.started();
    let to = until.minus(CLOCKS);
    let writes = writes.iter().filter(|one| one.lease == lease && from <= one.at && one.at <= to);
    let mut writes: Vec<&ComponentWrite> = writes.collect();
    writes.sort_by_key(|write| write.at);
    if writes.is_empty() {
        return Err(format!("the audit logs contain no write by an instance of {lease}"));
    }
    let mut waited = 0;
    let mut thawed: Vec<Duration> = Vec::new();
    let grace = timeline.grace.get(lease).copied().unwrap_or(GRACE);
    for (n, write) in writes.iter().enumerate() {
        let Some(why) = intrusion(&writes[..n], write, &answers) else { continue };
        if had_waited(timeline, write) {
            waited += 1;
        } else if let Some(after) = since_thaw(timeline, write).filter(|after| *after <= grace.0 + CLOCKS) {
            thawed.push(after);
        } else {
            return fail(why);
        }
    }
    let thaw = last_thaw(timeline, |_, program| program.is_none_or(|program| program == lease));
    let shown = thaw.map(|thaw| thaw.plus(grace.0 + CLOCKS + SHOWS));
    if let Some(shown) = shown.filter(|shown| to < *shown) {
        let missing = Span(shown.since(to));
        return Err(format!(
            "observation ended {missing} too early to see whether the thawed holder stops writing after its \
             renew deadline"
        ));
    }
    let spans = writes.chunk_by(|a, b| a.node == b.node);
    let spans: Vec<String> = spans.map(|span| format!("{} writes by {}", span.len(), span[0].node)).collect();
    let mut detail = format!("{}, never two instances at once", spans.join(", then "));
    if waited > 0 {
        detail += &format!("; {waited} more had waited in a frozen API server");
    }
    if let Some(last) = thawed.iter().max() {
        detail += &format!(
            "; the thawed holder wrote {} times in the first {} after its thaw, which client-go allows for {}",
            thawed.len(),
            Span(*last),
            grace
        );
    }
    pass(detail)
}

/// Until when a thawed holder must be observed; none if no holder was thawed.
pub(crate) fn watched_until(timeline: &Timeline) -> Option<Offset> {
    let leased = |program: &str| LEASES.contains(&program);
    let thaw = last_thaw(timeline, |_, program| program.is_none_or(leased))?;
    let grace = timeline.grace.values().copied().max().unwrap_or(GRACE);
    // The Lease must be read once more after that.
    Some(thaw.plus(grace.0 + CLOCKS * 3 + SHOWS))
}

/// When a thawed controller-manager may act on what it knew before it was frozen. None if no holder of the Lease was frozen.
pub(crate) fn acts_on_old_state(timeline: &Timeline, fault: BoundedTime) -> Option<RangeInclusive<Offset>> {
    let lease = Process::KubeControllerManager.program();
    let (holder, _) = holders(timeline, lease, fault).ok()?;
    let thaw = last_thaw(timeline, |(node, ..), program| {
        node == holder_node(holder) && program.is_none_or(|program| program == lease)
    })?;
    let grace = timeline.grace.get(lease).copied().unwrap_or(GRACE);
    Some(thaw.minus(CLOCKS)..=thaw.plus(grace.0 + SHOWS))
}

/// The node, when the thaw began, and when it was over.
type Thaw = (String, Offset, Offset);

/// The end of the last matching thaw on a control plane. The program is none if the whole node was frozen.
fn last_thaw(timeline: &Timeline, matches: impl Fn(&Thaw, Option<&str>) -> bool) -> Option<Offset> {
    let frozen = timeline.faults().filter_map(|(_, step, trace)| {
        let effects = step.fault().effects();
        let program = effects.iter().find_map(|effect| match effect {
            // Writes of a disconnected holder wait in its connections.
            Effect::Hangs { process } | Effect::Disconnected { process } => Some(Some(process.program())),
            Effect::NodeHangs => Some(None),
            Effect::Ends { .. }
            | Effect::StaysDown { .. }
            | Effect::NodeStops
            | Effect::ContainerEnds
            | Effect::PodUnready
            | Effect::PodsEnd
            | Effect::Unreachable { .. }
            | Effect::Partitioned
            | Effect::Impaired { .. }
            | Effect::Short { .. }
            | Effect::Untrusted
            | Effect::EtcdFull
            | Effect::RequestLoad
            | Effect::Operation
            | Effect::Objects
            | Effect::Cordoned
            | Effect::Drained
            | Effect::PodsHang
            | Effect::MemoryCapped
            | Effect::Requests { .. }
            | Effect::Maintained { .. }
            | Effect::Declared(_) => None,
        });
        Some((program?, trace?))
    });
    let thaws = frozen.flat_map(|(program, trace)| trace.undone.iter().map(move |undone| (program, undone)));
    let thaws =
        thaws.filter(|(program, thaw)| timeline.control_planes.contains(&thaw.0) && matches(thaw, *program));
    thaws.map(|(_, (.., ended))| *ended).max()
}

/// How long after its thaw an instance wrote; none if it was not thawed.
fn since_thaw(timeline: &Timeline, write: &ComponentWrite) -> Option<Duration> {
    let last = last_thaw(timeline, |(node, began, _), program| {
        *node == write.node
            && began.minus(CLOCKS) <= write.at
            && program.is_none_or(|program| program == write.lease)
    })?;
    Some(write.at.since(last))
}

/// Why an instance was not allowed to write; none if it was, or if that is unknown.
fn intrusion(
    earlier: &[&ComponentWrite],
    write: &ComponentWrite,
    answers: &[Answer<&str>],
) -> Option<String> {
    let low = write.at.minus(CLOCKS);
    let high = write.at.plus(CLOCKS);
    let others = earlier.iter().filter(|other| other.node != write.node && other.at <= low);
    let other = others.max_by_key(|other| other.at);
    // Ignore answers from before another instance acted.
    let counts = |answer: &&Answer<&str>| other.is_none_or(|other| answer.1 >= other.at);
    let before = answers.iter().filter(|(_, done, _)| *done <= low).max_by_key(|(_, done, _)| *done);
    let around = answers.iter().filter(|(sent, done, _)| *done > low && *sent < high);
    let after = answers.iter().filter(|(sent, ..)| *sent >= high).min_by_key(|(sent, ..)| *sent)?;
    let near: Vec<&Answer<&str>> = before.into_iter().chain(around).chain([after]).collect();
    if near.iter().filter(|answer| counts(answer)).any(|(.., holder)| *holder == write.node) {
        return None;
    }
    // During a longer silence the Lease could have been held unseen.
    let last = answers.iter().map(|(_, done, _)| *done).filter(|done| *done <= write.at).max()?;
    let next = answers.iter().map(|(sent, ..)| *sent).filter(|sent| *sent >= write.at).min()?;
    if next.since(last) > SILENCE {
        return None;
    }
    // Without a named holder before and after the write it is unknown who held the Lease.
    let known = near.iter().filter(|(.., holder)| !holder.is_empty()).count();
    if known < 2 {
        return None;
    }
    let holder = after.2;
    let taken = other.map(|other| other.at).into_iter().chain(taken(answers, holder, write.at)).min();
    let later = taken.map_or_else(String::new, |at| {
        format!(" {} after", Span(Duration::from_millis(write.at.since(at).as_millis() as u64)))
    });
    Some(format!(
        "{} wrote ({} {}) at {}{later} {holder} had taken over: it did not hold the lease then",
        write.node, write.verb, write.object, write.at
    ))
}

/// Since when the answers up to a moment have named this holder without interruption.
fn taken(answers: &[Answer<&str>], holder: &str, at: Offset) -> Option<Offset> {
    let before = answers.iter().rev().skip_while(|(_, done, _)| *done > at);
    before.take_while(|(.., named)| *named == holder).last().map(|(_, done, _)| *done)
}

/// True if the write's API server was thawed just before: the request may have been sent before the freeze.
fn had_waited(timeline: &Timeline, write: &ComponentWrite) -> bool {
    timeline.faults().any(|(_, step, trace)| {
        let frozen = step.has(|effect| *effect == Effect::Hangs { process: Process::KubeApiserver });
        let mut thaws = trace.iter().flat_map(|trace| &trace.undone).filter(|(node, ..)| *node == write.node);
        frozen
            && thaws.any(|(_, began, ended)| (began.minus(CLOCKS)..=ended.plus(QUEUED)).contains(&write.at))
    })
}
