//! The table of impacts. A new effect fails clippy until it has a row.

#![deny(clippy::wildcard_enum_match_arm)]

use std::time::Duration;

use recoup_model::{
    action::LOAD_BALANCER,
    action::Process::{
        self, Containerd, Etcd, KubeApiserver, KubeControllerManager, KubeProxy, KubeScheduler, Kubelet,
        PodNetworkDaemon,
    },
    cluster::{
        objects::ObjectRef,
        ports::{API_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT},
    },
    faults::{Declared, Effect, Step},
    state::canaries::NAMESPACES,
    suite::{Expected, Side},
};

use super::{
    declaration::{Declaration, HEARTBEAT, INFORMER_BACKOFF, MAINTENANCE, POD_RECOVERY, STARTUP},
    impact::{Component, Impact, ImpactType::*, Nodes, OPEN, Origin},
    requests,
};
use crate::analysis::timeline::{StepTrace, Timeline};

const CONTROL_PLANE: [Process; 4] = [Etcd, KubeApiserver, KubeControllerManager, KubeScheduler];
const API_CLIENTS: [Process; 5] =
    [KubeControllerManager, KubeScheduler, Kubelet, KubeProxy, PodNetworkDaemon];
/// Lease renewals and liveness probes tolerate a shorter network delay.
const SEVERE_DELAY: Duration = Duration::from_millis(500);
/// After a restore, a cache may keep the lost state until its watch times out. See `defaultMinWatchTimeout` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/cache/reflector.go>.
const WATCH_TIMEOUT: Duration = Duration::from_secs(600);

/// The impacts of the steps that have begun, followed by those of the suite's `expects`.
pub(super) fn declared(timeline: &Timeline) -> Vec<Impact<'_>> {
    let mut impacts: Vec<Impact<'_>> = Vec::new();
    for (number, step) in (1..).zip(&timeline.plan.steps) {
        let Some(trace) = timeline.steps.get(&number) else { continue };
        let returned = trace.returns.iter().map(|(_, time)| time.at).max();
        let injected = trace.injected.iter().map(|injection| injection.done).max();
        let ended = if !step.is_fault() {
            injected.max(trace.exercised).or(Some(trace.started))
        } else if step.duration().is_some() {
            trace.undone_at()
        } else if step.has(|effect| effect.restarts().is_some()) {
            returned
        } else {
            injected
        };
        let mut fault = Declaration {
            impacts: &mut impacts,
            origin: Origin::Step(number),
            nodes: if trace.targets.is_empty() { Nodes::All } else { Nodes::Only(trace.targets.clone()) },
            from: trace.started,
            ended: ended.unwrap_or(OPEN),
        };
        for effect in step.fault().effects() {
            fault.effect(timeline, step, trace, &effect);
        }
        fault.killed_pods(timeline, trace);
    }
    expected(timeline, &mut impacts);
    impacts
}

impl<'t> Declaration<'_, 't> {
    fn effect(&mut self, timeline: &'t Timeline, step: &'t Step, trace: &'t StepTrace, effect: &Effect) {
        match *effect {
            Effect::Ends { process, .. } | Effect::StaysDown { process, .. } => {
                let recovery = if API_CLIENTS.contains(&process) || process == Containerd {
                    STARTUP
                } else {
                    INFORMER_BACKOFF
                };
                self.process_restarts(process, recovery);
            }
            Effect::Disconnected { process } => self.process_stalls(process),
            Effect::Hangs { process } => {
                self.process_stalls(process);
                self.runtime_waits_for(process, STARTUP);
            }
            Effect::Short { process } => {
                self.process_stalls(process);
                self.runtime_waits_for(process, STARTUP);
                self.everywhere(Component::Streams, &[PartialLoss], Duration::ZERO);
            }
            Effect::Maintained { process } => self.process_restarts(process, MAINTENANCE),
            Effect::Requests { .. } => requests::declare(self, timeline, step),
            Effect::NodeStops => {
                self.here(Component::Node, &[Restart, NotReady], POD_RECOVERY);
                self.here(Component::Pods, &[Restart, NotReady], POD_RECOVERY);
                self.here(Component::Process(KubeProxy), &[Outage], POD_RECOVERY);
                for process in [Kubelet, Containerd, KubeProxy, PodNetworkDaemon] {
                    self.process_restarts(process, STARTUP);
                }
                for process in self.control_plane(timeline) {
                    self.process_restarts(*process, INFORMER_BACKOFF);
                }
            }
            Effect::NodeHangs => {
                self.node_is_cut_off(timeline, &[]);
                // Probes and the kubelet's health checks time out.
                self.here(Component::Pods, &[NotReady], STARTUP);
                self.process_stalls(Containerd);
            }
            Effect::Partitioned => self.node_is_cut_off(timeline, &[]),
            Effect::Unreachable { ref ports, .. } => self.node_is_cut_off(timeline, ports),
            Effect::Impaired { ref ports, delay, is_lossy } => {
                if delay.0 < SEVERE_DELAY && !is_lossy {
                    for process in self.networked(timeline, ports) {
                        self.process_is_out(process, INFORMER_BACKOFF);
                    }
                } else {
                    self.node_is_cut_off(timeline, ports);
                }
                self.everywhere(Component::Streams, &[PartialLoss], Duration::ZERO);
            }
            Effect::ContainerEnds => {
                self.here(Component::Container("workload"), &[Restart, NotReady], POD_RECOVERY);
                self.everywhere(Component::Traffic, &[Outage], POD_RECOVERY);
            }
            Effect::PodUnready => {
                self.here(Component::Container("workload"), &[NotReady], STARTUP);
                self.everywhere(Component::Traffic, &[Outage], STARTUP);
            }
            Effect::PodsEnd | Effect::PodsHang | Effect::Drained => self.pods_are_lost(),
            Effect::Untrusted => {
                self.here(Component::Process(KubeApiserver), &[Errors], INFORMER_BACKOFF);
                self.clients_lose_api();
            }
            Effect::LoadBalancerStops => {
                // This covers the requests to any API server, but not those to the API server of a named node.
                let mut balancer = self.on(Nodes::only(LOAD_BALANCER));
                balancer.here(Component::Process(KubeApiserver), &[Outage], INFORMER_BACKOFF);
                self.clients_lose_api();
                self.node_misses_heartbeats(STARTUP);
            }
            Effect::EtcdFull => {
                self.everywhere(Component::Process(Etcd), &[Outage], INFORMER_BACKOFF);
                self.clients_lose_api();
            }
            Effect::RequestLoad => self.api_is_slow(),
            // The objects may be anything. Those that are applied only for a time may be webhooks or FlowSchemas.
            Effect::Objects | Effect::UserChanges => {
                self.pods_are_lost();
                if step.duration().is_some() {
                    self.api_is_slow();
                } else if trace.changed.iter().any(ObjectRef::filters_requests) {
                    // The objects stay until the experiment finishes.
                    let mut filters = Declaration { ended: OPEN, ..self.on(Nodes::All) };
                    filters.here(Component::Process(KubeApiserver), &[Errors], Duration::ZERO);
                }
            }
            Effect::Patched => {
                let is_canary = |object: &&ObjectRef| {
                    object.namespace.as_deref().is_some_and(|name| NAMESPACES.contains(&name))
                };
                for canary in trace.changed.iter().filter(is_canary) {
                    self.everywhere(Component::Pod(&canary.name), &[Restart, NotReady], POD_RECOVERY);
                }
            }
            // Kubernetes supports a minor upgrade of a kubelet only on a drained node.
            Effect::NodesUpgraded => {
                self.everywhere(Component::Canaries, &[Restart, NotReady], MAINTENANCE);
                self.everywhere(Component::Process(Kubelet), &[Restart, Outage], MAINTENANCE);
                self.everywhere(Component::Process(KubeProxy), &[Restart, Outage], MAINTENANCE);
                self.everywhere(Component::Node, &[BrieflyNotReady], MAINTENANCE);
            }
            Effect::Operation => self.on(Nodes::All).vendor_operation(timeline),
            Effect::Declared(declared) => match declared {
                Declared::WritesLost => self.everywhere(Component::Objects, &[Rollback], WATCH_TIMEOUT),
                Declared::MembersReplaced => self.on(Nodes::All).process_restarts(Etcd, MAINTENANCE),
            },
            Effect::ClusterStops | Effect::Cordoned | Effect::MemoryCapped => {}
            // clippy rejects this arm as soon as it matches an effect.
            _ => {}
        }
    }

    /// The impacts on the pods that the step has signalled, deleted or crashed. Only the record names them.
    fn killed_pods(&mut self, timeline: &Timeline, trace: &'t StepTrace) {
        for pod in &trace.signalled {
            self.everywhere(Component::Pod(pod), &[Restart, NotReady], POD_RECOVERY);
        }
        let pods = trace.signalled.iter().chain(trace.deletions.keys().flatten());
        for container in timeline.containers.0.iter().flatten() {
            if let Some(process) = Process::ALL.into_iter().find(|process| process.is_named(&container.name))
                && pods.clone().any(|pod| pod.rsplit('/').next() == Some(&container.pod))
            {
                self.on(Nodes::only(&container.node)).process_restarts(process, POD_RECOVERY);
            }
        }
        for (at, pod) in &trace.crashed {
            Declaration { from: *at, ended: *at, ..self.on(Nodes::All) }.here(
                Component::Pod(pod),
                &[Restart, NotReady],
                STARTUP,
            );
        }
    }

    /// The control plane components on the target nodes.
    fn control_plane(&self, timeline: &Timeline) -> &'static [Process] {
        if timeline.control_planes.iter().any(|node| self.nodes.contains(node)) {
            &CONTROL_PLANE
        } else {
            &[]
        }
    }

    pub(super) fn process_restarts(&mut self, process: Process, recovery: Duration) {
        self.here(Component::Process(process), &[Restart], recovery);
        if process == Kubelet {
            // <https://kubernetes.io/docs/reference/node/what-happens-on-restart/#impact-of-a-kubelet-restart>
            self.here(Component::Node, &[BrieflyNotReady], recovery);
        }
        self.process_is_out(process, recovery);
        self.runtime_waits_for(process, recovery);
    }

    /// The container runtime starts and stops containers only if the kubelet runs. It needs no API for that.
    fn runtime_waits_for(&mut self, process: Process, recovery: Duration) {
        if process == Kubelet {
            self.here(Component::Process(Containerd), &[Delay], recovery);
        }
    }

    fn process_stalls(&mut self, process: Process) {
        self.here(Component::Process(process), &[StaleCache, RepeatedWrite], INFORMER_BACKOFF);
        // These components have a liveness probe or a Lease.
        if CONTROL_PLANE.contains(&process) || process == PodNetworkDaemon {
            self.here(Component::Process(process), &[Restart], INFORMER_BACKOFF);
        }
        self.process_is_out(process, INFORMER_BACKOFF);
    }

    /// A process does no work, which also affects whatever depends on the process.
    fn process_is_out(&mut self, process: Process, recovery: Duration) {
        self.here(Component::Process(process), &[Outage, Delay, LeaderChange], recovery);
        match process {
            Etcd | KubeApiserver => {
                // The kubelet of a control plane node uses the local API server.
                self.here(Component::Node, &[MissedHeartbeats], recovery);
                self.clients_lose_api();
            }
            Kubelet => self.node_misses_heartbeats(recovery),
            // <https://kubernetes.io/docs/reference/node/what-happens-on-restart/#impact-of-a-container-runtime-restart>
            Containerd => {
                self.here(Component::Node, &[NotReady], recovery);
                self.here(Component::PodsWithExecProbes, &[Restart, NotReady], POD_RECOVERY);
                self.process_is_out(Kubelet, recovery);
            }
            PodNetworkDaemon => {
                self.here(Component::Process(Kubelet), &[Delay], recovery);
                self.pods_are_lost();
            }
            // Running pods and existing routes do not need these components.
            KubeControllerManager | KubeScheduler | KubeProxy => {}
        }
    }

    pub(super) fn node_misses_heartbeats(&mut self, recovery: Duration) {
        self.here(Component::Node, &[MissedHeartbeats], recovery);
        if self.duration() >= HEARTBEAT {
            self.pods_are_lost();
        }
    }

    /// The processes on the target nodes that a network fault on these ports disrupts. An empty list means all ports.
    fn networked(&self, timeline: &Timeline, ports: &[u16]) -> Vec<Process> {
        let spares_pods = !ports.is_empty()
            && ports.iter().all(|port| [API_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT].contains(port));
        let own: &[Process] =
            if spares_pods { &[Kubelet, KubeProxy] } else { &[Kubelet, KubeProxy, PodNetworkDaemon] };
        [own, self.control_plane(timeline)].concat()
    }

    fn node_is_cut_off(&mut self, timeline: &Timeline, ports: &[u16]) {
        self.here(Component::AddOns, &[Restart], INFORMER_BACKOFF);
        self.here(Component::Applications, &[Restart, NotReady], INFORMER_BACKOFF);
        for process in self.networked(timeline, ports) {
            self.process_stalls(process);
        }
    }

    /// Some pods stop serving, and the user's other pods may depend on them.
    fn pods_are_lost(&mut self) {
        self.everywhere(Component::Traffic, &[Outage], POD_RECOVERY);
        self.everywhere(Component::Applications, &[Restart, NotReady], POD_RECOVERY);
    }

    /// Any client may be connected to the affected API server.
    pub(super) fn clients_lose_api(&mut self) {
        for client in API_CLIENTS {
            self.everywhere(
                Component::Process(client),
                &[Delay, StaleCache, RepeatedWrite],
                INFORMER_BACKOFF,
            );
        }
        self.everywhere(Component::Applications, &[Restart, NotReady], INFORMER_BACKOFF);
    }

    fn api_is_slow(&mut self) {
        for server in [Etcd, KubeApiserver] {
            self.everywhere(Component::Process(server), &[Errors], INFORMER_BACKOFF);
        }
        for client in API_CLIENTS {
            self.everywhere(Component::Process(client), &[Delay, RepeatedWrite], INFORMER_BACKOFF);
        }
        self.everywhere(Component::Applications, &[Restart, NotReady], INFORMER_BACKOFF);
    }

    /// An operation may replace any node. The suite's `expects` says which system containers may restart.
    fn vendor_operation(&mut self, timeline: &Timeline) {
        self.clients_lose_api();
        self.pods_are_lost();
        for process in Process::ALL {
            self.here(Component::Process(process), &[Errors], MAINTENANCE);
        }
        self.here(Component::Canaries, &[Restart, NotReady], MAINTENANCE);
        self.runtime_waits_for(Kubelet, MAINTENANCE);
        self.here(Component::Objects, &[UnseenRollback], MAINTENANCE);
        let origin = self.origin.because("the vendor operation may restart the node");
        Declaration { origin, ..self.on(Nodes::Only(timeline.control_planes.clone())) }.here(
            Component::Node,
            &[NotReady],
            MAINTENANCE,
        );
    }
}

/// Adds the suite's `expects`, which apply until the end of the experiment.
fn expected<'t>(timeline: &'t Timeline, impacts: &mut Vec<Impact<'t>>) {
    let nodes = |side: &Side| match side {
        Side::Target => Nodes::Only(timeline.targets()),
        Side::Others => Nodes::Except(timeline.targets()),
        Side::Any => Nodes::All,
    };
    let mut suite = Declaration {
        impacts,
        origin: Origin::Expected,
        nodes: Nodes::All,
        from: timeline.started(),
        ended: OPEN,
    };
    for entry in timeline.plan.expects.iter().flatten() {
        let (side, components, impact_type) = match entry {
            Expected::NodeNotReady(side) => (side, vec![Component::Node], NotReady),
            Expected::LeaseMoves(side) => {
                (side, [KubeControllerManager, KubeScheduler].map(Component::Process).into(), LeaderChange)
            }
            Expected::LeaderMoves(side) => (side, vec![Component::Process(Etcd)], LeaderChange),
            Expected::ContainerRestarts(restarts) if restarts.of.is_empty() => {
                (&restarts.on, vec![Component::SystemContainers], Restart)
            }
            Expected::ContainerRestarts(restarts) => {
                (&restarts.on, restarts.of.iter().map(|name| Component::Container(name)).collect(), Restart)
            }
        };
        for component in components {
            suite.on(nodes(side)).here(component, &[impact_type], Duration::ZERO);
        }
    }
}
