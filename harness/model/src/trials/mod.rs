//! Statistics over repetitions, baseline files, and comparisons of runs and of Kubernetes versions.
//!
//! Identifiers and file formats call a repetition a `trial`.

pub mod baseline;
pub mod compare;
pub mod issues;
pub mod merge;
pub mod repetition;
pub mod seed;
pub mod versions;

pub use compare::simulated;
