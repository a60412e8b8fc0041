//! What a command line or the variables of a test ask for.

use std::{
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

use recoup_clusters::select::ClusterOption;
use recoup_engine::Settings;
use recoup_model::{plan::Plan, state::known_issues::KnownIssue, suite::ApplicationFile};

use crate::{consent::Consent, error::RunnerError, providers::Existing};

/// Where and how experiments run.
#[derive(Clone, Default)]
pub struct Options {
    /// The directory, the cluster's name and version, the tries and the reaper.
    pub settings: Settings,
    /// The provider, unless `existing` names a context.
    pub cluster: ClusterOption,
    /// A cluster that is known by its kubeconfig.
    pub existing: Existing,
    /// What files from others may do.
    pub consent: Consent,
    /// A built-in profile that replaces that of every experiment.
    pub profile: Option<String>,
    /// The release for upgrades.
    pub upgrade_to: Option<String>,
    /// Manifests that come first in every set-up.
    pub setup: Vec<PathBuf>,
    /// The application that is put under every experiment.
    pub app: Option<ApplicationFile>,
    /// A user's kind configuration gets the nodes that the experiments need.
    pub add_nodes: bool,
    /// Every violation of a rule fails its experiment, even a known issue.
    pub strict: bool,
    /// The user's known issues, in addition to the built-in ones.
    pub known_issues: Vec<KnownIssue>,
    /// The number of trials of each experiment in [`Options::schedule`]; one by default.
    pub repeat: Option<u32>,
    /// [`Run::all`](crate::Run::all) stops after the first experiment that does not pass.
    pub fail_fast: bool,
}

impl Options {
    /// The settings for runs of these plans.
    pub fn settings_for(&self, plans: &[Plan]) -> Settings {
        Settings { nodes_for: if self.add_nodes { plans } else { &[] }.into(), ..self.settings.clone() }
    }

    /// Refuses to disturb a real cluster if the simulation is asked for.
    pub fn check(&self) -> Result<(), RunnerError> {
        match self.existing.context() {
            Some(context) if self.cluster == ClusterOption::Sim => {
                Err(RunnerError::RealAndSimulated(context.to_owned()))
            }
            _ => Ok(()),
        }
    }
}

/// A seed for a run that is given none. It is short, so that it is easy to type again.
pub fn new_seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::from(now.subsec_micros()) ^ (now.as_secs() % 1_000_000)
}
