//! Places the verdict and the next step where the reader of a summary sees them first.

use recoup_model::result::{RunResult, Verdict, availability::Missing};

/// The height of a small terminal, in lines.
const SCREEN_LINES: usize = 24;

/// Appends the next step and the verdict line to `body`. Each part is empty or ends with a line break.
///
/// The verdict is always the last line. A summary that does not fit on one screen also starts with the
/// verdict and the next step, for readers of a pager or a CI log.
pub(crate) fn with_verdict(body: &str, next: &str, verdict: &str) -> String {
    let text = format!("{body}{next}{verdict}");
    if text.lines().count() > SCREEN_LINES { format!("{verdict}{next}\n{text}") } else { text }
}

/// What to do after a run of experiments that did not pass.
pub(crate) fn next_after_run(run: &RunResult) -> Option<&'static str> {
    let mut inconclusive = run.experiments.iter().filter(|result| result.verdict == Verdict::Inconclusive);
    let lacks_control_plane: bool =
        run.availability.iter().any(|found| found.missing == [Missing::ControlPlane]);
    match run.verdict {
        Verdict::Inconclusive
            if inconclusive.clone().next().is_some() && inconclusive.all(|result| result.blames_host()) =>
        {
            Some(
                "The host was busy or too small. Stop other processes or use more CPUs, then run the experiments again.",
            )
        }
        Verdict::Fail => Some("Open the run's report.html to see the timeline of each failure."),
        Verdict::Inconclusive if lacks_control_plane => Some(
            "No control plane node is visible. List the hosts under `controllers` in the driver file. If a vendor \
             runs them, use the acceptance file `managed`, and select `failover/worker` for the workers.",
        ),
        Verdict::Inconclusive | Verdict::Skipped if run.untested.iter().any(|untested| untested.required) => {
            Some("Supply what is missing, or select only the experiments that you need.")
        }
        Verdict::Inconclusive if !run.incomplete => Some(
            "Fix the cause of each inconclusive experiment, then run \
    it again.",
        ),
        Verdict::Inconclusive | Verdict::Pass | Verdict::Skipped => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_summary_repeats_the_verdict_at_the_top() {
        assert_eq!(with_verdict("a\n", "Next\n", "FAIL\n"), "a\nNext\nFAIL\n");
        let long = with_verdict(&"a\n".repeat(SCREEN_LINES), "Next\n", "FAIL\n");
        assert!(long.starts_with("FAIL\nNext\n\na\n") && long.ends_with("a\nNext\nFAIL\n"), "{long}");
    }
}
