//! Objects in the API: their states, waits for them, why they do not become ready, and their removal.

pub(super) mod actions;
pub mod api;
pub(super) mod changes;
pub mod diagnosis;
pub(super) mod discovery;
pub mod namespace;
mod notes;
pub mod own_objects;
mod pods;
mod readiness;
pub mod states;
#[cfg(test)]
mod tests;
pub mod waiting;
