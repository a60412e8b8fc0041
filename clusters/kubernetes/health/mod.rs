//! Checks whether a cluster is healthy enough for an experiment.

mod down;
pub mod problems;
pub mod restarts;
pub mod stopping;
mod voters;
pub mod warnings;
