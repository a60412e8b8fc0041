//! Why a run is refused, or cannot go on.

use std::io;

use recoup_clusters::{ClusterError, ProfileError, manifests::ManifestError};
use recoup_engine::EngineError;
use recoup_model::remedy::quoted;
use recoup_report::ReportError;

/// Why a run is refused, or cannot go on. The caller adds the advice, which names its own options.
#[derive(Debug, thiserror::Error)]
pub enum RunnerError {
    /// Both the cluster of this context and the simulation are asked for.
    #[error(
        "--disrupt breaks the real cluster of {0}, and --cluster sim or RECOUP_CLUSTER=sim asks for the simulation"
    )]
    RealAndSimulated(String),
    /// An experiment names a driver that is not allowed.
    #[error(
        "{id} would run the program {} on this machine, which the command line does not allow",
        quoted(path)
    )]
    Driver {
        /// The experiment.
        id: String,
        /// The driver.
        path: String,
    },
    /// A kind configuration reaches into this machine, as described, and that is not allowed.
    #[error("{0}; the command line does not allow that")]
    HostAccess(String),
    /// Experiments need different clusters under one name.
    #[error("{named_by} names one cluster, and these experiments need two: {profiles}")]
    TwoClusters {
        /// The option or the field that gives the name.
        named_by: String,
        /// The experiments, each with its profile.
        profiles: String,
    },
    /// An experiment does not go with its cluster or with the application.
    #[error("{0}")]
    Unfit(String),
    /// The driver does not list its operations.
    #[error("{0}")]
    Operations(ClusterError),
    /// A manifest cannot be read or rendered.
    #[error("{0}")]
    Manifest(#[from] ManifestError),
    /// A profile is invalid.
    #[error("{0}")]
    Profile(#[from] ProfileError),
    /// There is no node image for the release.
    #[error("the release to upgrade to: {0}")]
    Release(#[source] ClusterError),
    /// No provider can supply the cluster.
    #[error("{0}")]
    NoCluster(#[source] ClusterError),
    /// The run has ended early, or faults are left.
    #[error("{0}")]
    Engine(#[from] EngineError),
    /// The reports cannot be written.
    #[error("{0}")]
    Report(#[from] ReportError),
    /// The operating system refuses what is named.
    #[error("{0}: {1}")]
    System(String, #[source] io::Error),
    /// The operating system gives no threads.
    #[error("{0}")]
    Runtime(#[from] io::Error),
}
