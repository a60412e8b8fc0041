//! Observes a cluster, the application, and recoup itself.

pub(crate) mod application;
pub mod observe;
pub mod overhead;
pub mod probes;
pub(crate) mod watchers;
