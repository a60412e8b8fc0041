//! The relay on a node, which leads the connections of API clients to recoup's proxy, and the certificates for that
//! proxy.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::process::Process;

/// The settings of a relay.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RelaySettings {
    /// The node's address, on which it listens.
    pub address: IpAddr,
    /// The SHA-256 of the token that recoup must present.
    pub token_hash: String,
    /// The components whose connections it offers to the proxy.
    pub processes: Vec<Process>,
    /// The address of the Service `kubernetes`. With it, the connections of all pods are offered too.
    pub service: Option<SocketAddr>,
    /// The uids of the pods whose open connections are closed, so that they connect again through the relay.
    pub pods: Vec<String>,
}

/// A request to sign a copy of a certificate of the cluster's CA, for another key and for one day.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reissue {
    /// The public key, as PEM.
    pub public_key: String,
    /// The certificate that is copied.
    pub of: Original,
}

/// The certificate that a [`Reissue`] copies.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Original {
    /// That of the node's API server. The copy is also valid for these addresses.
    Server(Vec<IpAddr>),
    /// That of a client, as PEM.
    Client(String),
}

/// The result of a [`Reissue`], as PEM. Neither is secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reissued {
    /// The copy.
    pub certificate: String,
    /// The certificate of the CA.
    pub ca: String,
}
