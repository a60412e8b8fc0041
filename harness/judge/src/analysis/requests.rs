//! The API requests of the clients that connect through recoup's proxy.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    record::{
        event::{Event, Record},
        request::{ClientLog, EndedBy, Exchange, RuleMatch},
    },
    time::Offset,
};

/// The recorded requests, and the matches of the proxy's fault rules.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    /// Each request with the time of its response, sorted by that time.
    pub(crate) exchanges: Vec<(Offset, Exchange)>,
    pub(crate) hits: Vec<(Offset, RuleMatch)>,
    /// By exchange ID: when a rule first matched the exchange, and the rule's step number.
    pub(crate) hit: BTreeMap<u64, (Offset, u32)>,
    /// By exchange ID: when a watch was closed, and by whom.
    pub(crate) ends: BTreeMap<u64, (Offset, EndedBy)>,
    /// The steps whose rule has finished.
    pub(crate) over: BTreeSet<u32>,
    /// Whether the clients sent more requests than the record can hold.
    pub(crate) has_overflowed: bool,
    /// The nodes whose relay exited prematurely.
    pub(crate) lost_relays: Vec<String>,
    /// The logs that were searched for panics.
    pub(crate) logs: Vec<ClientLog>,
}

impl Requests {
    pub(crate) fn push(&mut self, record: &Record) {
        let at = record.at;
        match &record.event {
            Event::Requested(exchange) => self.exchanges.push((at, (**exchange).clone())),
            Event::RuleMatch(hit) => {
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

    /// Whether a rule finished without matching any request.
    pub(crate) fn has_missed_rule(&self) -> bool {
        self.over.iter().any(|step| self.hits.iter().all(|(_, hit)| hit.step != *step))
    }
}

/// Lists the request types with their counts, most frequent first. For example, `patch endpoints (3), watch
/// pods`.
pub fn describe_kinds<'e>(exchanges: impl Iterator<Item = &'e Exchange>) -> String {
    const MOST: usize = 12;
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    exchanges.for_each(|one| *counts.entry(one.request.kind()).or_default() += 1);
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let word = |(kind, count): &(String, usize)| {
        if *count == 1 { kind.clone() } else { format!("{kind} ({count})") }
    };
    let more = (counts.len() > MOST).then(|| format!("and {} more request types", counts.len() - MOST));
    counts.iter().take(MOST).map(word).chain(more).collect::<Vec<_>>().join(", ")
}
