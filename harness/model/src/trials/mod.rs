//! Statistics over several trials: repetitions of a run, baselines, and comparisons of runs and of versions.

pub mod baseline;
pub mod compare;
pub mod issues;
pub mod merge;
pub mod repetition;
pub mod seed;
pub mod versions;

pub use compare::simulated;
