use recoup_model::{
    action::{NodeAction, StaticPod},
    cluster::observation::{Conn, Endpoint, Failure, FailureClass, Observation},
    probes::{Rate, Stream},
    time::Span,
};

use super::*;

fn plan() -> ResolvedPlan {
    let rate = Rate { period: Span::millis(100), timeout: Span::seconds(1), slow: None };
    let write = Observation::ApiWrite { via: Endpoint::Lb, conn: Conn::Reused };
    let lease = Observation::Lease { name: "kube-scheduler".into() };
    ResolvedPlan {
        input: recoup_model::plan::Plan { id: "scheduler/lease-expiry/kill".into(), ..Default::default() },
        streams: vec![
            Stream::new(write, rate),
            Stream::new(lease, rate),
            Stream::new(Observation::Nodes, rate),
        ],
        ..ResolvedPlan::default()
    }
}

fn at(millis: u64) -> Offset {
    Offset(millis * 1000)
}

struct Scenario {
    narrator: Narrator,
    lines: Vec<String>,
}

impl Scenario {
    fn new() -> Scenario {
        let mut scenario = Scenario { narrator: Narrator::default(), lines: Vec::new() };
        scenario.add(0, Event::ExperimentStarted { plan: Box::new(plan()) });
        scenario.lines.clear();
        scenario
    }

    fn add(&mut self, millis: u64, event: Event) {
        self.lines.extend(self.narrator.describe(&Record { at: at(millis), event }));
    }

    fn sample(&mut self, millis: u64, stream: u32, observed: Option<Observed>, failed: bool) {
        let failure = failed.then(|| Failure::new(FailureClass::Refused, "nobody listens"));
        let sample =
            Sample { stream, due: at(millis), sent: at(millis), done: at(millis + 10), observed, failure };
        self.add(millis + 10, Event::Sample(sample));
    }
}

#[test]
fn an_outage_prints_two_lines_and_a_brief_recovery_does_not_end_it() {
    let mut scenario = Scenario::new();
    for millis in (0..6000).step_by(100) {
        let failed = (1000..2000).contains(&millis) || (2300..3000).contains(&millis);
        scenario.sample(millis, 0, None, failed);
        if millis == 1500 {
            let outages = scenario.narrator.status().outages;
            assert_eq!(outages, [("api/write/lb/reused".to_owned(), Duration::from_millis(510))]);
        }
    }
    assert_eq!(
        scenario.lines,
        [
            "api/write/lb/reused responded in 10 ms",
            "api/write/lb/reused is failing (refused: nobody listens)",
            "api/write/lb/reused recovered after 2.01 s (17 failed attempts)",
        ]
    );
    assert!(scenario.narrator.status().outages.is_empty());
}

#[test]
fn a_stream_that_keeps_failing_is_described_three_times() {
    let mut scenario = Scenario::new();
    for millis in (0..30_000).step_by(100) {
        scenario.sample(millis, 0, None, millis % 3000 == 0);
    }
    let last = scenario.lines.last().unwrap();
    assert!(scenario.lines.len() == 8 && last.contains("fails repeatedly"), "{:?}", scenario.lines);
}

#[test]
fn an_outage_that_never_ends_is_reported_at_the_end() {
    let mut scenario = Scenario::new();
    scenario.sample(1000, 0, None, true);
    scenario.add(9000, Event::PhaseStarted { phase: Phase::Cleanup });
    assert!(
        scenario.lines[1].starts_with("api/write/lb/reused has been failing since +1.0 s"),
        "{:?}",
        scenario.lines
    );
}

#[test]
fn only_a_new_holder_of_a_lease_is_reported() {
    let mut scenario = Scenario::new();
    let lease = |node: &str, renewed: &str| {
        Some(Observed::Lease { holder: format!("{node}_3f1c"), renewed: renewed.into() })
    };
    scenario.sample(0, 1, lease("cp1", "1"), false);
    scenario.sample(200, 1, lease("cp1", "2"), false);
    assert!(scenario.lines.is_empty(), "{:?}", scenario.lines);
    scenario.sample(400, 1, lease("cp2", "3"), false);
    assert_eq!(scenario.lines, ["holder of kube-scheduler: cp2 (was cp1)"]);
}

#[test]
fn nodes_that_leave_and_join_are_reported() {
    let mut scenario = Scenario::new();
    let nodes = |names: &[&str]| {
        let node = |name: &&str| NodeState {
            name: (*name).to_owned(),
            ready: "True".into(),
            taints: Vec::new(),
            version: "v1.33.1".into(),
            address: None,
        };
        Some(Observed::Nodes(names.iter().map(node).collect()))
    };
    scenario.sample(0, 2, nodes(&["w1", "w2"]), false);
    assert!(scenario.lines.is_empty(), "{:?}", scenario.lines);
    scenario.sample(1000, 2, nodes(&["w1", "w3"]), false);
    assert_eq!(scenario.lines, ["node w2: absent (was ready)", "node w3: ready (was absent)"]);
}

#[test]
fn an_observer_failure_is_not_an_outage() {
    let mut scenario = Scenario::new();
    let failure = Some(Failure::new(FailureClass::Observer, "no descriptor left"));
    let sample = Sample { stream: 0, due: at(1), sent: at(1), done: at(2), observed: None, failure };
    scenario.add(2, Event::Sample(sample));
    assert!(scenario.lines.is_empty(), "{:?}", scenario.lines);
}

#[test]
fn evidence_that_does_not_hold_stands_out() {
    let mut scenario = Scenario::new();
    let evidence = |effective| Event::Evidence {
        step: 1,
        node: "cp1".into(),
        check: "etcd is gone".into(),
        effective,
        seen: "process 7".into(),
    };
    scenario.add(5, evidence(true));
    scenario.add(5, evidence(false));
    let action = NodeAction::StaticPodRestore { pod: StaticPod::Etcd };
    scenario.add(
        6,
        Event::Undone { step: 1, node: "cp1".into(), action: action.into(), began: at(5), ended: at(6) },
    );
    assert_eq!(
        scenario.lines,
        [
            "evidence: etcd is gone: yes (process 7)",
            "evidence: etcd is gone: NO (process 7)",
            "undone: restoring static pod etcd on cp1",
        ]
    );
}

#[test]
fn a_log_says_what_a_long_wait_is_for() {
    use crate::output::overview::Overview;
    use recoup_model::{faults::Step, record::event::Activity};

    let mut plan = plan();
    plan.input.steps.push(Step::MaintainNode(serde_json::from_str("{}").unwrap()));
    let mut scenario = Scenario::new();
    scenario.add(0, Event::PhaseStarted { phase: Phase::Baseline });
    scenario.add(100, Event::ClusterProgress { message: "rebooting worker".into(), about: Activity::Other });
    scenario.sample(20_000, 0, None, true);
    let started = Event::ExperimentStarted { plan: Box::new(plan) };
    let reminder = |has_bars, silence| {
        let mut overview = Overview::new(has_bars);
        overview.select(&started, &scenario.narrator, Vec::new());
        overview.reminder(&scenario.narrator, Duration::from_secs(silence))
    };
    let line = reminder(false, 16).unwrap();
    assert!(line.contains("| rebooting worker | failing: api/write/lb/reused"), "{line}");
    assert_eq!((reminder(false, 5), reminder(true, 16)), (None, None));

    // No bars are shown between experiments.
    let (mut overview, idle, silence) = (Overview::new(true), Narrator::default(), Duration::from_secs(16));
    overview.select(&Event::Note { message: String::new() }, &idle, Vec::new());
    assert_eq!(overview.reminder(&idle, silence).unwrap(), "... preparing the cluster");
    overview.select(&Event::RunFinished { interrupted: false }, &idle, Vec::new());
    assert_eq!(overview.reminder(&idle, silence), None);
}
