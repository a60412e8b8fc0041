//! The search of `recoup explore`: it plans trials and random scenarios, groups their failures by cause, and
//! shrinks them.
//!
//! This crate does no I/O. The caller gets a scenario from [`Search::next_task`], runs its suite file, and
//! passes the result to [`Search::record`]. The trials of the [`CompletePass`] run in batches instead.
//!
//! The scenario generator never sees results, which lets shards divide one sequence without communicating. Each
//! scenario installs new canaries, so that reproducing it does not depend on earlier scenarios.

mod bug_report;
mod catalog;
mod commands;
mod failure;
mod generator;
mod investigation;
mod pass;
mod scenario;
mod search;
#[cfg(test)]
mod tests;

pub use bug_report::{ReportContext, bug_report};
pub use catalog::component_names;
pub use failure::Failure;
pub use investigation::{Investigation, Purpose};
pub use pass::{CompletePass, PassTask};
pub use scenario::{Scenario, SuiteSettings};
pub use search::{Part, Search, SearchSettings, Task};
