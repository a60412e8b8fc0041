//! The error of a cleanup that left something behind in the cluster.

use recoup_model::cluster::observation::Failure;

/// A change that recoup's probes made to the cluster, and that recoup could not revert.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum CleanupError {
    #[error("could not delete recoup's keys from etcd: {0}")]
    EtcdKeys(#[source] Failure),
    #[error("could not delete the ConfigMaps with the label {label}: {source}")]
    ConfigMaps { label: &'static str, source: Failure },
    #[error("could not restore {field} of {object} to {original}: {source}")]
    Field { object: String, field: String, original: String, source: Failure },
}
