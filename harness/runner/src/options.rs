//! The options of a run, from the command line or from a test's environment variables.

use std::{
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

use recoup_clusters::select::ClusterOption;
use recoup_engine::Settings;
use recoup_model::{
    cluster::accepted_risks::AcceptedRisk, plan::Plan, state::known_issues::KnownIssue,
    suite::ApplicationFile,
};

use crate::{consent::Consent, error::RunnerError, providers::Existing};

/// Where and how experiments run.
#[derive(Clone, Default)]
pub struct Options {
    /// The engine's settings, such as the runs directory, the cluster's name and version, and retries.
    pub settings: Settings,
    /// The provider, unless `existing` names a context.
    pub cluster: ClusterOption,
    /// An existing cluster, selected by its kubeconfig context.
    pub existing: Existing,
    /// What untrusted files may do on this host.
    pub consent: Consent,
    /// A built-in profile that overrides the profile of every experiment.
    pub profile: Option<String>,
    /// The Kubernetes version or node image that upgrade experiments upgrade to.
    pub upgrade_to: Option<String>,
    /// Manifests to apply before every experiment's setup.
    pub setup: Vec<PathBuf>,
    /// The application to test in every experiment.
    pub app: Option<ApplicationFile>,
    /// Add the nodes that the experiments need to the user's kind configuration.
    pub add_nodes: bool,
    /// Every violation of a rule fails its experiment, even a known issue.
    pub strict: bool,
    /// The user's known issues, in addition to the built-in ones.
    pub known_issues: Vec<KnownIssue>,
    /// The risks whose outages do not fail an experiment.
    pub accepted_risks: Vec<AcceptedRisk>,
    /// The number of repetitions of each experiment in [`Options::schedule`]; one by default.
    pub repeat: Option<u32>,
    /// [`Run::all`](crate::Run::all) stops after the first experiment that does not pass.
    pub fail_fast: bool,
}

impl Options {
    /// The settings for runs of these plans.
    pub fn settings_for(&self, plans: &[Plan]) -> Settings {
        Settings { nodes_for: if self.add_nodes { plans } else { &[] }.into(), ..self.settings.clone() }
    }

    /// Rejects options that select both a real cluster and the simulation.
    pub fn check(&self) -> Result<(), RunnerError> {
        match self.existing.context() {
            Some(context) if self.cluster == ClusterOption::Sim => {
                Err(RunnerError::RealAndSimulated(context.to_owned()))
            }
            _ => Ok(()),
        }
    }
}

/// Generates a seed for a run without `--seed`. The seed is short, so that it is easy to retype.
pub fn new_seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::from(now.subsec_micros()) ^ (now.as_secs() % 1_000_000)
}
