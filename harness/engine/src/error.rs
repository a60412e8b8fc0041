//! Why a run or an experiment ends early.

use std::{io, path::PathBuf};

use recoup_clusters::ClusterError;
use recoup_model::remedy::Remedy;

use crate::{record::reader::ReadError, undo::undo_log::UndoLogError};

/// Why a run ends early.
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
    /// Ctrl-C.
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

/// Why an experiment was aborted. Never a verdict on the cluster.
#[derive(Debug, thiserror::Error)]
pub enum ExperimentError {
    /// The whole run must end: Ctrl-C, or a record that cannot be written.
    #[error(transparent)]
    Run(#[from] EngineError),
    #[error("{}", cause_first(.0))]
    Cluster(#[from] ClusterError),
    #[error("nothing was injected, because the undo log cannot be written: {0}")]
    UndoLog(#[from] UndoLogError),
    #[error("nothing was injected, because its undo could not be noted on the cluster: {0}")]
    UndoNotNoted(ClusterError),
    #[error("flags: {0}")]
    Flags(String),
    #[error("set-up: {0}")]
    Setup(String),
    #[error("canaries: {0}")]
    Canaries(String),
    /// The cluster lacks something, so the experiment is skipped.
    #[error("{0}")]
    Unmet(String),
    /// No node has the role that a step names.
    #[error("no target: {0}")]
    NoTarget(String),
    /// The step with this number would destroy the user's data.
    #[error("step {0} was refused: {1}")]
    Refused(u32, String),
    #[error("recoup panicked: {0}")]
    Panicked(String),
}

impl ExperimentError {
    /// Says that the error is the set-up's.
    pub(crate) fn in_setup(self) -> ExperimentError {
        match self {
            ExperimentError::Run(_) => self,
            ExperimentError::NoTarget(why) => ExperimentError::Setup(why),
            error => ExperimentError::Setup(error.to_string()),
        }
    }
}

/// A summary has room only for the beginning of a reason, which a command line would fill.
fn cause_first(error: &ClusterError) -> String {
    match error {
        ClusterError::Command { command, status, output } if !output.trim().is_empty() => {
            format!("{}; `{command}` failed ({status})", output.trim())
        }
        error => error.to_string(),
    }
}
