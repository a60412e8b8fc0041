mod cases;
mod impacts;
mod known;

use recoup_model::{
    history::Resource,
    result::{Verdict, Violation},
    state::{RuleName, known_issues},
};

use super::{RULES, control::*, symptoms};

fn violations(control: &mut Control, rule: RuleName) -> Vec<Violation> {
    control.judge().result.unwrap().violations.into_iter().filter(|one| one.rule == rule).collect()
}

fn verdict(control: &mut Control) -> Verdict {
    control.judge().reasons.iter().map(|reason| reason.ground.verdict).max().unwrap_or(Verdict::Pass)
}

#[test]
fn every_symptom_of_every_rule_has_a_negative_control() {
    let mut wrong = Vec::new();
    for (index, rule) in RULES.iter().enumerate() {
        assert_eq!(rule.name as usize, index, "every name has one rule");
        for symptom in rule.symptoms.iter().chain(&[""]) {
            let mut control = Control::new();
            (rule.control)(&mut control, symptom);
            let found: String =
                violations(&mut control, rule.name).into_iter().map(|one| one.symptom).collect();
            if found != *symptom || !control.judge().result.unwrap().checked.contains(&rule.name) {
                wrong.push(format!("{}: expected {symptom:?}, found {found:?}", rule.name));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

fn stop(pod: &str) -> Value {
    json!({"staticPod": {"pod": pod, "on": "controlPlanes", "for": "1s"}})
}

fn on_worker(key: &str) -> Value {
    json!({key: {"on": "worker", "for": "1s"}})
}

fn reasons(control: &mut Control) -> String {
    control.judge().reasons.into_iter().map(|reason| reason.text + "\n").collect()
}

/// The scheduler on `n1` exits at this time.
fn scheduler_exit(time: u64) -> Control {
    let status = |restarts: u32| json!({"containerStatuses": [{"name": "kube-scheduler", "state": {"running": {}}, "restartCount": restarts}]});
    let mut control = Control::new();
    let canaries = std::mem::replace(&mut control.namespace, "kube-system");
    control.pod(
        0,
        "kube-scheduler-n1",
        json!({"spec": {"containers": [{"name": "kube-scheduler"}]}, "status": status(0)}),
    );
    control.patch(time, "kube-scheduler-n1", json!({"status": status(1)})).namespace = canaries;
    control
}

/// A pod is not ready for a moment after a kubelet restart.
fn readiness_flip(namespace: &'static str, version: &str) -> Control {
    let mut control = Control::new();
    control.namespace = namespace;
    control.timeline.kubernetes = version.into();
    control.timeline.plan.state.known_issues = known_issues::builtin().to_vec();
    control.pod(0, "a", json!({"spec": {"containers": [{"name": "app", "readinessProbe": {}}]}}));
    control.stop_kubelet(10, 11).patch(12, "a", ready("False")).patch(13, "a", ready("True"));
    control
}

#[test]
fn a_violation_in_an_application_fails_only_if_the_suite_names_the_rule() {
    let mut control = readiness_flip("shop", "v1.36.0");
    assert_eq!(
        (verdict(&mut control), violations(&mut control, RuleName::PodsStayReady).len()),
        (Verdict::Pass, 1)
    );
    control.timeline.plan.state.rules = vec![RuleName::PodsStayReady];
    assert_eq!(verdict(&mut control), Verdict::Fail);
    control.timeline.plan.state.rules = vec![RuleName::JobPods];
    assert_eq!(verdict(&mut control), Verdict::Inconclusive, "there is no Job to check");
}

/// The owner of a ConfigMap is removed at 10 s, and the ConfigMap at `collected`.
fn garbage(collected: u64) -> Control {
    let mut control = Control::new();
    control.pod(0, "owner", json!({})).add(0, Resource::ConfigMap, "child", owned_by(Resource::Pod, "owner"));
    control.remove(10, "owner").remove(collected, "child");
    control
}

#[test]
fn the_uncollected_pod_of_a_recreated_statefulset_is_one_violation() {
    let mut control = Control::new();
    let set = || json!({"spec": {"replicas": 1}});
    control.add(0, Resource::StatefulSet, "db", set()).pod(0, "db-0", owned_by(Resource::StatefulSet, "db"));
    control.remove(10, "db").add(11, Resource::StatefulSet, "db#2", set());
    let found = control.judge().result.unwrap().violations;
    assert_eq!(Vec::from_iter(found.iter().map(|one| &one.symptom)), ["owner-recreated"]);
}

#[test]
fn a_time_limit_does_not_run_during_a_gap_or_a_fault_of_the_responsible_component() {
    let outage =
        || json!({"staticPod": {"pod": "kube-controller-manager", "on": "controlPlanes", "for": "1s"}});
    assert_eq!(verdict(&mut garbage(200)), Verdict::Fail);
    assert_eq!(verdict(garbage(200).gap(Resource::ConfigMap, 20, 201)), Verdict::Inconclusive);
    assert_eq!(verdict(garbage(200).fault(5, 180, outage())), Verdict::Pass);
    assert_eq!(verdict(garbage(200).stop_kubelet(5, 180)), Verdict::Fail);
    assert_eq!(verdict(garbage(999).fault(5, 390, outage())), Verdict::Inconclusive);
}

#[test]
fn an_experiment_that_could_not_watch_its_canaries_does_not_pass() {
    assert_eq!(verdict(garbage(11).gap(Resource::Job, 20, 999)), Verdict::Inconclusive);
    assert_eq!(verdict(garbage(11).stop_kubelet(20, 21).gap(Resource::Pod, 19, 30)), Verdict::Inconclusive);
}

#[test]
fn an_observation_does_not_compare_across_a_gap_because_etcd_may_have_been_restored() {
    let mut control = Control::new();
    control.pod(0, "a", phase("Succeeded")).gap(Resource::Pod, 10, 21).patch(20, "a", phase("Running"));
    assert_eq!(violations(&mut control, RuleName::TerminalPhase).len(), 1);
    control.timeline.plan.steps.clear();
    assert_eq!(violations(&mut control, RuleName::TerminalPhase), []);
}
