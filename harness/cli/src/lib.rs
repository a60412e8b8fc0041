//! Chaos experiments on a Kubernetes cluster, as tests of your own crate. docs/reference/library.md is the guide.
//!
//! - [`test_suites`] runs each experiment in a directory of suite files as a test.
//! - [`test_app`] runs built-in experiments against your application.
//! - [`Cluster`] is for tests with assertions of their own: it has a [`kube::Client`], and injects the faults of an
//!   [`Experiment`].
//! - [`Proxied`] is an API proxy that injects request faults, for an operator that runs in the test process.
//!
//! Environment variables choose the cluster. By default, it is a kind cluster that recoup creates and keeps.
// All output goes through `output`, which filters it.
#![warn(clippy::print_stdout, clippy::print_stderr)]
#![cfg_attr(
    not(feature = "command"),
    expect(dead_code, reason = "the library uses a part of `exit`, `input` and `output`")
)]

#[cfg(feature = "command")]
mod args;
#[cfg(feature = "command")]
mod commands;
mod exit;
pub mod faults;
mod input;
mod library;
mod output;

pub use library::{Cluster, Error, Experiment, Fault, Outcome, Proxied, Reaper, test_app, test_suites};
pub use recoup_clusters::cluster::{k8s_openapi, kube};
/// ```
/// use recoup::{Experiment, Step, faults::{PauseFault, Target}};
///
/// let pause = Step::Pause(PauseFault { on: Target::Worker, duration: "30s".parse()? });
/// let experiment = Experiment::from(pause).assertion("gap: {of: workload/service/@others, max: 5s}");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub use recoup_model::faults::Step;
/// ```
/// fn failed_assertions(result: &recoup::ExperimentResult) -> Vec<&str> {
///     let failed = result.assertions.iter().filter(|assertion| assertion.verdict == recoup::Verdict::Fail);
///     failed.map(|assertion| assertion.name.as_str()).collect()
/// }
/// ```
pub use recoup_model::result::ExperimentResult;
/// ```
/// fn upper_bound(measure: recoup::Measure) -> Option<std::time::Duration> {
///     match measure {
///         recoup::Measure::Measured { high, .. } => Some(high.0),
///         _ => None,
///     }
/// }
/// ```
pub use recoup_model::result::Measure;
/// ```
/// fn describe(result: &recoup::MilestoneResult) -> String {
///     format!("{}: {} ({})", result.milestone.name, result.measure, result.verdict)
/// }
/// ```
pub use recoup_model::result::MilestoneResult;
/// ```
/// fn should_retry(outcome: &recoup::Outcome) -> bool {
///     outcome.verdict() == recoup::Verdict::Inconclusive
/// }
/// ```
pub use recoup_model::result::Verdict;

/// For the `recoup` binary, the macros and recoup's own tests. Any release may change it.
#[doc(hidden)]
pub mod internal {
    #[cfg(feature = "command")]
    pub use crate::commands::main;
    pub use crate::library::{Defaults, TestSession, TestStatus, explain, reap_if_asked, test_plans};
    pub use recoup_runner::assign_release;
}
