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

/// A client for one etcd member. Calls have no timeout and are never retried. Clones share the connection.
#[async_trait]
pub trait Client: Clone + Send + Sync {
    /// Creates a client that connects on its first call.
    async fn new(url: &str, tls: Option<ClientTlsConfig>) -> Result<Self, Failure>;

    async fn status(&self) -> Result<Status, Failure>;

    /// Lists the alarms of all members, with the names that `etcdctl alarm list` prints.
    async fn alarms(&self) -> Result<Vec<String>, Failure>;

    /// Lists the members. The field `reachable` is not set.
    async fn members(&self) -> Result<Vec<ListedMember>, Failure>;

    /// Returns the hash of the member's data up to `revision`, where 0 means the latest revision.
    async fn hash(&self, revision: i64) -> Result<DataHash, Failure>;
    /// Writes a key, and returns the new revision.
    async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Option<i64>, Failure>;

    /// Returns the `mod_revision` of `key` from a linearizable read, or `None` if the key does not exist.
    async fn revision_of(&self, key: Vec<u8>) -> Result<Option<i64>, Failure>;

    /// Returns the first `limit` key-value pairs in `from..to` from a linearizable read.
    async fn range(&self, from: Vec<u8>, to: Vec<u8>, limit: i64) -> Result<Page, Failure>;

    /// Deletes the keys in `from..to`.
    async fn delete(&self, from: Vec<u8>, to: Vec<u8>) -> Result<(), Failure>;
}

/// The revision at which a hash was computed: the requested revision, or the revision in the response header
/// if the request was for 0.
pub fn hashed_revision(asked: i64, header: Option<i64>) -> i64 {
    if asked == 0 { header.unwrap_or_default() } else { asked }
}

/// The status that an etcd member reports.
#[derive(Debug, PartialEq, Eq)]
pub struct Status {
    pub(super) member: u64,
    pub(super) leader: u64,
    pub(super) term: u64,
    pub(super) applied: u64,
    pub(super) version: String,
}

impl Status {
    /// The leader's ID, or 0 if the member knows no leader.
    pub fn leader(&self) -> u64 {
        self.leader
    }

    /// etcd's version.
    pub fn version(&self) -> &str {
        &self.version
    }
}

/// One page of a range read, sorted by key.
pub struct Page {
    pub pairs: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether more pages follow.
    pub more: bool,
}
