//! Observes a cluster, the application, and recoup itself.

pub(crate) mod application;
pub(crate) mod following;
pub(crate) mod history;
pub(crate) mod objects;
pub mod observe;
pub mod overhead;
pub(crate) mod panics;
pub mod probes;
pub(crate) mod watchers;
