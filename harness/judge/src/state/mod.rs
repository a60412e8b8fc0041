//! Judges the state of a cluster's objects: applies the rules to the history, and matches violations with known issues.
//!
//! ```text
//! history ──▶ rules ──▶ cases ───────────────┐
//! faults ──▶ impacts/table.rs ──▶ impacts ───┼──▶ state/ruling.rs ──▶ state/verdict.rs
//! known issues ──────────────────────────────┘
//! ```
//!
//! A rule's `Context` has no access to the faults, only to the times of kubelet starts and stale caches that are
//! derived from them. A violated case has a `Deviation`, such as `Restart`, and `StateJudge::rule_on` looks for an
//! impact that covers it. `side_effects.rs` and `unrelated_streams.rs` use the same impacts. The table matches every
//! `Effect`, so a new effect does not compile without a row.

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
