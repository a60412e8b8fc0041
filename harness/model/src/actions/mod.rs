//! Serializable actions. An [`Action`] addresses a node, the Kubernetes API or a vendor driver. Injections,
//! the undo log and the record all contain actions.

mod api;
mod change;
mod driver;
mod install;
mod legacy;

pub use api::{ApiAction, ApiNote, ApiReport, Found, MARK, Part, PatchKind, Pod};
pub use change::{Change, merge_patch};
pub use driver::{DriverAction, DriverCommand};
pub use install::{Awaited, ChartPart, Helm, Release, Rendered};
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::Value;

use crate::{
    action::{ActionReport, NodeAction},
    maintenance::Task,
};

/// An operation that changes or reads a cluster. Undo actions are idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Action {
    /// Runs on one node, without the Kubernetes API.
    Node(NodeAction),
    /// Uses the Kubernetes API.
    Api(ApiAction),
    /// Calls the vendor driver on the host that runs recoup.
    Driver(DriverAction),
}

/// The result of an [`Action`].
#[derive(Clone, Debug, Default)]
pub struct ActionOutput {
    /// The result of a node action. `changed` is also set for API and driver actions.
    pub report: ActionReport,
    /// The result of an API action.
    pub api: ApiReport,
}

impl Action {
    /// A human-readable description, for example `stopping kubelet.service`.
    pub fn name(&self) -> String {
        match self {
            Action::Node(action) => action.name(),
            Action::Api(action) => action.name(),
            Action::Driver(action) => action.describe(),
        }
    }

    /// Like [`Action::name`], but appends `on NODE` for a node action.
    pub fn name_on(&self, node: &str) -> String {
        match self {
            Action::Node(action) => format!("{} on {node}", action.name()),
            Action::Api(_) | Action::Driver(_) => self.name(),
        }
    }

    /// A copy for the record, without object contents, which may be secret.
    pub fn redacted(&self) -> Action {
        match self {
            Action::Api(action) => Action::Api(action.redacted()),
            Action::Node(_) | Action::Driver(_) => self.clone(),
        }
    }
}

impl<'de> Deserialize<'de> for Action {
    /// Selects the variant by its tag, so that a parse error describes the right action type.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Action, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let action = if value.get("api").is_some() {
            serde_json::from_value(value).map(Action::Api)
        } else if value["do"] == "operate" {
            serde_json::from_value(value).map(Action::Driver)
        } else {
            serde_json::from_value(value).map(Action::Node)
        };
        action.map_err(D::Error::custom)
    }
}

impl From<NodeAction> for Action {
    fn from(action: NodeAction) -> Action {
        Action::Node(action)
    }
}

impl From<Task> for Action {
    fn from(task: Task) -> Action {
        Action::Node(task.into())
    }
}

impl From<ApiAction> for Action {
    fn from(action: ApiAction) -> Action {
        Action::Api(action)
    }
}

impl From<DriverAction> for Action {
    fn from(action: DriverAction) -> Action {
        Action::Driver(action)
    }
}

impl From<ActionReport> for ActionOutput {
    fn from(report: ActionReport) -> ActionOutput {
        ActionOutput { report, api: ApiReport::default() }
    }
}

impl From<ApiReport> for ActionOutput {
    fn from(api: ApiReport) -> ActionOutput {
        ActionOutput { report: ActionReport { changed: api.changed, ..ActionReport::default() }, api }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_action_is_stored_as_releases_wrote_it() {
        for (text, is_kind) in [
            (r#"{"do":"unpause"}"#, (|one| matches!(one, Action::Node(_))) as fn(&Action) -> bool),
            (r#"{"do":"operate","driver":"d","name":"x","command":"undo","within":"2m"}"#, |one| {
                matches!(one, Action::Driver(_))
            }),
            (r#"{"api":"removeLoad"}"#, |one| matches!(one, Action::Api(_))),
        ] {
            let action: Action = serde_json::from_str(text).unwrap();
            assert!(is_kind(&action), "{action:?}");
            assert_eq!(serde_json::to_string(&action).unwrap(), text);
        }
    }

    #[test]
    fn what_a_node_notes_cannot_name_a_driver() {
        let operation = r#"{"do":"operate","driver":"d","name":"x","command":"undo","within":"2m"}"#;
        assert!(serde_json::from_str::<NodeAction>(operation).is_err());
    }
}
