//! Finds out why a wait for recoup's pods cannot succeed, from what the cluster itself reports: conditions, Warning
//! events, the last output of containers, and etcd's alarms.
//!
//! The diagnosis does not match the text of messages. A symptom that persists counts as permanent, and recoup
//! quotes the cluster's message.

mod symptoms;
#[cfg(test)]
mod tests;
mod watch;

pub use watch::{Diagnosis, check_alarms};
