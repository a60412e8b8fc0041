//! The fields of an object, and which of them show that it has reached its desired state.

use std::collections::BTreeMap;

use serde_json::Value;

pub(super) const FINALIZERS: &str = ".metadata.finalizers";

/// The values of an object by their paths, for example `.status.conditions[Ready].status`.
pub type Fields = BTreeMap<String, Value>;

/// The fields in which controllers conventionally report an object's progress.
pub(super) const PHASES: [&str; 4] = [".status.phase", ".status.state", ".status.status", ".status.ready"];

/// A synthetic field that is true if `.status.observedGeneration` equals `.metadata.generation`.
pub(super) const IS_OBSERVED: &str = ".status.observedGeneration(current)";

pub(super) fn is_condition(path: &str) -> bool {
    path.starts_with(".status.conditions[") && path.ends_with("].status")
}

/// True for a field that may be part of [`Digest::goal`].
pub fn is_goal(path: &str) -> bool {
    is_condition(path) || PHASES.contains(&path) || path == IS_OBSERVED
}
