//! Regression checks: the limits from a baseline file, and the attempts that exceeded them.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::topology::{Fingerprint, NodeRole, ProviderKind},
    humanize::count,
    time::Span,
};

/// The number of consecutive attempts in which a milestone must exceed its limit to count as a regression.
///
/// A limit is at least the slowest of five repetitions. For any distribution, the probability that five more
/// all exceed it by chance is at most 1 in 252.
pub const CONFIRMATION_ATTEMPTS: usize = 5;

/// The properties that a cluster and its host must share with the baseline's cluster. Versions and settings
/// are excluded, because they are what is being tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Layout {
    /// The provider.
    pub provider: ProviderKind,
    /// The number of control plane nodes that the API shows.
    pub control_planes: usize,
    /// The number of workers. `None` for an existing cluster, which may autoscale.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<usize>,
    /// The number of CPUs that the nodes share. `None` unless the nodes are containers on one host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processors: Option<u32>,
}

impl Layout {
    /// The layout of `cluster`.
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

/// Formats the layout, for example `kind, 3 control plane nodes, 2 workers, 4 CPUs`.
impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.provider, count(self.control_planes, "control plane node"))?;
        let sizes = [(self.workers, "worker"), (self.processors.map(|number| number as usize), "CPU")];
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
    /// A longer time is a possible regression, which further attempts must confirm.
    pub limit: Span,
    /// The median of the repetitions from which the limit was derived.
    pub median: Span,
    /// The number of these repetitions.
    pub trials: usize,
}

/// The limits of one experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Limits {
    /// The Kubernetes version of the repetitions, for information only.
    pub kubernetes: String,
    /// The cluster and the host of the repetitions.
    pub cluster: Layout,
    /// How long a write took before the fault, as a measure of the host's speed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<Span>,
    /// The limits, by milestone name.
    pub milestones: BTreeMap<String, Limit>,
}

/// An unconfirmed regression: milestones exceeded their baseline limits in this attempt at the experiment,
/// and in every earlier attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnconfirmedRegression {
    /// The measured times of the milestones that exceeded their limits.
    pub milestones: BTreeMap<String, Span>,
    /// How long a write took before the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<Span>,
}

/// The comparison of an experiment with a baseline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegressionCheck {
    /// The limits from the baseline file.
    pub limits: Limits,
    /// The earlier attempts of this repetition that exceeded the limits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "suspects")]
    pub unconfirmed_regressions: Vec<UnconfirmedRegression>,
}
