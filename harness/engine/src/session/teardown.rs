//! Finishes a run: deletes or keeps its clusters, and stops its reaper.

use std::{collections::BTreeMap, future::Future, sync::Arc, time::Duration};

use recoup_clusters::{Cluster, ClusterError, ClusterLock, Discarded, Progress, Provider};
use recoup_model::{remedy::Remedy, time::Span};
use tokio::time::timeout;

use crate::{
    error::EngineError,
    undo::{reaper::Reaper, undo_log::UndoLog},
};

/// The longest time without a progress line.
const SILENCE: Duration = Duration::from_secs(15);

/// The locks that a run holds until its end, by cluster.
pub(crate) type Locks = BTreeMap<String, Arc<dyn ClusterLock>>;

/// The cleanup after [`crate::Session::finish`]. The reaper keeps watching until [`Teardown::tear_down`]
/// succeeds.
pub struct Teardown {
    pub(crate) undo_log: UndoLog,
    pub(crate) provider: Arc<dyn Provider>,
    pub(crate) reaper: Option<Reaper>,
    /// Held until the end, so that nobody uses a cluster that is about to be deleted.
    pub(crate) locks: Locks,
    /// All clusters that the run has used.
    pub(crate) clusters: Vec<Arc<dyn Cluster>>,
    pub(crate) keeps_objects: bool,
    /// The experiment whose setup stays in place, and the command that removes it.
    pub(crate) retained_setup: Option<(String, Remedy)>,
}

impl Teardown {
    /// Leaves recoup's own objects in the clusters, for a run that follows soon.
    #[must_use]
    pub fn keeping_objects(self) -> Teardown {
        Teardown { keeps_objects: true, ..self }
    }

    /// Removes the run's objects from clusters that recoup did not create, deletes the run's own clusters if
    /// they are incomplete or marked for deletion, and stops the reaper. Returns what happened to each
    /// cluster that the run created, by name.
    ///
    /// If undos are pending, or once `cancelled` completes, the remaining work is left to the reaper.
    ///
    /// # Errors
    /// If a cluster cannot be deleted; [`EngineError::Interrupted`] if the teardown was cancelled.
    pub async fn tear_down(
        self,
        progress: Progress<'_>,
        cancelled: impl Future<Output = ()> + Send,
    ) -> Result<Vec<(String, Discarded)>, EngineError> {
        if let Some((id, heal)) = &self.retained_setup {
            progress(format!(
                "the setup of {id} stays in place until the next run; to remove it, run: {heal}"
            ));
        }
        if !self.undo_log.pending().is_empty() {
            return Ok(Vec::new());
        }
        let mut cancelled = std::pin::pin!(cancelled);
        let withdrawing = async {
            if self.keeps_objects {
                return;
            }
            for cluster in &self.clusters {
                let name = &cluster.fingerprint().cluster;
                // If another run has taken over the cluster, that run uses objects with the same names.
                if let Some(lock) = self.locks.get(name)
                    && let Err(error @ (ClusterError::InUse { .. } | ClusterError::Missing { .. })) =
                        lock.renew().await
                {
                    progress(format!("cluster {name}: recoup did not remove its objects: {error}"));
                    continue;
                }
                for left in cluster.remove_own_objects().await {
                    progress(format!("cluster {name}: {left}"));
                }
            }
            for (name, lock) in &self.locks {
                if !self.clusters.iter().any(|cluster| cluster.fingerprint().cluster == *name) {
                    lock.clean_up().await;
                }
            }
        };
        tokio::select! {
            biased;
            () = with_reminders(withdrawing, "removing recoup's objects", progress) => {}
            () = &mut cancelled => {
                progress("objects of this run may be left in clusters that recoup did not create".to_owned());
                return Err(EngineError::Interrupted);
            }
        }
        let mut settled = Vec::new();
        for made in self.undo_log.clusters() {
            let name = made.cluster;
            let discarding = async {
                if made.is_complete && !made.delete {
                    return Ok(Discarded::Complete);
                }
                self.provider.discard(&name, &made.token, made.delete, progress).await
            };
            let discarded = tokio::select! {
                biased;
                discarded = with_reminders(discarding, "deleting the cluster", progress) => discarded?,
                () = &mut cancelled => {
                    let down = Remedy::cluster_down(&name);
                    let who = if self.reaper.is_some() { "wait for the reaper, or" } else { "to delete it," };
                    progress(format!("cluster {name} is not deleted yet; {who} run: {down}"));
                    return Err(EngineError::Interrupted);
                }
            };
            settled.push((name.clone(), discarded));
            self.undo_log.write_within_limit(move |undo_log| undo_log.settled(&name)).await?;
        }
        if let Some(Err(error)) = self.reaper.map(Reaper::dismiss) {
            tracing::warn!(%error, "the reaper exited before the run finished");
        }
        drop(self.locks);
        Ok(settled)
    }
}

/// Shows that recoup is still `doing` the work. For example, the pods of a node that is off delay the deletion of
/// their namespace.
async fn with_reminders<T>(work: impl Future<Output = T>, doing: &str, progress: Progress<'_>) -> T {
    let mut work = std::pin::pin!(work);
    let mut waited: Duration = Duration::ZERO;
    loop {
        if let Ok(done) = timeout(SILENCE, &mut work).await {
            return done;
        }
        waited += SILENCE;
        progress(format!("... {doing} ({})", Span(waited)));
    }
}
