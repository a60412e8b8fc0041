//! Computes the verdict of an experiment as a pure function of its record.

pub mod analysis;
mod application;
mod assertion;
mod balance;
mod by_design;
mod bystanders;
mod contention;
mod cures;
mod decision;
mod drained;
mod evidence;
mod exercise;
mod experiment;
mod gameday;
mod growth;
mod harm;
mod invariants;
mod load;
mod mesh;
mod metric_changes;
mod milestone;
mod outcome;
mod parties;
mod precondition;
mod process_return;
mod reaction;
mod regression;
mod requests;
pub mod run;
mod slowdown;
pub mod state;
mod steps;
mod unchanged;

pub use experiment::{LiveJudge, judge};
pub use gameday::Users;
pub use harm::{Harm, HarmKind};
