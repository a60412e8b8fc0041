//! Runs the steps of an experiment. Each fault's injection, evidence and undo are defined as data in
//! `recoup_model::faults`. The order is always the same: register the undo, inject the fault, gather the
//! evidence.

mod acting;
mod begin;
mod deletion;
mod evidence;
mod exercise;
mod inject;
mod load;
mod maintain_node;
mod power;
mod procedure;
mod reboot;
mod requests;
mod services;
mod shortcuts;
mod slow_requests;
mod targets;
mod undo;
mod wait_for;

pub use begin::{Next, begin};
pub use inject::{apply_change, read_ahead};
pub use procedure::trust;
pub(crate) use shortcuts::free_leases;
