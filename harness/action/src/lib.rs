//! Serializable node actions, their results, and the quantities that they use.
//!
//! `recoup_model` re-exports these modules. They are also compiled into the node agent, so serde is their
//! only required dependency.

pub mod action;
pub mod await_process;
pub mod canary;
pub mod humanize;
pub mod impairment;
pub mod maintenance;
mod process;
pub mod quantity;
pub mod random;
pub mod relay;
pub mod snapshot;
pub mod time;
