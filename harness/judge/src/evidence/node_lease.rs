//! Evidence of a silenced kubelet: it does not renew its node Lease for two renewal periods.
//!
//! The revision of the Lease's key stays the same from shortly after the injection to the undo. The probe must also see
//! that it changes at other times. A baseline of 10 s may contain no renewal, because there is one every 10.0 to 10.4 s, so a
//! renewal after the undo is enough; only a longer time without any renewal before the fault counts against it. While
//! quorum was lost nobody could be asked, and no evidence is required.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::{
        observation::{Observation, Observed},
        ports::API_PORT,
    },
    faults::Effect,
    time::{Offset, Span},
};

use super::{
    hit::{Evidence, Hit, SETTLES, hits},
    quorum::Loss,
};
use crate::analysis::timeline::{Timeline, answers};

/// A kubelet renews its Lease after a quarter of its duration of 40 s (`nodeLeaseDurationSeconds`), times 1 to 1.04.
const RENEWAL: Duration = Duration::from_secs(10);

/// True if the effect prevents the node's kubelet from renewing its Lease.
///
/// A packet filter does so only on a worker, and only if it applies to all peers: a kubelet may reach the API through a load
/// balancer that is no node, and one on a control plane through the node's own address.
fn stops_renewal(effect: &Effect, control_plane: bool) -> bool {
    match effect {
        Effect::StaysDown { process, .. } | Effect::Hangs { process } | Effect::Disconnected { process } => {
            *process == Process::Kubelet
        }
        Effect::NodeHangs | Effect::NodeStops => true,
        Effect::Unreachable { peers: None, ports } => {
            !control_plane && (ports.is_empty() || ports.contains(&API_PORT))
        }
        Effect::Ends { .. }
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
        | Effect::Declared(_) => false,
    }
}

pub(crate) fn stopped(timeline: &Timeline, losses: &[Loss]) -> Vec<Evidence> {
    let mut all = Vec::new();
    for hit in hits(timeline) {
        let control_plane = timeline.control_planes.contains(hit.node);
        let long = hit.step.duration().is_some_and(|duration| duration.0 >= RENEWAL * 2);
        let from = hit.since.plus(SETTLES);
        let to = hit.until.unwrap_or(timeline.ended());
        let quorum_lost = losses.iter().any(|loss| loss.from < to && loss.to > from);
        if long
            && hit.step.has(|effect| stops_renewal(effect, control_plane))
            && to.since(from) >= RENEWAL
            && !quorum_lost
            && let Some((held, seen)) = check(timeline, &hit, from, to)
        {
            let check = format!("the kubelet of {} did not renew its lease", hit.node);
            all.push(Evidence { step: hit.number, check, held, seen });
        }
    }
    all
}

/// Whether the revision stayed the same between two moments and changed at another time. None if the Lease is not
/// probed or was never read: without access to etcd, the kubeconfig's user needs permission to read it.
fn check(timeline: &Timeline, hit: &Hit<'_>, from: Offset, to: Offset) -> Option<(bool, String)> {
    let of_node = |o: &Observation| matches!(o, Observation::NodeLease { node } if node == hit.node);
    let series = timeline.series.iter().find(|series| of_node(&series.stream.observation))?;
    let revisions: Vec<(Offset, Offset, u64)> = answers(series)
        .filter_map(|(sent, done, answer)| match answer {
            Observed::Renewed { revision } => Some((sent, done, *revision)),
            _ => None,
        })
        .collect();
    if revisions.is_empty() {
        return None;
    }
    let during: Vec<_> = revisions.iter().filter(|(sent, done, _)| *sent >= from && *done <= to).collect();
    // With a failed member every third attempt fails; half of the scheduled ones always succeed.
    let wanted = to.since(from).as_micros() / series.stream.rate.period.0.as_micros().max(1) / 2;
    if (during.len() as u128) < wanted.max(2) {
        return Some((false, format!("only {} answers while it lasted", during.len())));
    }
    let first = during[0].2;
    if let Some((_, done, other)) = during.iter().find(|(.., revision)| *revision != first) {
        let later = Span(done.since(hit.began));
        let seen = format!("it was renewed (revision {other}) within {later} after the injection");
        return Some((false, seen));
    }
    let before: Vec<_> = revisions.iter().filter(|(_, done, _)| *done <= hit.began).collect();
    let renewed_before = before.windows(2).any(|pair| pair[0].2 != pair[1].2);
    let renewed_after = revisions.iter().any(|(_, done, revision)| *done > to && *revision > first);
    let watched = match (before.first(), before.last()) {
        (Some(first), Some(last)) => last.1.since(first.0),
        _ => Duration::ZERO,
    };
    // Two periods and the jitter of both.
    if !renewed_before && (!renewed_after || watched > RENEWAL.mul_f64(2.1)) {
        return Some((false, format!("it was not renewed before, in {}", Span(watched))));
    }
    let lasted = Span(to.since(from));
    let answers = during.len();
    Some((true, format!("the lease stayed at revision {first} for {lasted} ({answers} answers)")))
}
