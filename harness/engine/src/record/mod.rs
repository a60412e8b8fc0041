//! Writes and reads a run's record.

pub(crate) mod directory;
pub(crate) mod jobs;
pub mod reader;
pub mod recorder;
pub(crate) mod writer;
