//! Checks that the undos of an undo log belong to the cluster that has their cluster's name now.

use recoup_clusters::{ClusterError, ClusterIdentity, Provider};

use super::undo_log::UndoLog;
use crate::{record::reader::read_run, sync::blocking};

/// Returns the reason if the name now leads to another cluster. A cluster that cannot be reached at all is left to the
/// undos, which then fail.
pub(crate) async fn other_cluster(
    undo_log: &UndoLog,
    provider: &dyn Provider,
    cluster: &str,
) -> Option<ClusterError> {
    let then: ClusterIdentity = match undo_log.identity(provider.kind(), cluster) {
        Some(identity) => identity,
        None if provider.kind().needs_context() => from_record(undo_log, cluster).await?,
        None => return None,
    };
    let now: ClusterIdentity = provider.identity(cluster).await.ok()??;
    (!then.is_same_as(&now))
        .then(|| ClusterError::OtherCluster { cluster: cluster.to_owned(), server: then.server })
}

/// Undo logs up to format 6 have no identity, but the run's record has the cluster's UID.
async fn from_record(undo_log: &UndoLog, cluster: &str) -> Option<ClusterIdentity> {
    let dir = undo_log.dir().to_owned();
    let clusters = blocking(move || read_run(&dir, false)).await.ok()?.recorded.clusters;
    let recorded =
        clusters.into_iter().rfind(|found| found.cluster == cluster && !found.instance.is_empty())?;
    Some(ClusterIdentity { uid: Some(recorded.instance), server: None })
}
