//! The fields of an object, and those that say whether it has reached its goal.

use std::collections::BTreeMap;

use serde_json::Value;

pub(super) const FINALIZERS: &str = ".metadata.finalizers";

/// The values of an object by their paths, as in `.status.conditions[Ready].status`.
pub type Fields = BTreeMap<String, Value>;

/// The fields in which controllers say, by convention, how far an object has come.
pub(super) const PHASES: [&str; 4] = [".status.phase", ".status.state", ".status.status", ".status.ready"];

/// True if `.status.observedGeneration` is the object's generation.
pub(super) const IS_OBSERVED: &str = ".status.observedGeneration(current)";

pub(super) fn is_condition(path: &str) -> bool {
    path.starts_with(".status.conditions[") && path.ends_with("].status")
}

/// True for a field that may be part of [`Digest::goal`].
pub fn is_goal(path: &str) -> bool {
    is_condition(path) || PHASES.contains(&path) || path == IS_OBSERVED
}
