//! Prefixes of the lines in a node snapshot ([`NodeAction::Snapshot`](crate::action::NodeAction::Snapshot)) that the
//! judgement treats specially.

/// The node's own address.
pub const ADDRESS: &str = "address ";
/// When the node was started.
pub const STARTED: &str = "started ";
/// The state of a unit. On an unhealthy cluster, a unit that is down is the cluster's failure, which the health check finds.
pub const STATE: &str = "state of ";
/// The namespace of a request load. It is removed through the API, so on an unhealthy cluster it may stay. If etcd does not
/// answer, the snapshot has no such line.
pub const NAMESPACE: &str = "recoup's namespace: ";
/// The same in older records.
pub const OLD_NAMESPACE: &str = "namespace of ours: ";
/// The hash of a static pod's manifest.
pub const MANIFEST: &str = "manifest ";
