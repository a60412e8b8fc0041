//! The journal that canary containers write, and the node agent's observations of those containers.

use serde::{Deserialize, Serialize};

/// The directory on a node in which canary containers keep their journal. They mount it at the same path.
pub const DIRECTORY: &str = "/var/lib/recoup-canaries";
/// The UDP port of canary containers and of their Services.
pub const UDP_PORT: u16 = 10903;

/// A container of an echo pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ContainerRef {
    /// The name of the pod.
    pub pod: String,
    /// The UID of the pod. For a static pod, it differs from the UID of the mirror pod.
    pub uid: String,
    /// The name of the container.
    pub container: String,
}

/// A line of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalEntry {
    /// Microseconds since the Unix epoch, on the node's clock.
    pub time: u64,
    /// The container that wrote the line.
    pub source: ContainerRef,
    /// The logged event.
    pub event: ContainerEvent,
}

/// An event in the life of a canary container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ContainerEvent {
    /// The process started.
    Started,
    /// The process passed its startup probe.
    StartupProbePassed,
    /// The process received its first readiness probe.
    ReadinessProbed,
    /// The process received SIGTERM.
    Terminating,
    /// The process exits. A process that receives SIGKILL cannot log this.
    Exited,
    /// A UDP flow of the process has a different backend.
    Flow {
        /// The address of the Service.
        service: String,
        /// The number of the flow.
        number: u16,
        /// The UID of the pod that responds, or `None` if no pod does.
        backend: Option<String>,
    },
}

/// The conntrack entry of a UDP flow to an echo Service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConntrackEntry {
    /// The address to which the client sends.
    pub service: String,
    /// The address to which the node forwards the packets.
    pub backend: String,
}

/// The canaries on one node, as seen without the Kubernetes API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInspection {
    /// The time of the inspection, in the same form as [`JournalEntry::time`].
    pub time: u64,
    /// The entries that were added to the journal since the previous inspection.
    pub journal: Vec<JournalEntry>,
    /// The containers that have a running process.
    pub running: Vec<ContainerRef>,
    /// The conntrack entries, or `None` if the node cannot list them.
    pub conntrack: Option<Vec<ConntrackEntry>>,
}
