//! Actions on a node and their results, as data, with the quantities in them.
//!
//! `recoup_model` re-exports the modules, and the node agent is compiled from them, so they need little besides serde.

pub mod action;
pub mod await_process;
pub mod canary;
pub mod figure;
pub mod impairment;
pub mod maintenance;
mod process;
pub mod quantity;
pub mod random;
pub mod relay;
pub mod snapshot;
pub mod time;
