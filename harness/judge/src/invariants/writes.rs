//! Durability: every acknowledged write can be read back afterwards, through every API server and every etcd
//! member. See <https://etcd.io/docs/v3.5/learning/api_guarantees/#durability>.
//!
//! A stream of API writes cycles through [`SLOTS`] slots, so that its data stays small in a long run. A write
//! that a later write overwrote cannot be verified, and is counted separately.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    cluster::observation::{Endpoint, Observation, Observed, SLOTS},
    faults::{Declared, Effect},
    humanize,
    record::event::read_back_name,
    time::Offset,
};

use crate::{
    analysis::{
        states::node_lists,
        timeline::{Timeline, responses},
    },
    error::MissingData,
    outcome::{Judged, fail, inconclusive, pass},
};

/// The check as an invariant, which is skipped if no write was read back.
pub(crate) fn invariant(timeline: &Timeline) -> Judged {
    if timeline.read_backs.is_empty() { Err(MissingData::NoReadBack) } else { check(timeline) }
}

/// The acknowledged writes to one slot of a stream, or to one key.
#[derive(Clone, Copy, Default)]
struct Slot {
    /// The highest sequence number.
    last: u64,
    writes: Count,
    /// The last write, which can be checked.
    checkable: Count,
}

#[derive(Clone, Copy, Default)]
struct Count {
    all: usize,
    /// The writes that were acknowledged between injection and undo.
    during: usize,
}

impl Count {
    fn add(&mut self, other: Count) {
        self.all += other.all;
        self.during += other.during;
    }
}

impl Slot {
    fn add(&mut self, number: u64, during: bool) {
        let write = Count { all: 1, during: usize::from(during) };
        if self.writes.all == 0 || number > self.last {
            self.last = number;
            self.checkable = write;
        }
        self.writes.add(write);
    }
}

type Slots<'t> = BTreeMap<&'t str, BTreeMap<u64, Slot>>;

/// The writes through one type of endpoint: API servers or etcd members.
#[derive(Default)]
struct EndpointWrites<'t> {
    /// The names of the endpoints through which writes are read back.
    through: BTreeSet<String>,
    slots: Slots<'t>,
}

/// Checks that every acknowledged write can be read back through every API server or member.
///
/// The slot of an API write must hold the highest acknowledged sequence number or a later one, because a
/// write without a response may have been applied
/// (<https://etcd.io/docs/v3.5/learning/api_guarantees/#operation-completed>). Each put to etcd has its own
/// key, which must exist.
pub(crate) fn check(timeline: &Timeline) -> Judged {
    let (during, word) = disruption(timeline);
    let may_be_lost = declared_losses(timeline);
    let [mut api, mut etcd] = [EndpointWrites::default(), EndpointWrites::default()];
    for series in &timeline.series {
        let (kind, through, slot): (_, _, fn(u64) -> u64) = match &series.stream.observation {
            Observation::ApiWrite { via, .. } => (&mut api, read_back_name(via), |number| number % SLOTS),
            Observation::EtcdPut { member } => (&mut etcd, format!("etcd/{member}"), |number| number),
            _ => continue,
        };
        kind.through.insert(through);
        let slots = kind.slots.entry(series.stream.name.as_str()).or_default();
        for (sent, done, response) in responses(series) {
            if let Observed::Acknowledged { number, .. } = response
                && !may_be_lost.iter().any(|(from, to)| done >= *from && sent <= *to)
            {
                slots.entry(slot(*number)).or_default().add(*number, during.0 <= done && done <= during.1);
            }
        }
    }
    if let Some((.., listed)) = node_lists(timeline).pop() {
        // Nothing can be read back through a node that was removed.
        for node in timeline.nodes.iter().filter(|node| listed.iter().all(|one| one.name != **node)) {
            api.through.remove(&read_back_name(&Endpoint::Node(node.clone())));
        }
    }
    let mut acknowledged = Count::default();
    let mut there = Count::default();
    let mut endpoints = 0;
    let mut lost = Vec::new();
    let mut unread = Vec::new();
    for kind in [api, etcd].into_iter().filter(|kind| kind.slots.values().any(|slots| !slots.is_empty())) {
        let mut replaced = BTreeSet::new();
        for through in &kind.through {
            endpoints += 1;
            match missing(timeline, through, &kind.slots, &mut replaced) {
                Ok(missing) => lost.extend(missing),
                Err(why) => unread.push(why.describe()),
            }
        }
        for (stream, slots) in &kind.slots {
            for (slot, writes) in slots {
                acknowledged.add(writes.writes);
                if !replaced.contains(&(*stream, *slot)) {
                    there.add(writes.checkable);
                }
            }
        }
    }
    let Count { all, during } = acknowledged;
    if all == 0 {
        return Err(MissingData::NoAcknowledgedWrite);
    }
    if !lost.is_empty() {
        return fail(format!("acknowledged writes were lost: {}", lost.join("; ")));
    }
    let restored = match count_rollback(timeline) {
        None => String::new(),
        Some(Rollback { writes, survivors: 0 }) => {
            format!("; the restore removed all {writes} writes that followed the snapshot")
        }
        Some(Rollback { writes, survivors }) => {
            return fail(format!(
                "{survivors} of {writes} writes that followed the snapshot survived the restore"
            ));
        }
    };
    if !unread.is_empty() {
        // If a healthy cluster fails the read-back, writes may be lost, so this counts as a finding.
        return inconclusive(unread.join("; "));
    }
    if there.all == all {
        return pass(format!(
            "{all} acknowledged writes, {during} of them {word}, were read back through {endpoints} \
             endpoints{restored}"
        ));
    }
    let overwritten = format!(
        "{}, {} of them {word}, cannot be checked because later writes overwrote them",
        humanize::count(all - there.all, "write"),
        during - there.during
    );
    if there.all == 0 || (during > 0 && there.during == 0) {
        return Err(MissingData::WritesOverwritten {
            overwritten: all - there.all,
            all,
            during: during - there.during,
            when: word,
        });
    }
    pass(format!(
        "{} of {all} acknowledged writes, {} of them {word}, were read back through {endpoints} endpoints; \
         {overwritten}{restored}",
        there.all, there.during
    ))
}

/// The periods in which steps that declare `writesLost` may lose writes.
///
/// A period extends from the start of the step to the end of its undo, or of its injection if it has no undo.
/// For an etcd restore, it extends from the snapshot until the members were stopped.
pub(super) fn declared_losses(timeline: &Timeline) -> Vec<(Offset, Offset)> {
    let declared = timeline
        .faults()
        .filter(|(_, step, _)| step.has(|one| *one == Effect::Declared(Declared::WritesLost)));
    let lasted = declared.filter_map(|(.., trace)| trace).map(|trace| {
        if let (Some(saved), Some(restored)) = (trace.saved, trace.restored) {
            return (saved.low, restored);
        }
        let ends =
            trace.undone.iter().map(|(.., ended)| *ended).chain(trace.injected.iter().map(|one| one.done));
        (trace.started, ends.max().unwrap_or(timeline.ended()))
    });
    lasted.collect()
}

/// The writes between an etcd snapshot and its restore, all of which the restore must remove.
struct Rollback {
    writes: usize,
    /// The number of these writes that could still be read after the restore.
    survivors: usize,
}

/// Counts the writes that etcd restores had to remove. Returns `None` if there was no restore.
fn count_rollback(timeline: &Timeline) -> Option<Rollback> {
    let restores = timeline.steps.values().filter_map(|trace| Some((trace.saved?.at, trace.restored?)));
    let restores: Vec<(Offset, Offset)> = restores.collect();
    let mut all = 0;
    let mut survivors = 0;
    for series in timeline.series.iter().filter(|_| !restores.is_empty()) {
        let slots =
            if matches!(series.stream.observation, Observation::ApiWrite { .. }) { SLOTS } else { u64::MAX };
        for (sent, done, response) in responses(series) {
            let Observed::Acknowledged { number, .. } = response else { continue };
            if restores.iter().any(|(saved, restored)| sent > *saved && done < *restored) {
                let mut read =
                    timeline.read_backs.values().flatten().filter_map(|found| found.get(&series.stream.name));
                all += 1;
                survivors += usize::from(read.any(|found| found.get(&(number % slots)) == Some(number)));
            }
        }
    }
    (!restores.is_empty()).then_some(Rollback { writes: all, survivors })
}

/// The period from the first injection to the last undo, or to the end if there was no undo, and a phrase
/// that describes it.
fn disruption(timeline: &Timeline) -> ((Offset, Offset), &'static str) {
    let from = timeline.fault().map_or(timeline.ended(), |fault| fault.low);
    let undone = timeline.faults().filter_map(|(.., trace)| trace).flat_map(|trace| &trace.undone);
    match undone.map(|(.., ended)| *ended).max() {
        Some(to) => ((from, to), "between injection and undo"),
        None => ((from, timeline.ended()), "after the injection"),
    }
}

/// Describes the acknowledged writes that are missing when read through one endpoint, by stream. Adds a slot
/// to `replaced` if it holds a later write that was applied but never acknowledged.
fn missing<'t>(
    timeline: &Timeline,
    through: &str,
    expected: &Slots<'t>,
    replaced: &mut BTreeSet<(&'t str, u64)>,
) -> Result<Vec<String>, MissingData> {
    let read = timeline.read_backs.get(through);
    let read = read.ok_or_else(|| MissingData::EndpointNotRead { endpoint: through.to_owned() })?;
    let found = read.as_ref().map_err(|failure| MissingData::ReadBackFailed {
        endpoint: through.to_owned(),
        source: failure.clone(),
    })?;
    let mut lost = Vec::new();
    for (stream, slots) in expected {
        let found = found.get(*stream);
        let mut missing = Vec::new();
        for (slot, Slot { last, .. }) in slots {
            match found.and_then(|found| found.get(slot)) {
                Some(have) if have == last => {}
                Some(have) if have > last => drop(replaced.insert((*stream, *slot))),
                _ => missing.push(*last),
            }
        }
        if let Some(first) = missing.iter().min() {
            let writes: String = humanize::count(missing.len(), "write");
            let are: &str = if missing.len() == 1 { "is" } else { "are" };
            lost.push(format!(
                "{writes} of {stream}, starting with write {first}, {are} missing when read through \
                 {through}"
            ));
        }
    }
    Ok(lost)
}
