//! Runs many trials of `recoup explore` at once against one component.
//!
//! Each trial has its own namespace, proxy rule and history. The histories are judged in memory and are not recorded,
//! because only a confirmation run can produce a finding.
//!
//! A router splits one set of cluster-wide watches into those histories, and renames each namespace to
//! `recoup-canaries`, so the same rules apply. To let one restart serve many crashes, a trial rejects all requests
//! for its namespace after its write, until the component is killed.

mod batch;
mod copy;
mod fault;
mod router;
mod testbed;
mod trial;

pub(crate) use batch::run_all;
