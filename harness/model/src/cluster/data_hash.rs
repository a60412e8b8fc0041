//! The hash of an etcd member's data.

use serde::{Deserialize, Serialize};

/// A member's hash of all keys and values between two revisions (`HashKV`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataHash {
    /// The revision up to which the history is compacted.
    pub compacted: i64,
    /// The last revision that is hashed.
    pub revision: i64,
    /// The hash.
    pub hash: u32,
}
