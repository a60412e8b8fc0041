//! Reads from the nodes the settings that determine recovery times.

pub mod certificates;
pub mod merge;
pub mod node;
