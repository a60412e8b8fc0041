//! The requests and answers of the node agent.
//!
//! The agent itself (`main.rs`) is one static program that recoup copies to every node. Its first argument is a command, the
//! next one contains the settings as JSON. The answer is JSON on stdout, an error is a sentence on stderr.

pub mod pod_command;
pub mod relay_protocol;

use std::collections::BTreeMap;

use recoup_action::{
    action::{ActionReport, NodeAction},
    time::Span,
};
use serde::{Deserialize, Serialize};

/// The folder on a node that contains the agent, the lock and the notes about pending undos. It is not below /run: a
/// restart of the node empties /run, `docker cp` cannot read it, and nothing may be executed there.
pub const FOLDER: &str = "/kind/recoup";
/// The prefix of the agent's file name. The rest is its hash, so that an old agent is never mistaken for the present one.
pub const AGENT: &str = "recoup-node-";
/// The file that the process that uses the cluster keeps locked.
pub const LOCK: &str = "/kind/recoup/lock";
/// The folder with one [`Note`] per pending undo.
pub const NOTED_UNDOS: &str = "/kind/recoup/owed";
/// The file that marks the nodes of clusters that recoup created.
pub const OWNED: &str = "/kind/recoup.json";

/// The file that says why a cluster must not be used again.
pub const DOUBT: &str = "/kind/recoup/doubt";
/// The folder with the files of a maintenance procedure.
pub const WORK: &str = "/kind/recoup/procedure";
/// The file that one node shares with the others during a procedure.
pub const SHARED: &str = "/kind/recoup/procedure/shared";
/// The folder with the programs of the release that a node is upgraded to, and its file `version`.
pub const RELEASE: &str = "/kind/recoup/procedure/release";

/// The namespace with the objects of a request load.
pub const LOAD_NAMESPACE: &str = "recoup-load";
/// The label of those objects.
pub const LOAD_LABEL: &str = "recoup.dev/load";

/// The program's name in the workload's image. Its process is found by this name.
pub const WORKLOAD_PROGRAM: &str = "recoup-workload";
/// The port of the workload's HTTP server.
pub const WORKLOAD_PORT: u16 = 8080;
/// The port of the prober, on the address of its node.
pub const PROBER_PORT: u16 = 10900;

/// The variable with the [`hash_token`] of the token that probers and the workload require to relay a request.
pub const TOKEN_HASH: &str = "TOKEN_HASH";

/// The SHA-256 of a token, in hexadecimal digits.
pub fn hash_token(token: &str) -> String {
    to_hex(&hmac_sha256::Hash::hash(token.as_bytes()))
}

/// The port of the agent as a service, on the address of its node.
pub const AGENT_PORT: u16 = 10901;

/// The port of recoup's stand-in for an ingress controller, on the address of its node.
pub const INGRESS_PORT: u16 = 10902;
/// The name of its IngressClass.
pub const INGRESS_CLASS: &str = "recoup";
/// The folder of its program and its proxy's files, in its pod.
pub const INGRESS_FOLDER: &str = "/recoup";

/// The result of a command that the agent as a service has run on its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandOutput {
    /// Its exit status; -1 if a signal ended it.
    pub status: i32,
    /// What it printed to stdout.
    pub stdout: String,
    /// What it printed to stderr.
    pub stderr: String,
}

/// The answer to `act`, with the node's own times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Answer {
    /// The machine's uptime when the action began.
    pub began: Span,
    /// The machine's uptime when it ended.
    pub ended: Span,
    /// The result. Its `waited` counts from `began` and until `ended`.
    pub report: ActionReport,
}

/// The answer to `settings`: the texts that determine recovery times, by their names, as in `manifest etcd`.
pub type Settings = BTreeMap<String, String>;
/// The name of a certificate in the [`Settings`] begins with this; the rest is the file's path.
pub const CERTIFICATE: &str = "certificate ";

/// The query of `audit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditQuery {
    /// The folder with an API server's audit logs.
    pub folder: String,
    /// How far back lines are wanted.
    pub last: Span,
    /// The number of old files that the API server keeps.
    pub kept: usize,
}

/// The answer to `audit`: the log lines of components with a Lease. Times are microseconds since 1970 by the node's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditLines {
    /// When reading began.
    pub began: i64,
    /// When reading ended.
    pub ended: i64,
    /// The first line of all, if older ones may have been dropped.
    pub oldest: Option<String>,
    /// The lines.
    pub lines: Vec<String>,
}

/// The answer to `lock`, which keeps the lock until its stdin ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LockAnswer {
    /// The lock is taken.
    #[serde(rename_all = "camelCase")]
    Taken {
        /// How long it has been free; none if that is not known.
        free_for: Option<Span>,
    },
    /// Somebody else holds it.
    Held {
        /// The text that the holder passed.
        by: String,
    },
}

/// A pending undo, as its file on the node contains it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Note {
    /// The version of recoup that wrote it.
    pub recoup: String,
    /// The step that it undoes.
    pub step: u32,
    /// The action that undoes it.
    pub undo: NodeAction,
    /// Distinguishes this note from an earlier one of the same name, whose deadline may still be waiting.
    #[serde(default)]
    pub token: String,
}

impl Note {
    /// A note of this version, without a token.
    pub fn new(step: u32, undo: &NodeAction) -> Note {
        let recoup = env!("CARGO_PKG_VERSION").to_owned();
        Note { recoup, step, undo: undo.clone(), token: String::new() }
    }
}

/// Writes bytes as hexadecimal digits.
pub fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Counts of the requests that the workload answers late on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowCount {
    /// Requests that have arrived.
    pub begun: u64,
    /// Requests that it no longer works on.
    pub ended: u64,
}

/// The result of one HTTP request that a node's prober made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetched {
    /// True if an answer came, whatever its status.
    pub ok: bool,
    /// Its HTTP status.
    pub status: u16,
    /// The beginning of its body.
    pub body: String,
    /// `refused`, `reset`, `timeout`, `malformed`, or `local` if the prober lacked resources; empty if it is ok.
    pub class: String,
    /// The error.
    pub message: String,
    /// How long the request took.
    pub micros: u64,
    /// The microseconds until its connection was open.
    #[serde(default)]
    pub connected: u64,
}
