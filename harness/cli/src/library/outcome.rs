//! The result of an experiment that a test ran.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use recoup_model::result::{ExperimentResult, Verdict};
use recoup_report::printable;

/// The verdict and the measurements of an experiment. Its `Display` shows all of them.
///
/// ```no_run
/// # async fn test(cluster: &mut recoup::Cluster) -> Result<(), recoup::Error> {
/// let kill = recoup::Experiment::new()
///     .step("signal: {process: etcd, on: raftLeader, signal: KILL}")
///     .milestone("{name: new leader, when: newLeader}");
/// let outcome = cluster.inject(kill).await?.wait().await?.passed()?;
/// assert!(outcome.milestone("new leader")?.as_secs() < 5, "{outcome}");
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a failed experiment does not fail the test by itself: call `passed`, or check the verdict"]
pub struct Outcome {
    pub(super) result: Box<ExperimentResult>,
    pub(super) dir: PathBuf,
}

impl Outcome {
    /// The verdict on the budgets, assertions, invariants and side effects.
    pub fn verdict(&self) -> Verdict {
        self.result.verdict
    }

    /// Everything that `results.json` has about the experiment.
    pub fn result(&self) -> &ExperimentResult {
        &self.result
    }

    /// The run's directory. It has the reports once the [`Cluster`](crate::Cluster) is closed or dropped.
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&explain(&self.result, &self.dir))
    }
}

/// The verdict of an experiment with its reasons, all measurements, and the location of the record.
#[must_use]
pub fn explain(result: &ExperimentResult, dir: &Path) -> String {
    let mut text = format!("{}: {}\n", result.verdict, result.hypothesis);
    if result.simulated {
        text += "SIMULATED: this says nothing about any real cluster\n";
    }
    for (number, earlier) in (1..).zip(&result.earlier) {
        text += &format!("execution {number} was inconclusive: {}\n", earlier.reasons.join("; "));
        text.extend(earlier.seen.iter().map(|seen| format!("  observed in that execution: {seen}\n")));
    }
    text.extend(result.faults.iter().map(|fault| format!("fault: {}\n", fault.description)));
    for reason in result.reason_texts().iter().chain(&result.causes()) {
        text += &format!("- {reason}\n");
    }
    for outcome in &result.milestones {
        text += &format!(
            "  {} {}: {} ({})\n",
            outcome.verdict, outcome.milestone.name, outcome.measure, outcome.detail
        );
    }
    for assertion in &result.assertions {
        text += &format!("  {} {}: {}\n", assertion.verdict, assertion.name, assertion.detail);
    }
    printable(&format!("{text}report: {}", dir.join("report.html").display()))
}
