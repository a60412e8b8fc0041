//! Checks of programs whose trials were recorded on kind. The real judge decides on each record, with the assertions that the
//! check plans now.
#![expect(clippy::unwrap_used, reason = "tests")]

mod jobs;
mod lab;
mod learning;
mod programs;
mod required;
mod variations;
mod verdicts;
