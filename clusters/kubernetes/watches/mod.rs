//! Watches that last for a session. They feed the history of objects, and are a cache for everything that reads objects
//! repeatedly.
//!
//! There is one shared watcher per resource and namespace. The record keeps only the fields that state rules need,
//! and stores label values as hashes. Each experiment starts with a copy of the watch cache, so it can be judged on
//! its own.
//!
//! A broken watch looks the same as a watch on an idle cluster. recoup therefore sends a consistent read on the same
//! connection every second. If the read fails or its `resourceVersion` decreases, the history has a gap until a new
//! list completes. recoup never resumes a watch after an error, because etcd may have been restored.

mod connection;
mod reflector;
mod registry;
mod store;
#[cfg(test)]
mod tests;

pub use registry::{Subscription, Watches};
pub use store::{HistorySink, ObjectSink};
