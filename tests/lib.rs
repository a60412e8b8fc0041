//! Shared test code: runs on simulated clusters, and a cluster that misbehaves on purpose.

pub mod faulty;
pub mod offline;

use std::path::Path;

use libtest_mimic::{Arguments, Completion, Trial};
use recoup::internal::Defaults;

/// The defaults of runs of the built-in experiments in this checkout.
#[must_use]
pub fn defaults() -> Defaults {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    Defaults { runs: here.parent().unwrap_or(here).join("recoup-runs"), built_in: true, app: None }
}

/// A test that receives the value in `prerequisite`. If there is none, the test is reported as ignored, with
/// `reason`. This needs `harness = false`, because Rust's own test harness cannot ignore a test at run time.
pub fn test_requiring<T: Send + 'static>(
    arguments: &Arguments,
    name: &str,
    prerequisite: Option<T>,
    reason: &'static str,
    test: fn(T),
) -> Trial {
    // nextest finds ignored tests by listing them. When the tests run, this flag would hide the reason.
    let is_listed_as_ignored = arguments.list && prerequisite.is_none();
    let trial = Trial::ignorable_test(name, move || {
        let Some(prerequisite) = prerequisite else { return Ok(Completion::ignored_with(reason)) };
        test(prerequisite);
        Ok(Completion::Completed)
    });
    trial.with_ignored_flag(is_listed_as_ignored)
}
