//! Finds out why a wait for recoup's pods cannot succeed, from what the cluster itself reports: conditions, Warning
//! events, the last output of containers, and etcd's alarms.
//!
//! No message is matched. A symptom is final if it lasts, and the cluster's own words are passed on.

mod symptoms;
#[cfg(test)]
mod tests;
mod watch;

pub use watch::{Diagnosis, check_alarms};
