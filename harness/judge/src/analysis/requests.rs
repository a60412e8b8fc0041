//! The requests of the clients behind the proxy.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    record::{
        event::{Event, Record},
        request::{ClientLog, EndedBy, Exchange, RuleHit},
    },
    time::Offset,
};

/// What the record says about requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    /// Each request with the time of its answer, in that order.
    pub(crate) exchanges: Vec<(Offset, Exchange)>,
    pub(crate) hits: Vec<(Offset, RuleHit)>,
    /// The first hit of each exchange, and its step.
    pub(crate) hit: BTreeMap<u64, (Offset, u32)>,
    /// The end of each watch that has ended.
    pub(crate) ends: BTreeMap<u64, (Offset, EndedBy)>,
    /// The steps whose rule is over.
    pub(crate) over: BTreeSet<u32>,
    /// There were more requests than a record takes.
    pub(crate) has_overflowed: bool,
    /// The nodes whose relay has ended too early.
    pub(crate) lost_relays: Vec<String>,
    /// The logs that were searched for panics.
    pub(crate) logs: Vec<ClientLog>,
}

impl Requests {
    pub(crate) fn push(&mut self, record: &Record) {
        let at = record.at;
        match &record.event {
            Event::Requested(exchange) => self.exchanges.push((at, (**exchange).clone())),
            Event::RuleHit(hit) => {
                for id in &hit.ids {
                    self.hit.entry(*id).or_insert((at, hit.step));
                }
                self.hits.push((at, (**hit).clone()));
            }
            Event::ClientWatchEnded { id, by } => drop(self.ends.insert(*id, (at, *by))),
            Event::RuleEnded { step } => drop(self.over.insert(*step)),
            Event::ClientLogRead(log) => self.logs.push((**log).clone()),
            Event::RequestsOverflowed => self.has_overflowed = true,
            Event::RelayLost { node } => self.lost_relays.push(node.clone()),
            _ => {}
        }
    }

    /// True if a rule has ended without a hit.
    pub(crate) fn has_missed_rule(&self) -> bool {
        self.over.iter().any(|step| self.hits.iter().all(|(_, hit)| hit.step != *step))
    }
}

/// The kinds of these requests with their numbers, the most frequent first, as in `patch endpoints (3), watch pods`.
pub fn describe_kinds<'e>(exchanges: impl Iterator<Item = &'e Exchange>) -> String {
    const MOST: usize = 12;
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    exchanges.for_each(|one| *counts.entry(one.request.kind()).or_default() += 1);
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let word = |(kind, count): &(String, usize)| {
        if *count == 1 { kind.clone() } else { format!("{kind} ({count})") }
    };
    let more = (counts.len() > MOST).then(|| format!("and {} more kinds", counts.len() - MOST));
    counts.iter().take(MOST).map(word).chain(more).collect::<Vec<_>>().join(", ")
}
