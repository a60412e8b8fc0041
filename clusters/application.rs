//! What an experiment sees of the user's application.

use std::collections::BTreeSet;

use async_trait::async_trait;
use jiff::Timestamp;
use recoup_model::{
    cluster::{
        application::{ApplicationPod, ApplicationState},
        observation::Failure,
    },
    faults::Hazard,
};

/// The user's application during one experiment.
#[async_trait]
pub trait Application: Send + Sync {
    /// Its state now. The first answer settles which parts it has.
    async fn state(&self) -> Result<ApplicationState, Failure>;

    /// Like [`Application::state`], but takes the pods from a watch while that is up to date.
    async fn watched_state(&self) -> Result<ApplicationState, Failure> {
        self.state().await
    }

    /// The namespaces of the objects and pods that the plan names.
    async fn namespaces(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// The data that a change would destroy and that recoup did not create, as a sentence; none if there is none.
    async fn endangered(&self, hazard: &Hazard) -> Result<Option<String>, Failure>;

    /// The lines that a pod of the last state has logged since a moment. They may contain secrets.
    async fn log_since(&self, _pod: &ApplicationPod, _since: Timestamp) -> Result<Vec<String>, Failure> {
        Err(Failure::answered(501, "this cluster has no logs".to_owned()))
    }

    /// Keeps the logs of the running containers from being deleted, where the nodes can be reached.
    async fn hold_logs(&self) {}

    /// Keeps the logs of these pods, which have just changed or cannot be seen.
    async fn save_logs(&self, _pods: &[ApplicationPod]) {}

    /// Removes what [`Application::hold_logs`] and [`Application::save_logs`] have put on the nodes.
    async fn release_logs(&self) {}

    /// Logs, events and statuses of the application and of these components, without the values of Secrets.
    async fn collect(&self, _components: &[Component]) -> Collected {
        Collected::default()
    }
}

/// A container of `kube-system`, or a systemd unit, on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Component {
    /// The name of the container or the unit.
    pub name: String,
    /// The node.
    pub node: String,
}

/// The log of a container with all its restarts, or the events of some objects.
#[derive(Clone, Debug)]
pub struct Log {
    /// Whose it is.
    pub of: String,
    /// False for a component.
    pub is_application: bool,
    /// The lines, in the order of their times.
    pub lines: Vec<(Timestamp, String)>,
}

/// See [`Application::collect`].
#[derive(Clone, Debug, Default)]
pub struct Collected {
    /// Those of the application come first.
    pub logs: Vec<Log>,
    /// The `status` of each object, as JSON. No `spec` is kept, because it may contain passwords.
    pub statuses: String,
    /// What could not be read, or was left out.
    pub missing: Vec<String>,
}
