//! Replays built-in experiments in which a sound cluster behaved unusually.

use std::fs::File;

use recoup_judge::{LiveJudge, run::ResultCollector};
use recoup_model::{
    cluster::{function::ClusterFunction, observation::FailureClass},
    record::{
        event::{Event, Phase, Sample},
        lines::Lines,
        processors::Processors,
    },
    result::{
        ExperimentResult, ReasonKind, RunResult, StreamResult, Verdict,
        availability::{Availability, CellState, Clue, Explanation, Origin},
    },
    time::Span,
};
use serde_json::json;

use crate::real::{Experiment, load, stored};

#[test]
fn a_kubelet_may_stay_with_an_unresponsive_api_server_but_not_with_a_stopped_one() {
    for (record, worker, duration) in [
        ("kubelet-without-etcd", "recoup-ha-worker", "30s"),
        ("kubelet-on-frozen-server", "recoup-ha-worker2", "75s"),
    ] {
        let mut experiment = load(&stored(record)).remove(0);
        let result = experiment.judged();
        assert_eq!(result.verdict, Verdict::Pass, "{record}: {:?}", result.reason_texts());
        assert!(result.bystanders.iter().any(|effect| effect.who == worker), "{record}");
        let step = json!({"staticPod": {"pod": "kube-apiserver", "on": "controlPlane", "for": duration}});
        experiment.plan.steps[0] = serde_json::from_value(step).unwrap();
        let effects = experiment.judged().bystanders;
        assert!(
            effects.iter().any(|effect| effect.who == worker && effect.verdict == Verdict::Fail),
            "{record}"
        );
    }
}

#[test]
fn a_scheduler_that_writes_after_its_release_has_timed_out_fails() {
    let mut experiment = load(&stored("two-schedulers")).remove(0);
    for record in &mut experiment.records {
        if let Event::Acted { grace, .. } = &mut record.event {
            grace.insert("kube-scheduler".into(), Span::seconds(10));
        }
    }
    assert_eq!(
        experiment.judged().failures(),
        [ReasonKind::NoWritesWithoutLease.of("kube-scheduler")].into()
    );
}

#[test]
fn the_known_scheduler_crash_also_follows_a_replacement_that_is_still_unscheduled() {
    let result = load(&stored("unscheduled-replacement"))[0].judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    let mut known = result.violations().iter().filter_map(|violation| violation.known_issue.as_ref());
    assert!(known.any(|issue| issue.id == "kubernetes#141255"));
}

/// Asserts that a record is inconclusive because its host was too small. Returns its result after `relieve` has added CPU time.
fn judge_with_idle_cpu(name: &str, relieve: fn(&mut Processors)) -> ExperimentResult {
    let mut experiment = load(&stored(name)).remove(0);
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{name}: {:?}", result.reason_texts());
    assert!(result.findings().next().is_none(), "{name}: {:?}", result.reasons);
    assert!(
        result.reason_texts()[0].starts_with("the host is too small"),
        "{name}: {:?}",
        result.reason_texts()
    );
    for record in &mut experiment.records {
        if let Event::Processors(used) = &mut record.event {
            relieve(used);
        }
    }
    let result = experiment.judged();
    assert!(result.findings().next().is_some(), "{name}");
    result
}

#[test]
fn timeouts_after_a_boot_or_without_a_fault_fail_only_if_the_host_had_idle_cpu_time() {
    for name in ["starved-after-boot", "starved-without-fault"] {
        let result = judge_with_idle_cpu(name, |used| used.count = 64);
        assert_eq!(result.verdict, Verdict::Fail, "{name}");
    }
}

#[test]
fn a_late_takeover_under_load_fails_only_if_the_host_had_idle_cpu_time() {
    // The baseline leaves just over a tenth of the host idle, and the load then saturates it.
    let result = judge_with_idle_cpu("starved-under-load", |used| used.idle_ms += used.busy_ms);
    assert_eq!(result.verdict, Verdict::Fail);
}

#[test]
fn timeouts_while_etcd_is_full_fail_only_if_the_host_had_idle_cpu_time() {
    // Makes a fifth of the host idle until the phase begins.
    let verdict_with_idle_until = |phase| {
        let mut experiment = load(&stored("starved-by-full-etcd")).remove(0);
        let end = experiment.start_of(phase).plus(Span::seconds(5).0);
        let mut added = 0;
        for record in &mut experiment.records {
            if let Event::Processors(used) = &mut record.event {
                if record.at <= end {
                    added = used.busy_ms / 4;
                }
                used.idle_ms += added;
            }
        }
        experiment.judged().verdict
    };
    assert_eq!(verdict_with_idle_until(Phase::Cleanup), Verdict::Fail);
    assert_eq!(verdict_with_idle_until(Phase::Fault), Verdict::Inconclusive);
}

#[test]
fn slow_responses_are_a_finding_only_if_the_host_had_idle_cpu_time() {
    let result = judge_with_idle_cpu("slow-on-saturated-host", |used| used.count = 64);
    assert_eq!((result.verdict, result.findings().count()), (Verdict::Inconclusive, 2));
}

#[test]
fn an_etcd_election_fails_only_if_the_host_had_idle_cpu_time() {
    for name in ["starved-etcd-election", "election-during-boot"] {
        let result = judge_with_idle_cpu(name, |used| used.idle_ms += used.busy_ms);
        assert_eq!(result.verdict, Verdict::Fail, "{name}");
    }
}

#[test]
fn a_busy_host_is_the_first_reason_and_explains_the_restarts_after_it() {
    let result = load(&stored("busy-host"))[0].judged();
    assert!(
        result.reason_texts()[0].starts_with("the host was busy: other processes used 47 %"),
        "{:?}",
        result.reason_texts()
    );
    assert!(result.spoiled(), "{:?}", result.reasons);
}

/// The cluster has flannel, kube-vip, MetalLB, metrics-server and local-path, and its worker boots for seven minutes.
#[test]
fn add_ons_with_one_pod_and_a_slow_boot_fail_nothing_by_default() {
    let mut experiment = load(&stored("add-ons-slow-boot")).remove(0);
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    experiment.plan.state.strict = true;
    let open = experiment
        .judged()
        .assertions
        .into_iter()
        .filter(|assertion| assertion.verdict >= Verdict::Inconclusive);
    let open = Vec::from_iter(open.map(|assertion| assertion.topic.subject));
    assert!(
        ["webhooks", "volumes", "workloads"].iter().all(|key| open.iter().any(|own| own == key)),
        "{open:?}"
    );
    experiment.plan.state.strict = false;
    experiment.records.retain(|record| !matches!(record.event, Event::Booted { .. }));
    assert_ne!(experiment.judged().verdict, Verdict::Pass);
}

/// Judges a stored run again.
fn availability(record: &str) -> Availability {
    judged_run(record).availability.remove(0)
}

#[expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]
fn judged_run(record: &str) -> RunResult {
    let text = zstd::decode_all(File::open(stored(record)).unwrap()).unwrap();
    let (mut lines, mut collector) = (Lines::default(), ResultCollector::new(true));
    for line in String::from_utf8(text).unwrap().lines() {
        collector.push(&lines.read(line.as_bytes()).unwrap()).unwrap();
    }
    collector.finish().unwrap()
}

/// A managed cluster has Kyverno with three replicas, and Konnectivity with an agent on each worker, or only one.
#[test]
fn an_add_on_that_was_down_is_the_likely_cause_of_an_unexplained_failure() {
    assert_eq!(load(&stored("konnectivity"))[0].judged().verdict, Verdict::Pass);
    let found = availability("konnectivity-one-agent");
    let function = |cause: &Explanation| match cause.origin {
        Origin::Function { function, .. } => function,
        Origin::Risk { .. } => panic!("{cause:?}"),
    };
    let mut functions = Vec::from_iter(found.causes.iter().map(function));
    functions.sort();
    assert_eq!(functions, [ClusterFunction::Webhooks, ClusterFunction::LogsAndExec]);
    for cause in &found.causes {
        let Origin::Function { clues, .. } = &cause.origin else { panic!("{cause:?}") };
        assert_eq!(
            *clues,
            [Clue::AddOnsDown { workloads: vec!["Deployment kube-system/konnectivity-agent".into()] }]
        );
    }
    assert_eq!(found.accepted, []);
    let add_ons = found.rows[0].cells.iter().find(|cell| cell.function == ClusterFunction::AddOns);
    assert_eq!(add_ons.unwrap().state, CellState::Inconclusive);
}

/// Calico, cert-manager, and a kubeconfig that names the control plane node that is off.
#[test]
fn the_api_is_not_lost_with_the_only_server_of_the_kubeconfig() {
    let mut experiment = load(&stored("calico-one-server")).remove(0);
    assert_eq!(experiment.judged().failures(), [ReasonKind::Available.of("api")].into());
    let undone = experiment.records.iter().position(|record| matches!(record.event, Event::Undone { .. }));
    experiment.records.truncate(undone.unwrap());
    let has_lost_api = |experiment: &Experiment| {
        let mut live = LiveJudge::new(&experiment.plan, &experiment.cluster);
        experiment.records.iter().for_each(|record| live.push(record));
        live.has_lost_api(experiment.records.last().unwrap().at)
    };
    assert!(!has_lost_api(&experiment));
    let mut without_quorum = experiment.clone();
    without_quorum.plan.streams.retain(|stream| !stream.name.starts_with("api/write/two-"));
    assert!(has_lost_api(&without_quorum));
    experiment.plan.risks.retain(|risk| risk.object != "kubeconfig");
    assert!(has_lost_api(&experiment));
}

/// The same cluster, but the API proxy on each worker lists only the control plane node that is off.
#[test]
fn a_local_proxy_with_one_api_server_is_the_only_cause_of_all_failures() {
    let causes = availability("calico-pinned-proxy").causes;
    let [Explanation { origin: Origin::Function { function, clues, .. }, .. }] = &causes[..] else {
        panic!("{causes:?}")
    };
    assert_eq!(*function, ClusterFunction::Heartbeats);
    assert_eq!(*clues, [Clue::KubeletsPinned { nodes: vec!["two-control-plane2".into()] }]);
}

/// A control plane node is off, and then boots.
#[test]
fn a_cluster_with_cilium_and_without_kube_proxy_passes() {
    let result = load(&stored("cilium"))[0].judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
}

/// flannel, MetalLB and kube-vip, which runs only on the control plane node that is off.
#[test]
fn the_other_api_servers_show_why_the_api_failed() {
    let clues = |change: fn(&mut Vec<StreamResult>)| {
        let mut run = judged_run("virtual-ip-stays");
        change(&mut run.experiments[0].streams);
        recoup_judge::conclude(&mut run);
        match &run.availability[0].causes[..] {
            [Explanation { origin: Origin::Function { clues, .. }, .. }] => clues.clone(),
            causes => panic!("{causes:?}"),
        }
    };
    assert_eq!(clues(|_| {}), [Clue::ApiAddressFailed]);
    let without_quorum = clues(|streams| {
        for window in streams.iter_mut().flat_map(|stream| &mut stream.windows) {
            (window.answered, window.failed) = (0, 70);
        }
    });
    assert_eq!(without_quorum, [Clue::ApiServersFailed]);
    let private = clues(|streams| streams.retain(|stream| !stream.name.starts_with("api/write/a-")));
    assert_eq!(private, [Clue::ApiServersUnobserved]);
}

/// The same cluster with kube-vip on every control plane node.
#[test]
fn a_cluster_with_a_virtual_ip_that_moves_passes() {
    let result = load(&stored("virtual-ip-moves"))[0].judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
}

/// After its boot, one of three API servers has another key for ServiceAccount tokens. The host is saturated.
#[test]
fn a_saturated_host_does_not_explain_steady_rejections() {
    let mut experiment = load(&stored("other-signing-key")).remove(0);
    let result = experiment.judged();
    assert!(
        result.failures().contains(&ReasonKind::Recovers.of("in-cluster-api")),
        "{:?}",
        result.reason_texts()
    );
    for record in &mut experiment.records {
        if let Event::Sample(Sample { failure: Some(failure), .. }) = &mut record.event
            && failure.class == FailureClass::Rejected
        {
            failure.class = FailureClass::Timeout;
        }
    }
    assert_eq!(experiment.judged().verdict, Verdict::Inconclusive);
}
