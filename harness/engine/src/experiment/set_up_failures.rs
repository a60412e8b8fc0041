//! Ends a run on a cluster on which every further experiment would wait, and then fail to be set up in the same way.

use recoup_clusters::ClusterError;
use recoup_model::{
    plan::Plan,
    record::event::{Event, Phase, Record, Stage},
    suite::Routing,
};

use crate::error::EngineError;

/// Between two experiments, recoup connects again, and replaces a cluster of its own whose nodes are not ready.
const IN_A_ROW: u32 = 2;

/// Whether an experiment needs only what all need, such as their application. One with an Ingress, a node port or other settings may fail to be set up
/// for reasons of its own, which must not end the run.
pub(crate) fn is_plain(plan: &Plan) -> bool {
    let is_exposed = plan.workload.ingress.is_some() || plan.workload.routing == Routing::External;
    !is_exposed
        && plan.setup == plan.shared_setup()
        && plan.flags.is_empty()
        && plan.kube_proxy_mode.is_none()
}

/// The failures to set up experiments on one cluster.
#[derive(Default)]
pub(crate) struct SetUpFailures {
    in_a_row: u32,
    /// What does not work, and why.
    blocked: Option<(String, String)>,
}

impl SetUpFailures {
    /// Fails if no further experiment is worth trying.
    pub(crate) fn check(&self) -> Result<(), ClusterError> {
        self.blocked.clone().map_or(Ok(()), |(what, why)| Err(ClusterError::Blocked { what, why }))
    }

    /// Remembers an error whose cause is final.
    pub(crate) fn note_error(&mut self, error: &EngineError) {
        if let EngineError::Cluster(ClusterError::Blocked { what, why }) = error {
            self.blocked = Some((what.clone(), why.clone()));
        }
    }

    /// Takes in the records of an experiment.
    pub(crate) fn note_experiment(&mut self, plan: &Plan, records: &[Record]) {
        let is_set_up = |record: &Record| match &record.event {
            Event::Health { stage: Stage::Before, problems } => problems.is_empty(),
            // A screening checks no health.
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
