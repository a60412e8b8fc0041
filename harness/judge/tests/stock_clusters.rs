//! Replays built-in experiments in which a sound cluster behaved unusually.

use recoup_model::{
    record::event::Event,
    result::{ReasonKind, Verdict},
    time::Span,
};
use serde_json::json;

use crate::real::{load, stored};

#[test]
fn a_kubelet_may_stay_with_an_unresponsive_api_server_but_not_with_a_stopped_one() {
    for (record, worker, duration) in [
        ("kubelet-without-etcd", "recoup-ha-worker", "30s"),
        ("kubelet-on-frozen-server", "recoup-ha-worker2", "75s"),
    ] {
        let mut experiment = load(&stored(record)).remove(0);
        let result = experiment.judged();
        assert_eq!(result.verdict, Verdict::Pass, "{record}: {:?}", result.reasons);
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
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    let mut known = result.violations().iter().filter_map(|violation| violation.known_issue.as_ref());
    assert!(known.any(|issue| issue.id == "kubernetes#141255"));
}

#[test]
fn timeouts_after_a_boot_fail_only_if_the_host_had_cpu_time_for_it() {
    let mut experiment = load(&stored("starved-after-boot")).remove(0);
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reasons);
    assert!(result.reasons[0].contains("less than half a CPU"), "{:?}", result.reasons);
    for record in &mut experiment.records {
        if let Event::Processors(used) = &mut record.event {
            used.count = 8;
        }
    }
    assert_eq!(experiment.judged().verdict, Verdict::Fail);
}

#[test]
fn slow_responses_are_a_finding_only_if_the_host_had_idle_cpu_time() {
    let mut experiment = load(&stored("slow-on-saturated-host")).remove(0);
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reasons);
    assert!(result.findings.is_empty(), "{:?}", result.findings);
    assert!(result.reasons[0].contains("less than half a CPU"), "{:?}", result.reasons);
    for record in &mut experiment.records {
        if let Event::Processors(used) = &mut record.event {
            used.count = 8;
        }
    }
    assert_eq!(experiment.judged().findings.len(), 2);
}
