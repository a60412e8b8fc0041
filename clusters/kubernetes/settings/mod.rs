//! The settings that determine recovery times, as the nodes have them.

pub mod certificates;
pub mod merge;
pub mod node;
