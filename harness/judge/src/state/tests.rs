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
fn a_known_issue_fails_only_outside_its_versions_or_with_strict() {
    let mut known = readiness_flip("recoup-canaries", "v1.34.3-eks-1a2b3c");
    assert_eq!(verdict(&mut known), Verdict::Pass);
    let found = violations(&mut known, RuleName::PodsStayReady).remove(0);
    assert_eq!(found.known_issue.unwrap().id, "kubernetes#100277");
    let texts: Vec<&str> = found.transitions.iter().map(|one| one.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "Running, ready, on n1, container app running",
            "step 2: unit",
            "step 2 is undone",
            "not ready",
            "ready"
        ]
    );
    known.timeline.plan.state.strict = true;
    assert_eq!(verdict(&mut known), Verdict::Fail);

    let mut regression = readiness_flip("recoup-canaries", "v1.35.0");
    assert_eq!(verdict(&mut regression), Verdict::Fail);
    assert!(violations(&mut regression, RuleName::PodsStayReady)[0].regression_of.is_some());
    regression.patch(0, "n1", json!({"status": {"nodeInfo": {"kubeletVersion": "v1.34.1"}}}));
    assert_eq!(verdict(&mut regression), Verdict::Pass, "the kubelet is older than the control plane");
}

#[test]
fn a_known_symptom_after_another_trigger_fails() {
    let mut control = readiness_flip("recoup-canaries", "v1.34.3");
    let other = json!({"unit": {"unit": "containerd", "on": "worker", "for": "1s"}});
    control.timeline.plan.steps[1] = serde_json::from_value(other).unwrap();
    assert_eq!(verdict(&mut control), Verdict::Fail);
}

#[test]
fn a_crash_after_a_write_is_a_restart_for_known_issues() {
    let mut control = readiness_flip("recoup-canaries", "v1.34.3");
    let crash = json!({"requests": {"of": "kubelet", "kill": "afterWrite"}});
    control.timeline.plan.steps[1] = serde_json::from_value(crash).unwrap();
    assert!(violations(&mut control, RuleName::PodsStayReady)[0].known_issue.is_some());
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

#[test]
fn an_issue_that_does_not_reproduce_on_an_affected_version_is_reported() {
    for (version, expected) in [("v1.34.3", vec!["kubernetes#133579"]), ("v1.36.0", vec![])] {
        let mut control = readiness_flip("recoup-canaries", version);
        control.timeline.plan.id = "state/kubelet/restart".into();
        let missing = control.judge().result.unwrap().not_reproduced;
        assert_eq!(Vec::from_iter(missing.iter().map(|one| &one.id)), expected);
    }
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
    assert_eq!(verdict(garbage(200).gap(Resource::ConfigMap, 20, 201)), Verdict::Pass);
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

#[test]
fn the_built_in_known_issues_are_valid_and_name_existing_experiments() {
    let text = include_str!("../../../../suites/canaries/known-issues.yaml");
    let issues =
        known_issues::load("known-issues.yaml", text, symptoms).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(issues, known_issues::builtin());
    let plans = recoup_model::plan::builtin::builtin().unwrap_or_else(|error| panic!("{error}"));
    for id in issues.iter().flat_map(|issue| &issue.reproduced_by) {
        assert!(plans.iter().any(|plan| plan.id == *id), "{id}");
    }
}

#[test]
fn a_wrong_entry_is_reported_with_its_location() {
    let load = |field: &str| {
        let text = format!(
            "apiVersion: recoup/v1\nkind: KnownIssues\nissues:\n- id: a\n  title: b\n  link: https://example.com\n  rule: quota\n  {field}"
        );
        known_issues::load("own.yaml", &text, symptoms).map_err(|error| error.to_string())
    };
    assert_eq!(
        load("versions: {from: 1.30}").unwrap()[0].versions.to_string(),
        "introduced in 1.30.0, not fixed"
    );
    for (field, expected) in [
        ("symptom: exceded", "exceeded"),
        ("versions: {from: latest}", "not a Kubernetes version"),
        ("versions: {from: 1.34, fixedIn: [1.33]}", "later than"),
    ] {
        let error = load(field).unwrap_err();
        assert!(error.contains("own.yaml:8") && error.contains(expected), "{error}");
    }
}
