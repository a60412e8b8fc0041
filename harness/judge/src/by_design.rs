//! What Kubernetes does by design when a fault takes its API or etcd away. Such a change needs no `expects`.
//!
//! Each rule needs two things: a fault whose effects explain an outage, and the outage itself in the record. An outage
//! that no fault explains excuses nothing, and neither does a fault that was over too soon.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::observation::{Endpoint, LEASES, Observation},
    faults::Effect,
    time::Offset,
};

use super::evidence::{hit::hits, quorum::losses};
use crate::analysis::{
    outage::outages,
    timeline::{Series, Timeline},
};

/// Half of the default renew deadline: the last renewal may have been earlier, and a request may hang for longer.
const RENEWAL: Duration = Duration::from_secs(5);
/// kubeadm's liveness probe of an API server fails eight times, 10 s apart. It goes on failing for a while after an outage.
const LIVENESS: Duration = Duration::from_secs(40);
/// The shortest grace period of a node, less the 10 s between two renewals of its Lease.
const HEARTBEAT: Duration = Duration::from_secs(30);
/// A consequence shows within this time after an outage, plus a back-off as long as the outage.
const AFTERMATH: Duration = Duration::from_secs(90);

/// Why the holder of a Lease on that node may have lost it, at this moment or at an unknown one.
pub(crate) fn lost_lease(
    timeline: &Timeline,
    lease: &str,
    node: &str,
    at: Option<Offset>,
) -> Option<&'static str> {
    let least = timeline.grace.get(lease).map_or(RENEWAL, |grace| grace.0.mul_f64(0.4));
    (LEASES.contains(&lease) && was_out(timeline, node, &[Process::KubeApiserver, Process::Etcd], least, at))
        .then_some("by design: a holder exits if the fault keeps it from renewing its Lease")
}

/// Why a container on that node may have restarted.
pub(crate) fn restart(timeline: &Timeline, container: &str, node: &str) -> Option<&'static str> {
    if !Process::KubeApiserver.is_named(container) {
        return lost_lease(timeline, container, node, None);
    }
    was_out(timeline, node, &[Process::Etcd], LIVENESS, None)
        .then_some("by design: without etcd, an API server fails its liveness probe")
}

/// Why etcd may have elected a leader at this moment.
pub(crate) fn election(timeline: &Timeline, at: Offset) -> Option<&'static str> {
    let mut times = without_quorum(timeline).into_iter();
    times
        .any(|(from, to)| (from..=to.plus(AFTERMATH)).contains(&at))
        .then_some("by design: a leader without a quorum steps down")
}

/// Why a node may have been not ready for a short time from this moment.
pub(crate) fn missed_heartbeats(timeline: &Timeline, at: Offset) -> Option<&'static str> {
    let is_out = |node: &String| {
        was_out(timeline, node, &[Process::KubeApiserver, Process::Etcd], HEARTBEAT, Some(at))
    };
    (!timeline.control_planes.is_empty() && timeline.control_planes.iter().all(is_out))
        .then_some("by design: no API server accepted its kubelet's heartbeats")
}

/// The times of the faults that took a majority of etcd's members.
fn without_quorum(timeline: &Timeline) -> Vec<(Offset, Offset)> {
    let planes = &timeline.control_planes;
    let ended: Vec<_> = hits(timeline)
        .filter(|hit| hit.step.has(|effect| matches!(effect, Effect::Ends { process: Process::Etcd, .. })))
        .collect();
    let at_once = ended.chunk_by(|a, b| a.number == b.number).filter(|step| step.len() * 2 >= planes.len());
    let lasting = losses(timeline).into_iter().map(|loss| (loss.from, loss.to));
    lasting.chain(at_once.map(|step| (step[0].began, step[0].since))).collect()
}

/// True if a fault on one of these components kept the node's API server from writing for at least this long, shortly
/// before the moment `at`.
fn was_out(
    timeline: &Timeline,
    node: &str,
    components: &[Process],
    least: Duration,
    at: Option<Offset>,
) -> bool {
    let own = hits(timeline).filter(|hit| {
        let takes = |effect: &Effect| components.iter().any(|one| effect.hits(one.program()));
        hit.step.has(|effect| *effect == Effect::EtcdFull || (hit.node == node && takes(effect)))
    });
    let mut faults: Vec<(Offset, Offset)> =
        own.map(|hit| (hit.began, hit.until.unwrap_or(hit.since))).collect();
    faults.extend(without_quorum(timeline));
    let writes = |through: Endpoint| {
        let is_it = |series: &&Series| matches!(&series.stream.observation, Observation::ApiWrite { via, .. } if *via == through);
        timeline.series.iter().find(is_it)
    };
    let times = match writes(Endpoint::Node(node.to_owned())).or_else(|| writes(Endpoint::Lb)) {
        Some(series) => {
            let all = outages(&series.attempts)
                .into_iter()
                .map(|one| (one.start(), one.end().unwrap_or(timeline.ended())));
            all.filter(|(from, to)| {
                faults.iter().any(|(began, ended)| to >= began && *from <= ended.plus(RENEWAL))
            })
            .collect()
        }
        // The suite has switched the probe off.
        None => faults,
    };
    times.into_iter().any(|(from, to)| {
        to.since(from) >= least
            && at.is_none_or(|at| (from..=to.plus(to.since(from) + AFTERMATH)).contains(&at))
    })
}
