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
fn delays_are_findings_only_if_the_host_had_idle_cpu_time() {
    for (name, verdict) in [
        ("starved-after-boot", Verdict::Fail),
        ("slow-on-saturated-host", Verdict::Inconclusive),
        ("starved-without-fault", Verdict::Fail),
        ("starved-etcd-election", Verdict::Fail),
    ] {
        let mut experiment = load(&stored(name)).remove(0);
        let result = experiment.judged();
        assert_eq!(result.verdict, Verdict::Inconclusive, "{name}: {:?}", result.reasons);
        assert!(result.findings.is_empty(), "{name}: {:?}", result.findings);
        assert!(result.reasons[0].contains("this host is too small"), "{name}: {:?}", result.reasons);
        for record in &mut experiment.records {
            if let Event::Processors(used) = &mut record.event {
                used.idle_ms += used.busy_ms;
            }
        }
        let result = experiment.judged();
        assert_eq!(result.verdict, verdict, "{name}");
        assert!(!result.findings.is_empty(), "{name}");
    }
}
