//! Whether a cluster is fit for an experiment.

pub mod problems;
pub mod restarts;
pub mod stopping;
pub mod warnings;
