//! Writes and reads a run's record.
//!
//! Separate threads write to the disk and the terminal, so blocked output cannot delay probes or undos. The run stops
//! if it cannot write the record for 30 s. A killed run loses at most one second of samples.

pub(crate) mod directory;
pub(crate) mod jobs;
pub mod reader;
pub mod recorder;
pub(crate) mod writer;
