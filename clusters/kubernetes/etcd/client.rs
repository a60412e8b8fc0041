//! The calls that recoup makes to etcd.

use std::time::Duration;

use async_trait::async_trait;
use recoup_model::cluster::{
    membership::{DataHash, ListedMember},
    observation::Failure,
};
use tonic::transport::ClientTlsConfig;

/// Time limit for the TCP connection to a member.
pub const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// A client of one member. It never sends a call again, and calls have no time limit. Clones share the connection.
#[async_trait]
pub trait Client: Clone + Send + Sync {
    /// A client that connects at its first call.
    async fn new(url: &str, tls: Option<ClientTlsConfig>) -> Result<Self, Failure>;

    async fn status(&self) -> Result<Status, Failure>;

    /// The alarms of all members, as `etcdctl alarm list` names them.
    async fn alarms(&self) -> Result<Vec<String>, Failure>;

    /// The member list, without `reachable`.
    async fn members(&self) -> Result<Vec<ListedMember>, Failure>;

    /// The hash of the member's data up to a revision; 0 is its latest.
    async fn hash(&self, revision: i64) -> Result<DataHash, Failure>;
    /// Returns the new revision.
    async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Option<i64>, Failure>;

    /// The revision at which a key was last written, by a linearizable read; none if there is no such key.
    async fn revision_of(&self, key: Vec<u8>) -> Result<Option<i64>, Failure>;

    /// The first pairs from one key up to another, by a linearizable read.
    async fn range(&self, from: Vec<u8>, to: Vec<u8>, limit: i64) -> Result<Page, Failure>;

    /// Deletes the pairs from one key up to another.
    async fn delete(&self, from: Vec<u8>, to: Vec<u8>) -> Result<(), Failure>;
}

/// The revision that a hash was made at: the one that was asked for, or else the one in the answer's header.
pub fn hashed_revision(asked: i64, header: Option<i64>) -> i64 {
    if asked == 0 { header.unwrap_or_default() } else { asked }
}

/// What a member says about itself.
#[derive(Debug, PartialEq, Eq)]
pub struct Status {
    pub(super) member: u64,
    pub(super) leader: u64,
    pub(super) term: u64,
    pub(super) applied: u64,
    pub(super) version: String,
}

impl Status {
    /// The leader's id; 0 if it knows none.
    pub fn leader(&self) -> u64 {
        self.leader
    }

    /// etcd's version.
    pub fn version(&self) -> &str {
        &self.version
    }
}

/// Some pairs of a range, in the order of their keys.
pub struct Page {
    pub pairs: Vec<(Vec<u8>, Vec<u8>)>,
    /// More pairs follow.
    pub more: bool,
}
