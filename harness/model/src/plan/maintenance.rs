//! Plans with a `maintainNode` step, and their turns.

use std::num::NonZeroUsize;

use super::{Plan, Turns};
use crate::{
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
