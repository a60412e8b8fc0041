//! The errors of the runner.

use std::io;

use recoup_clusters::{ClusterError, ProfileError, manifests::ManifestError};
use recoup_engine::EngineError;
use recoup_model::remedy::quoted;
use recoup_report::ReportError;

/// Why a run was rejected or cannot continue. The caller adds advice that refers to its own options.
#[derive(Debug, thiserror::Error)]
pub enum RunnerError {
    /// The options select both this kubeconfig context and the simulation.
    #[error(
        "--disrupt selects the real cluster of {0}, but --cluster sim or RECOUP_CLUSTER=sim selects the \
         simulation"
    )]
    RealAndSimulated(String),
    /// An experiment names a driver that is not allowed.
    #[error(
        "{id} would run the executable {} on this host, which the command line does not allow",
        quoted(path)
    )]
    Driver {
        /// The ID of the experiment.
        id: String,
        /// The path of the driver.
        path: String,
    },
    /// A kind configuration accesses this host without permission. The text describes the access.
    #[error("{0}; the command line does not allow that")]
    HostAccess(String),
    /// Experiments need different clusters under one name.
    #[error("{named_by} selects one cluster, but these experiments need two: {profiles}")]
    TwoClusters {
        /// The option or field that sets the cluster's name.
        named_by: String,
        /// The experiments, each with its profile.
        profiles: String,
    },
    /// An experiment is incompatible with its cluster or with the application.
    #[error("{0}")]
    Incompatible(String),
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
    #[error("cannot find the release to upgrade to: {0}")]
    Release(#[source] ClusterError),
    /// No provider can supply the cluster.
    #[error("{0}")]
    NoCluster(#[source] ClusterError),
    /// The run stopped early, or some faults could not be undone.
    #[error("{0}")]
    Engine(#[from] EngineError),
    /// The reports cannot be written.
    #[error("{0}")]
    Report(#[from] ReportError),
    /// A system call failed. The text describes its purpose.
    #[error("{0}: {1}")]
    System(String, #[source] io::Error),
    /// The Tokio runtime could not be created.
    #[error("{0}")]
    Runtime(#[from] io::Error),
}
