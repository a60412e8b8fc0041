//! Impacts that need both a fault and evidence in the record. For example, a leader may exit only if the writes to its
//! API server have really failed for long enough, and a fault explains that outage.

use std::time::Duration;

use recoup_model::{
    action::Process::{self, Etcd, KubeApiserver, KubeControllerManager, KubeScheduler},
    cluster::{
        function::ClusterFunction,
        observation::{Endpoint, Observation, holder_node},
    },
    faults::Effect,
    time::Offset,
};

use super::{
    declaration::{Declaration, HEARTBEAT, MAX_RESTART_BACKOFF, POD_RECOVERY, RENEWAL, STARTUP},
    impact::{
        Component, Impact,
        ImpactType::{self, *},
        Nodes, OPEN, Origin,
    },
};
use crate::{
    analysis::{
        outage::outages,
        states::{Renewal, leases, node_lists, renewals},
        timeline::{Series, Timeline, responses},
    },
    evidence::{node_fault::node_faults, quorum::losses},
    invariants::leadership::acts_on_old_state,
};

const LEADERS: [Process; 2] = [KubeControllerManager, KubeScheduler];
/// The shortest etcd outage that can restart an API server. kubeadm's liveness probe must fail eight times,
/// 10 s apart, but it keeps failing for a while after the outage. See `LivenessProbe` in
/// <https://github.com/kubernetes/kubernetes/blob/master/cmd/kubeadm/app/util/staticpod/utils.go>.
const LIVENESS: Duration = Duration::from_secs(40);
/// kube-vip has a renew deadline of 3 s, and renews its Lease every second.
const KUBE_VIP_RENEWAL: Duration = Duration::from_secs(2);
/// A consequence appears within this time after an outage, plus a back-off as long as the outage.
const AFTERMATH: Duration = Duration::from_secs(90);
/// A Lease that is not renewed for this long has no working leader. A leader renews it every 2 s.
const MISSED_RENEWALS: Duration = Duration::from_secs(4);
const LONGEST_RETRY_PERIOD: Duration = Duration::from_secs(30);

/// A fault, or an outage that a fault explains.
#[derive(Clone, Copy)]
struct Period {
    origin: Origin,
    from: Offset,
    to: Offset,
}

impl Period {
    fn of(impact: &Impact<'_>, timeline: &Timeline) -> Period {
        Period { origin: impact.origin, from: impact.from, to: impact.ended.min(timeline.ended()) }
    }

    fn lasts(&self, least: Duration) -> bool {
        self.to.since(self.from) >= least
    }

    fn causes<'t>(
        self,
        impacts: &mut Vec<Impact<'t>>,
        nodes: Nodes,
        component: Component<'t>,
        types: &[ImpactType],
        reason: &'static str,
    ) {
        let mut outage = Declaration {
            impacts,
            origin: self.origin.because(reason),
            nodes,
            from: self.from,
            ended: self.to,
        };
        outage.here(component, types, outage.duration() + AFTERMATH);
    }
}

/// Adds the consequences of the declared impacts.
pub(super) fn add<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    if timeline.plan.steps.is_empty() {
        let mut unknown = Declaration {
            impacts,
            origin: Origin::Observation,
            nodes: Nodes::All,
            from: Offset(0),
            ended: OPEN,
        };
        unknown.here(Component::Objects, &[UnseenRollback], Duration::ZERO);
        unknown.here(Component::Process(KubeApiserver), &[Errors], Duration::ZERO);
        for leader in LEADERS {
            unknown.here(Component::Process(leader), &[LeaderChange], Duration::ZERO);
        }
    }
    of_api_outages(timeline, impacts);
    of_silent_servers(timeline, impacts);
    of_lost_nodes(timeline, impacts);
    of_boots(timeline, impacts);
    of_elections(timeline, impacts);
    of_stale_routes(impacts);
}

/// The route to a lost pod stays until the controller-manager and kube-proxy can act.
fn of_stale_routes(impacts: &mut [Impact<'_>]) {
    let routers = [KubeControllerManager, Process::KubeProxy].map(Component::Process);
    let delays =
        impacts.iter().filter(|impact| impact.impact_type == Delay && routers.contains(&impact.component));
    let delays: Vec<(Offset, Offset)> = delays.map(|delay| (delay.from, delay.to)).collect();
    for outage in impacts
        .iter_mut()
        .filter(|impact| impact.component == Component::Traffic && impact.impact_type == Outage)
    {
        outage.to = delays
            .iter()
            .filter(|(from, to)| outage.overlaps(*from, *to))
            .map(|(_, to)| *to)
            .fold(outage.to, Offset::max);
    }
}

fn of_api_outages<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    let declared = impacts.clone();
    let without_quorum = without_quorum(timeline);
    let faults = |servers: &[Process], types: &[ImpactType], node: &str| -> Vec<Period> {
        let own = declared.iter().filter(|impact| {
            servers.iter().any(|server| impact.component == Component::Process(*server))
                && types.contains(&impact.impact_type)
                && impact.nodes.contains(node)
        });
        own.map(|impact| Period::of(impact, timeline)).chain(without_quorum.iter().copied()).collect()
    };
    for loss in &without_quorum {
        // <https://etcd.io/docs/v3.5/op-guide/failures/#network-partition>
        let reason = "by design: an etcd leader without a quorum steps down";
        loss.causes(impacts, Nodes::All, Component::Process(Etcd), &[LeaderChange], reason);
    }
    let mut without_heartbeats: Vec<Vec<Period>> = Vec::new();
    for node in &timeline.control_planes {
        let mut api_outages = write_outages(timeline, node, faults(&[KubeApiserver, Etcd], &[Outage], node));
        for leader in LEADERS {
            let least = timeline.grace.get(leader.program()).map_or(RENEWAL, |grace| grace.0.mul_f64(0.4));
            for outage in api_outages.iter().filter(|outage| outage.lasts(least)) {
                let reason = "by design: a leader exits if the fault prevents it from renewing its Lease";
                outage.causes(
                    impacts,
                    Nodes::only(node),
                    Component::Process(leader),
                    &[Restart, LeaderChange],
                    reason,
                );
            }
        }
        let without_etcd = write_outages(timeline, node, faults(&[Etcd], &[Outage], node));
        for outage in without_etcd.iter().filter(|outage| outage.lasts(HEARTBEAT)) {
            // The server still responds to HTTP/2 pings, and after a failed heartbeat, a kubelet closes only idle
            // connections. See `onHeartbeatFailure` in
            // <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kubelet/app/server.go>.
            let reason =
                "by design: a kubelet stays connected to an API server that has lost its etcd member";
            outage.causes(impacts, Nodes::All, Component::Node, &[MissedHeartbeats], reason);
        }
        for outage in without_etcd.iter().filter(|outage| outage.lasts(LIVENESS)) {
            let reason = "by design: without etcd, an API server fails its liveness probe";
            outage.causes(
                impacts,
                Nodes::only(node),
                Component::Process(KubeApiserver),
                &[Restart, Outage],
                reason,
            );
        }
        // An API server may return long after the undo, because of its restart back-off.
        for outage in api_outages.iter().filter(|outage| outage.lasts(RENEWAL)) {
            Declaration {
                impacts,
                origin: outage.origin,
                nodes: Nodes::All,
                from: outage.from,
                ended: outage.to,
            }
            .clients_lose_api();
        }
        api_outages.retain(|outage| outage.lasts(HEARTBEAT));
        for outage in &api_outages {
            let reason = "by design: the kubelet of a control plane node uses the local API server";
            outage.causes(impacts, Nodes::only(node), Component::Node, &[MissedHeartbeats], reason);
        }
        without_heartbeats.push(api_outages);
    }
    for outage in without_heartbeats.first().into_iter().flatten() {
        let overlaps = |other: &Period| other.from <= outage.to && outage.from <= other.to;
        if without_heartbeats.iter().all(|outages| outages.iter().any(overlaps)) {
            let reason = "by design: no API server accepted the kubelet's heartbeats";
            outage.causes(impacts, Nodes::All, Component::Node, &[BrieflyNotReady], reason);
        }
    }
    let api_faults = faults(&[KubeApiserver, Etcd], &[Outage, Errors], "");
    let writes = timeline
        .series
        .iter()
        .filter(|series| matches!(series.stream.observation, Observation::ApiWrite { .. }));
    for outage in writes.flat_map(|series| explained(timeline, series, &api_faults)) {
        for (component, least) in
            [(Component::AddOnControllers, RENEWAL), (Component::Container("kube-vip"), KUBE_VIP_RENEWAL)]
        {
            if outage.lasts(least) {
                let reason = "controllers exit if an API outage prevents them from renewing their Leases";
                outage.causes(impacts, Nodes::All, component, &[Restart], reason);
            }
        }
    }
}

/// The periods in which faults stopped so many etcd members that quorum was lost.
fn without_quorum(timeline: &Timeline) -> Vec<Period> {
    let kills_member = |effect: &Effect| matches!(effect, Effect::Ends { process: Etcd, .. });
    let killed = Vec::from_iter(node_faults(timeline).filter(|fault| fault.step.has(kills_member)));
    let at_once = killed
        .chunk_by(|a, b| a.number == b.number)
        .filter(|step| step.len() * 2 >= timeline.control_planes.len());
    let at_once = at_once.map(|step| (step[0].number, step[0].began, step[0].since));
    let sustained = losses(timeline).into_iter().map(|loss| (loss.step, loss.from, loss.to));
    sustained.chain(at_once).map(|(step, from, to)| Period { origin: Origin::Step(step), from, to }).collect()
}

/// The outages of writes through the API server of `node` that one of `faults` explains.
fn write_outages(timeline: &Timeline, node: &str, faults: Vec<Period>) -> Vec<Period> {
    let writes = |through: Endpoint| {
        timeline.series.iter().find(|series| match &series.stream.observation {
            Observation::ApiWrite { via, .. } => *via == through,
            _ => false,
        })
    };
    match writes(Endpoint::Node(node.to_owned())).or_else(|| writes(Endpoint::Lb)) {
        Some(series) => explained(timeline, series, &faults),
        // The suite disables the write probe, so assume that the outage was as long as the fault.
        None => faults,
    }
}

fn explained(timeline: &Timeline, series: &Series, faults: &[Period]) -> Vec<Period> {
    let explained = outages(&series.attempts).into_iter().filter_map(|outage| {
        let (from, to) = (outage.start(), outage.end().unwrap_or(timeline.ended()));
        let fault = faults.iter().find(|fault| to >= fault.from && from <= fault.to.plus(RENEWAL))?;
        Some(Period { from, to: to.min(fault.to.plus(MAX_RESTART_BACKOFF)), ..*fault })
    });
    explained.collect()
}

/// An API server that stalls or loses power does not close its connections. A kubelet reconnects after 45 s, and its
/// last heartbeat may be 10 s older, which exceeds the grace period of 50 s.
fn of_silent_servers<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    for node in &timeline.control_planes {
        let faults = impacts.iter().filter(|impact| {
            let stalls =
                impact.component == Component::Process(KubeApiserver) && impact.impact_type == StaleCache;
            let is_off = impact.component == Component::Node && impact.impact_type == Restart;
            (stalls || is_off) && impact.nodes.contains(node)
        });
        let faults: Vec<Period> = faults.map(|impact| Period::of(impact, timeline)).collect();
        for outage in write_outages(timeline, node, faults).iter().filter(|outage| outage.lasts(HEARTBEAT)) {
            let reason = "by design: a kubelet needs 45 s to leave an unresponsive API server";
            outage.causes(impacts, Nodes::All, Component::Node, &[BrieflyNotReady], reason);
        }
    }
}

/// Kubernetes keeps the endpoints of a lost node until the node is NotReady.
fn of_lost_nodes<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    let loses_node = |effect: &Effect| effect.takes_node() || matches!(effect, Effect::Unreachable { .. });
    for (number, step, trace) in timeline.faults().filter(|(_, step, _)| step.has(loses_node)) {
        let Some(trace) = trace else { continue };
        let undone = trace.undone_at().unwrap_or(OPEN);
        let noticed = node_lists(timeline).into_iter().find(|(_, done, nodes)| {
            (trace.started..undone).contains(done)
                && nodes.iter().all(|node| node.ready != "True" || !trace.targets.contains(&node.name))
        });
        let (ended, recovery) = match noticed {
            Some((_, done, _)) => (done, Duration::ZERO),
            None if step.has(|effect| *effect == Effect::NodeStops) => (undone, POD_RECOVERY),
            None => (undone, Duration::ZERO),
        };
        Declaration { impacts, origin: Origin::Step(number), nodes: Nodes::All, from: trace.started, ended }
            .here(Component::Traffic, &[PartialLoss], recovery);
    }
}

/// After a boot, the kubelet can start no pod until the network plugin works. The function `pod-network` has a budget
/// for that.
fn of_boots<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    for (number, _, trace) in
        timeline.faults().filter(|(_, step, _)| step.has(|effect| *effect == Effect::NodeStops))
    {
        for (node, _, from) in trace.into_iter().flat_map(|trace| &trace.undone) {
            let own =
                Observation::Function { function: ClusterFunction::PodNetwork, node: Some(node.clone()) };
            let streams = timeline.series.iter().filter(|series| series.stream.observation == own);
            if let Some((_, ended, _)) = streams.flat_map(responses).find(|(sent, ..)| sent > from) {
                Declaration {
                    impacts,
                    origin: Origin::Step(number),
                    nodes: Nodes::only(node),
                    from: *from,
                    ended,
                }
                .here(Component::Process(Process::Kubelet), &[Delay], STARTUP);
            }
        }
    }
}

/// Only the leader does the work: a standby delays nothing, and the work waits until an election is over.
fn of_elections<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    for leader in LEADERS {
        let component = Component::Process(leader);
        let renewals = renewals_of(timeline, leader);
        impacts.retain(|impact| {
            !(impact.component == component
                && impact.impact_type == Delay
                && is_on_standby(timeline, impact, &renewals))
        });
        // One election must not explain the next.
        let causes = impacts.len();
        for (from, to) in unrenewed(&renewals) {
            let cause = impacts[..causes].iter().filter(|impact| {
                impact.component == component
                    && matches!(impact.impact_type, Delay | LeaderChange)
                    && impact.overlaps(from, from.plus(MISSED_RENEWALS))
            });
            let Some(cause) = cause.max_by_key(|impact| impact.ended) else { continue };
            let (origin, ended) = (cause.origin, to.min(cause.ended.plus(MAX_RESTART_BACKOFF + STARTUP)));
            let mut election = Declaration { impacts, origin, nodes: Nodes::All, from, ended };
            election.here(component, &[Delay], Duration::ZERO);
            // No endpoints are updated meanwhile.
            if leader == KubeControllerManager {
                election.here(Component::Traffic, &[PartialLoss], Duration::ZERO);
            }
        }
    }
    let resumed = timeline.fault().and_then(|fault| acts_on_old_state(timeline, fault));
    if let Some((window, (step, ..))) =
        resumed.zip(timeline.faults().find(|(_, step, _)| step.has(Effect::freezes)))
    {
        let origin = Origin::Consequence(
            step,
            "kube-controller-manager resumed from its freeze with stale node heartbeats",
        );
        Declaration { impacts, origin, nodes: Nodes::All, from: *window.start(), ended: *window.end() }.here(
            Component::Node,
            &[BrieflyNotReady],
            Duration::ZERO,
        );
    }
}

fn renewals_of(timeline: &Timeline, process: Process) -> Vec<Renewal<'_>> {
    let lease = leases(timeline).filter(|(name, _)| *name == process.program());
    renewals(lease.flat_map(|(_, series)| responses(series)))
}

/// Whether the record shows that other nodes held the Lease throughout an impact.
fn is_on_standby(timeline: &Timeline, impact: &Impact<'_>, renewals: &[Renewal<'_>]) -> bool {
    let Some(first) = renewals.iter().rposition(|renewal| renewal.first <= impact.from) else { return false };
    renewals[first..].iter().take_while(|renewal| renewal.first <= impact.to).all(|renewal| {
        let node = holder_node(renewal.holder);
        timeline.control_planes.iter().any(|known| known == node) && !impact.nodes.contains(node)
    })
}

/// The intervals in which no leader of a component is known to have renewed its Lease.
pub(crate) fn leaderless(timeline: &Timeline, process: Process) -> Vec<(Offset, Offset)> {
    unrenewed(&renewals_of(timeline, process))
}

fn unrenewed(renewals: &[Renewal<'_>]) -> Vec<(Offset, Offset)> {
    let ends = renewals.iter().skip(1).map(|next| next.first).chain([OPEN]);
    // The retry period may be longer than the default.
    let shortest = renewals
        .windows(2)
        .skip(1)
        .filter(|pair| pair[0].holder == pair[1].holder)
        .map(|pair| pair[1].first.since(pair[0].first))
        .min();
    let limit = MISSED_RENEWALS.max(shortest.unwrap_or_default().min(LONGEST_RETRY_PERIOD) * 2);
    let missed = renewals.iter().zip(ends).filter(|(renewal, next)| {
        renewal.age() >= limit || (*next != OPEN && next.since(renewal.first) > limit * 2)
    });
    missed.map(|(renewal, next)| (renewal.first, next)).collect()
}
