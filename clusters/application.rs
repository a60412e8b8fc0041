//! The interface through which an experiment reads the state and logs of the user's application.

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
    /// Reads the application's current state. The first successful call determines which objects belong to
    /// it.
    async fn state(&self) -> Result<ApplicationState, Failure>;

    /// Like [`Application::state`], but takes the pods from a watch while that is up to date.
    async fn watched_state(&self) -> Result<ApplicationState, Failure> {
        self.state().await
    }

    /// Returns the namespaces of the objects and pods that the plan refers to.
    async fn namespaces(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// Describes, in a sentence, the user's data that a change would destroy. Returns `None` if only data
    /// that recoup created is at risk.
    async fn endangered(&self, hazard: &Hazard) -> Result<Option<String>, Failure>;

    /// Returns the lines that a pod from the latest state logged after a given time. They may contain
    /// secrets.
    async fn log_since(&self, _pod: &ApplicationPod, _since: Timestamp) -> Result<Vec<String>, Failure> {
        Err(Failure::answered(501, "this cluster does not provide pod logs".to_owned()))
    }

    /// Protects the logs of the running containers from deletion, if recoup has access to the nodes.
    async fn hold_logs(&self) {}

    /// Saves the logs of these pods, which just changed or are no longer visible in the API.
    async fn save_logs(&self, _pods: &[ApplicationPod]) {}

    /// Removes what [`Application::hold_logs`] and [`Application::save_logs`] have put on the nodes.
    async fn release_logs(&self) {}

    /// Collects logs, events and statuses of the application and of these components. Secret values are
    /// redacted.
    async fn collect(&self, _components: &[Component]) -> Collected {
        Collected::default()
    }
}

/// A container of `kube-system`, or a systemd unit, on one node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Component {
    /// The name of the container or the unit.
    pub name: String,
    /// The node that the component runs on.
    pub node: String,
}

/// The log of a container with all its restarts, or the events of some objects.
#[derive(Clone, Debug)]
pub struct Log {
    /// The container or objects that the lines belong to.
    pub of: String,
    /// True for a log of the application, false for a log of a cluster component.
    pub is_application: bool,
    /// The lines, in chronological order.
    pub lines: Vec<(Timestamp, String)>,
}

/// The diagnostics that [`Application::collect`] returns.
#[derive(Clone, Debug, Default)]
pub struct Collected {
    /// The logs, starting with the application's.
    pub logs: Vec<Log>,
    /// The `status` of each object, as JSON. No `spec` is kept, because it may contain passwords.
    pub statuses: String,
    /// Describes each item that could not be read or was omitted.
    pub missing: Vec<String>,
}
