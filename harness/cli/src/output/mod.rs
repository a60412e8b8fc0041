//! recoup's output: results, messages, progress and metrics.

pub mod bars;
#[cfg(feature = "command")]
pub mod describe;
#[cfg(feature = "command")]
pub mod metrics;
#[cfg(feature = "command")]
mod narrator;
#[cfg(feature = "command")]
mod overview;
mod print;
#[cfg(feature = "command")]
pub mod progress;
pub mod terminal;

pub use print::*;
