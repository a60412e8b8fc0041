//! Violations of rules in reports, in the version table and in an acceptance.

use recoup_model::{
    acceptance,
    result::{ExperimentResult, RunResult, Verdict},
    trials::versions::versions,
};
use recoup_report::{answers_terminal, brief, html, readme, summary, versions_terminal};
use serde_json::json;

use crate::fixtures;

/// A kubelet restart. `relation` is the field that links its violation to an issue, if it has a violation.
fn restart(verdict: Verdict, relation: Option<&str>) -> ExperimentResult {
    let issue = json!({"id": "k#1", "title": "Readiness flips.", "link": "https://example.com/1", "versions": "not fixed"});
    let violations = Vec::from_iter(relation.map(|relation| {
        json!({
            "rule": "pods-stay-ready", "level": "expected", "source": "https://example.com", "symptom": "with-probe",
            "object": "Pod shop/web", "otherObjects": [], "at": 2_000_000, "message": "the pod became not ready",
            "fails": verdict == Verdict::Fail, relation: issue, "transitions": [{"at": 2_000_000, "text": "not ready"}],
        })
    }));
    let state = json!({
        "enforced": true, "objects": 3, "checked": ["pods-stay-ready"], "violations": violations, "notReproduced": [], "gaps": [],
    });
    {
        let mut built = fixtures::bare("state/kubelet/restart", "", verdict, 0.0, 9.0);
        built.state = serde_json::from_value(state).ok();
        built
    }
}

#[test]
fn every_report_shows_the_known_issue_of_a_passed_experiment() {
    let run = fixtures::run(vec![restart(Verdict::Pass, Some("knownIssue"))]);
    for text in [brief(&run), summary(&run), html(&run)] {
        for expected in ["KNOWN ISSUE", "Pod shop/web", "pods-stay-ready", "1 known issue"] {
            assert!(text.replace('\\', "").contains(expected), "{expected}: {text}");
        }
    }
    assert!(brief(&run).contains("+2.0 s  not ready"));
}

#[test]
fn the_version_table_shows_which_version_has_which_issue() {
    let runs: [RunResult; 4] = [
        ("v1.33.0", restart(Verdict::Pass, Some("knownIssue"))),
        ("v1.34.0", restart(Verdict::Pass, None)),
        ("v1.35.0", restart(Verdict::Fail, Some("regressionOf"))),
        ("v1.36.0", restart(Verdict::Inconclusive, None)),
    ]
    .map(|(version, experiment)| {
        let mut run = fixtures::run(vec![experiment]);
        run.clusters[0].kubernetes = version.into();
        run
    });
    let table = versions_terminal(&versions(&runs, &[]));
    let row = table.lines().find(|line| line.contains("k#1")).unwrap();
    let row = Vec::from_iter(row.split_whitespace()).join(" ");
    assert!(row.ends_with("known issue not seen VIOLATED not tested"), "{table}");
    let problems =
        Vec::from_iter(table.lines().filter_map(|line| line.strip_prefix("state/kubelet/restart on ")));
    assert_eq!(problems, ["v1.35.0: 1 failed", "v1.36.0: 1 inconclusive"]);
}

#[test]
fn an_acceptance_leads_with_its_coverage_and_names_what_is_missing() {
    let file = acceptance::load("managed", include_str!("../../../suites/acceptance/managed.yaml")).unwrap();
    let run = fixtures::run(vec![
        {
            let mut built = fixtures::bare("provider/steady", "", Verdict::Pass, 0.0, 1.0);
            built.untested.push("a database".into());
            built
        },
        {
            let mut built = fixtures::bare("provider/pods/a", "", Verdict::Skipped, 0.0, 0.0);
            fixtures::explain(&mut built, vec!["it needs a driver".into()]);
            built
        },
        restart(Verdict::Pass, Some("knownIssue")),
    ]);
    let selection =
        Some(recoup_model::result::Selection { names: Vec::new(), questions: file.spec.questions.clone() });
    let run = fixtures::concluded(recoup_model::result::RunResult { selection, ..run });
    let (terminal, page) = (answers_terminal(&run), readme(&file, &run));
    for line in [terminal.lines().last(), page.lines().nth(2)] {
        assert!(line.unwrap().starts_with("Only 1 of 7 required questions could be tested."), "{line:?}");
    }
    assert!(page.contains("Not tested: a database"), "{page}");
    for text in [terminal, page] {
        assert!(text.contains("needs a driver") && text.contains("Known issues: k"), "{text}");
    }
}

#[test]
fn a_known_issue_that_fails_an_experiment_names_the_strict_flag() {
    let names_flag = |verdict, relation| {
        summary(&fixtures::run(vec![restart(verdict, Some(relation))])).contains("because of --strict")
    };
    assert!(names_flag(Verdict::Fail, "knownIssue"));
    assert!(!names_flag(Verdict::Pass, "knownIssue") && !names_flag(Verdict::Fail, "regressionOf"));
}
