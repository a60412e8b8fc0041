//! Evidence that a kubelet was stopped or cut off: it did not renew its node Lease for two renewal periods.
//!
//! The revision of the Lease must stay the same from shortly after the injection until the undo, and must
//! change at some other time. Renewals are 10.0 to 10.4 s apart, so a baseline of 10 s may contain none. A
//! renewal after the undo is then sufficient, unless the baseline was longer than two renewal periods.
//!
//! No evidence is required while etcd has no quorum, because the Lease cannot be read. The same applies if the loss of
//! a node makes the reads fail. The provider has confirmed that loss, and the outage is the result of the experiment.

use std::time::Duration;

use recoup_model::{
    cluster::observation::{Observation, Observed},
    faults::Effect,
    time::{Offset, Span},
};

use super::{
    node_fault::{Evidence, IN_FLIGHT_GRACE, NodeFault, node_faults},
    quorum::QuorumLoss,
};
use crate::analysis::{
    attempt::AttemptStatus,
    timeline::{Timeline, responses},
};

/// The kubelet renews its Lease after a quarter of `nodeLeaseDurationSeconds` (40 s), plus up to 4 % jitter.
/// See <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>.
const RENEWAL: Duration = Duration::from_secs(10);

pub(crate) fn stopped(timeline: &Timeline, losses: &[QuorumLoss]) -> Vec<Evidence> {
    let mut all = Vec::new();
    for node_fault in node_faults(timeline) {
        let control_plane = timeline.control_planes.contains(node_fault.node);
        let long = node_fault.step.duration().is_some_and(|duration| duration.0 >= RENEWAL * 2);
        let from = node_fault.since.plus(IN_FLIGHT_GRACE);
        let to = node_fault.until.unwrap_or(timeline.ended());
        let quorum_lost = losses.iter().any(|loss| loss.from < to && loss.to > from);
        if long
            && node_fault.step.has(|effect| effect.properties().stops_heartbeats.includes(control_plane))
            && to.since(from) >= RENEWAL
            && !quorum_lost
            && let Some((held, seen)) = check(timeline, &node_fault, from, to)
        {
            let check = format!("the kubelet on {} stopped renewing its Lease", node_fault.node);
            all.push(Evidence { step: node_fault.number, check, held, seen });
        }
    }
    all
}

/// Checks that the revision stayed the same between `from` and `to`, and changed at another time.
///
/// Returns `None` if the Lease was never read. Without access to etcd, reading it requires RBAC permissions.
fn check(
    timeline: &Timeline,
    node_fault: &NodeFault<'_>,
    from: Offset,
    to: Offset,
) -> Option<(bool, String)> {
    let of_node = |o: &Observation| matches!(o, Observation::NodeLease { node } if node == node_fault.node);
    let series = timeline.series.iter().find(|series| of_node(&series.stream.observation))?;
    let revisions: Vec<(Offset, Offset, u64)> = responses(series)
        .filter_map(|(sent, done, response)| match response {
            Observed::Renewed { revision } => Some((sent, done, *revision)),
            _ => None,
        })
        .collect();
    if revisions.is_empty() {
        return None;
    }
    let during: Vec<_> = revisions.iter().filter(|(sent, done, _)| *sent >= from && *done <= to).collect();
    // If one etcd member is down, every third attempt fails. At least half of the scheduled attempts still
    // succeed.
    let expected = to.since(from).as_micros() / series.stream.rate.period.0.as_micros().max(1) / 2;
    if (during.len() as u128) < expected.max(2) {
        let is_node_lost: bool = node_fault.step.has(Effect::halts_node);
        let failures: usize = (series.attempts.iter())
            .filter(|attempt| {
                (from..to).contains(&attempt.sent) && matches!(attempt.outcome, AttemptStatus::Bad(_))
            })
            .count();
        let is_renewed: bool = during.windows(2).any(|pair| pair[0].2 != pair[1].2);
        if is_node_lost && failures > during.len() && !is_renewed {
            return None;
        }
        return Some((false, format!("recoup read the Lease only {} times during the fault", during.len())));
    }
    let first = during[0].2;
    if let Some((_, done, other)) = during.iter().find(|(.., revision)| *revision != first) {
        let later = Span(done.since(node_fault.began));
        let seen = format!("the Lease was renewed (revision {other}) within {later} after the injection");
        return Some((false, seen));
    }
    let before: Vec<_> = revisions.iter().filter(|(_, done, _)| *done <= node_fault.began).collect();
    let renewed_before = before.windows(2).any(|pair| pair[0].2 != pair[1].2);
    let renewed_after = revisions.iter().any(|(_, done, revision)| *done > to && *revision > first);
    let watched = match (before.first(), before.last()) {
        (Some(first), Some(last)) => last.1.since(first.0),
        _ => Duration::ZERO,
    };
    // Two periods and the jitter of both.
    if !renewed_before && (!renewed_after || watched > RENEWAL.mul_f64(2.1)) {
        return Some((
            false,
            format!("the Lease was not renewed in the {} before the fault either", Span(watched)),
        ));
    }
    let lasted = Span(to.since(from));
    let responses = during.len();
    Some((true, format!("the Lease stayed at revision {first} for {lasted} ({responses} reads)")))
}
