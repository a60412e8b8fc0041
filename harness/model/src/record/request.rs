//! What recoup's proxy has seen of the clients' requests.

use serde::{Deserialize, Serialize};

use crate::{cluster::request::ApiRequest, time::Offset};

/// One process or pod of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Instance {
    /// The name of the pod or of the component.
    pub name: String,
    /// The pod's namespace; empty for a component.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Its node; empty for a process on recoup's machine.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub node: String,
}

impl Instance {
    /// A name that tells it from all others, as in `db/pg-0` or `kubelet on worker`.
    pub fn title(&self) -> String {
        match (self.namespace.as_str(), self.node.as_str()) {
            ("", "") => self.name.clone(),
            ("", node) => format!("{} on {node}", self.name),
            (namespace, _) => format!("{namespace}/{}", self.name),
        }
    }
}

/// A request, from when it arrived until its answer began or it ended without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Exchange {
    /// Its number, by which other events name it.
    pub id: u64,
    /// Who has sent it.
    pub by: Instance,
    /// A number that tells the sender's container from the one that a restart puts in its place; 0 if it is not known.
    #[serde(default)]
    pub container: u32,
    /// What it is about.
    pub request: ApiRequest,
    /// For a `create`: a hash of the object's `name` or `generateName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_object: Option<u32>,
    /// Its `timeoutSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
    /// When it arrived.
    pub sent: Offset,
    /// The status that the client got; none if it got no answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The API server has carried it out, whatever the client got.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub applied: bool,
}

impl Exchange {
    /// True if the API was out of order for it. An answer about the object, such as 404 or 409, is no failure.
    pub fn has_failed(&self) -> bool {
        self.status.is_none_or(|status| matches!(status, 401 | 403 | 429 | 500..))
    }

    /// True if its object is named after the pod that has sent it, as the pod itself or its heartbeat is.
    pub fn is_about_sender(&self) -> bool {
        !self.by.namespace.is_empty() && self.request.name.contains(&self.by.name)
    }

    /// True for a watch that was opened, over HTTP or over WebSocket.
    pub fn is_open_watch(&self) -> bool {
        self.request.is_watch() && matches!(self.status, Some(200 | 101))
    }
}

/// A request, a watch or a connection that a rule has hit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RuleHit {
    /// The rule's step.
    pub step: u32,
    /// Whose it is.
    pub by: Instance,
    /// The numbers of the exchanges: the one request or watch, or the watches of a connection.
    pub ids: Vec<u64>,
    /// The request; none for a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<ApiRequest>,
}

/// What the log of a client has said during an experiment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientLog {
    /// As `NAMESPACE/NAME`.
    pub pod: String,
    /// The kind of its first panic. No other text of the log is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub panic: Option<String>,
    /// Why it could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
}

/// Who has ended a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EndedBy {
    /// The client.
    Client,
    /// The API server, or a break of the connection to it.
    Server,
    /// A rule.
    Rule,
}
