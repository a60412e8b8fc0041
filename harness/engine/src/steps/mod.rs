//! Carries out the steps of an experiment. Each fault's injection, evidence and undo are defined as data in
//! `recoup_model::faults`. The order is always the same: register the undo, inject the fault, gather the evidence.

mod begin;
mod delete_pods;
mod evidence;
mod inject;
mod kill_pods;
mod load;
mod services;
mod slow_requests;
mod targets;
mod undo;

pub use begin::begin;
