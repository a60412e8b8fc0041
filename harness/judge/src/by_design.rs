//! Recognises side effects that Kubernetes has by design when the API or etcd is unavailable. A suite does
//! not have to list these under `expects`.
//!
//! Each case requires both a fault that explains an outage, and that outage in the record. A side effect is
//! not accepted if no fault explains the outage, or if the outage was too short to cause the side effect.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::observation::{Endpoint, LEASES, Observation},
    faults::Effect,
    time::Offset,
};

use super::evidence::{node_fault::node_faults, quorum::losses};
use crate::analysis::{
    outage::outages,
    timeline::{Series, Timeline},
};

/// The shortest outage that can cost a leader its Lease. This is half of the default renew deadline, because
/// the last renewal precedes the outage and a request may hang beyond it. See `LeaderElectionConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const RENEWAL: Duration = Duration::from_secs(5);
/// The shortest etcd outage that can restart an API server. kubeadm's liveness probe must fail eight times,
/// 10 s apart, but it keeps failing for a while after the outage. See `LivenessProbe` in
/// <https://github.com/kubernetes/kubernetes/blob/master/cmd/kubeadm/app/util/staticpod/utils.go>.
const LIVENESS: Duration = Duration::from_secs(40);
/// The shortest API outage that can make a node not ready: a `node-monitor-grace-period` of 40 s, minus the
/// 10 s between two renewals of the node's Lease. See
/// <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>.
const HEARTBEAT: Duration = Duration::from_secs(30);
/// A side effect appears within this time after an outage, plus a back-off as long as the outage.
const AFTERMATH: Duration = Duration::from_secs(90);

/// Explains why the leader on `node` lost its Lease, if that is by design. `at` is the time of the loss, if
/// known.
pub(crate) fn lost_lease(
    timeline: &Timeline,
    lease: &str,
    node: &str,
    at: Option<Offset>,
) -> Option<&'static str> {
    let least = timeline.grace.get(lease).map_or(RENEWAL, |grace| grace.0.mul_f64(0.4));
    (LEASES.contains(&lease) && was_out(timeline, node, &[Process::KubeApiserver, Process::Etcd], least, at))
        .then_some("by design: a leader exits if the fault prevents it from renewing its Lease")
}

/// Explains why a container on `node` restarted, if that is by design.
pub(crate) fn restart(timeline: &Timeline, container: &str, node: &str) -> Option<&'static str> {
    if !Process::KubeApiserver.is_named(container) {
        return lost_lease(timeline, container, node, None);
    }
    was_out(timeline, node, &[Process::Etcd], LIVENESS, None)
        .then_some("by design: without etcd, an API server fails its liveness probe")
}

/// Explains why etcd elected a leader at the time `at`, if that is by design. A leader without quorum steps
/// down; see <https://etcd.io/docs/v3.5/op-guide/failures/#network-partition>.
pub(crate) fn election(timeline: &Timeline, at: Offset) -> Option<&'static str> {
    let mut times = without_quorum(timeline).into_iter();
    times
        .any(|(from, to)| (from..=to.plus(AFTERMATH)).contains(&at))
        .then_some("by design: an etcd leader without a quorum steps down")
}

/// Explains why a node was briefly not ready from the time `at`, if that is by design.
pub(crate) fn missed_heartbeats(timeline: &Timeline, at: Offset) -> Option<&'static str> {
    let is_out = |node: &String| {
        was_out(timeline, node, &[Process::KubeApiserver, Process::Etcd], HEARTBEAT, Some(at))
    };
    (!timeline.control_planes.is_empty() && timeline.control_planes.iter().all(is_out))
        .then_some("by design: no API server accepted the kubelet's heartbeats")
}

/// The periods in which faults stopped so many etcd members that quorum was lost.
fn without_quorum(timeline: &Timeline) -> Vec<(Offset, Offset)> {
    let planes = &timeline.control_planes;
    let ended: Vec<_> = node_faults(timeline)
        .filter(|node_fault| {
            node_fault.step.has(|effect| matches!(effect, Effect::Ends { process: Process::Etcd, .. }))
        })
        .collect();
    let at_once = ended.chunk_by(|a, b| a.number == b.number).filter(|step| step.len() * 2 >= planes.len());
    let sustained = losses(timeline).into_iter().map(|loss| (loss.from, loss.to));
    sustained.chain(at_once.map(|step| (step[0].began, step[0].since))).collect()
}

/// Whether a fault on one of `components` prevented writes through the API server of `node` for `least` or
/// longer, shortly before the time `at`.
fn was_out(
    timeline: &Timeline,
    node: &str,
    components: &[Process],
    least: Duration,
    at: Option<Offset>,
) -> bool {
    let own = node_faults(timeline).filter(|node_fault| {
        let takes = |effect: &Effect| components.iter().any(|one| effect.hits(one.program()));
        node_fault
            .step
            .has(|effect| *effect == Effect::EtcdFull || (node_fault.node == node && takes(effect)))
    });
    let mut faults: Vec<(Offset, Offset)> =
        own.map(|node_fault| (node_fault.began, node_fault.until.unwrap_or(node_fault.since))).collect();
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
        // The suite disables the write probe, so assume that the outage was as long as the fault.
        None => faults,
    };
    times.into_iter().any(|(from, to)| {
        to.since(from) >= least
            && at.is_none_or(|at| (from..=to.plus(to.since(from) + AFTERMATH)).contains(&at))
    })
}
