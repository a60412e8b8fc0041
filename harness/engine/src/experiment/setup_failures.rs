//! Aborts a run after repeated setup failures, because every further experiment would wait and then fail in
//! the same way.

use recoup_clusters::ClusterError;
use recoup_model::{
    plan::Plan,
    record::event::{Event, Phase, Record, Stage},
    suite::Routing,
};

use crate::error::EngineError;

/// The number of consecutive failures that abort the run. One is not enough: between experiments, recoup
/// reconnects, and replaces a cluster that it created if the nodes are not ready.
const IN_A_ROW: u32 = 2;

/// Returns whether an experiment needs only the setup that all experiments share, such as the application.
///
/// An experiment with an Ingress, a node port or changed flags can fail for reasons that affect no other
/// experiment, so its failure must not abort the run.
pub(crate) fn is_plain(plan: &Plan) -> bool {
    let is_exposed = plan.workload.ingress.is_some() || plan.workload.routing == Routing::External;
    !is_exposed
        && plan.setup == plan.shared_setup()
        && plan.flags.is_empty()
        && plan.kube_proxy_mode.is_none()
}

/// Counts the setup failures on one cluster.
#[derive(Default)]
pub(crate) struct SetupFailures {
    in_a_row: u32,
    /// The problem that blocks further experiments, and its cause.
    blocked: Option<(String, String)>,
}

impl SetupFailures {
    /// Fails if no further experiment is worth trying.
    pub(crate) fn check(&self) -> Result<(), ClusterError> {
        self.blocked.clone().map_or(Ok(()), |(what, why)| Err(ClusterError::Blocked { what, why }))
    }

    /// Remembers `error` if it permanently blocks the cluster.
    pub(crate) fn note_error(&mut self, error: &EngineError) {
        if let EngineError::Cluster(ClusterError::Blocked { what, why }) = error {
            self.blocked = Some((what.clone(), why.clone()));
        }
    }

    /// Updates the count from the records of a finished experiment.
    pub(crate) fn note_experiment(&mut self, plan: &Plan, records: &[Record]) {
        let is_set_up = |record: &Record| match &record.event {
            Event::Health { stage: Stage::Before, problems } => problems.is_empty(),
            // The first pass of a trial has no health check.
            Event::PhaseStarted { phase } => *phase == Phase::Baseline,
            _ => false,
        };
        if records.iter().any(is_set_up) {
            self.in_a_row = 0;
            return;
        }
        if !is_plain(plan) {
            return;
        }
        let why = records.iter().find_map(|record| match &record.event {
            Event::Health { problems, .. } => Some(problems.join("; ")),
            Event::ExperimentAborted { reason, .. } => Some(reason.clone()),
            _ => None,
        });
        let Some(why) = why else { return };
        self.in_a_row += 1;
        if self.in_a_row >= IN_A_ROW {
            self.blocked = Some((format!("{IN_A_ROW} experiments in a row could not be set up"), why));
        }
    }
}
