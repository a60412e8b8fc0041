//! Reads the user's input: experiments, files and recorded runs.

pub mod baseline;
#[cfg(feature = "command")]
pub mod prediction;
#[cfg(feature = "command")]
pub mod records;
pub mod select;
#[cfg(feature = "command")]
pub mod shard;
mod suite_file;
pub mod user_file;
