//! Settings of the relay that redirects a node's API connections to recoup's proxy, and certificates for the
//! proxy.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::process::Process;

/// The settings of a relay.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RelaySettings {
    /// The node IP on which the relay listens.
    pub address: IpAddr,
    /// The SHA-256 of the token that recoup must present.
    pub token_hash: String,
    /// The components whose connections the relay offers to the proxy.
    pub processes: Vec<Process>,
    /// The address of the `kubernetes` Service. If set, the relay also offers the connections of all pods.
    pub service: Option<SocketAddr>,
    /// The uids of the pods whose open connections are closed, so that they connect again through the relay.
    pub pods: Vec<String>,
}

/// A request to reissue a certificate of the cluster CA for a different key, valid for one day.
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
    /// The serving certificate of the node's API server. The copy is also valid for these addresses.
    Server(Vec<IpAddr>),
    /// A client certificate, as PEM.
    Client(String),
}

/// The result of a [`Reissue`]: two PEM certificates, neither of which is secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Reissued {
    /// The reissued certificate.
    pub certificate: String,
    /// The certificate of the CA.
    pub ca: String,
}
