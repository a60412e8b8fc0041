//! Direct access to each etcd member, authenticated with the `healthcheck-client` certificate of its node.
//!
//! Two clients implement the same calls. The client based on the etcd-client crate is behind a Cargo feature,
//! because its build needs `protoc`, which a crate cannot provide for a dependency. Both clients use tonic's
//! channel, and the same tests run against both.

mod client;
#[cfg(any(test, not(feature = "etcd-client")))]
mod declared;
#[cfg(feature = "etcd-client")]
mod generated;
mod member;
#[cfg(test)]
mod tests;
mod through_pod;

#[cfg(not(feature = "etcd-client"))]
use declared::DeclaredClient as DefaultClient;
#[cfg(feature = "etcd-client")]
use generated::GeneratedClient as DefaultClient;
pub use member::{Member, list_members, observed};
