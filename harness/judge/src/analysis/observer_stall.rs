//! Times in which recoup itself was stalled: attempts that are late because of that say nothing about the cluster.

use std::time::Duration;

use recoup_model::{
    cluster::observation::{FailureClass, Observation},
    probes::Rate,
    time::{Offset, Span},
};

use super::attempt::{Attempt, Outcome};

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

/// The node whose prober makes the observation; none if recoup itself makes it.
pub(crate) fn prober_node(observation: &Observation) -> Option<&str> {
    match observation {
        Observation::Workload { from: node, .. }
        | Observation::Ingress { from: node, .. }
        | Observation::Mesh { from: node, .. }
        | Observation::PodMesh { from: node, .. }
        | Observation::Health { node, .. } => Some(node),
        Observation::Declared { from, .. } => from.as_deref(),
        _ => None,
    }
}
