//! The required set: the trials that a check must run to report PASS.

use std::collections::BTreeSet;

use recoup_check::misspelled_type;
use recoup_model::{
    plan::{from_suite::load, shard::Shard},
    result::{CheckResult, CheckTrial, TrialSet, Verdict},
};

use crate::{
    apps::{DEAD_CONTROLLER, DUPLICATE, SLOW_OPERATOR, WRONG_DEFAULT},
    environment::RecordedEnvironment,
    verdicts::{BROKEN, LOST, names},
};

fn required(result: &CheckResult) -> impl Iterator<Item = &CheckTrial> {
    result.trials.iter().filter(|trial| trial.set == TrialSet::Required)
}

#[test]
fn the_required_set_finds_each_bug_and_nothing_else_runs_by_default() {
    for (app, finding) in BROKEN {
        let mut environment = RecordedEnvironment::new(app, &[]);
        environment.limits.time = None;
        let result = environment.check();
        assert_eq!(names(&result), [finding]);
        let ran: BTreeSet<_> =
            environment.plans.iter().map(|plan| &plan.id).filter(|id| id.starts_with("check/")).collect();
        assert_eq!(ran, required(&result).map(|trial| &trial.id).collect());
        assert!(ran.len() < result.trials.len());
    }
}

#[test]
fn each_write_gets_each_type_of_fault_and_the_statuses_rotate() {
    let result = RecordedEnvironment::new(DUPLICATE, &[]).check();
    for request in ["create configmaps", "patch widgets/status"] {
        for group in ["failed requests", "lost answers", "crashes after writes", "lasting errors"] {
            assert!(
                required(&result).any(|trial| trial.request == request && trial.group == group),
                "{group} {request}"
            );
        }
    }
    let late: Vec<_> =
        required(&result).filter(|trial| trial.group == "late answers").map(|trial| &trial.fault).collect();
    assert!(
        matches!(&late[..], [batch] if batch.contains("create configmaps") && batch.contains("patch widgets/status")),
        "{late:?}"
    );
    let statuses: Vec<_> = required(&result)
        .filter(|trial| trial.group == "failed requests")
        .map(|trial| &trial.fault[.."one HTTP 500".len()])
        .collect();
    assert_eq!(BTreeSet::from_iter(&statuses).len(), statuses.len(), "{statuses:?}");
}

#[test]
fn a_required_set_that_needs_more_than_an_hour_is_inconclusive() {
    let checked = |has_limit: bool| {
        let mut environment = RecordedEnvironment::new(SLOW_OPERATOR, &[]);
        environment.limits.time.take_if(|_| !has_limit);
        environment.seconds_per_run = 300;
        environment.check()
    };
    assert!(checked(false).problem.unwrap().contains("did not finish within an hour"));
    let partial = checked(true);
    assert!(partial.verdict() == Verdict::Pass && partial.missing().count() > 0);
}

#[test]
fn merged_shards_have_the_entire_required_set() {
    let checked = |shard| {
        let mut environment = RecordedEnvironment::new(SLOW_OPERATOR, &[]);
        environment.limits.shard = shard;
        environment.check()
    };
    let mut merged = checked(Some(Shard { number: 1, of: 2 }));
    merged.merge(checked(Some(Shard { number: 2, of: 2 })));
    assert_eq!(merged.coverage(), checked(None).coverage());
}

#[test]
fn the_same_duplicate_after_another_fault_is_the_same_finding() {
    let mut environment = RecordedEnvironment::new(DUPLICATE, &[]);
    environment.copy(&format!("check/{LOST}"), "check/writes-failing");
    let [finding] = &environment.check().findings[..] else { panic!("not one finding") };
    assert_eq!(finding.other_names, ["duplicate-configmaps-after-lasting-write-errors"]);
    assert_eq!(
        finding.steps[..3],
        [
            "The user creates widgets/a-copy.",
            "recoup injects a lost response to `create configmaps`.",
            "Compared with a run without the fault, e06 also sends `create configmaps`."
        ]
    );
}

#[test]
fn a_typo_is_recognized_and_no_real_name_is_taken_for_one() {
    assert_eq!(misspelled_type("lost-repsonses").unwrap(), "lost-responses");
    for trial in BROKEN.iter().flat_map(|(app, _)| RecordedEnvironment::new(*app, &[]).check().trials) {
        assert_eq!([trial.id.trim_start_matches("check/"), &trial.group].map(misspelled_type), [None, None]);
    }
}

#[test]
fn wrong_content_is_a_finding_whose_replay_has_no_texts() {
    let mut environment = RecordedEnvironment::new(WRONG_DEFAULT, &["get-configmaps-settings-1-1-401"]);
    let result = environment.check();
    assert_eq!(names(&result), ["stale-configmaps-after-failed-get-configmaps"]);
    let text = &environment.files[names(&result)[0]];
    assert!(text.contains("(same)") && !text.contains("hidden:"), "{text}");
    let replay = load("replay.yaml", text).unwrap().remove(0);
    let reasons = environment.judged(&result.findings[0].experiment, &replay).unwrap().0.reasons;
    assert!(
        reasons[0]
            .text
            .ends_with(".data.app.conf of e19/configmaps/a-copy is now a different value (redacted)"),
        "{reasons:?}"
    );
}

#[test]
fn a_dead_controller_beside_a_working_one_prevents_a_pass() {
    let result = RecordedEnvironment::new(DEAD_CONTROLLER, &["watch-disconnects"]).check();
    assert_eq!((result.verdict(), result.measured()), (Verdict::Inconclusive, 2));
    assert!(
        result.inconclusive_reasons[0].starts_with("the application watches gadgets, but changed no object"),
        "{result:?}"
    );
}
