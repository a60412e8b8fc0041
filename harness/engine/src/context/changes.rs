//! Makes changes to a cluster, and undoes them.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Cluster, ClusterError, ClusterLock};
use recoup_model::{
    action::ActionReport,
    actions::{Action, ActionOutput, ApiAction},
    faults::Step,
    record::event::Event,
};
use tokio::sync::{Mutex, MutexGuard};

use super::overlap::{Overlaps, is_covered};
use crate::{
    error::ExperimentError,
    perform::{SHORT_RETRY_TIMEOUT, UNDO_RETRY_TIMEOUT, perform, request_with_retries},
    record::recorder::Recorder,
    undo::{
        in_flight::{ANSWER_LIMIT, InFlight, answer_limit},
        order::in_order,
        undo_log::{DISK_LIMIT, Entry, SETUP, Scope, UndoLog},
    },
};

/// Where an undo is stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UndoStorage {
    /// In the undo log, and on the cluster in case the undo log is lost.
    LogAndCluster,
    /// Only in the undo log, so that the cluster's users cannot see it.
    LogOnly,
}

/// The changes that an experiment makes to its cluster, and their undos. Clones share the state.
#[derive(Clone)]
pub struct Changes {
    cluster: Arc<dyn Cluster>,
    cluster_lock: Option<Arc<dyn ClusterLock>>,
    recorder: Recorder,
    undo_log: UndoLog,
    in_flight: InFlight,
    overlaps: Overlaps,
    flag_deadlines: Arc<Mutex<()>>,
}

impl Changes {
    /// Creates the state for an experiment with these `steps`. The other arguments belong to the session.
    pub fn new(
        cluster: Arc<dyn Cluster>,
        cluster_lock: Option<Arc<dyn ClusterLock>>,
        recorder: Recorder,
        undo_log: UndoLog,
        in_flight: InFlight,
        steps: &[Step],
    ) -> Changes {
        let overlaps = Overlaps::of(steps);
        Changes {
            cluster,
            cluster_lock,
            recorder,
            undo_log,
            in_flight,
            overlaps,
            flag_deadlines: Arc::default(),
        }
    }

    /// The same changes, with another destination for their events.
    pub(super) fn with_recorder(&self, recorder: Recorder) -> Changes {
        Changes { recorder, ..self.clone() }
    }

    /// The session's undo log.
    pub fn undo_log(&self) -> &UndoLog {
        &self.undo_log
    }

    /// The session's actions that have not completed yet.
    pub fn in_flight(&self) -> &InFlight {
        &self.in_flight
    }

    /// Renews the cluster's lock, if it has one. Fails if another run has taken the lock.
    pub async fn renew_lock(&self) -> Result<(), ClusterError> {
        match &self.cluster_lock {
            Some(lock) => lock.renew().await,
            None => Ok(()),
        }
    }

    /// Hold this guard while extending the nodes' deadlines for changed flags, and while restoring the flags.
    /// A deadline that is set after its undo would never be cleared.
    pub async fn lock_flag_deadlines(&self) -> MutexGuard<'_, ()> {
        self.flag_deadlines.lock().await
    }

    /// Runs an action that belongs to the setup, without recording it. See [`InFlight::act`].
    pub fn apply_setup(
        &self,
        node: &str,
        action: impl Into<Action>,
    ) -> impl Future<Output = Result<ActionOutput, ClusterError>> {
        self.in_flight.act(&self.cluster, SETUP, node, action)
    }

    /// Runs an action that is part of a fault. Records the action even if the caller stops waiting.
    #[tracing::instrument(skip_all, fields(node = node, action = action.name()))]
    pub async fn inject(&self, step: u32, node: &str, action: Action) -> Result<ActionReport, ClusterError> {
        let Changes { cluster, recorder, in_flight, .. } = self.clone();
        let to = node.to_owned();
        let limit = answer_limit(&action);
        let experiment = recorder.experiment_number();
        let injecting = self.in_flight.change(node, step, limit, async move {
            let began = recorder.clock().now();
            let response = perform(&cluster, &to, &action).await;
            in_flight.note_response(&to, step, &response);
            let report = response?.report;
            let ended = recorder.clock().now();
            let recorded = Box::new(report.clone());
            if step != SETUP {
                let action = action.redacted();
                recorder.record_in(
                    experiment,
                    Event::Injected { step, node: to, action, began, ended, report: recorded },
                );
            }
            Ok(report)
        });
        injecting.await
    }

    /// Stores an undo. See [`super::Context::register_undo`].
    pub(super) async fn register_undo(
        &self,
        step: u32,
        node: &str,
        undo: Action,
        after: Duration,
        storage: UndoStorage,
    ) -> Result<Entry, ExperimentError> {
        let Changes { cluster, undo_log, in_flight, .. } = self.clone();
        let to = node.to_owned();
        // Tracked as an in-flight change, so that a delayed request cannot set the deadline after it was
        // cleared.
        let arming = self.in_flight.change(node, step, DISK_LIMIT + ANSWER_LIMIT, async move {
            let provider = cluster.fingerprint().provider;
            let name = cluster.fingerprint().cluster.clone();
            let on = to.clone();
            let register_undo =
                move |undo_log: &UndoLog| undo_log.register_undo(provider, &name, &on, step, undo);
            let entry = undo_log.write_within_limit(register_undo).await?;
            if let Some(note) = entry.note(after).filter(|_| storage == UndoStorage::LogAndCluster) {
                let response = match &note {
                    Action::Api(note) => request_with_retries(&*cluster, note, SHORT_RETRY_TIMEOUT)
                        .await
                        .map(ActionOutput::from),
                    Action::Node(_) | Action::Driver(_) => perform(&cluster, &to, &note).await,
                };
                in_flight.note_response(&to, step, &response);
                let report = response.map_err(ExperimentError::UndoNotStored)?.report;
                tracing::debug!(node = to, how = ?report.how, "{}", note.name());
            }
            Ok(entry)
        });
        arming.await
    }

    /// Removes the UID precondition from an undo if a step deletes and recreates its object.
    pub fn outliving_deletion(&self, mut undo: Action) -> Action {
        if let Action::Api(ApiAction::Restore { object, uid, .. }) = &mut undo
            && self.overlaps.is_recreated(object)
        {
            *uid = None;
        }
        undo
    }

    /// Runs an undo without recording it. Returns false if nothing was left to undo.
    pub fn undo_unrecorded(&self, entry: &Entry) -> impl Future<Output = Result<bool, ClusterError>> {
        self.in_flight.undo(&self.cluster, &self.undo_log, entry, None)
    }

    /// Runs an undo and records it. Returns false if nothing was left to undo. See [`InFlight::undo`].
    #[tracing::instrument(skip_all, fields(node = entry.node, action = entry.undo.name()))]
    async fn undo(&self, entry: &Entry) -> Result<bool, ClusterError> {
        let is_recorded = self.overlaps.deferred().await.contains(&entry.id);
        self.in_flight
            .undo(&self.cluster, &self.undo_log, entry, (!is_recorded).then_some(&self.recorder))
            .await
    }

    /// Runs an undo that is due, and then the undos that were waiting for it. Returns false if the fault had
    /// already ended by itself.
    pub async fn end_fault(&self, entry: &Entry) -> Result<bool, ClusterError> {
        let Changes { cluster, recorder, undo_log, overlaps, .. } = self;
        let Action::Api(action) = &entry.undo else { return self.undo(entry).await };
        let mut lasted = true;
        if is_covered(entry, &undo_log.pending()) {
            let began = recorder.clock().now();
            request_with_retries(&**cluster, action, UNDO_RETRY_TIMEOUT).await?;
            let step = entry.step;
            let node = entry.node.clone();
            let action = entry.undo.redacted();
            recorder.record(Event::Undone { step, node, action, began, ended: recorder.clock().now() });
            overlaps.deferred().await.insert(entry.id);
        } else {
            lasted = self.undo(entry).await?;
        }
        let deferred = overlaps.deferred().await;
        for waiting in undo_log.pending() {
            if deferred.contains(&waiting.id) && !is_covered(&waiting, &undo_log.pending()) {
                self.undo_unrecorded(&waiting).await?;
            }
        }
        Ok(lasted)
    }

    /// Runs all pending undos of the steps: nodes in parallel, and the latest undo first on each node.
    /// Returns a message for each undo that failed. Failed undos stay in the undo log.
    pub async fn undo_all(&self) -> Vec<String> {
        // Wait first: an undo that is still being registered is not in the undo log yet.
        self.in_flight.settle().await;
        let undo =
            |entry, is_api_down| async move { if is_api_down { Ok(false) } else { self.undo(&entry).await } };
        let undone = in_order(self.undo_log.pending_in(..=Scope::Step), undo).await.into_iter();
        let problem =
            |entry: Entry, error| format!("the undo failed ({}): {error}", entry.undo.name_on(&entry.node));
        undone.filter_map(|(entry, outcome)| Some(problem(entry, outcome.err()?))).collect()
    }
}
