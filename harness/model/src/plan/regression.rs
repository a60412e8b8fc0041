//! What a baseline file adds to a plan: limits that earlier trials have set, and the tries that exceeded them.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::topology::{Fingerprint, NodeRole, ProviderKind},
    figure::count,
    time::Span,
};

/// A milestone has regressed if it exceeds its limit in this many tries in a row. A limit is no shorter than the slowest
/// of five trials, and whatever their distribution, five more of them all exceed that once in 252 times.
pub const CONFIRMING_TRIES: usize = 5;

/// What a cluster and its machine must have in common with those of a baseline. Versions and settings are not part of it:
/// they are what is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Layout {
    /// The provider.
    pub provider: ProviderKind,
    /// The number of control planes that the API shows.
    pub control_planes: usize,
    /// The number of workers; none for a cluster that is known by its kubeconfig, which may scale by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<usize>,
    /// The processors that the nodes share; none unless they are containers on one machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processors: Option<u32>,
}

impl Layout {
    /// That of a cluster.
    pub fn of(cluster: &Fingerprint) -> Layout {
        let provider = cluster.provider;
        Layout {
            provider,
            control_planes: cluster.with_role(NodeRole::ControlPlane).count(),
            workers: (provider != ProviderKind::Existing)
                .then(|| cluster.with_role(NodeRole::Worker).count()),
            processors: (provider == ProviderKind::Kind).then_some(cluster.cpus),
        }
    }
}

/// As in `kind, 3 control planes, 2 workers, 4 processors`.
impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.provider, count(self.control_planes, "control plane"))?;
        let sizes = [(self.workers, "worker"), (self.processors.map(|number| number as usize), "processor")];
        sizes
            .iter()
            .filter_map(|(number, what)| Some(count((*number)?, what)))
            .try_for_each(|size| write!(f, ", {size}"))
    }
}

/// The limit of one milestone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limit {
    /// A longer time is a suspect.
    pub limit: Span,
    /// The median of the trials behind it.
    pub median: Span,
    /// The number of these trials.
    pub trials: usize,
}

/// The limits of one experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limits {
    /// The Kubernetes version of the trials; for people.
    pub kubernetes: String,
    /// The cluster and the machine of the trials.
    pub cluster: Layout,
    /// How long a write took before the fault, as a measure of the machine's speed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<Span>,
    /// By the names of the milestones.
    pub milestones: BTreeMap<String, Limit>,
}

/// A try in which milestones exceeded their limits, as they did in every earlier one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Suspect {
    /// The times of these milestones.
    pub milestones: BTreeMap<String, Span>,
    /// How long a write took before the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<Span>,
}

/// The comparison of an experiment with a baseline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegressionCheck {
    /// From the baseline file.
    pub limits: Limits,
    /// The earlier tries of this trial that were too slow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspects: Vec<Suspect>,
}
