//! Errors that abort a run or an experiment.

use std::{io, path::PathBuf};

use recoup_clusters::ClusterError;
use recoup_model::{
    remedy::Remedy,
    result::{ReasonKind, Topic},
};

use crate::{record::reader::ReadError, undo::undo_log::UndoLogError};

/// An error that aborts a run.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// There is no usable cluster.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The undo log cannot be read or written.
    #[error(transparent)]
    UndoLog(#[from] UndoLogError),
    /// The record cannot be read back.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The run's directory or record at this path cannot be written.
    #[error("{0}: {1}")]
    Record(PathBuf, #[source] io::Error),
    /// The run was cancelled, for example with Ctrl-C.
    #[error("interrupted; every fault was undone")]
    Interrupted,
    /// Some faults could not be undone.
    #[error("{left} faults could not be undone; run: {}", Remedy::heal_run(dir))]
    Unhealed {
        /// The number of faults.
        left: usize,
        /// The run's directory.
        dir: PathBuf,
    },
}

/// An error that aborts an experiment. It is never a verdict on the cluster.
#[derive(Debug, thiserror::Error)]
pub enum ExperimentError {
    /// An error that also aborts the run: Ctrl-C, or a record that cannot be written.
    #[error(transparent)]
    Run(#[from] EngineError),
    #[error("{}", cause_first(.0))]
    Cluster(#[from] ClusterError),
    #[error("recoup did not inject the fault, because it could not write the undo log: {0}")]
    UndoLog(#[from] UndoLogError),
    #[error("recoup did not inject the fault, because it could not store the undo on the cluster: {0}")]
    UndoNotStored(ClusterError),
    #[error("flags: {0}")]
    Flags(String),
    #[error("setup: {0}")]
    Setup(String),
    /// The application was broken before the first fault.
    #[error("setup: before any fault, {0}")]
    BrokenApplication(String),
    #[error("canaries: {0}")]
    Canaries(String),
    /// The cluster does not meet a requirement, so the experiment is skipped.
    #[error("{0}")]
    Unmet(String),
    /// A function that the verdict needs has failed its trial, perhaps only for lack of CPU time.
    #[error("the host was busy or too small when recoup tried {function}, which failed: {why}")]
    Saturated { function: String, why: String },
    /// A retry is impossible. A skip would hide the previous execution, which may have damaged the cluster.
    #[error("in the retry, {why}; the previous execution was inconclusive: {}", .previous.join("; "))]
    CannotRetry { why: String, previous: Vec<String> },
    /// The cluster is known not to survive the fault. Unlike the other errors, this fails the experiment.
    #[error("{0}")]
    WouldLoseQuorum(String),
    /// No node or pod matches the step's target.
    #[error("no target: {0}")]
    NoTarget(String),
    /// The step with this number would destroy the user's data.
    #[error("recoup did not run step {0}: {1}")]
    WouldDestroyData(u32, String),
    #[error("recoup panicked: {0}")]
    Panicked(String),
}

impl ExperimentError {
    /// The topic of the resulting reason, if some command handles this error specially.
    pub(crate) fn topic(&self) -> Option<Topic> {
        match self {
            ExperimentError::BrokenApplication(_) => Some(Topic::broken_application()),
            ExperimentError::Saturated { .. } => Some(ReasonKind::BusyMachine.of("")),
            ExperimentError::Cluster(ClusterError::Stream { name, .. }) => Some(Topic::broken_stream(name)),
            _ => None,
        }
    }

    /// Converts the error into a setup error, unless it aborts the run.
    pub(crate) fn in_setup(self) -> ExperimentError {
        match self {
            ExperimentError::Run(_) | ExperimentError::BrokenApplication(_) => self,
            ExperimentError::NoTarget(why) => ExperimentError::Setup(why),
            error => ExperimentError::Setup(error.to_string()),
        }
    }
}

/// Formats a failed command with its output first. Summaries truncate reasons, so a long command line would
/// hide the cause.
fn cause_first(error: &ClusterError) -> String {
    match error {
        ClusterError::Command { command, status, output } if !output.trim().is_empty() => {
            format!("{}; `{command}` failed ({status})", output.trim())
        }
        error => error.to_string(),
    }
}
