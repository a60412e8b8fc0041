//! The client requests that recoup's proxy observed.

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
    /// The client's node; empty for a process on recoup's host.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub node: String,
}

impl Instance {
    /// A unique name for the instance, for example `db/pg-0` or `kubelet on worker`.
    pub fn title(&self) -> String {
        match (self.namespace.as_str(), self.node.as_str()) {
            ("", "") => self.name.clone(),
            ("", node) => format!("{} on {node}", self.name),
            (namespace, _) => format!("{namespace}/{}", self.name),
        }
    }
}

/// A request, from its arrival at the proxy until the response started or the request finished without a
/// response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Exchange {
    /// The ID by which other events refer to the exchange.
    pub id: u64,
    /// The client instance that sent the request.
    pub by: Instance,
    /// Identifies the sender's container, and changes when the container restarts. 0 if unknown.
    #[serde(default)]
    pub container: u32,
    /// The request's verb, resource and object.
    pub request: ApiRequest,
    /// For a `create`: a hash of the object's `name` or `generateName`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_object: Option<u32>,
    /// The request's `timeoutSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<u32>,
    /// When the request arrived at the proxy.
    pub sent: Offset,
    /// The HTTP status that the client received, or `None` if it received no response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Whether the API server executed the request, regardless of the response that the client received.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub applied: bool,
}

impl Exchange {
    /// Whether the client received no response, or 401, 403, 429 or 5xx. A response about the object's state,
    /// such as 404 or 409, is not a failure.
    pub fn has_failed(&self) -> bool {
        self.status.is_none_or(|status| matches!(status, 401 | 403 | 429 | 500..))
    }

    /// Whether the object's name contains the name of the sending pod. Examples are the pod itself and its
    /// heartbeat object.
    pub fn is_about_sender(&self) -> bool {
        !self.by.namespace.is_empty() && self.request.name.contains(&self.by.name)
    }

    /// True for a watch that was opened, over HTTP or over WebSocket.
    pub fn is_open_watch(&self) -> bool {
        self.request.is_watch() && matches!(self.status, Some(200 | 101))
    }
}

/// A request, a watch or a connection that a rule affected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RuleMatch {
    /// The rule's step.
    pub step: u32,
    /// The affected client instance.
    pub by: Instance,
    /// The IDs of the affected exchanges: one request or watch, or all watches on a connection.
    pub ids: Vec<u64>,
    /// The request; none for a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<ApiRequest>,
}

/// The result of searching a client's log for panics during an experiment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientLog {
    /// The pod, as `NAMESPACE/NAME`.
    pub pod: String,
    /// The type of the first panic. No other text of the log is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub panic: Option<String>,
    /// Why the log could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
}

/// Which side closed a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EndedBy {
    /// The client.
    Client,
    /// The API server, or a broken connection to the API server.
    Server,
    /// The rule of a `requests` step.
    Rule,
}
