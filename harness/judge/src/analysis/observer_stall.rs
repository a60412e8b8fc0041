//! Stalls of the recoup process. An attempt that is late because of such a stall says nothing about the
//! cluster.

use std::time::Duration;

use recoup_model::{
    cluster::observation::{FailureClass, Observation},
    probes::Rate,
    time::{Offset, Span},
};

use super::attempt::{Attempt, AttemptStatus};

/// The stalls of the recoup process, and the number of attempts that they invalidated.
#[derive(Clone, Debug, Default)]
pub struct Stalls {
    /// The start and end of each stall. Stalls do not overlap.
    pub(crate) spans: Vec<(Offset, Offset)>,
    discarded: u64,
}

impl Stalls {
    /// Records how long recoup was stalled during an attempt. Discards the attempt in two cases:
    ///
    /// - The response was slow, but would have been in time without the stall.
    /// - The attempt timed out, and recoup was stalled for at least half of the timeout. A shorter stall must
    ///   not hide a cluster that hangs.
    pub(crate) fn apply(&mut self, attempt: &mut Attempt, rate: &Rate) {
        attempt.stalled = self.within(attempt.sent, attempt.done);
        let discard = match &attempt.outcome {
            AttemptStatus::Slow(_) => rate.slow.is_some_and(|slow| attempt.response_time() <= slow.0),
            AttemptStatus::Bad(FailureClass::Timeout) => {
                attempt.done.since(attempt.sent) >= rate.timeout.0
                    && attempt.response_time() <= rate.timeout.0 / 2
            }
            AttemptStatus::Good(_) | AttemptStatus::Bad(_) | AttemptStatus::Lost => false,
        };
        if discard {
            attempt.outcome = AttemptStatus::Lost;
            self.discarded += 1;
        }
    }

    /// The total duration of the stalls between `from` and `to`.
    fn within(&self, from: Offset, to: Offset) -> Duration {
        let after = self.spans.iter().rev().take_while(|(_, end)| *end > from);
        after.map(|(began, ended)| (*ended).min(to).since((*began).max(from))).sum()
    }

    /// A note for the result, or `None` if no attempt was discarded.
    pub(crate) fn describe(&self) -> Option<String> {
        let lengths = self.spans.iter().map(|(from, to)| to.since(*from));
        let longest = lengths.clone().max().filter(|_| self.discarded > 0)?;
        Some(format!(
            "the recoup process was starved of CPU {} times ({} in total, longest stall {}); recoup \
             discarded {} attempts that were late only because of these stalls",
            self.spans.len(),
            Span(lengths.sum()),
            Span(longest),
            self.discarded
        ))
    }
}

/// The node whose sender pod makes the observation, or `None` if the recoup process makes it.
pub(crate) fn sender_pod_node(observation: &Observation) -> Option<&str> {
    match observation {
        Observation::Workload { from: node, .. }
        | Observation::Ingress { from: node, .. }
        | Observation::Mesh { from: node, .. }
        | Observation::PodMesh { from: node, .. }
        | Observation::Health { node, .. } => Some(node),
        Observation::Declared { from, .. } => from.as_deref(),
        Observation::Function { function, node } if function.needs_sender_pods() => node.as_deref(),
        _ => None,
    }
}
