//! The protocol between recoup and the relay on a node. Each message is one line of JSON.
//!
//! recoup opens all connections. On the control connection, it receives [`RelayEvent`]s and sends [`RelayCommand`]s. To
//! take over a client's connection, it opens two more: one that the relay joins to the client, and one that
//! it joins to the client's original server.

use std::collections::BTreeSet;

use recoup_action::action::Process;
use serde::{Deserialize, Serialize};

/// The port of the relay, on the address of its node.
pub const RELAY_PORT: u16 = 10903;

/// The first line of each connection from recoup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The token, which must match the hash in the relay's settings.
    pub token: String,
    /// What the connection is for.
    pub wants: ConnectionPurpose,
}

/// The purpose of a connection from recoup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ConnectionPurpose {
    /// Carries [`RelayEvent`]s and [`RelayCommand`]s. The relay redirects connections while this connection is open.
    Control,
    /// Takes over the client side of the connection with this ID.
    Client(u64),
    /// Takes over the server side of the connection with this ID.
    Server(u64),
    /// Requests the [`InterceptionCheck`] for the pod with this UID.
    #[serde(rename = "proof")]
    InterceptionCheck(String),
}

/// The result of a test connection from a pod's network namespace to the `kubernetes` Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum InterceptionCheck {
    /// The connection reached the relay.
    Intercepted,
    /// The connection succeeded without reaching the relay.
    Bypassed,
    /// The connection failed with this error.
    Failed(String),
    /// The pod has no process on this node.
    NotRunning,
}

/// A message from the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RelayEvent {
    /// The relay closed existing connections of the pods with these UIDs.
    Interrupted(BTreeSet<String>),
    /// New connections are redirected, and the clients' existing connections are closed.
    Ready,
    /// The relay could not redirect connections. Contains the error message.
    Refused(String),
    /// A new connection is waiting for recoup to take it over or pass it through.
    Opened(Opened),
}

/// A new connection to an API server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// The connection's ID.
    pub id: u64,
    /// The component that opened the connection.
    pub process: Option<Process>,
    /// The UID of the pod that opened the connection.
    pub pod: Option<String>,
    /// A hash that identifies the client's container and changes when it restarts.
    #[serde(default)]
    pub container: u32,
}

/// A command to the relay. Each variant contains the ID of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RelayCommand {
    /// Forwards the connection to its server, because its client is not part of the experiment.
    Pass(u64),
    /// Resets the connection.
    Close(u64),
    /// Blackholes the connection: the client receives no more packets.
    #[serde(rename = "deaden")]
    Blackhole(u64),
    /// Kills the client's container.
    Kill(u64),
}
