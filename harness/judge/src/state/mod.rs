//! Judges the state of a cluster's objects: applies the rules to the history, and matches violations with known issues.

mod case;
mod context;
#[cfg(test)]
mod control;
mod convergence;
mod gaps;
mod known_issues;
mod progress;
mod rule;
mod rules;
mod ruling;
#[cfg(test)]
mod tests;
mod transitions;
mod verdict;

use crate::analysis::{history, track};

pub use history::History;
pub use rule::Rule;
pub use rules::{RULES, symptoms};
pub use track::Object;
pub(crate) use verdict::judge;
