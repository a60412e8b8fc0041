//! Watches that last for a session. They feed the history of objects, and are a cache for everything that reads objects
//! repeatedly.

mod connection;
mod reflector;
mod registry;
mod store;
#[cfg(test)]
mod tests;

pub use registry::{Subscription, Watches};
pub use store::{HistorySink, ObjectSink};
