//! Actions as data. An [`Action`] addresses a node, the Kubernetes API or a vendor's driver; injections, the undo log
//! and the record all consist of them.

mod api;
mod change;
mod driver;
mod former;
mod install;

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

/// Something that recoup does to a cluster, or reads from it. Those that serve as an undo are idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Action {
    /// On one node, without the API.
    Node(NodeAction),
    /// Through the API.
    Api(ApiAction),
    /// By the driver of the cluster's vendor, on the machine that runs recoup.
    Driver(DriverAction),
}

/// The result of an [`Action`].
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// What a node reports; `changed` is set for every kind of action.
    pub report: ActionReport,
    /// What the API has shown.
    pub api: ApiReport,
}

impl Action {
    /// A description for people, as in `stopping kubelet.service`.
    pub fn name(&self) -> String {
        match self {
            Action::Node(action) => action.name(),
            Action::Api(action) => action.name(),
            Action::Driver(action) => action.describe(),
        }
    }

    /// The description with the node, if it is carried out on one.
    pub fn name_on(&self, node: &str) -> String {
        match self {
            Action::Node(action) => format!("{} on {node}", action.name()),
            Action::Api(_) | Action::Driver(_) => self.name(),
        }
    }

    /// The action as a record has it: without the content of objects, which may be secret.
    pub fn redacted(&self) -> Action {
        match self {
            Action::Api(action) => Action::Api(action.redacted()),
            Action::Node(_) | Action::Driver(_) => self.clone(),
        }
    }
}

impl<'de> Deserialize<'de> for Action {
    /// Goes by the tag, so that an error is about the right kind of action.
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

impl From<ActionReport> for Outcome {
    fn from(report: ActionReport) -> Outcome {
        Outcome { report, api: ApiReport::default() }
    }
}

impl From<ApiReport> for Outcome {
    fn from(api: ApiReport) -> Outcome {
        Outcome { report: ActionReport { changed: api.changed, ..ActionReport::default() }, api }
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
