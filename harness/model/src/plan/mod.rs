//! Plans: validated experiments. A [`Plan`] contains only input. [`ResolvedPlan`] adds the values that are
//! determined at run time.

mod application;
mod availability;
pub mod batch;
mod bounds;
pub mod builtin;
pub mod check;
mod clients;
mod conversion;
mod from_application;
pub mod from_suite;
mod images;
mod layout;
pub mod load_schedule;
mod maintenance;
pub mod majority;
mod milestones;
mod node_loss;
pub mod predict;
pub mod regression;
pub mod requirements;
mod resolved;
pub mod room;
mod secrets;
mod selector;
pub mod shard;
mod state;
pub mod to_suite;
mod turns;

pub use from_application::StreamConflictError;
pub use images::ImageNodes;
pub use resolved::{EarlierAttempt, ResolvedPlan};
pub use selector::selects;
pub use turns::Turns;

use std::{collections::BTreeMap, ops::Range};

use serde::{Deserialize, Serialize};

use crate::{
    action::KubeProxyMode,
    cluster::{accepted_risks::AcceptedRisk, client::Client, observation::Observation},
    defaults::{is_one, number},
    faults::{Apply, Count, Effect, ManifestFault, Rebuild, RequestsStep, Step, Upgrade},
    plan::regression::RegressionCheck,
    probes::ProbeSpecs,
    state::StateChecks,
    streams::Streams,
    suite::{Assertion, Expected, Flags, GameDay, Milestone, Resumes, SetupStep, Unchanged, WorkloadSpec},
    time::Span,
};

/// A variant of an experiment, ready to run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "documented on `ExperimentSpec` and `Variant`")]
pub struct Plan {
    /// `area/experiment`, or `area/experiment/variant` if there are several variants.
    pub id: String,
    pub hypothesis: String,
    /// The number of the repetition, from 1.
    #[serde(default = "number::<1>", skip_serializing_if = "is_one")]
    pub trial: u32,
    pub smoke: bool,
    /// Set if the variant has `forEach`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turns: Option<Turns>,
    pub profile: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<SetupStep>,
    /// The application that was added to this experiment with `--app`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<App>,
    pub workload: WorkloadSpec,
    /// Canaries, rules and known issues.
    #[serde(default, skip_serializing_if = "StateChecks::is_default")]
    pub state: StateChecks,
    /// Changes to the default probes.
    #[serde(default)]
    pub probes: ProbeSpecs,
    /// The suite's `streams`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub declared: Streams,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clients: Vec<Client>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub flags: Flags,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kube_proxy_mode: Option<KubeProxyMode>,
    pub baseline: Span,
    pub stable: Span,
    pub observe: Span,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub until_reached: bool,
    pub steps: Vec<Step>,
    pub milestones: Vec<Milestone>,
    pub assertions: Vec<Assertion>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gameday: Option<GameDay>,
    /// Set for a trial of `recoup check` that measures only the application.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "screening")]
    pub first_pass: Option<FirstPass>,
    /// The limits from a baseline file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regression: Option<RegressionCheck>,
    /// The expected side effects. `None` in older records, where side effects do not affect the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expects: Option<Vec<Expected>>,
    /// Whether the user has asked for this experiment in particular, instead of an area or all experiments.
    #[serde(skip)]
    pub is_named: bool,
    /// Whether the user has allowed this experiment to deploy recoup's pods in an existing cluster.
    #[serde(skip)]
    pub allows_pods: bool,
    /// Whether the user has allowed this experiment on a cluster that has only control plane nodes.
    #[serde(skip)]
    pub allows_no_workers: bool,
    /// Whether the user has allowed this experiment to take nodes of an existing cluster away.
    #[serde(skip)]
    pub allows_node_loss: bool,
    /// Whether the user has allowed this experiment to evict any pod of an existing cluster.
    #[serde(skip)]
    pub allows_drain: bool,
    /// Whether the user has allowed this experiment to take further workers away, or several nodes at once.
    #[serde(skip)]
    pub allows_full_failover: bool,
    /// Whether the user has allowed this experiment to disrupt a majority of etcd or all API servers.
    #[serde(skip)]
    pub allows_api_outage: bool,
    /// The risks that the user has accepted. The record has the reason with each risk.
    #[serde(skip)]
    pub accepted_risks: Vec<AcceptedRisk>,
    /// What the experiment omits on this cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
}

impl Plan {
    /// The plan for a cluster with this number of control plane nodes: each `count: majority` becomes a
    /// number.
    pub fn for_control_planes(&self, number: usize) -> Plan {
        let mut plan = self.clone();
        for step in &mut plan.steps {
            if let Step::StaticPod(fault) | Step::ManifestRemoved(ManifestFault(fault)) = step {
                fault.count = Count::Number(fault.count.of(number));
            }
        }
        plan
    }

    /// Whether any step has an effect that matches the predicate.
    pub fn causes(&self, expected: impl Fn(&Effect) -> bool) -> bool {
        self.steps.iter().any(|step| step.has(&expected))
    }

    /// Whether any step sends requests to the API servers in addition to those of the probes.
    pub fn adds_request_load(&self) -> bool {
        self.causes(|effect| *effect == Effect::RequestLoad)
    }

    /// Whether any step gives a sound cluster additional work.
    pub fn needs_spare_cpu(&self) -> bool {
        self.causes(|effect| effect.properties().needs_spare_cpu)
    }

    /// Whether any step is a vendor operation.
    pub fn has_operation(&self) -> bool {
        self.causes(|effect| *effect == Effect::Operation)
    }

    /// Every `apply` in the plan's setup and steps.
    pub fn applies_mut(&mut self) -> impl Iterator<Item = &mut Apply> {
        let setup = self.setup.iter_mut().filter_map(SetupStep::applied_mut);
        setup.chain(self.steps.iter_mut().filter_map(|step| match step {
            Step::Apply(apply) => Some(apply),
            _ => None,
        }))
    }

    /// The plan's `resumes` assertions.
    pub fn resumptions(&self) -> impl Iterator<Item = &Resumes> {
        self.assertions.iter().filter_map(|assertion| match assertion {
            Assertion::Resumes(settings) => Some(settings),
            _ => None,
        })
    }

    /// The plan's `unchanged` assertions.
    pub fn unchanged(&self) -> impl Iterator<Item = &Unchanged> {
        self.assertions.iter().filter_map(|assertion| match assertion {
            Assertion::Unchanged(settings) => Some(settings),
            _ => None,
        })
    }

    /// The settings of the step with this number, if it is a `requests` step.
    pub fn rule(&self, step: u32) -> Option<&RequestsStep> {
        match self.steps.get((step as usize).checked_sub(1)?)? {
            Step::Requests(rule) => Some(rule),
            _ => None,
        }
    }

    /// Frees the setup's manifests after they have been applied. A CRD can be several megabytes, and plans
    /// are cloned often.
    pub fn unload_setup(&mut self) {
        for step in &mut self.setup {
            if let Some(apply) = step.applied_mut() {
                apply.loaded = None;
                apply.previewed.clear();
            }
        }
    }

    /// Whether the verdict depends on `milestone`. In a game day, this includes milestones without a budget.
    pub fn depends_on(&self, milestone: &Milestone) -> bool {
        milestone.decides() || self.gameday.is_some()
    }

    /// Whether `observation` belongs to a declared stream that is expected to fail until a step creates its
    /// target.
    pub fn fails_at_first(&self, observation: &Observation) -> bool {
        let Observation::Declared { name, .. } = observation else { return false };
        self.declared.get(name).is_some_and(|stream| stream.fails_at_first)
    }

    /// The number of earlier attempts that exceeded the limits in the baseline file.
    pub fn unconfirmed_regressions(&self) -> usize {
        self.regression.as_ref().map_or(0, |check| check.unconfirmed_regressions.len())
    }

    /// How a step permanently changes the cluster, if any step does.
    pub fn rebuilds(&self) -> Option<Rebuild> {
        self.steps.iter().filter_map(|step| step.fault().rebuilds()).max()
    }

    /// Whether the plan has an `upgrade` step whose target version is not set yet.
    pub fn lacks_release(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Upgrade(Upgrade { to: None, .. })))
    }
}

/// The settings for the first pass of a `recoup check` trial. A first pass does not probe the cluster, and
/// skips the health checks before and after the experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FirstPass {
    /// Whether recoup may speed up the restart of a killed client, by releasing its Lease and by replacing
    /// its pod to avoid the kubelet's back-off.
    pub shortcuts: bool,
    /// An action without `expect` is complete when no object has changed for this long.
    pub quiet: Span,
    /// Whether the expected objects must persist for a few seconds, to rule out a transient state.
    #[serde(default)]
    pub lingers: bool,
    /// After a failed write or late events, wait for a further reconciliation, which could create a duplicate.
    #[serde(default)]
    pub awaits_requeue: bool,
}

/// The parts of a plan that come from a file of `kind: Application`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct App {
    /// The application's name.
    pub name: String,
    /// The number of leading setup steps that all experiments of a session share.
    pub setup: usize,
    /// The names of the application's streams.
    pub streams: Vec<String>,
    /// The indices of the application's assertions in the plan.
    pub assertions: Range<usize>,
}

impl App {
    /// Whether a stream name or pattern refers to the application's streams.
    pub fn declares(&self, streams: &str) -> bool {
        self.streams.iter().any(|name| streams.split('/').next() == Some(name))
    }
}
