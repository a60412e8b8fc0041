//! Undoes faults at the end of their duration.

use std::time::Duration;

use futures::future::{join, join_all};
use recoup_clusters::ClusterError;
use recoup_model::{
    action::NodeAction,
    actions::Action,
    faults::{Compare, DEADLINE_GRACE, EvidenceCheck},
};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{evidence::PreparedCheck, power};
use crate::{context::StepContext, error::ExperimentError, perform::perform, undo::undo_log::Entry};

/// How long before the end of a fault the last readings begin, so that the undo is on time: a reading is a
/// `docker exec` of 0.1 to 0.3 s.
const LAST_READINGS: Duration = Duration::from_millis(500);
/// The time limit for an undo to take effect.
const OVER_LIMIT: Duration = Duration::from_secs(5);

/// A registered undo. If its owner does not run it, the final cleanup finds it in the undo log.
#[must_use = "a fault with a registered undo must be undone"]
pub struct PendingUndo {
    step: StepContext,
    entry: Entry,
}

impl PendingUndo {
    fn is_of_object(&self) -> bool {
        matches!(self.entry.undo, Action::Api(_))
    }

    /// Runs the undo. If nothing was left to undo, records that the fault ended too early.
    pub async fn undo(self) -> Result<(), ClusterError> {
        let PendingUndo { step, entry } = self;
        let effective = step.context.changes.end_fault(&entry).await?;
        if step.context.faults.manual_repair().is_some() {
            return Ok(());
        }
        let seen = if effective { "the fault was still in place" } else { "nothing was left to undo" };
        step.record_evidence(&entry.node, "the fault lasted until it was undone", effective, seen.to_owned());
        Ok(())
    }

    /// Marks the undo of a fault without a duration as done, because nothing is left to undo. An undo through
    /// the API stays pending until the experiment finishes.
    pub(super) async fn settle(self) -> Result<(), ExperimentError> {
        let is_of_object = self.is_of_object();
        let PendingUndo { step: StepContext { context, .. }, entry } = self;
        if is_of_object {
            return Ok(());
        }
        if let Some(clearing) = entry.clearing() {
            perform(&context.cluster, &entry.node, &clearing).await?;
        }
        Ok(context.changes.undo_log().write_within_limit(move |undo_log| undo_log.done(entry.id)).await?)
    }
}

impl StepContext {
    /// Registers the undo of a fault that lasts for `duration` (see
    /// [`crate::context::Context::register_undo`]).
    pub async fn register_undo(
        &self,
        node: &str,
        undo: impl Into<Action>,
        duration: Duration,
    ) -> Result<PendingUndo, ExperimentError> {
        let undo = self.context.changes.outliving_deletion(undo.into());
        let entry = self.context.register_undo(self.step, node, undo, duration + DEADLINE_GRACE).await?;
        Ok(PendingUndo { step: self.clone(), entry })
    }

    /// Undoes a fault in the background, after `duration` or once its milestones are reached. Checks that the
    /// fault is still in effect just before the undo, and that it is gone afterwards.
    pub(super) fn undo_after(
        &self,
        duration: Duration,
        pending: Vec<PendingUndo>,
        last: Vec<PreparedCheck>,
        over: Vec<EvidenceCheck>,
    ) {
        let (last, over) = if let Some(repair) = self.context.faults.manual_repair() {
            repair.add_checks(last.into_iter().map(|expected| expected.sign));
            Default::default()
        } else {
            (last, over)
        };
        let (counters, states): (Vec<PreparedCheck>, Vec<PreparedCheck>) =
            last.into_iter().partition(|expected| expected.sign.compare == Compare::Since);
        for expected in &counters {
            let step = self.clone();
            let expected = expected.clone();
            self.context.faults.spawn(async move {
                step.context.faults.early_end().run_until_cancelled(sleep(duration / 2)).await;
                expected.compare_with(step.read(&expected.sign, Duration::ZERO).await?);
                Ok(())
            });
        }
        let deadline = Instant::now() + duration;
        let step = self.clone();
        self.context.faults.spawn(async move {
            let last_readings = deadline - LAST_READINGS.min(duration / 4);
            let reached =
                timeout_at(last_readings, step.context.faults.early_end().cancelled()).await.is_ok();
            // If the fault ends early, a counter may need more time to grow past its reading at the middle of
            // the fault.
            let left = last_readings.saturating_duration_since(Instant::now());
            let (grown, lasted) =
                join(step.gather_all(&counters, left), step.gather_all(&states, Duration::ZERO)).await;
            if !reached {
                sleep_until(deadline).await;
            }
            let off = pending.iter().filter(|undo| undo.entry.undo == Action::Node(NodeAction::StartNode));
            let off: Vec<String> = off.map(|undo| undo.entry.node.clone()).collect();
            let (objects, others): (Vec<_>, Vec<_>) =
                pending.into_iter().partition(PendingUndo::is_of_object);
            let mut undone = join_all(others.into_iter().map(PendingUndo::undo)).await;
            for pending in objects.into_iter().rev() {
                undone.push(pending.undo().await);
            }
            // Check for errors only now, so that a node is undone even if its last reading failed.
            undone.into_iter().collect::<Result<(), _>>()?;
            grown.and(lasted)?;
            join_all(off.iter().map(|node| power::await_boot(&step, node))).await;
            let over: Vec<PreparedCheck> = over.into_iter().map(PreparedCheck::new).collect();
            Ok(step.gather_all(&over, OVER_LIMIT).await?)
        });
    }

    async fn gather_all(&self, checks: &[PreparedCheck], within: Duration) -> Result<(), ClusterError> {
        let gathered = join_all(checks.iter().map(|expected| self.gather(expected, within, None))).await;
        gathered.into_iter().try_for_each(|shown| shown.map(drop))
    }
}
