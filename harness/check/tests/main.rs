//! Replays checks that were recorded on kind. The real judge evaluates each record against the assertions
//! that the current code plans.
#![expect(clippy::unwrap_used, reason = "tests")]

mod apps;
mod environment;
mod jobs;
mod learning;
mod required;
mod variations;
mod verdicts;
