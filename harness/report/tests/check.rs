//! The reports of `recoup check`.

use recoup_model::result::{CheckResult, ExperimentResult, Finding, RunResult, Verdict};
use recoup_report::{brief, html, junit, summary};

use crate::fixtures::concluded;

fn run(accepted: bool) -> RunResult {
    let sentence = "After one 429, shop keeps running without its watch of widgets.".to_owned();
    let finding = Finding { name: "lost".to_owned(), sentence, accepted, ..Finding::default() };
    let trial =
        r#"{"id": "check/a", "group": "errors on watches", "fault": "one 429", "outcome": "harmful"}"#;
    let trials = vec![serde_json::from_str(trial).expect("a trial")];
    let failed_trial = recoup_model::result::ExperimentResult::new("check/a", Verdict::Fail);
    let check =
        CheckResult { application: "shop".to_owned(), findings: vec![finding], trials, ..Default::default() };
    concluded(RunResult { experiments: vec![failed_trial], check: Some(check), ..RunResult::default() })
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
    assert_eq!(accepted.worst_verdict(), Verdict::Pass);
    assert!(!junit(&accepted).unwrap().contains("<failure"));
}

#[test]
fn the_page_of_1000_trials_has_the_experiment_of_a_finding_and_few_others() {
    let mut checked = run(false);
    checked.check.as_mut().unwrap().findings[0].experiment = "check/999".to_owned();
    let trial = |number: u32| {
        ExperimentResult::new(
            format!("check/{number}"),
            if number < 500 { Verdict::Pass } else { Verdict::Fail },
        )
    };
    checked.experiments = (0..1000).map(trial).collect();
    let page = html(&checked);
    assert_eq!(page.matches(r#"<div class="experiment">"#).count(), 101);
    assert!(page.contains(r##"href="#e1000""##) && page.contains(r#"id="e1000""#));
    assert!(!page.contains(r#"id="e1""#));
}

#[test]
fn a_check_that_ran_only_some_trials_is_partial() {
    assert!(brief(&run(true)).contains("PASS: "));
    let shard = RunResult { shard: "1/2".parse().ok(), ..run(true) };
    let mut cut_short = run(true);
    let untried = r#"{"id": "check/b", "group": "crashes", "fault": "a crash", "outcome": "notTried"}"#;
    cut_short.check.as_mut().unwrap().trials.push(serde_json::from_str(untried).unwrap());
    for partial in [shard, cut_short].map(concluded) {
        assert_eq!(partial.worst_verdict(), Verdict::Pass, "the exit code must stay stable");
        assert!(
            [brief(&partial), summary(&partial), html(&partial)].iter().all(|text| text.contains("PARTIAL"))
        );
        assert!(!brief(&partial).contains("PASS"));
    }
}

#[test]
fn a_pass_needs_no_extended_trial_and_a_flaky_one_is_an_error() {
    let with = |outcome: &str| {
        let mut checked = run(true);
        let trial = serde_json::json!({"id": "check/b", "group": "crashes", "fault": "a crash", "set": "extended", "outcome": outcome});
        checked.check.as_mut().unwrap().trials.push(serde_json::from_value(trial).unwrap());
        concluded(checked)
    };
    assert!(brief(&with("notTried")).contains("PASS: "));
    assert!(brief(&with("notRepeated")).contains("; 1 flaky"));
    assert_eq!(junit(&with("notRepeated")).unwrap().matches("<error").count(), 2);
}

#[test]
fn a_trial_whose_experiment_failed_does_not_pass() {
    let RunResult { check, experiments, .. } = run(true);
    let mut check = check.unwrap();
    check.trials[0].outcome = recoup_model::result::TrialOutcome::Passed;
    check.reconcile(&experiments);
    assert_eq!(check.verdict(), Verdict::Inconclusive);
}
