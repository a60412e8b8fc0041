//! One impact: its cause, its scope and its end.

use std::fmt;

use recoup_model::{action::Process, humanize, time::Offset};

/// The end of an interval that has not ended.
pub(crate) const OPEN: Offset = Offset(u64::MAX);

/// What a fault may do to a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImpactType {
    /// A process or a container exits and starts again, or a node boots.
    Restart,
    /// A process loses its Lease, or an etcd member its leadership.
    LeaderChange,
    /// A process does its work late, so time limits do not run.
    Delay,
    /// The watches of a process are late or interrupted.
    StaleCache,
    /// A process repeats a write, because it received no response.
    RepeatedWrite,
    /// The component serves no requests.
    Outage,
    /// The component rejects or delays some requests.
    Errors,
    /// A share of the requests is lost by design.
    PartialLoss,
    /// A kubelet reports its node or a pod as not ready.
    NotReady,
    /// A node is not ready until its next status report.
    BrieflyNotReady,
    /// The heartbeats of a node do not reach the API.
    MissedHeartbeats,
    /// Objects return to an earlier state.
    Rollback,
    /// Objects return to an earlier state while recoup's watches are interrupted.
    UnseenRollback,
}

/// What an impact applies to. A container belongs to several components, such as `Pods` and `Canaries`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component<'t> {
    /// A Kubernetes component.
    Process(Process),
    /// A node.
    Node,
    /// All pods.
    Pods,
    /// The pod with this name.
    Pod(&'t str),
    /// The containers with this name in `kube-system`, or those of recoup's `workload` Deployment.
    Container(&'t str),
    /// All containers that `Container` can name.
    SystemContainers,
    /// The containers in `kube-system` that are not part of Kubernetes, such as a CSI driver.
    AddOns,
    /// The add-ons that do not run on every node, and may therefore hold a Lease.
    AddOnControllers,
    /// The pods of the canaries.
    Canaries,
    /// The user's pods. They may depend on the API, on the network, and on each other.
    Applications,
    /// The pods that have an `exec` probe.
    PodsWithExecProbes,
    /// Requests to pods and Services.
    Traffic,
    /// All requests of recoup's streams.
    Streams,
    /// All API objects.
    Objects,
}

/// The nodes on which an impact applies.
#[derive(Clone, Debug)]
pub(crate) enum Nodes {
    All,
    Only(Vec<String>),
    Except(Vec<String>),
}

impl Nodes {
    pub fn only(node: &str) -> Nodes {
        Nodes::Only(vec![node.to_owned()])
    }

    /// An empty name stands for any node.
    pub fn contains(&self, node: &str) -> bool {
        node.is_empty()
            || match self {
                Nodes::All => true,
                Nodes::Only(names) => names.iter().any(|name| name == node),
                Nodes::Except(names) => names.iter().all(|name| name != node),
            }
    }
}

/// Why an impact exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The table declares the impact for the step with this number.
    Step(u32),
    /// The suite lists the impact under `expects`.
    Expected,
    /// The impact follows from this step, for this reason.
    Consequence(u32, &'static str),
    /// A component has exited because of a known issue.
    KnownIssue,
    /// `recoup observe` does not know what is done to the cluster.
    Observation,
}

impl Origin {
    /// The origin of a consequence of the same step.
    pub fn because(self, reason: &'static str) -> Origin {
        self.step().map_or(self, |step| Origin::Consequence(step, reason))
    }

    pub fn step(self) -> Option<u32> {
        match self {
            Origin::Step(step) | Origin::Consequence(step, _) => Some(step),
            Origin::Expected | Origin::KnownIssue | Origin::Observation => None,
        }
    }
}

/// Something that may happen to a component on some nodes during an interval.
#[derive(Clone, Debug)]
pub struct Impact<'t> {
    pub(crate) origin: Origin,
    pub(crate) component: Component<'t>,
    pub(crate) nodes: Nodes,
    pub(crate) impact_type: ImpactType,
    pub(crate) from: Offset,
    /// The end of the cause, for example the undo.
    pub(crate) ended: Offset,
    /// The end of the recovery time.
    pub(crate) to: Offset,
}

impl Impact<'_> {
    pub(crate) fn overlaps(&self, from: Offset, to: Offset) -> bool {
        self.from <= to && from <= self.to
    }
}

/// For example, `pods on worker may restart`.
impl fmt::Display for Impact<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let component: &str = match self.component {
            Component::Process(process) => process.program(),
            Component::Node => "the node",
            Component::Pods => "pods",
            Component::Pod(name) => &format!("pod {name}"),
            Component::Container(name) => name,
            Component::SystemContainers => "containers",
            Component::AddOns | Component::AddOnControllers => "add-ons",
            Component::Canaries => "canaries",
            Component::Applications => "applications",
            Component::PodsWithExecProbes => "pods with exec probes",
            Component::Traffic => "Services",
            Component::Streams => "streams",
            Component::Objects => "objects",
        };
        let nodes = match &self.nodes {
            Nodes::Only(names) if self.component != Component::Node => {
                format!(" on {}", humanize::list(names))
            }
            _ => String::new(),
        };
        let what = match self.impact_type {
            ImpactType::Restart => "restart",
            ImpactType::LeaderChange => "lose its leadership",
            ImpactType::Delay => "act late",
            ImpactType::StaleCache => "have a stale cache",
            ImpactType::RepeatedWrite => "repeat a write",
            ImpactType::Outage => "be unavailable",
            ImpactType::Errors | ImpactType::PartialLoss => "fail some requests",
            ImpactType::NotReady => "become not ready",
            ImpactType::BrieflyNotReady => "become not ready for a moment",
            ImpactType::MissedHeartbeats => "miss heartbeats",
            ImpactType::Rollback | ImpactType::UnseenRollback => "return to an earlier state",
        };
        write!(f, "{component}{nodes} may {what}")
    }
}
