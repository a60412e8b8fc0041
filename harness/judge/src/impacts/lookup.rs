//! Finds the impact that covers an event.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::observation::{Endpoint, Observation},
    history::{HasFields, ObjectState, Ownership, Pod},
    state::canaries::WORKLOAD_NAMESPACE,
    suite::CONTAINERS,
    time::Offset,
};

use super::{
    consequences,
    declaration::{Declaration, STARTUP},
    impact::{Component, Impact, ImpactType, Nodes, Origin},
    table,
};
use crate::analysis::timeline::Timeline;

/// A thing to which something has happened: the components that it belongs to or needs, each with its node. An empty
/// node name stands for any node.
#[derive(Clone, Debug, Default)]
pub struct Subject<'s>(Vec<(Component<'s>, &'s str)>);

impl<'s> Subject<'s> {
    /// One component on a node.
    pub fn new(component: Component<'s>, node: &'s str) -> Subject<'s> {
        Subject(vec![(component, node)])
    }

    pub(crate) fn and(mut self, component: Component<'s>, node: &'s str) -> Subject<'s> {
        self.0.push((component, node));
        self
    }

    pub(crate) fn includes(&self, component: Component<'_>) -> bool {
        self.0.iter().any(|(own, _)| *own == component)
    }

    /// The instances of these processes that are responsible for the objects of a node.
    pub fn processes(processes: &[Process], node: &'s str) -> Subject<'s> {
        let instance = |process: &Process| {
            (Component::Process(*process), if runs_on_each_node(*process) { node } else { "" })
        };
        Subject(processes.iter().map(instance).collect())
    }

    /// A container in `kube-system`, or the container `workload`.
    pub(crate) fn system_container(pod: &'s str, name: &'s str, node: &'s str) -> Subject<'s> {
        let mut components = vec![
            Component::Pods,
            Component::Pod(pod),
            Component::SystemContainers,
            Component::Container(name),
        ];
        components
            .extend(Process::ALL.into_iter().find(|process| process.is_named(name)).map(Component::Process));
        if !CONTAINERS.contains(&name) {
            components.push(Component::AddOns);
        }
        Subject(components.into_iter().map(|component| (component, node)).collect())
    }

    /// A container of a pod, or a node.
    pub fn object(object: &'s ObjectState, container: &'s str, node: &'s str) -> Subject<'s> {
        let Some(pod) = Pod::of(object) else { return Subject::new(Component::Node, node) };
        let own = Subject::new(Component::Pods, node).and(Component::Pod(&object.name), node);
        let subject = match object.ownership() {
            Ownership::Cluster => Subject::system_container(&object.name, container, node),
            Ownership::Canary => own.and(Component::Canaries, node),
            Ownership::Other if object.namespace == WORKLOAD_NAMESPACE => {
                Subject::system_container(&object.name, "workload", node).and(Component::Applications, node)
            }
            Ownership::Other => own.and(Component::Applications, node),
        };
        match pod.containers.iter().any(|container| container.has_exec_probe) {
            true => subject.and(Component::PodsWithExecProbes, node),
            false => subject,
        }
    }

    /// What a request through the API server of a node needs.
    pub(crate) fn api(node: &'s str) -> Subject<'s> {
        Subject::new(Component::Process(Process::KubeApiserver), node)
            .and(Component::Process(Process::Etcd), "")
    }

    /// What a stream needs. `None` for the streams that only the suite's own conditions judge.
    pub fn stream(observation: &'s Observation) -> Option<Subject<'s>> {
        use Observation::*;
        Some(match observation {
            ApiRead { via, .. } | ApiWrite { via, .. } | ApiWatch { via } | ApiReadBack { via } => {
                Subject::api(if let Endpoint::Node(node) = via { node } else { "" })
            }
            Lease { .. } | Nodes | Pods | ControlPlane | NodeLease { .. } => Subject::api(""),
            EtcdStatus { .. } | EtcdHash { .. } | EtcdPut { .. } => Subject::processes(&[Process::Etcd], ""),
            Metrics { component, node } => {
                Subject::api("").and(Component::Process(component.process()), node)
            }
            Health { node, component } => Subject::processes(&[component.process()], node),
            Workload { .. } | Mesh { .. } | PodMesh { .. } => Subject::new(Component::Traffic, ""),
            Ingress { .. }
            | Converge
            | Schedule
            | Function { .. }
            | Offering { .. }
            | Url { .. }
            | Declared { .. } => {
                return None;
            }
        })
    }
}

/// Whether every node has its own instance of a component.
pub(crate) fn runs_on_each_node(process: Process) -> bool {
    matches!(process, Process::Kubelet | Process::Containerd | Process::KubeProxy | Process::PodNetworkDaemon)
}

/// The impacts of an experiment. Those of the table come first.
#[derive(Debug)]
pub struct Impacts<'t>(Vec<Impact<'t>>);

impl<'t> Impacts<'t> {
    /// The impacts of the faults that have begun.
    pub fn of(timeline: &'t Timeline) -> Impacts<'t> {
        let mut impacts = table::declared(timeline);
        consequences::add(timeline, &mut impacts);
        Impacts(impacts)
    }

    /// Adds the exit of a component that a known issue explains. The API has reported the exit at the time `at`.
    pub(crate) fn add_known_exit(&mut self, process: Process, node: &str, at: Offset) {
        let mut exit = Declaration {
            impacts: &mut self.0,
            origin: Origin::KnownIssue,
            nodes: Nodes::only(node),
            from: at.minus(STARTUP),
            ended: at,
        };
        exit.process_restarts(process, STARTUP);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Impact<'t>> {
        self.0.iter()
    }

    /// The impacts of these types on a subject, at any time.
    pub(crate) fn on(&self, subject: &Subject<'_>, types: &[ImpactType]) -> Vec<&Impact<'t>> {
        let applies = |impact: &&Impact<'t>| {
            types.contains(&impact.impact_type)
                && subject
                    .0
                    .iter()
                    .any(|(component, node)| impact.component == *component && impact.nodes.contains(node))
        };
        self.0.iter().filter(applies).collect()
    }

    /// The impact that excuses an event which happened between `from` and `to`.
    pub fn covering(
        &self,
        subject: &Subject<'_>,
        types: &[ImpactType],
        from: Offset,
        to: Offset,
    ) -> Option<&Impact<'t>> {
        self.on(subject, types).into_iter().find(|impact| impact.overlaps(from, to))
    }

    /// The power-off that has stopped a container, which was reported as running from `from` until `to`. A node that
    /// boots slowly reports the exit after the end of the impact.
    pub(crate) fn power_off(&self, node: &str, from: Offset, to: Offset) -> Option<&Impact<'t>> {
        let boots = self.on(&Subject::new(Component::Node, node), &[ImpactType::Restart]);
        boots.into_iter().find(|boot| (from..to).contains(&boot.from))
    }

    /// The earliest time of an event that the API reported at the time `at`. A delayed kubelet reports it late.
    pub fn earliest(&self, node: &str, at: Offset) -> Offset {
        let mut delays = self.on(&Subject::processes(&[Process::Kubelet], node), &[ImpactType::Delay]);
        delays.sort_by_key(|delay| delay.to);
        delays.iter().rfold(at, |time, delay| if delay.overlaps(time, time) { delay.from } else { time })
    }
}

/// The longest part of an interval that none of the `pauses` overlaps.
pub(crate) fn longest_without(mut pauses: Vec<(Offset, Offset)>, mut from: Offset, to: Offset) -> Duration {
    pauses.sort_unstable();
    let mut longest = Duration::ZERO;
    for (began, ended) in pauses {
        longest = longest.max(began.min(to).since(from));
        from = from.max(ended);
    }
    longest.max(to.since(from))
}
