//! Replays checks that were recorded on kind. The real judge evaluates each record against the assertions
//! that the current code plans.
#![expect(clippy::unwrap_used, reason = "tests")]

mod jobs;
mod lab;
mod learning;
mod programs;
mod required;
mod variations;
mod verdicts;
