//! How recorded trials lead to findings and to the verdict of a check.

use std::time::Duration;

use recoup_model::{
    plan::{from_suite::load, shard::Shard},
    record::{
        event::{Event, Record},
        processors::Processors,
    },
    result::{CheckResult, TrialOutcome, Verdict},
    suite::ApplicationFile,
};

use crate::{
    lab::RecordedLab,
    programs::{
        DEAD_POLLER, DEAD_WATCH, DUPLICATE, NEW_PASSWORD, Program, SINGLETON, SLOW_OPERATOR, SOUND_LEADER,
        TWO_LEADERS,
    },
};

pub const BROKEN: [(Program, &str); 5] = [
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
pub fn lose_relay(lab: &mut RecordedLab, id: &str) {
    let records = lab.experiments.get_mut(id).unwrap();
    records.insert(1, Record { at: records[0].at, event: Event::RelayLost { node: "worker".into() } });
}

#[test]
fn each_buggy_application_has_its_one_finding() {
    for (program, finding) in BROKEN {
        let result = RecordedLab::new(program, &[]).check();
        assert_eq!((result.verdict(), names(&result)), (Verdict::Fail, vec![finding]), "{result:?}");
    }
}

#[test]
fn correct_applications_pass_every_recorded_trial() {
    for (program, trials) in [(SLOW_OPERATOR, 9), (SINGLETON, 9), (SOUND_LEADER, 3)] {
        let result = RecordedLab::new(program, &[]).check();
        assert_eq!(
            (result.verdict(), result.with(TrialOutcome::Harmless).count()),
            (Verdict::Pass, trials),
            "{result:?}"
        );
    }
}

#[test]
fn a_trial_its_replay_and_the_check_of_the_written_file_agree() {
    for (program, name) in BROKEN {
        let mut lab = RecordedLab::new(program, &[]);
        let result = lab.check();
        let confirmation = &result.findings[0].experiment;
        let trial = lab.plan(confirmation.replace("repeat/", "check/").strip_suffix("-1").unwrap());
        let replay = load("replay.yaml", &lab.files[name]).unwrap().remove(0);
        assert_eq!((&replay.steps, &replay.assertions), (&lab.plan(confirmation).steps, &trial.assertions));
        assert_eq!(lab.judged(confirmation, &replay).unwrap().0.verdict, Verdict::Fail);

        let mut second = RecordedLab::new(program, &[]);
        second.file = ApplicationFile::load("app.yaml", &lab.files[program.namespace]).unwrap();
        if second.file.spec.exercise.is_some() {
            second.copy("learn/widgets-a-1", "learn/exercise");
        }
        assert_eq!(second.check().trials, result.trials);
        assert_eq!(second.plan(&trial.id), trial);
    }
}

#[test]
fn a_trial_without_a_result_is_retried_and_then_prevents_a_pass() {
    let checked = |spoiled: &[&str]| {
        let mut lab = RecordedLab::new(SINGLETON, &[]);
        lab.copy("check/watch-widgets-cut", "again/watch-widgets-cut");
        spoiled.iter().for_each(|area| lose_relay(&mut lab, &format!("{area}/watch-widgets-cut")));
        let result = lab.check();
        (outcome(&result, "watch-widgets-cut"), result.verdict())
    };
    assert_eq!(checked(&["check"]), (TrialOutcome::Harmless, Verdict::Pass));
    assert_eq!(checked(&["check", "again"]), (TrialOutcome::Unmeasured, Verdict::Inconclusive));
}

#[test]
fn a_failure_that_is_not_reproduced_is_flaky_and_no_pass() {
    let checked = |passes: u32| {
        let mut lab = RecordedLab::new(DUPLICATE, &[]);
        lab.experiments.remove(&format!("repeat/{LOST}-1"));
        (1..=passes)
            .for_each(|round| lab.copy("check/create-configmaps-1-1-403", &format!("repeat/{LOST}-{round}")));
        let result = lab.check();
        (outcome(&result, LOST), result.verdict())
    };
    assert_eq!([0, 1].map(checked), [(TrialOutcome::Undecided, Verdict::Inconclusive); 2]);
    assert_eq!(checked(2), (TrialOutcome::NotRepeated, Verdict::Inconclusive));
}

#[test]
fn cpu_contention_explains_neither_wrong_work_nor_twice_the_limit() {
    for (program, finding) in [BROKEN[0], BROKEN[1], BROKEN[3], BROKEN[4]] {
        let mut lab = RecordedLab::new(program, &[]);
        for record in lab.experiments.values_mut().flatten() {
            if let Event::Processors(used) = &mut record.event {
                *used = Processors { count: 2, busy_ms: record.at.0 / 500, ..Processors::default() };
            }
        }
        assert_eq!(names(&lab.check()), [finding]);
    }
}

#[test]
fn an_accepted_finding_fails_nothing_and_hides_no_other_symptom_of_its_trial() {
    let (program, accepted) = BROKEN[3];
    let checked = |loses_objects: bool| {
        let mut lab = RecordedLab::new(program, &[LOST]);
        lab.file.spec.accepted.push(accepted.to_owned());
        lab.copy("learn/control-1", &format!("control/{LOST}-deleted-widgets-1"));
        for id in [format!("check/{LOST}"), format!("repeat/{LOST}-1")] {
            let listings = lab.experiments.get_mut(&id).unwrap().iter_mut().filter_map(|record| {
                match &mut record.event {
                    Event::ObjectsListed { objects, .. } => Some(objects),
                    _ => None,
                }
            });
            listings
                .skip(1)
                .for_each(|objects| objects.retain(|object, _| !loses_objects || object.name != "a"));
        }
        lab.check()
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
    let mut lab = RecordedLab::new(SINGLETON, &[]);
    lab.limits.time = Some(Duration::from_secs(1));
    let result = lab.check();
    assert_eq!((result.verdict(), result.measured()), (Verdict::Inconclusive, 0));
    assert!(result.with(TrialOutcome::NotTried).count() > 30);
}

#[test]
fn a_word_that_selects_no_trial_stops_the_check() {
    let result = RecordedLab::new(SINGLETON, &["restarts", "restrat"]).check();
    assert!(result.problem.unwrap().starts_with("--only restrat selects no trial"));
}

#[test]
fn shards_have_each_trial_once() {
    let ids = |shards: &[Option<Shard>]| {
        let mut ids = Vec::new();
        for shard in shards {
            let mut lab = RecordedLab::new(SINGLETON, &[]);
            lab.limits.shard = *shard;
            ids.extend(lab.check().trials.into_iter().map(|trial| trial.id));
        }
        ids.sort();
        ids
    };
    assert_eq!(ids(&[1, 2, 3].map(|number| Some(Shard { number, of: 3 }))), ids(&[None]));
}

#[test]
fn a_control_waits_as_the_confirmation_does_and_a_duplicate_in_it_prevents_a_pass() {
    let control = format!("control/{LOST}-duplicate-configmaps-1");
    let mut lab = RecordedLab::new(DUPLICATE, &[]);
    for record in lab.experiments.get_mut(&control).unwrap() {
        if let Event::Exercised { changed, .. } = &mut record.event
            && let Some((object, digest)) =
                changed.iter().find(|(object, _)| object.name.starts_with("a-copy-"))
        {
            let mut twin = object.clone();
            twin.name.push('2');
            changed.insert(twin, digest.clone());
        }
    }
    let result = lab.check();
    assert_eq!((result.verdict(), result.doubts.len()), (Verdict::Inconclusive, 1));
    assert_eq!(lab.plan(&control).baseline, lab.plan(&format!("repeat/{LOST}-1")).baseline);
}

#[test]
fn other_jobs_count_as_contention_only_if_they_saturate_the_host() {
    let is_contended = |is_check: bool, idle_percent: u64| {
        let mut lab = RecordedLab::new(DUPLICATE, &[LOST]);
        lab.check();
        let id = format!("repeat/{LOST}-1");
        for record in lab.experiments.get_mut(&id).unwrap() {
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
        !lab.judged(&id, lab.plan(&id)).unwrap().0.machine.unwrap().contended.0.is_zero()
    };
    assert!(is_contended(false, 30));
    assert!(!is_contended(true, 30));
    assert!(is_contended(true, 5));
}
