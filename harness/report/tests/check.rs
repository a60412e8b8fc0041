//! The reports of `recoup check`.

use recoup_model::result::{CheckResult, ExperimentResult, Finding, RunResult, Verdict};
use recoup_report::{brief, html, junit, summary};

fn run(accepted: bool) -> RunResult {
    let sentence = "After one 429, shop keeps running without its watch of widgets.".to_owned();
    let finding = Finding { name: "lost".to_owned(), sentence, accepted, ..Finding::default() };
    let trial =
        r#"{"id": "check/a", "group": "errors on watches", "fault": "one 429", "outcome": "harmful"}"#;
    let trials = vec![serde_json::from_str(trial).expect("a trial")];
    let suspect = ExperimentResult { id: "check/a".to_owned(), verdict: Verdict::Fail, ..Default::default() };
    let check =
        CheckResult { application: "shop".to_owned(), findings: vec![finding], trials, ..Default::default() };
    RunResult { experiments: vec![suspect], check: Some(check), ..RunResult::default() }
}

#[test]
fn findings_decide_every_report_and_failed_trials_do_not() {
    let failed = run(false);
    for text in [brief(&failed), summary(&failed), html(&failed), junit(&failed).unwrap()] {
        assert!(text.contains("keeps running without its watch"), "{text}");
    }
    assert!(
        brief(&failed).contains("FAIL: shop has 1 finding") && junit(&failed).unwrap().contains("<failure")
    );
    let accepted = run(true);
    assert_eq!(accepted.verdict(), Verdict::Pass);
    assert!(!junit(&accepted).unwrap().contains("<failure"));
}
