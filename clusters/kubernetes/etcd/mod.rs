//! The etcd members, each asked directly with the certificate that its node's own health check uses.
//!
//! There are two clients for the same calls. etcd-client's build needs `protoc`, which a crate cannot provide for its
//! dependency, so it is a feature. Both use tonic's channel, and the same tests run against both.

mod client;
#[cfg(any(test, not(feature = "etcd-client")))]
mod declared;
#[cfg(feature = "etcd-client")]
mod generated;
mod member;
#[cfg(test)]
mod tests;

#[cfg(not(feature = "etcd-client"))]
use declared::DeclaredClient as DefaultClient;
#[cfg(feature = "etcd-client")]
use generated::GeneratedClient as DefaultClient;
pub use member::{Member, list_members, observed};
