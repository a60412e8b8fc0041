//! The settings of a run.

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use recoup_clusters::{ClusterError, ClusterRequest, Profile, ProfileError};
use recoup_model::{plan::Plan, suite};
use tokio_util::sync::CancellationToken;

use crate::{experiment::requirements::with_needed_nodes, setup::shared::SharedSetup};

/// The default number of tries for an inconclusive experiment.
pub const TRIES: u32 = 2;

/// Builds the command that starts the reaper for a run's directory.
pub type ReaperCommand = Arc<dyn Fn(&Path) -> Command + Send + Sync>;

/// One of the sessions of a check or a search. They run at once, each on a cluster of its own, and have one result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Job {
    /// Its directory is that of the run.
    First,
    /// Its directory is within that of the first.
    Further {
        /// The directory of the first.
        run: PathBuf,
    },
}

/// The settings of a run.
#[derive(Clone, Default)]
pub struct Settings {
    /// The directory of all runs. The run creates its own in it: `<started>-<seed>`.
    pub runs: PathBuf,
    /// Its part, if the run uses several clusters at once.
    pub job: Option<Job>,
    /// Whether this is `recoup check`, whose time limits allow for the CPU use of its other jobs.
    pub is_check: bool,
    /// The seed of all random choices.
    pub seed: u64,
    /// The cluster's name; by default [`Profile::cluster_name`].
    pub name: Option<String>,
    /// A kind configuration that replaces the profile of every experiment.
    pub kind_config: Option<PathBuf>,
    /// A user's kind configuration gets the nodes that these experiments need.
    pub nodes_for: Arc<[Plan]>,
    /// See [`ClusterRequest::field_manager`].
    pub field_manager: Option<&'static str>,
    /// The node image.
    pub image: Option<String>,
    /// The Kubernetes version.
    pub version: Option<String>,
    /// Use a cluster that recoup did not create.
    pub adopt: bool,
    /// The IngressClass whose controller is tested.
    pub ingress_class: Option<String>,
    /// Delete the clusters that this run creates when it ends.
    pub delete: bool,
    /// If an experiment does not pass, leave its set-up in place and skip the later ones.
    pub keep_failed: bool,
    /// The maximum number of tries if recoup or its machine makes an experiment inconclusive; at least one.
    pub tries: u32,
    /// How to start the run's reaper, if any (see [`crate::reaper`]). Simulated runs never have one, because their
    /// clusters end with the process.
    pub reaper: Option<ReaperCommand>,
    /// Lets an application stay installed from one session to the next. The caller heals the cluster after the last one.
    pub shared: Option<SharedSetup>,
    /// Cancelled on Ctrl-C: the current experiment is aborted, and its faults are undone.
    pub cancel: CancellationToken,
}

/// The profile that stands for the kind configuration at this path.
pub fn profile_of_file(kind_config: &Path) -> String {
    suite::beside("", &kind_config.to_string_lossy())
}

impl Settings {
    /// The cluster for the experiments of a profile.
    pub fn wanted(&self, profile: &str) -> Result<ClusterRequest, ClusterError> {
        Ok(self.request(self.load_profile(profile)?))
    }

    /// Loads the profile that is used where a suite names this one, with its added nodes.
    pub fn load_profile(&self, named: &str) -> Result<Profile, ProfileError> {
        let profile = Profile::load(&self.profile(named))?;
        let plans =
            self.nodes_for.iter().filter(|plan| !self.adopt && self.profile(&plan.profile) == profile.name);
        Ok(with_needed_nodes(&profile, plans))
    }

    /// The profile that is used where a suite names this one.
    pub(super) fn profile(&self, named: &str) -> String {
        self.kind_config.as_deref().map_or_else(|| named.to_owned(), profile_of_file)
    }

    pub(super) fn request(&self, profile: Profile) -> ClusterRequest {
        ClusterRequest {
            image: self.image.clone(),
            version: self.version.clone(),
            adopt: self.adopt,
            ingress_class: self.ingress_class.clone(),
            field_manager: self.field_manager,
            seed: self.seed,
            ..ClusterRequest::of(profile, self.name.clone())
        }
    }
}
