//! The errors of actions on simulated nodes.

use recoup_model::action::Process;
use tokio::task::JoinError;

/// The reason why a simulated node did not perform an action.
#[derive(Debug, thiserror::Error)]
pub enum ActionError {
    /// Imitates Docker's message.
    #[error("container {node} is paused, unpause the container before exec")]
    NodePaused { node: String },
    #[error("there is no {0} on this node")]
    NoSuchComponent(Process),
    #[error("there is no pod {pod} on this node")]
    NoSuchPod { pod: String },
    #[error("{0} is not running on this node, so it cannot be held down")]
    NotRunning(Process),
    #[error("the simulation does not support --{flag}={value} for {process}")]
    UnsupportedFlag { process: Process, flag: String, value: String },
    #[error("the simulation does not support this action: {action}")]
    UnsupportedAction { action: String },
    #[error(transparent)]
    Task(JoinError),
}
