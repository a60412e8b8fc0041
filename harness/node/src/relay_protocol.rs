//! What recoup and the relay on a node say to each other: one line of JSON for each message.
//!
//! recoup opens all connections. On the first, it gets [`Notice`]s and sends [`Order`]s. It takes over a client's
//! connection with two more: one to the client, and one to the server that the client has asked for.

use std::collections::BTreeSet;

use recoup_action::action::Process;
use serde::{Deserialize, Serialize};

/// The port of the relay, on the address of its node.
pub const RELAY_PORT: u16 = 10903;

/// The first line of each connection from recoup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The token whose hash the relay has.
    pub token: String,
    /// What the connection is for.
    pub wants: Wants,
}

/// The purpose of a connection from recoup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Wants {
    /// Notices and orders. The relay redirects connections for as long as this one is open.
    Control,
    /// The bytes of the client of the connection with this number.
    Client(u64),
    /// The bytes of its server.
    Server(u64),
    /// The [`Proof`] for the pod with this uid.
    Proof(String),
}

/// Where a connection has led that the relay has opened from a pod's network to the Service `kubernetes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Proof {
    /// To the relay.
    Intercepted,
    /// Past the relay.
    Bypassed,
    /// Nowhere, for this reason.
    Failed(String),
    /// The pod has no process on this node.
    NotRunning,
}

/// A message from the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Notice {
    /// The pods with these uids had connections, which the relay has closed.
    Interrupted(BTreeSet<String>),
    /// New connections are redirected, and the old ones of the clients are closed.
    Ready,
    /// Why the node cannot do that.
    Refused(String),
    /// A connection waits to be taken over or passed.
    Opened(Opened),
}

/// A new connection to an API server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// Its number.
    pub id: u64,
    /// The component that has opened it.
    pub process: Option<Process>,
    /// The uid of the pod that has opened it.
    pub pod: Option<String>,
    /// A number that tells its container from the one that a restart puts in its place.
    #[serde(default)]
    pub container: u32,
}

/// A message to the relay about the connection with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Order {
    /// It is not that of a client of the experiment: it goes to its server.
    Pass(u64),
    /// It is reset.
    Close(u64),
    /// Its client gets no more packets.
    Deaden(u64),
    /// Its client's container is killed.
    Kill(u64),
}
