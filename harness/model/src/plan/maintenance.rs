//! Plans with a `maintainNode` step, and their turns.

use std::num::NonZeroUsize;

use super::{Plan, Turns};
use crate::{
    action::Capability,
    cluster::topology::NodeRole,
    faults::{MaintainNode, Step},
};

/// The part of a turn's ID for each role.
const ROLES: [(NodeRole, &str); 2] =
    [(NodeRole::Worker, "worker"), (NodeRole::ControlPlane, "control-plane")];

impl Plan {
    /// Whether the plan has a `maintainNode` step.
    pub fn maintains_node(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::MaintainNode(_)))
    }

    /// The maximum number of turns, if the schedule has yet to choose the nodes of a `maintainNode` step.
    pub fn drains_in_turn(&self) -> Option<usize> {
        self.steps.iter().find_map(|step| match step {
            Step::MaintainNode(MaintainNode { on: None, max_nodes, .. }) => Some(*max_nodes as usize),
            _ => None,
        })
    }

    /// Omits the reboots of `maintainNode` steps if the cluster cannot do them, or the user has not allowed them.
    pub fn limit_reboots(&mut self, capabilities: &[Capability]) {
        let why: &str = if !capabilities.contains(&Capability::ShutDownNode) {
            "reboots, which need a --driver with the operation shut-down-node"
        } else if !self.allows_node_loss && !capabilities.contains(&Capability::Disposable) {
            "reboots, which need --allow-node-loss"
        } else {
            return;
        };
        for step in &mut self.steps {
            if let Step::MaintainNode(MaintainNode { reboot: reboot @ true, .. }) = step {
                *reboot = false;
                self.untested.push(why.to_owned());
            }
        }
    }

    /// The plan that drains the node with this role and this number, counted from 1.
    pub fn drain_turn(&self, role: NodeRole, number: usize) -> Option<Plan> {
        self.drains_in_turn()?;
        let turns = Turns { number: Some(NonZeroUsize::new(number)?), ..Turns::all(role) };
        let (_, name) = ROLES.iter().find(|(own, _)| *own == role)?;
        let mut plan = Plan { id: format!("{}/{name}/{number}", self.id), ..self.clone() };
        for step in &mut plan.steps {
            if let Step::MaintainNode(MaintainNode { on: on @ None, .. }) = step {
                *on = Some(turns.target());
            }
        }
        Some(Plan { turns: Some(turns), ..plan })
    }

    /// The turn whose ID ends with `suffix`, for example `worker/2`.
    pub(super) fn drain_turn_of(&self, suffix: &str) -> Option<Plan> {
        let (name, number) = suffix.split_once('/')?;
        let (role, _) = ROLES.iter().find(|(_, own)| *own == name)?;
        self.drain_turn(*role, number.parse().ok()?)
    }
}
