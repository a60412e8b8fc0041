//! The order of trials, and how parallel jobs share them.

use recoup_model::{
    record::event::{Event, Stage},
    result::{CheckResult, TrialOutcome, Verdict},
};

use crate::{
    apps::{DEAD_POLLER, DUPLICATE, SINGLETON},
    environment::RecordedEnvironment,
    verdicts::{BROKEN, LOST, lose_relay, names, outcome},
};

/// Runs a check with three jobs. Returns its result and the experiment ids of each job.
fn with_three_jobs(mut first: RecordedEnvironment) -> (CheckResult, Vec<Vec<String>>) {
    let mut others = [first.clone(), first.clone()];
    let result = first.check_with(&mut others);
    (result, [first].iter().chain(&others).map(ids).collect())
}

fn ids(environment: &RecordedEnvironment) -> Vec<String> {
    environment.plans.iter().map(|plan| plan.id.clone()).collect()
}

fn count(jobs: &[Vec<String>], area: &str) -> usize {
    jobs.iter().flatten().filter(|id| id.starts_with(area)).count()
}

#[test]
fn three_jobs_find_what_one_does_and_run_nothing_twice() {
    for (app, finding) in BROKEN {
        let alone = RecordedEnvironment::new(app, &[]).check();
        let (result, jobs) = with_three_jobs(RecordedEnvironment::new(app, &[]));
        assert_eq!(names(&result), [finding]);
        assert_eq!(result.trials.len(), alone.trials.len());
        assert!(alone.trials.iter().all(|trial| result.trials.contains(trial)), "{result:?}");
        let mut all = jobs.concat();
        all.sort();
        assert!(all.windows(2).all(|pair| pair[0] != pair[1]), "{all:?}");
    }
}

#[test]
fn an_additional_job_warms_up_and_then_takes_the_longest_wait() {
    let (_, jobs) = with_three_jobs(RecordedEnvironment::new(SINGLETON, &[]));
    assert_eq!(jobs[1][..2], ["learn/warm-up-1", "check/restart"], "a part of the longest fault");
    assert!(jobs[1..].concat().contains(&"check/simulated-restart-without-api".to_owned()), "{jobs:?}");
}

#[test]
fn a_trial_without_a_result_is_retried_without_the_other_jobs() {
    let mut environment = RecordedEnvironment::new(SINGLETON, &[]);
    environment.copy("check/watch-widgets-cut", "alone/watch-widgets-cut");
    lose_relay(&mut environment, "check/watch-widgets-cut");
    environment.copy("check/watch-widgets-cut", "again/watch-widgets-cut");
    let (result, jobs) = with_three_jobs(environment);
    assert_eq!(outcome(&result, "watch-widgets-cut"), TrialOutcome::Passed);
    assert_eq!(jobs[0].last().unwrap(), "alone/watch-widgets-cut");
}

#[test]
fn an_unconfirmed_finding_is_repeated_without_the_other_jobs_and_not_cleared_by_a_first_pass() {
    let mut environment = RecordedEnvironment::new(DUPLICATE, &[LOST]);
    environment.copy(&format!("repeat/{LOST}-1"), &format!("repeat/{LOST}-4"));
    environment.experiments.remove(&format!("repeat/{LOST}-1"));
    let (result, jobs) = with_three_jobs(environment);
    assert_eq!(names(&result), [BROKEN[3].1]);
    assert_eq!(count(&jobs, "alone/"), 0);
}

#[test]
fn the_error_of_one_job_stops_all_jobs_and_prevents_a_pass() {
    let mut environment = RecordedEnvironment::new(SINGLETON, &[]);
    let planned = environment.clone().check().trials.len();
    environment.fails_at = Some("check/restart");
    let (result, jobs) = with_three_jobs(environment);
    assert_eq!(result.verdict(), Verdict::Inconclusive);
    assert_eq!(result.trials.len(), planned);
    assert!(count(&jobs, "check/") < 8, "{jobs:?}");
}

#[test]
fn a_warm_up_does_not_replace_a_control_run() {
    let controls = |passed: u32| {
        let mut environment = RecordedEnvironment::new(DUPLICATE, &[]);
        (1..=passed)
            .for_each(|number| environment.copy("learn/control-1", &format!("learn/warm-up-{number}")));
        let (result, jobs) = with_three_jobs(environment);
        assert_eq!(names(&result), [BROKEN[3].1]);
        count(&jobs, "control/")
    };
    assert_eq!([1, 9].map(controls), [1, 1]);
}

#[test]
fn a_second_unconfirmed_finding_waits_until_every_fault_type_is_tried() {
    let mut environment = RecordedEnvironment::new(DUPLICATE, &[]);
    environment.copy("check/create-configmaps-1-1-403", "check/writes-failing");
    for record in environment.experiments.get_mut("check/writes-failing").unwrap() {
        if let Event::ObjectsListed { stage: Stage::After, objects } = &mut record.event {
            objects.retain(|object, _| object.name != "a");
        }
    }
    environment.check();
    let place = |id: &str| ids(&environment).iter().position(|other| other == id).unwrap();
    assert_eq!(place(&format!("repeat/{LOST}-1")), place(&format!("check/{LOST}")) + 1);
    assert!(place("check/writes-failing") < place("check/drain"));
    assert!(place("check/drain") < place("repeat/writes-failing-1"));
}

#[test]
fn only_a_finding_that_fails_the_check_shortens_the_limits_of_similar_trials() {
    let is_shortened = |accepted: &[&str]| {
        let mut environment = RecordedEnvironment::new(DEAD_POLLER, &["failed-requests"]);
        environment.file.spec.accepted.extend(accepted.iter().map(ToString::to_string));
        environment.check();
        let mut similar =
            environment.plans.iter().filter(|plan| plan.id.starts_with("check/patch-configmaps"));
        similar.next().unwrap().observe > similar.next().unwrap().observe
    };
    assert!(is_shortened(&[]));
    assert!(!is_shortened(&[BROKEN[2].1]));
}

#[test]
fn a_pruned_fault_is_counted_by_its_rule_and_not_run() {
    let mut environment = RecordedEnvironment::new(DEAD_POLLER, &[]);
    assert_eq!(environment.check().pruned["a crash after a regular request is like a restart"], 1);
    assert!(ids(&environment).iter().all(|id| !id.ends_with("-crash")));
}
