//! Request load: the knee of a ramp, overloaded generators, and the fault time when load accompanies another fault.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::observation::{FailureClass, LEASES, Observed},
    faults::LoadVerb,
    quantity::Frequency,
    record::{
        event::Event,
        load_slice::{Slice, VerbSlice},
    },
    result::{ExperimentResult, Measure, StageState, Verdict},
    time::Span,
};

use super::common::{BEFORE, FAULT, Scenario, at};

/// Ten seconds at each of 100/s, 200/s, 300/s and 400/s.
const RAMP: &str = "load: {mix: {get: 1}, ramp: {from: 100/s, to: 400/s, steps: 4}, for: 40s}";

fn spec(rate: &str) -> String {
    format!(
        "  probes: {{convergence: {{enabled: true}}}}\n  assertions:\n    - holdsUpTo: {{rate: {rate}, convergence: 8s}}"
    )
}

fn slice(from: f64, stage: u32, rate: u32) -> Slice {
    let due = u64::from(rate);
    let mut get = VerbSlice { answered: due, ..VerbSlice::default() };
    (0..due).for_each(|n| get.times.record(Duration::from_millis(2 + n % 10)));
    Slice {
        step: 1,
        stage,
        from: at(from),
        to: at(from + 1.0),
        rate: Frequency(rate * 1000),
        due,
        sent: due,
        late: 0,
        worst: Span::millis(3),
        verbs: BTreeMap::from([(LoadVerb::Get, get)]),
    }
}

/// A ramp with one slice per second. `change` receives the stage, counted from 1, and may modify the slice.
fn ramp(expected: &str, change: impl Fn(u32, &mut Slice)) -> Scenario {
    let scenario = Scenario::new(RAMP, &spec(expected), "cp1");
    (0..40_u32).fold(scenario, |scenario, second| {
        let stage = second / 10 + 1;
        let from = FAULT + f64::from(second);
        let mut slice = slice(from, stage, stage * 100);
        change(stage, &mut slice);
        scenario.and(from + 1.0, Event::LoadSlice(slice))
    })
}

fn rejected(slice: &mut Slice, count: u64) {
    let verb = slice.verbs.get_mut(&LoadVerb::Get).expect("gets");
    verb.answered -= count;
    verb.throttled = count;
}

/// Judges a scenario in which the Deployment change that starts at `from` takes `seconds` and delays the next
/// ones.
fn converged(scenario: &Scenario, from: f64, seconds: f64) -> ExperimentResult {
    let index = scenario.stream("converge");
    let mut records = scenario.records();
    for record in &mut records {
        if let Event::Sample(sample) = &mut record.event
            && sample.stream as usize == index
            && sample.due.since(at(from)) < Duration::from_secs(2)
            && sample.due >= at(from)
        {
            sample.done = sample.due.plus(Duration::from_secs_f64(seconds));
            record.at = sample.done;
        }
    }
    scenario.judge(records)
}

fn states(result: &ExperimentResult) -> Vec<StageState> {
    result.loads[0].stages.iter().map(|stage| stage.state).collect()
}

fn summary(result: &ExperimentResult) -> &str {
    &result.loads[0].capacity.as_ref().expect("a capacity").words
}

use StageState::{Ceased, GaveOut, Held, Unclear};

#[test]
fn a_sustained_load_has_no_knee() {
    let result = ramp("400/s", |_, _| {}).judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert_eq!(summary(&result), "the cluster sustained 400/s, the highest rate tested");
    let load = &result.loads[0];
    assert_eq!((load.stages.len(), load.seconds.len()), (4, 40));
    assert_eq!((load.stages[2].due, load.stages[2].answered), (3000, 3000));
    let times = load.stages[2].verbs[&LoadVerb::Get];
    assert!(times.p50 >= Span::millis(6) && times.longest <= Span::millis(12), "{times:?}");
    assert!(load.stages[1].converged >= 4 && load.stages[1].slowest.is_some());
}

#[test]
fn rejections_mark_the_knee_and_the_required_rate_decides() {
    let busy = |stage, slice: &mut Slice| {
        if stage >= 3 {
            rejected(slice, slice.due / 20);
        }
    };
    let result = ramp("200/s", busy).judged();
    assert_eq!(states(&result), [Held, Held, Ceased, Ceased]);
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert!(
        summary(&result)
            .starts_with("the cluster sustained 200/s; it failed at 300/s because 150 of 3000 requests")
    );
    assert_eq!(ramp("300/s", busy).judged().verdict, Verdict::Fail);
    let between = ramp("250/s", busy).judged();
    assert_eq!(between.verdict, Verdict::Inconclusive, "250/s was not tested: {:?}", between.reason_texts());
}

/// Leaders that renew every 26 s (a retry period that OpenShift recommends) must not fail the first rate.
#[test]
fn a_lease_may_go_without_renewal_for_as_long_as_its_settings_say() {
    let mut scenario = ramp("400/s", |_, _| {}).responding("lease/", |_, _, t| {
        Ok(Observed::Lease { holder: "cp1_a".into(), renewed: ((t / 26.0) as u64).to_string() })
    });
    assert_eq!(scenario.judged().verdict, Verdict::Fail, "too long for the defaults");
    scenario.plan.grace = LEASES.map(|lease| (lease.to_owned(), Span::seconds(164))).into();
    let result = scenario.judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
}

#[test]
fn other_failures_count_like_rejections_but_a_single_one_is_tolerated() {
    let failing = |count: u64| {
        ramp("400/s", move |stage, slice| {
            if stage == 4 {
                let verb = slice.verbs.get_mut(&LoadVerb::Get).expect("gets");
                verb.answered -= count;
                verb.failed.insert(FailureClass::Timeout, count);
            }
        })
        .judged()
    };
    assert_eq!(failing(2).verdict, Verdict::Pass);
    let failed = failing(40);
    assert_eq!(failed.verdict, Verdict::Fail);
    assert!(summary(&failed).ends_with("because 400 failed (timeout)"), "{}", summary(&failed));
}

#[test]
fn an_overloaded_generator_says_nothing_about_the_cluster() {
    let late = |at: u32| {
        move |stage: u32, slice: &mut Slice| {
            if stage == at {
                slice.late = slice.due / 10;
                rejected(slice, slice.due / 2);
            }
        }
    };
    let result = ramp("200/s", late(2)).judged();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert!(
        result.reason_texts()[0].contains("the requests were sent on schedule"),
        "{:?}",
        result.reason_texts()
    );
    // The generator may fall behind above the required rate.
    let result = ramp("200/s", late(4)).judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    assert_eq!(states(&result), [Held, Held, Held, GaveOut]);
    assert!(
        summary(&result)
            .starts_with("the cluster sustained 300/s; higher rates could not be tested: at 400/s, only")
    );
}

#[test]
fn unsent_requests_are_not_on_time() {
    let result = ramp("400/s", |stage, slice| {
        if stage == 1 {
            slice.sent -= 10;
            rejected(slice, 0);
        }
    })
    .judged();
    assert_eq!((result.verdict, states(&result)[0]), (Verdict::Inconclusive, GaveOut));
}

#[test]
fn a_truncated_load_is_inconclusive() {
    let mut scenario = ramp("100/s", |_, _| {});
    scenario.more.pop();
    let result = scenario.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert!(result.reason_texts()[0].contains("39 of 40 seconds"), "{:?}", result.reason_texts());
}

#[test]
fn a_deadline_missed_within_one_stage_is_attributed_to_that_stage() {
    let scenario = ramp("300/s", |_, _| {});
    // The change starts at second 30 and must converge by second 38, entirely within the 300/s stage.
    let result = converged(&scenario, 29.9, 8.9);
    assert_eq!(states(&result), [Held, Held, Ceased, Held]);
    assert_eq!(result.verdict, Verdict::Fail);
    assert!(summary(&result).contains("a changed Deployment took 8.9 s to converge"), "{}", summary(&result));
}

#[test]
fn an_attempt_that_is_missed_in_a_later_stage_leaves_the_earlier_one_unclear() {
    // The change began at 300/s and missed its deadline at 400/s, so either rate may be the cause.
    let of = |expected| converged(&ramp(expected, |_, _| {}), 36.5, 12.0);
    let result = of("300/s");
    assert_eq!(states(&result), [Held, Held, Unclear, Ceased]);
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    assert_eq!((of("200/s").verdict, of("400/s").verdict), (Verdict::Pass, Verdict::Fail));
}

#[test]
fn an_attempt_that_ends_after_the_load_belongs_to_its_last_rate() {
    let result = converged(&ramp("400/s", |_, _| {}), 46.5, 9.5);
    assert_eq!(states(&result), [Held, Held, Held, Ceased]);
    assert_eq!(result.verdict, Verdict::Fail);
}

#[test]
fn a_lease_that_changes_its_holder_or_is_not_renewed_is_a_knee() {
    let result = ramp("200/s", |_, _| {}).leads(|t| if t < 35.0 { "cp1_a" } else { "cp2_b" }).judged();
    assert_eq!(states(&result), [Held, Held, Ceased, Held]);
    assert!(summary(&result).contains("the Lease kube-scheduler changed its holder"), "{}", summary(&result));
    let scenario = ramp("100/s", |_, _| {}).responding("lease/kube-scheduler", |_, n, t| {
        let renewed = if (22.0..42.0).contains(&t) { "stuck".to_owned() } else { n.to_string() };
        Ok(Observed::Lease { holder: "cp1_a".into(), renewed })
    });
    let result = scenario.judged();
    assert_eq!(
        states(&result),
        [Held, Unclear, Ceased, Held],
        "renewals stop at 22 s and are overdue by 37 s"
    );
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
}

/// Times count from the signal; the load is only background.
#[test]
fn with_background_load_the_signal_is_the_fault() {
    let steps = "load: {mix: {get: 1}, rate: 100/s, for: 40s}\n        - wait: 3s\n        - signal: {process: etcd, on: raftLeader, signal: KILL}";
    let lines = "  milestones:\n    - {name: back, when: {stable: api/write/cp1/reused}, within: 10s}\n  assertions:\n    - sameHolder: kube-scheduler";
    let scenario = Scenario::new(steps, lines, "cp1").down("api/write/cp1", FAULT, FAULT + 4.0);
    let scenario = (0..40_u32).fold(scenario, |scenario, second| {
        let from = FAULT - BEFORE + f64::from(second);
        scenario.and(from + 1.0, Event::LoadSlice(slice(from, 1, 100)))
    });
    let result = scenario.judged();
    let Measure::Measured { value, .. } = result.milestones[0].measure else {
        panic!("{:?}", result.milestones[0])
    };
    assert!(value.0.abs_diff(Duration::from_secs(4)) < Duration::from_millis(300), "{value}");
    assert_eq!(result.milestones[0].from, at(FAULT + 0.1));
    assert_eq!(result.loads[0].capacity, None, "the cause is unknown");
    assert_eq!((result.faults[0].key.as_str(), result.faults[1].key.as_str()), ("load", "signal"));
}
