//! Kubernetes objects: reading and changing them, waiting for readiness, diagnosing failures, and cleanup.

pub(super) mod actions;
pub mod api;
mod canaries;
mod changes;
pub mod diagnosis;
mod discovery;
pub mod helm;
pub mod json;
pub mod namespace;
mod notes;
pub mod own_objects;
pub(super) mod pods;
mod pvcs;
mod readiness;
pub mod states;
pub(super) mod status;
#[cfg(test)]
mod tests;
pub mod waiting;
