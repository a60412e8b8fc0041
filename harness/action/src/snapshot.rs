//! Prefixes of the lines in a node snapshot ([`NodeAction::Snapshot`](crate::action::NodeAction::Snapshot)) that the
//! judge treats specially.

/// The node's own address.
pub const ADDRESS: &str = "address ";
/// When the node was started.
pub const STARTED: &str = "started ";
/// The state of a systemd unit. If the cluster is unhealthy, a stopped unit counts as a failed health check
/// instead of a leftover.
pub const STATE: &str = "state of ";
/// The load generator's namespace. recoup deletes it through the API, so it may remain on an unhealthy
/// cluster. The line is missing if etcd does not respond.
pub const NAMESPACE: &str = "recoup's namespace: ";
/// The equivalent of [`NAMESPACE`] in older records.
pub const OLD_NAMESPACE: &str = "namespace of ours: ";
/// The hash of a static pod's manifest.
pub const MANIFEST: &str = "manifest ";
/// The directory of etcd's write-ahead log, and when it was created. etcd creates it only if it starts without data.
/// The line is missing if etcd is not running, or if the filesystem does not store that time.
pub const ETCD_DATA: &str = "etcd's data in ";
