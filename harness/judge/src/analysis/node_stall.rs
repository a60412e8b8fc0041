//! Detects stalled nodes. If the sender pod on an untargeted node lost all of its attempts, the state of that
//! node is unknown.

use std::collections::BTreeMap;

use recoup_model::{cluster::observation::Observation, result::Outage, time::Offset};

use super::{attempt::AttemptStatus, observer_stall::sender_pod_node, timeline::Timeline};

/// The number of lost attempts that indicates a stalled sender pod. One or two attempts may be lost in transit.
const LOST: usize = 3;

/// Describes an untargeted node whose sender pod lost all of its attempts throughout `outage`, if there is such a
/// node.
pub(crate) fn stalled_node(timeline: &Timeline, outage: &Outage) -> Option<String> {
    let targeted = timeline.targets();
    let mut lost: BTreeMap<&str, Vec<(Offset, Offset)>> = BTreeMap::new();
    for series in &timeline.series {
        // If the node has no echo pod, pod-to-pod attempts are lost although the sender pod responds.
        if matches!(series.stream.observation, Observation::PodMesh { .. }) {
            continue;
        }
        let Some(node) = sender_pod_node(&series.stream.observation) else { continue };
        let attempts = series.attempts.iter().filter(|attempt| attempt.outcome == AttemptStatus::Lost);
        let meanwhile = attempts.filter(|a| a.sent <= outage.end_low && a.done >= outage.from);
        lost.entry(node).or_default().extend(meanwhile.map(|attempt| (attempt.sent, attempt.done)));
    }
    lost.retain(|node, spans| spans.len() >= LOST && !targeted.iter().any(|targeted| targeted == node));
    let (node, spans) = lost.into_iter().find(|(_, spans)| covered(spans, outage.from, outage.end_low))?;
    Some(format!(
        "{node} stalled completely at that time, although no fault targeted it: recoup's sender pod on \
         that node also failed to respond to {} attempts",
        spans.len()
    ))
}

/// Whether the spans cover the interval from `from` to `to` without a gap.
fn covered(spans: &[(Offset, Offset)], from: Offset, to: Offset) -> bool {
    let mut spans = spans.to_vec();
    spans.sort_unstable();
    let reached = spans.iter().fold(None, |reached: Option<Offset>, (began, ended)| {
        let joins = *began <= reached.unwrap_or(from);
        if joins { reached.max(Some(*ended)) } else { reached }
    });
    reached.is_some_and(|reached| reached >= to)
}
