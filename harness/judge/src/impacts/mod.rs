//! Decides what the faults of an experiment excuse. State rules, side effects and streams all ask here.
//!
//! `table` declares the impacts of each fault. `consequences` adds impacts that need evidence in the record, such as
//! the loss of a Lease after a measured API outage. Whatever no impact covers must keep working.

mod consequences;
mod declaration;
mod impact;
mod lookup;
mod requests;
mod table;

pub(crate) use consequences::leaderless;
pub(crate) use declaration::{INFORMER_BACKOFF, MAX_RESTART_BACKOFF, STATUS_REPORT};
pub use impact::{Component, Impact, ImpactType};
pub(crate) use impact::{OPEN, Origin};
pub use lookup::{Impacts, Subject};

pub(crate) use lookup::{longest_without, runs_on_each_node};
