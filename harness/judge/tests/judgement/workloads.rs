//! The user's workloads by their class, requests to their Services, and forecasts.

use recoup_model::{
    cluster::{
        discovery::{Backend, ExposedWorkload, FunctionGap, GapState, Placement},
        forecast::Fate,
        function::ClusterFunction,
        observation::{FailureClass, Observed},
        risk::{Risk, RiskTrigger},
        workloads::WorkloadClass::{self, *},
    },
    probes::offering_stream,
    record::{event::Event, processors::Processors},
    result::{Verdict, coverage::OutagePhase},
};

use super::{
    availability::{UNDO, asserting},
    common::*,
    coverage::{covered, statuses},
};

const DURING: &str = "available: {of: [workloads], within: 20s, advisory: true}";
const AFTER: &str = "recovers: {of: [workloads], within: 30s, advisory: true}";

fn web(class: WorkloadClass, node: Option<&str>, missing: usize) -> ExposedWorkload {
    ExposedWorkload {
        object: "web".into(),
        class: Some(class),
        node: node.map(Into::into),
        missing,
        ..ExposedWorkload::default()
    }
}

/// The node `cp2` is away. `state` says what the API shows at each second.
fn showing(assertion: &str, state: impl Fn(f64) -> Option<ExposedWorkload> + 'static) -> Scenario {
    asserting(assertion).responding("health/workloads", move |_, _, time| {
        Ok(Observed::Workloads(Vec::from_iter(state(time))))
    })
}

fn forecast(fate: Fate) -> Risk {
    Risk {
        rule: "forecast".into(),
        object: "web".into(),
        trigger: RiskTrigger::Forecast(fate),
        nodes: vec!["cp2".into()],
        ..Risk::default()
    }
}

#[test]
fn the_outage_of_a_single_pod_is_reported_and_fails_only_if_strict() {
    let mut scenario = showing(DURING, |_| Some(web(Single, Some("cp2"), 0)));
    assert_eq!(scenario.judged().verdict, Verdict::Pass);
    let [outage] = &covered(&scenario).0.workloads[..] else { panic!("{:?}", covered(&scenario)) };
    assert!(
        !outage.failed && outage.recovered && (57..=63).contains(&outage.duration.0.as_secs()),
        "{outage:?}"
    );
    scenario.plan.state.strict = true;
    assert!(scenario.judged().verdict == Verdict::Fail && covered(&scenario).0.workloads[0].failed);
    let enforced =
        showing("available: {of: [workloads], within: 20s}", |_| Some(web(Single, Some("cp2"), 0)));
    assert_eq!(enforced.judged().verdict, Verdict::Fail);
}

#[test]
fn a_workload_that_is_meant_to_survive_must_serve_within_the_budget_unless_its_forecast_is_accepted() {
    let down_until = |end: f64| {
        showing(DURING, move |time| {
            Some(web(MeantToSurvive, (!(15.0..end).contains(&time)).then_some("w1"), 1))
        })
    };
    assert_eq!([25.0, 45.0].map(|end| down_until(end).judged().verdict), [Verdict::Pass, Verdict::Fail]);
    let mut scenario = down_until(UNDO);
    scenario.plan.risks = vec![Risk { accepted: Some("known".into()), ..forecast(Fate::Unknown) }];
    assert_eq!(scenario.judged().verdict, Verdict::Pass);
    for (node, expected) in [("cp2", Verdict::Pass), ("w1", Verdict::Fail)] {
        let scenario = showing(DURING, move |_| {
            Some(ExposedWorkload { unready_on: vec![node.into()], ..web(PerNode, None, 1) })
        });
        assert_eq!(scenario.judged().verdict, expected, "{node}");
    }
}

#[test]
fn a_replica_that_does_not_return_fails_the_experiment_that_lost_it() {
    let missing = |is_missing: fn(f64) -> bool| {
        showing(AFTER, move |time| {
            is_missing(time).then(|| ExposedWorkload {
                why: Some("no image".into()),
                ..web(MeantToSurvive, Some("w1"), 1)
            })
        })
    };
    let never = missing(|time| time > 60.0);
    assert_eq!(never.judged().reason_texts().concat().matches("web (no image)").count(), 1);
    let [outage] = &covered(&never).0.workloads[..] else { panic!("{:?}", covered(&never)) };
    assert!(outage.failed && outage.missing == 1 && outage.duration.0.is_zero(), "{outage:?}");
    assert_eq!(missing(|time| (60.0..90.0).contains(&time)).judged().verdict, Verdict::Pass);
    assert_eq!(
        missing(|time| time > 60.0 && time % 16.0 > 4.0).judged().verdict,
        Verdict::Fail,
        "a crash loop"
    );
    assert_eq!(missing(|time| time > 98.0).judged().verdict, Verdict::Pass, "a later rollout");
}

#[test]
fn a_busy_host_explains_a_replica_that_is_slow_but_not_one_that_is_stuck() {
    let failed = |is_stuck: bool| {
        let mut scenario = asserting(AFTER).responding("health/workloads", move |_, _, time| {
            let slow = web(MeantToSurvive, Some("w1"), 1);
            let other = ExposedWorkload { object: "other".into(), is_stuck, ..slow.clone() };
            Ok(Observed::Workloads(if time > 60.0 { vec![slow, other] } else { Vec::new() }))
        });
        scenario.more.extend((0..25).map(|n: u64| {
            record(
                n as f64 * 5.0,
                Event::Processors(Processors { count: 2, busy_ms: n * 10_000, ..Processors::default() }),
            )
        }));
        let outages = covered(&scenario).0.workloads.into_iter().filter(|outage| outage.failed);
        (scenario.judged().verdict, Vec::from_iter(outages.map(|outage| outage.object)))
    };
    assert_eq!(failed(false), (Verdict::Inconclusive, Vec::new()));
    assert_eq!(failed(true), (Verdict::Fail, vec!["other".to_owned()]));
}

#[test]
fn a_workload_that_the_run_has_already_broken_neither_passes_nor_refutes_its_forecast() {
    let mut scenario =
        showing("available: {of: [workloads], within: 20s, advisory: true, optional: true}", |_| None);
    scenario.plan.risks = vec![forecast(Fate::UntilReturn)];
    let (function, subject) = (ClusterFunction::Workloads, Some("web".into()));
    scenario.plan.discovery.gaps =
        vec![FunctionGap { function, subject, state: GapState::Broken, why: "no pod".into() }];
    assert_eq!((scenario.judged().verdict, statuses(&scenario)), (Verdict::Inconclusive, Vec::new()));
}

#[test]
fn one_replica_is_not_the_cause_of_an_outage_on_another_node() {
    let scenario = showing(DURING, |time| Some(web(Single, (time < 20.0).then_some("w1"), 0)));
    assert_eq!(covered(&scenario).0.workloads[0].placement, Placement::Elsewhere);
}

#[test]
fn a_forecast_is_refuted_if_the_workload_serves_without_its_node() {
    for (fate, end, expected) in [
        (Fate::UntilReturn, 80.0, "forecast confirmed"),
        (Fate::UntilReturn, 40.0, "forecast not confirmed"),
        (Fate::Unknown, 40.0, "forecast confirmed"),
        (Fate::Unknown, 0.0, "forecast not confirmed"),
    ] {
        let mut scenario =
            showing(DURING, move |time| Some(web(Single, Some(if time < end { "cp2" } else { "w1" }), 0)));
        scenario.plan.risks = vec![forecast(fate)];
        assert_eq!(statuses(&scenario), [expected], "{fate:?} {end}");
    }
}

#[test]
fn lost_requests_are_measured_and_fail_only_for_a_workload_that_is_meant_to_survive() {
    let losing = |class: WorkloadClass, from: f64, to: f64| {
        let stream = offering_stream(ClusterFunction::LoadBalancers, "LoadBalancer a/b".into());
        let mut scenario = asserting("available: {of: [load-balancers], within: 20s, advisory: true}").fails(
            &stream.name,
            FailureClass::Refused,
            move |number, time| (from..to).contains(&time) && number % 2 == 0,
        );
        scenario.plan.streams.push(stream);
        scenario.plan.discovery.backends = vec![Backend {
            offering: "LoadBalancer a/b".into(),
            workload: "web".into(),
            class,
            is_external: true,
            is_local: false,
            publishes_unready: false,
        }];
        let [loss] = &covered(&scenario).0.requests[..] else { panic!("{:?}", covered(&scenario)) };
        assert!(
            (50..=55).contains(&loss.percent) && (loss.duration.0.as_secs_f64() - (to - from)).abs() < 2.0,
            "{loss}"
        );
        (scenario.judged().verdict, loss.failed, loss.phase)
    };
    assert_eq!(losing(MeantToSurvive, FAULT, 25.0), (Verdict::Pass, false, OutagePhase::DuringFault));
    assert_eq!(losing(MeantToSurvive, FAULT, UNDO), (Verdict::Fail, true, OutagePhase::DuringFault));
    assert_eq!(losing(Single, FAULT, UNDO), (Verdict::Pass, false, OutagePhase::DuringFault));
    assert_eq!(losing(MeantToSurvive, 80.0, 95.0), (Verdict::Pass, false, OutagePhase::AfterUndo));
}
