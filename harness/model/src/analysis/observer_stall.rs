//! Times in which recoup itself was stalled: attempts that are late because of that say nothing about the cluster.
//!
//! recoup observes from its own process and from a prober on each node. If a prober on a node without a fault lost all of
//! its attempts, the state of that node is unknown.

use std::{collections::BTreeMap, time::Duration};

use super::{
    attempt::{Attempt, Outcome},
    timeline::Timeline,
};
use crate::{
    cluster::observation::{FailureClass, Observation},
    probes::Rate,
    result::Outage,
    time::{Offset, Span},
};

/// The stalls of recoup, and how many attempts they spoiled.
#[derive(Clone, Debug, Default)]
pub struct Stalls {
    /// From when to when each lasted; they do not overlap.
    pub(crate) spans: Vec<(Offset, Offset)>,
    discarded: u64,
}

impl Stalls {
    /// Notes for how long recoup was stalled during an attempt, and discards the attempt if it was late only because of
    /// that: if the answer would have been in time, or if recoup was stalled for at least half of the timeout. A short stall
    /// does not excuse a cluster that hangs.
    pub(crate) fn apply(&mut self, attempt: &mut Attempt, rate: &Rate) {
        attempt.stalled = self.within(attempt.sent, attempt.done);
        let discard = match &attempt.outcome {
            Outcome::Slow(_) => rate.slow.is_some_and(|slow| attempt.response_time() <= slow.0),
            Outcome::Bad(FailureClass::Timeout) => {
                attempt.done.since(attempt.sent) >= rate.timeout.0
                    && attempt.response_time() <= rate.timeout.0 / 2
            }
            Outcome::Good(_) | Outcome::Bad(_) | Outcome::Lost => false,
        };
        if discard {
            attempt.outcome = Outcome::Lost;
            self.discarded += 1;
        }
    }

    /// The length of all stalls in that time.
    fn within(&self, from: Offset, to: Offset) -> Duration {
        let after = self.spans.iter().rev().take_while(|(_, end)| *end > from);
        after.map(|(began, ended)| (*ended).min(to).since((*began).max(from))).sum()
    }

    /// A note for the result; none if no attempt was discarded.
    pub(crate) fn describe(&self) -> Option<String> {
        let lengths = self.spans.iter().map(|(from, to)| to.since(*from));
        let longest = lengths.clone().max().filter(|_| self.discarded > 0)?;
        Some(format!(
            "recoup itself got no CPU time {} times, for {} in total and {} at the longest; {} attempts that \
             were late only for this reason are not counted",
            self.spans.len(),
            Span(lengths.sum()),
            Span(longest),
            self.discarded
        ))
    }
}

/// The number of lost attempts that indicates a stalled prober. One or two may be lost on their way to it.
const LOST: usize = 3;

/// Describes a node without a fault whose prober lost all of its attempts during the whole outage, if there is one.
pub(crate) fn stalled_node(timeline: &Timeline, outage: &Outage) -> Option<String> {
    let hit = timeline.targets();
    let mut lost: BTreeMap<&str, Vec<(Offset, Offset)>> = BTreeMap::new();
    for series in &timeline.series {
        // Without a pod of the workload on the node, requests between pods are lost although its prober answers.
        if matches!(series.stream.observation, Observation::PodMesh { .. }) {
            continue;
        }
        let Some(node) = prober_node(&series.stream.observation) else { continue };
        let attempts = series.attempts.iter().filter(|attempt| attempt.outcome == Outcome::Lost);
        let meanwhile = attempts.filter(|a| a.sent <= outage.end_low && a.done >= outage.from);
        lost.entry(node).or_default().extend(meanwhile.map(|attempt| (attempt.sent, attempt.done)));
    }
    lost.retain(|node, spans| spans.len() >= LOST && !hit.iter().any(|hit| hit == node));
    let (node, spans) = lost.into_iter().find(|(_, spans)| covered(spans, outage.from, outage.end_low))?;
    Some(format!(
        "{node} stalled completely at that time, although no fault hit it: {} attempts of recoup's own \
         prober there were not answered either",
        spans.len()
    ))
}

/// The node whose prober makes the observation; none if recoup itself makes it.
pub(crate) fn prober_node(observation: &Observation) -> Option<&str> {
    match observation {
        Observation::Workload { from: node, .. }
        | Observation::Ingress { from: node, .. }
        | Observation::Mesh { from: node, .. }
        | Observation::PodMesh { from: node, .. }
        | Observation::Health { node, .. } => Some(node),
        _ => None,
    }
}

/// True if the spans cover the whole time.
fn covered(spans: &[(Offset, Offset)], from: Offset, to: Offset) -> bool {
    let mut spans = spans.to_vec();
    spans.sort_unstable();
    let reached = spans.iter().fold(None, |reached: Option<Offset>, (began, ended)| {
        let joins = *began <= reached.unwrap_or(from);
        if joins { reached.max(Some(*ended)) } else { reached }
    });
    reached.is_some_and(|reached| reached >= to)
}
