//! The requests and responses of the node agent.
//!
//! The agent (`main.rs`) is a static binary that recoup copies to every node. Its first argument is a
//! command, and its second argument contains the settings as JSON. It writes a JSON response to stdout, or an
//! error message to stderr.

pub mod collection;
pub mod pod_command;
pub mod relay_protocol;

use std::collections::BTreeMap;

use recoup_action::{
    action::{ActionReport, NodeAction},
    time::Span,
};
use serde::{Deserialize, Serialize};

/// The directory on a node that contains the agent, the lock and the notes about pending undos.
///
/// /run is unsuitable: a node restart empties it, `docker cp` cannot read it, and it is mounted `noexec`.
pub const FOLDER: &str = "/kind/recoup";
/// The prefix of the agent's file name. The binary's hash follows, so that recoup never runs an outdated
/// agent.
pub const AGENT: &str = "recoup-node-";
/// The lock file, which the recoup process that is using the cluster keeps locked.
pub const LOCK: &str = "/kind/recoup/lock";
/// The folder with one [`Note`] per pending undo.
pub const NOTED_UNDOS: &str = "/kind/recoup/owed";
/// The file that marks the nodes of clusters that recoup created.
pub const OWNED: &str = "/kind/recoup.json";

/// The file that marks a cluster as dirty. It contains the reason why the cluster must not be reused.
pub const DIRTY_MARKER: &str = "/kind/recoup/doubt";
/// The folder with the files of a maintenance procedure.
pub const WORK: &str = "/kind/recoup/procedure";
/// The file that one node shares with the others during a procedure.
pub const SHARED: &str = "/kind/recoup/procedure/shared";
/// The directory with the binaries and the `version` file of the Kubernetes release that a node is upgraded
/// to.
pub const RELEASE: &str = "/kind/recoup/procedure/release";

/// The token that a sender pod passes to the client pod of its node. It differs from the sender pod's own
/// token, because any pod can claim to be the client pod.
pub fn client_token(token: &str) -> String {
    hash_token(&format!("client\n{token}"))
}

/// The namespace with the objects of a request load.
pub const LOAD_NAMESPACE: &str = "recoup-load";
/// The label on the objects of a request load.
pub const LOAD_LABEL: &str = "recoup.dev/load";

/// The binary's name in recoup's image. The agent finds the echo pods' processes by this name.
pub const WORKLOAD_PROGRAM: &str = "recoup-workload";
/// The HTTP port of the echo pods.
pub const WORKLOAD_PORT: u16 = 8080;
/// The port of the sender pod, on the address of its node.
pub const SENDER_PORT: u16 = 10900;

/// The environment variable with the [`hash_token`] of the token that sender pods and echo pods require to
/// relay a request.
pub const TOKEN_HASH: &str = "TOKEN_HASH";

/// The SHA-256 of a token, in hexadecimal digits.
pub fn hash_token(token: &str) -> String {
    to_hex(&hmac_sha256::Hash::hash(token.as_bytes()))
}

/// The port on the node's address where the agent listens when it runs in a privileged pod.
pub const AGENT_PORT: u16 = 10901;

/// The port of recoup's minimal ingress controller, on the node's address.
pub const INGRESS_PORT: u16 = 10902;
/// The IngressClass of recoup's ingress controller.
pub const INGRESS_CLASS: &str = "recoup";
/// The directory in the ingress controller's pod that contains its binary and the proxy configuration.
pub const INGRESS_FOLDER: &str = "/recoup";

/// The result of a command that the agent's privileged pod ran on its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandOutput {
    /// The exit status, or -1 if a signal terminated the command.
    pub status: i32,
    /// The command's standard output.
    pub stdout: String,
    /// The command's standard error.
    pub stderr: String,
}

/// The response to `act`, with times measured on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Response {
    /// The host's uptime when the action started.
    pub began: Span,
    /// The host's uptime when the action finished.
    pub ended: Span,
    /// The action's result. The times in `waited` are relative to `began` and `ended`.
    pub report: ActionReport,
}

/// The response to `settings`: the configuration that determines recovery times, by name, for example
/// `manifest etcd`.
pub type Settings = BTreeMap<String, String>;
/// The prefix of certificate keys in [`Settings`]. The certificate's path follows.
pub const CERTIFICATE: &str = "certificate ";

/// The query of `audit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditQuery {
    /// The folder with an API server's audit logs.
    pub folder: String,
    /// The maximum age of the lines to return.
    pub last: Span,
    /// The number of rotated log files that the API server keeps.
    #[serde(rename = "kept")]
    pub max_backups: usize,
}

/// The response to `audit`: the audit events of kube-controller-manager and kube-scheduler. Times are Unix
/// microseconds on the node's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditLines {
    /// When the agent started reading.
    pub began: i64,
    /// When the agent finished reading.
    pub ended: i64,
    /// The oldest line in the logs, if log rotation may have deleted earlier lines.
    pub oldest: Option<String>,
    /// The matching audit events, as JSON lines.
    pub lines: Vec<String>,
}

/// The response to `lock`. The command holds the lock until its stdin is closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LockResponse {
    /// The agent acquired the lock.
    #[serde(rename_all = "camelCase")]
    Taken {
        /// How long the lock had been free, if known.
        free_for: Option<Span>,
    },
    /// Another process holds the lock.
    Held {
        /// The holder's description of itself.
        by: String,
    },
}

/// A pending undo, as stored in a file on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Note {
    /// The version of recoup that wrote the note.
    pub recoup: String,
    /// The number of the step to undo.
    pub step: u32,
    /// The action that undoes the step.
    pub undo: NodeAction,
    /// Distinguishes this note from an earlier one of the same name, whose deadline may still be waiting.
    #[serde(default)]
    pub token: String,
}

impl Note {
    /// Creates a note with the current recoup version and an empty token.
    pub fn new(step: u32, undo: &NodeAction) -> Note {
        let recoup = env!("CARGO_PKG_VERSION").to_owned();
        Note { recoup, step, undo: undo.clone(), token: String::new() }
    }
}

/// Writes bytes as hexadecimal digits.
pub fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Counts the requests whose responses an echo pod delays on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowCount {
    /// The number of requests received.
    pub begun: u64,
    /// The number of requests that the pod has finished processing.
    pub ended: u64,
}

/// The result of one HTTP request that a node's sender pod made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchResult {
    /// Whether a response arrived, regardless of its status.
    pub ok: bool,
    /// The HTTP status of the response.
    pub status: u16,
    /// The start of the response body.
    pub body: String,
    /// The error class: `refused`, `reset`, `timeout`, `malformed`, or `local` if the sender pod ran out of
    /// resources. Empty if `ok` is set.
    pub class: String,
    /// The error message.
    pub message: String,
    /// The duration of the request, in microseconds.
    pub micros: u64,
    /// The time to establish the connection, in microseconds.
    #[serde(default)]
    pub connected: u64,
}
