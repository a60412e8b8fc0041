//! The reports of `recoup explore`.

use recoup_model::{
    result::{ExperimentResult, ExplorationFinding, ExplorationResult, ReasonKind, RunResult, Verdict},
    trials::merge::merge,
};
use recoup_report::{brief, html, junit, summary};

fn search(findings: Vec<ExplorationFinding>) -> RunResult {
    let exploration = ExplorationResult { scenarios: 9, inconclusive: 1, findings, ..Default::default() };
    let experiments =
        vec![ExperimentResult::because(ReasonKind::NoEffect.of("").spoiled("the fault had no effect"))];
    crate::fixtures::concluded(RunResult {
        exploration: Some(exploration),
        experiments,
        ..RunResult::default()
    })
}

#[test]
fn every_report_has_the_rate_and_the_replay_of_a_finding() {
    let replay = "recoup run suite".to_owned();
    let run = search(vec![ExplorationFinding { runs: 5, failed_runs: 2, replay, ..Default::default() }]);
    for text in [brief(&run), summary(&run), html(&run), junit(&run).unwrap()] {
        assert!(text.contains("2 of 5 runs") && text.contains("Replay: recoup run suite"), "{text}");
    }
    assert!(brief(&run).contains("FAIL: 1 finding in 9 scenarios (1 inconclusive)"));
}

#[test]
fn a_search_that_passes_hides_neither_its_inconclusive_runs_nor_the_failure_of_another_run() {
    let run = search(Vec::new());
    assert!(run.verdict == Verdict::Pass && brief(&run).contains("the fault had no effect"));
    let experiments = vec![ExperimentResult::because(ReasonKind::Gap.of("api").failed("down"))];
    assert_eq!(
        merge(vec![run, RunResult { experiments, ..RunResult::default() }]).unwrap().worst_verdict(),
        Verdict::Fail
    );
}
