//! How recorded trials lead to findings and to the verdict of a check.

use std::time::Duration;

use recoup_check::ExperimentRun;
use recoup_model::{
    plan::{from_suite::load, shard::Shard},
    record::{
        event::{Event, Record},
        processors::Processors,
    },
    result::{Cause, CheckResult, ExperimentResult, ReasonKind, Topic, TrialOutcome, Verdict},
    suite::ApplicationFile,
};

use crate::{
    apps::{
        CORRECT_LEADER, DEAD_POLLER, DEAD_WATCH, DUPLICATE, NEW_PASSWORD, RecordedApp, SINGLETON,
        SLOW_OPERATOR, TWO_LEADERS,
    },
    environment::RecordedEnvironment,
};

pub const BROKEN: [(RecordedApp, &str); 5] = [
    (DEAD_WATCH, "lost-watch-after-watch-error"),
    (TWO_LEADERS, "two-leaders-after-leader-cut-off"),
    (DEAD_POLLER, "stopped-requests-after-failed-patch-configmaps"),
    (DUPLICATE, "duplicate-configmaps-after-interrupted-write"),
    (NEW_PASSWORD, "changed-secrets-after-restart"),
];
/// The trial that makes [`DUPLICATE`] create a duplicate.
pub const LOST: &str = "create-configmaps-1-1-lost";

pub fn names(result: &CheckResult) -> Vec<&str> {
    result.findings.iter().map(|finding| finding.name.as_str()).collect()
}

pub fn outcome(result: &CheckResult, name: &str) -> TrialOutcome {
    result.trials.iter().find(|trial| trial.id == format!("check/{name}")).unwrap().outcome
}

/// Records that the relay exited during experiment `id`, so requests bypassed the proxy.
pub fn lose_relay(environment: &mut RecordedEnvironment, id: &str) {
    let records = environment.experiments.get_mut(id).unwrap();
    records.insert(1, Record { at: records[0].at, event: Event::RelayLost { node: "worker".into() } });
}

#[test]
fn each_buggy_application_has_its_one_finding() {
    for (app, finding) in BROKEN {
        let result = RecordedEnvironment::new(app, &[]).check();
        assert_eq!((result.verdict(), names(&result)), (Verdict::Fail, vec![finding]), "{result:?}");
    }
}

#[test]
fn correct_applications_pass_every_recorded_trial() {
    for (app, trials) in [(SLOW_OPERATOR, 9), (SINGLETON, 9), (CORRECT_LEADER, 3)] {
        let result = RecordedEnvironment::new(app, &[]).check();
        assert_eq!(
            (result.verdict(), result.with(TrialOutcome::Passed).count()),
            (Verdict::Pass, trials),
            "{result:?}"
        );
    }
}

#[test]
fn a_trial_its_replay_and_the_check_of_the_written_file_agree() {
    for (app, name) in BROKEN {
        let mut environment = RecordedEnvironment::new(app, &[]);
        let result = environment.check();
        let confirmation = &result.findings[0].experiment;
        let trial = environment.plan(confirmation.replace("repeat/", "check/").strip_suffix("-1").unwrap());
        let replay = load("replay.yaml", &environment.files[name]).unwrap().remove(0);
        assert_eq!(
            (&replay.steps, &replay.assertions),
            (&environment.plan(confirmation).steps, &trial.assertions)
        );
        assert_eq!(environment.judged(confirmation, &replay).unwrap().0.verdict, Verdict::Fail);

        let mut second = RecordedEnvironment::new(app, &[]);
        second.file = ApplicationFile::load("app.yaml", &environment.files[app.namespace]).unwrap();
        if second.file.spec.exercise.is_some() {
            second.copy("learn/widgets-a-1", "learn/exercise");
        }
        assert_eq!(second.check().trials, result.trials);
        assert_eq!(second.plan(&trial.id), trial);
    }
}

#[test]
fn a_trial_without_a_result_is_retried_and_then_prevents_a_pass() {
    let checked = |invalid_areas: &[&str]| {
        let mut environment = RecordedEnvironment::new(SINGLETON, &[]);
        environment.copy("check/watch-widgets-cut", "again/watch-widgets-cut");
        invalid_areas
            .iter()
            .for_each(|area| lose_relay(&mut environment, &format!("{area}/watch-widgets-cut")));
        let result = environment.check();
        (outcome(&result, "watch-widgets-cut"), result.verdict())
    };
    assert_eq!(checked(&["check"]), (TrialOutcome::Passed, Verdict::Pass));
    assert_eq!(checked(&["check", "again"]), (TrialOutcome::Unmeasured, Verdict::Inconclusive));
}

#[test]
fn a_failure_that_is_not_reproduced_is_flaky_and_no_pass() {
    let checked = |passes: u32| {
        let mut environment = RecordedEnvironment::new(DUPLICATE, &[]);
        environment.experiments.remove(&format!("repeat/{LOST}-1"));
        (1..=passes).for_each(|round| {
            environment.copy("check/create-configmaps-1-1-403", &format!("repeat/{LOST}-{round}"))
        });
        let result = environment.check();
        (outcome(&result, LOST), result.verdict())
    };
    assert_eq!([0, 1].map(checked), [(TrialOutcome::Undecided, Verdict::Inconclusive); 2]);
    assert_eq!(checked(2), (TrialOutcome::NotRepeated, Verdict::Inconclusive));
}

#[test]
fn cpu_contention_explains_neither_wrong_work_nor_twice_the_limit() {
    for (app, finding) in [BROKEN[0], BROKEN[1], BROKEN[3], BROKEN[4]] {
        let mut environment = RecordedEnvironment::new(app, &[]);
        for record in environment.experiments.values_mut().flatten() {
            if let Event::Processors(used) = &mut record.event {
                *used = Processors { count: 2, busy_ms: record.at.0 / 500, ..Processors::default() };
            }
        }
        assert_eq!(names(&environment.check()), [finding]);
    }
}

#[test]
fn an_accepted_finding_fails_nothing_and_hides_no_other_symptom_of_its_trial() {
    let (app, accepted) = BROKEN[3];
    let checked = |loses_objects: bool| {
        let mut environment = RecordedEnvironment::new(app, &[LOST]);
        environment.file.spec.accepted.push(accepted.to_owned());
        environment.copy("learn/control-1", &format!("control/{LOST}-deleted-widgets-1"));
        for id in [format!("check/{LOST}"), format!("repeat/{LOST}-1")] {
            let listings =
                environment.experiments.get_mut(&id).unwrap().iter_mut().filter_map(
                    |record| match &mut record.event {
                        Event::ObjectsListed { objects, .. } => Some(objects),
                        _ => None,
                    },
                );
            listings
                .skip(1)
                .for_each(|objects| objects.retain(|object, _| !loses_objects || object.name != "a"));
        }
        environment.check()
    };
    let alone = checked(false);
    assert_eq!((alone.verdict(), names(&alone)), (Verdict::Pass, vec![accepted]));
    let both = checked(true);
    assert_eq!(
        (both.verdict(), names(&both)),
        (Verdict::Fail, vec!["deleted-widgets-after-interrupted-write", accepted])
    );
}

#[test]
fn a_check_without_time_for_a_trial_is_no_pass() {
    let mut environment = RecordedEnvironment::new(SINGLETON, &[]);
    environment.limits.time = Some(Duration::from_secs(1));
    let result = environment.check();
    assert_eq!((result.verdict(), result.measured()), (Verdict::Inconclusive, 0));
    assert!(result.with(TrialOutcome::NotTried).count() > 30);
}

#[test]
fn a_word_that_selects_no_trial_stops_the_check() {
    let result = RecordedEnvironment::new(SINGLETON, &["restarts", "restrat"]).check();
    assert!(result.problem.unwrap().starts_with("--only restrat selects no trial"));
}

#[test]
fn shards_have_each_trial_once() {
    let ids = |shards: &[Option<Shard>]| {
        let mut ids = Vec::new();
        for shard in shards {
            let mut environment = RecordedEnvironment::new(SINGLETON, &[]);
            environment.limits.shard = *shard;
            ids.extend(environment.check().trials.into_iter().map(|trial| trial.id));
        }
        ids.sort();
        ids
    };
    assert_eq!(ids(&[1, 2, 3].map(|number| Some(Shard { number, of: 3 }))), ids(&[None]));
}

#[test]
fn a_control_waits_as_the_confirmation_does_and_a_duplicate_in_it_prevents_a_pass() {
    let control = format!("control/{LOST}-duplicate-configmaps-1");
    let mut environment = RecordedEnvironment::new(DUPLICATE, &[]);
    for record in environment.experiments.get_mut(&control).unwrap() {
        if let Event::Exercised { changed, .. } = &mut record.event
            && let Some((object, digest)) =
                changed.iter().find(|(object, _)| object.name.starts_with("a-copy-"))
        {
            let mut twin = object.clone();
            twin.name.push('2');
            changed.insert(twin, digest.clone());
        }
    }
    let result = environment.check();
    assert_eq!((result.verdict(), result.inconclusive_reasons.len()), (Verdict::Inconclusive, 1));
    assert_eq!(environment.plan(&control).baseline, environment.plan(&format!("repeat/{LOST}-1")).baseline);
}

#[test]
fn other_jobs_count_as_contention_only_if_they_saturate_the_host() {
    let is_contended = |is_check: bool, idle_percent: u64| {
        let mut environment = RecordedEnvironment::new(DUPLICATE, &[LOST]);
        environment.check();
        let id = format!("repeat/{LOST}-1");
        for record in environment.experiments.get_mut(&id).unwrap() {
            if let Event::Processors(used) = &mut record.event {
                let all_ms = record.at.0 / 500;
                let idle_ms = all_ms * idle_percent / 100;
                *used = Processors {
                    count: 2,
                    busy_ms: all_ms - idle_ms,
                    idle_ms,
                    is_check,
                    ..Processors::default()
                };
            }
        }
        !environment.judged(&id, environment.plan(&id)).unwrap().0.machine.unwrap().contended.0.is_zero()
    };
    assert!(is_contended(false, 30));
    assert!(!is_contended(true, 30));
    assert!(is_contended(true, 5));
}

#[test]
fn a_relay_that_does_not_start_prevents_a_pass() {
    let mut environment = RecordedEnvironment::new(SINGLETON, &[]);
    for area in ["check", "again"] {
        environment.overrides.insert(format!("{area}/watch-widgets-cut"), |_| {
            ExperimentRun::abandoned("the relay did not start".to_owned())
        });
    }
    let result = environment.check();
    assert_eq!(outcome(&result, "watch-widgets-cut"), TrialOutcome::Unmeasured);
    assert_eq!(result.verdict(), Verdict::Inconclusive);
}

#[test]
fn a_trial_is_flaky_if_the_next_one_finds_the_application_broken() {
    let mut environment = RecordedEnvironment::new(SINGLETON, &["watch-widgets-cut", "restart"]);
    let mut healthy = environment.clone();
    assert_eq!(healthy.check().verdict(), Verdict::Pass);
    let trials = Vec::from_iter(healthy.plans.iter().filter_map(|plan| plan.id.strip_prefix("check/")));
    let [first, second] = trials[..] else { panic!("{trials:?}") };
    environment.copy(&format!("check/{first}"), &format!("longer/{first}"));
    environment.copy(&format!("check/{second}"), &format!("again/{second}"));
    environment.overrides.insert(format!("check/{second}"), |cluster| {
        let reasons = vec![Topic::broken_application().spoiled("the pod was not ready")];
        let mut result = ExperimentResult::default();
        result.verdict = Verdict::Inconclusive;
        result.reasons = reasons;
        ExperimentRun::new(result, Vec::new(), cluster)
    });
    let result = environment.check();
    assert_eq!(outcome(&result, first), TrialOutcome::NotRepeated);
    assert_eq!(result.verdict(), Verdict::Inconclusive);
}

#[test]
fn a_retry_cannot_hide_a_failure_in_an_inconclusive_trial() {
    fn inconclusive(cause: Cause) -> ExperimentResult {
        let mut result =
            ExperimentResult::because(ReasonKind::BusyMachine.of("").spoiled("the host was busy"));
        result.add(ReasonKind::Exercise.of("").reason(
            Verdict::Inconclusive,
            Some(cause),
            "besides, a duplicate",
        ));
        result
    }
    let mut failed = RecordedEnvironment::new(SINGLETON, &["watch-widgets-cut"]);
    failed.copy("check/watch-widgets-cut", "again/watch-widgets-cut");
    let mut invalid = failed.clone();
    let id = || "check/watch-widgets-cut".to_owned();
    failed
        .overrides
        .insert(id(), |cluster| ExperimentRun::new(inconclusive(Cause::Finding), Vec::new(), cluster));
    invalid
        .overrides
        .insert(id(), |cluster| ExperimentRun::new(inconclusive(Cause::Spoiled), Vec::new(), cluster));
    assert_eq!(invalid.check().verdict(), Verdict::Pass);
    let result = failed.check();
    assert_eq!(result.verdict(), Verdict::Inconclusive);
    assert!(result.with(TrialOutcome::NotRepeated).next().unwrap().detail.ends_with("a duplicate"));
}
