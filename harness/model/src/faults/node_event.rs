//! The ways in which a step takes nodes out of service. Consents and guards follow from the event, so a new fault
//! gets them by declaring an effect that has one.

use super::Step;

/// What happens to the target nodes of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeEvent {
    /// The node loses power, and boots afterwards.
    PowerOff,
    /// The node falls silent, and then continues where it stopped.
    Freeze,
    /// The node and its pods keep running, but other nodes cannot reach them.
    Partition,
    /// The node's pods are evicted, as far as their PodDisruptionBudgets allow.
    Drain,
}

impl NodeEvent {
    /// Whether other nodes lose contact with the node, and with its etcd member.
    pub fn takes_node(self) -> bool {
        match self {
            NodeEvent::PowerOff | NodeEvent::Freeze | NodeEvent::Partition => true,
            NodeEvent::Drain => false,
        }
    }

    /// Whether the node's pods stop serving without an eviction.
    pub fn halts_node(self) -> bool {
        match self {
            NodeEvent::PowerOff | NodeEvent::Freeze => true,
            NodeEvent::Partition | NodeEvent::Drain => false,
        }
    }
}

impl Step {
    /// What the step does to its target nodes as a whole, if anything.
    pub fn node_event(&self) -> Option<NodeEvent> {
        self.properties().iter().find_map(|properties| properties.node_event)
    }
}
