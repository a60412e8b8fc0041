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

/// The default number of attempts for an inconclusive experiment.
pub const TRIES: u32 = 2;

/// Builds the command that starts the reaper for a run's directory.
pub type ReaperCommand = Arc<dyn Fn(&Path) -> Command + Send + Sync>;

/// The role of a session in a check or a search. The sessions run in parallel, each on its own cluster, and
/// produce one combined result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerRole {
    /// The first worker, which records to the run's directory.
    First,
    /// An additional worker, which records to a subdirectory of the run's directory.
    Additional {
        /// The run's directory.
        run: PathBuf,
    },
}

/// The settings of a run.
#[derive(Clone, Default)]
pub struct Settings {
    /// The parent directory of all runs. The run creates the subdirectory `<started>-<seed>`.
    pub runs: PathBuf,
    /// This session's role, if the run uses several clusters in parallel.
    pub job: Option<WorkerRole>,
    /// Whether this is `recoup check`, whose time limits allow for the CPU use of its other workers.
    pub is_check: bool,
    /// The seed of all random choices.
    pub seed: u64,
    /// The cluster's name; by default [`Profile::cluster_name`].
    pub name: Option<String>,
    /// A kind configuration that replaces the profile of every experiment.
    pub kind_config: Option<PathBuf>,
    /// recoup adds the nodes that these experiments need to a user's kind configuration.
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
    /// If an experiment does not pass, leave its setup in place and skip the later ones.
    pub keep_failed: bool,
    /// The maximum number of attempts if recoup or its host makes an experiment inconclusive; at least one.
    pub tries: u32,
    /// How to start the run's reaper, if any (see [`crate::reaper`]). Simulated runs never have one, because
    /// their clusters end with the process.
    pub reaper: Option<ReaperCommand>,
    /// Keeps an application installed from one session to the next. The caller must heal the cluster after
    /// the last session.
    pub shared: Option<SharedSetup>,
    /// Cancelled on Ctrl-C: the current experiment is aborted, and its faults are undone.
    pub cancel: CancellationToken,
}

/// Returns the profile name for the kind configuration at this path.
pub fn profile_of_file(kind_config: &Path) -> String {
    suite::beside("", &kind_config.to_string_lossy())
}

/// Identifies one of a session's clusters, also before the cluster exists.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClusterKey {
    /// The cluster of the effective profile with this name.
    Profile(String),
    /// The cluster or the kubeconfig context that the user named.
    Existing(String),
}

impl Settings {
    /// Describes the cluster that the experiments of a profile need.
    pub fn cluster_request(&self, profile: &str) -> Result<ClusterRequest, ClusterError> {
        Ok(self.request(self.load_profile(profile)?))
    }

    /// Loads the effective profile for the profile name in a suite, and adds the nodes for `nodes_for`.
    pub fn load_profile(&self, named: &str) -> Result<Profile, ProfileError> {
        let profile = Profile::load(&self.profile(named))?;
        let plans =
            self.nodes_for.iter().filter(|plan| !self.adopt && self.profile(&plan.profile) == profile.name);
        Ok(with_needed_nodes(&profile, plans))
    }

    /// Returns the effective profile name: `kind_config` if it is set, and otherwise `named`.
    pub(super) fn profile(&self, named: &str) -> String {
        self.kind_config.as_deref().map_or_else(|| named.to_owned(), profile_of_file)
    }

    /// Identifies the cluster that a session uses for a profile. All profiles share an existing cluster.
    pub(super) fn cluster_key(&self, profile: &str) -> ClusterKey {
        match &self.name {
            Some(name) if self.adopt => ClusterKey::Existing(name.clone()),
            _ => ClusterKey::Profile(self.profile(profile)),
        }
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
