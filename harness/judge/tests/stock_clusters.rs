//! Replays built-in experiments in which a sound cluster behaved unusually.

use recoup_model::{
    record::event::Event,
    result::{ReasonKind, Verdict},
    time::Span,
};
use serde_json::json;

use crate::real::{load, stored};

#[test]
fn a_kubelet_may_stay_with_an_api_server_without_etcd_but_not_with_a_stopped_one() {
    let mut experiment = load(&stored("kubelet-without-etcd")).remove(0);
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    assert!(result.bystanders.iter().any(|effect| effect.who == "recoup-ha-worker"));
    let step = json!({"staticPod": {"pod": "kube-apiserver", "on": "controlPlane", "for": "30s"}});
    experiment.plan.steps[0] = serde_json::from_value(step).unwrap();
    let effects = experiment.judged().bystanders;
    assert!(effects.iter().any(|effect| effect.who == "recoup-ha-worker" && effect.verdict == Verdict::Fail));
}

#[test]
fn a_kubelet_may_be_slow_to_leave_a_frozen_api_server_but_not_a_stopped_one() {
    let mut experiment = load(&stored("kubelet-on-frozen-server")).remove(0);
    let result = experiment.judged();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    assert!(result.bystanders.iter().any(|effect| effect.who == "recoup-ha-worker2"));
    let step = json!({"staticPod": {"pod": "kube-apiserver", "on": "controlPlane", "for": "75s"}});
    experiment.plan.steps[0] = serde_json::from_value(step).unwrap();
    let effects = experiment.judged().bystanders;
    assert!(
        effects.iter().any(|effect| effect.who == "recoup-ha-worker2" && effect.verdict == Verdict::Fail)
    );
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
