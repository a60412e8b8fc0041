//! The error type that all providers share.

use std::time::Duration;

use recoup_model::{
    cluster::observation::Failure,
    humanize,
    remedy::{Remedy, RunOn},
};

/// The reason why a cluster could not be created, reached or changed. It never counts as a failed experiment.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ClusterError {
    #[error("`{command}` failed ({status}): {output}")]
    Command { command: String, status: String, output: String },
    #[error("docker: {doing}: {source}")]
    Docker { doing: String, source: Box<dyn std::error::Error + Send + Sync> },
    /// The kubeconfig cannot be used.
    #[error("{why}")]
    Kubeconfig {
        /// Where the kubeconfig is, why it cannot be used, and how to fix it.
        why: String,
        /// The underlying error, if any.
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    },
    /// An action through the Kubernetes API failed.
    #[error("{doing}: {}", failure.text())]
    Api { doing: String, failure: Failure },
    #[error("kubernetes: {doing}: {source}")]
    Kubernetes { doing: String, source: Box<dyn std::error::Error + Send + Sync> },
    #[error(
        "cluster {name:?} already exists, and recoup did not create it: choose another name (`{}`), or \
         adopt it (`{}`)",
        Remedy::Run(RunOn::Named("NAME".to_owned())),
        Remedy::Run(RunOn::Adopted(name.to_owned()))
    )]
    Foreign { name: String },
    #[error("cluster {cluster:?} is in use by {by}")]
    InUse {
        cluster: String,
        /// Describes the lock holder: its role, start time, process and host.
        by: String,
        /// The holder is not a run, and will release the lock soon. For example, it undoes a killed run's
        /// faults.
        briefly: bool,
    },
    #[error("cluster {name:?} exists, but {what}: {remedy}")]
    Unusable { name: String, what: String, remedy: String },
    /// The cluster reports a permanent problem that prevents the setup of any experiment.
    #[error("{what}: {why}")]
    Blocked { what: String, why: String },
    #[error("{name:?} is not a valid name for a kind cluster: {why}")]
    Name { name: String, why: String },
    #[error("{missing}: {remedy}")]
    Missing { missing: String, remedy: String },
    #[error(
        "no real cluster is available, and in CI `auto` does not fall back to a simulated cluster (set \
         RECOUP_CLUSTER=sim to use one): {source}"
    )]
    NotSimulated { source: Box<ClusterError> },
    /// A stream that the user has declared does not work even without a fault.
    #[error("the stream {name} does not work: {why}")]
    Stream { name: String, why: String },
    /// The nodes cannot run recoup's binary without an image from a registry.
    #[error("recoup cannot deliver its binary through the API, because {why}: {remedy}")]
    Undeliverable { why: String, remedy: String },
    /// A driver file or its fence agent does not work.
    #[error("{0}")]
    Fence(#[from] crate::driver::FenceError),
    /// The driver reports that a node is off, but the node still works.
    #[error(
        "{node} {sign} after the driver had powered it off, so the driver has switched another host: recoup powers \
         that host on again and stops; correct the host of {node} in {driver}"
    )]
    WrongHost { node: String, sign: &'static str, driver: String },
    /// An undo was written for another cluster than the one that has its name now.
    #[error(
        "it belongs to another cluster with the context name {cluster:?}{}: run `{} --kubeconfig FILE` with that cluster's kubeconfig",
        server.as_ref().map(|server| format!(" ({server})")).unwrap_or_default(),
        Remedy::HealContext(cluster.to_owned())
    )]
    OtherCluster { cluster: String, server: Option<String> },
    #[error("there is no cluster {0:?}")]
    NoSuchCluster(String),
    /// An earlier experiment left changes on the cluster's nodes, which would invalidate new measurements.
    #[error("cluster {cluster:?} still has effects of an earlier experiment: {what}; {remedy}")]
    LeftBehind { cluster: String, what: String, remedy: String },
    #[error("there is no node {0:?} in this cluster")]
    NoSuchNode(String),
    /// A local file could not be read or written.
    #[error("{path}: {source}")]
    File { path: String, source: std::io::Error },
    #[error("waited {} for {what}: {last}", humanize::duration(*waited))]
    TimedOut { waited: Duration, what: String, last: String },
}

impl ClusterError {
    /// Adds text to the end of the message.
    pub(crate) fn with_notes(mut self, notes: &str) -> ClusterError {
        match &mut self {
            ClusterError::Command { output: text, .. }
            | ClusterError::Blocked { why: text, .. }
            | ClusterError::TimedOut { last: text, .. }
            | ClusterError::Missing { remedy: text, .. } => text.push_str(notes),
            ClusterError::Docker { source, .. } | ClusterError::Kubernetes { source, .. } => {
                *source = format!("{source}{notes}").into();
            }
            ClusterError::File { source, .. } => {
                *source = std::io::Error::new(source.kind(), format!("{source}{notes}"));
            }
            _ => {}
        }
        self
    }
}

/// For `map_err`: turns the failure of a preparation step, which is not a probe sample, into an error.
pub(crate) fn while_doing(doing: impl Into<String>) -> impl FnOnce(Failure) -> ClusterError {
    let doing = doing.into();
    move |failure| ClusterError::Kubernetes { doing, source: Box::new(failure) }
}
