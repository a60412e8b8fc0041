//! Runs many trials of `recoup explore` at once against one component.
//!
//! Each trial has its own namespace, proxy rule and history. The histories are judged in memory and are not recorded,
//! because only a confirmation run can produce a finding.

mod batch;
mod copy;
mod fault;
mod router;
mod testbed;
mod trial;

pub(crate) use batch::run_all;
