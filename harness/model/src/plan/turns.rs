//! `forEach`: runs a variant once for each node. The run for one node is called a *turn*.

use std::{collections::BTreeMap, fmt, num::NonZeroUsize};

use serde::{Deserialize, Serialize};

use super::{
    Plan,
    regression::{Limits, RegressionCheck},
};
use crate::{
    cluster::topology::{Node, NodeRole},
    faults::Target,
    suite::Variant,
    yaml::ProblemCollector,
};

/// The nodes for which a plan runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Turns {
    /// The role of the nodes.
    pub role: NodeRole,
    /// The number of this turn's node. `None` if the plan stands for all turns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<NonZeroUsize>,
    /// The limits from a baseline file, by the ID of the turn.
    #[serde(skip)]
    pub limits: BTreeMap<String, Limits>,
}

impl Turns {
    pub(super) fn all(role: NodeRole) -> Turns {
        Turns { role, number: None, limits: BTreeMap::new() }
    }

    /// The target that selects the current node.
    pub fn target(&self) -> Target {
        match self.role {
            NodeRole::ControlPlane => Target::ControlPlane,
            NodeRole::Worker => Target::Worker,
        }
    }

    /// The node of this turn.
    pub fn node<'a>(&self, nodes: &'a [Node]) -> Option<&'a Node> {
        nodes.iter().filter(|node| node.role == self.role).nth(self.number?.get() - 1)
    }
}

/// The nodes as the subject of a step's description.
impl fmt::Display for Turns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.role == NodeRole::Worker { "worker" } else { "control plane node" };
        match self.number {
            Some(number) => write!(f, "{role} {number}"),
            None => write!(f, "each {role} in turn"),
        }
    }
}

impl Plan {
    /// The role of the nodes, if the plan still stands for all of its turns.
    pub fn for_each(&self) -> Option<NodeRole> {
        self.turns.as_ref().filter(|turns| turns.number.is_none()).map(|turns| turns.role)
    }

    /// The plan for the node with this number, counted from 1. `None` unless [`Plan::for_each`] is set, or the
    /// plan [follows risks](Plan::follows_risks).
    pub fn turn(&self, number: usize) -> Option<Plan> {
        let role: NodeRole = self.for_each().or(self.follows_risks().then_some(NodeRole::Worker))?;
        let turns = Turns { number: Some(NonZeroUsize::new(number)?), ..Turns::all(role) };
        let id = format!("{}/{number}", self.id);
        let limits = self.turns.as_ref().and_then(|turns| turns.limits.get(&id)).cloned();
        let regression = limits.map(|limits| RegressionCheck { limits, unconfirmed_regressions: Vec::new() });
        Some(Plan { id, turns: Some(turns), regression, ..self.clone() })
    }

    /// The turn of this plan that has the ID `id`, for example `failover/control-plane/2`.
    pub fn turn_with_id(&self, id: &str) -> Option<Plan> {
        let suffix: &str = id.strip_prefix(&self.id)?.strip_prefix('/')?;
        self.drain_turn_of(suffix).or_else(|| self.turn(suffix.parse().ok()?)).filter(|turn| turn.id == id)
    }
}

/// Checks that a step of a variant with `forEach` uses the current node.
pub(super) fn check(variant: &Variant, at: &str, found: &mut ProblemCollector<'_>) {
    let at = format!("{at}.forEach");
    // Otherwise, a forgotten value would silently test only one node.
    found.reject_blank(&at, "`forEach` has no value: write `controlPlane` or `worker`");
    let Some(role) = variant.for_each else { return };
    let target = Turns::all(role).target();
    let message = format!(
        "no step uses the current node: write `on: {}` in a step",
        crate::suite::variant_key(&target)
    );
    found.reject_if(variant.steps.iter().all(|step| step.on() != Some(&target)), &at, message);
    found.reject_if(variant.gameday.is_some(), &at, "cannot be used in a game day, which has only one round");
}
