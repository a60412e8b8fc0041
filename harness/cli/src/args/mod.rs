//! The command line.

pub mod check;
mod cli;
pub mod explore;
pub mod gameday;
mod help;
pub mod hours;
mod options;
#[cfg(test)]
mod remedy_tests;
pub mod watch;

pub use cli::*;
pub use options::{ClusterArgs, DEFAULT_RUNS, REPEATS, RunOptions};
