//! The matching of known issues.

use super::*;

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
fn an_issue_that_does_not_reproduce_on_an_affected_version_is_reported() {
    for (version, expected) in [("v1.34.3", vec!["kubernetes#133579"]), ("v1.36.0", vec![])] {
        let mut control = readiness_flip("recoup-canaries", version);
        control.timeline.plan.id = "state/kubelet/restart".into();
        let missing = control.judge().result.unwrap().not_reproduced;
        assert_eq!(Vec::from_iter(missing.iter().map(|one| &one.id)), expected);
    }
}

#[test]
fn the_built_in_known_issues_are_valid_and_name_existing_experiments() {
    let text = include_str!("../../../../../suites/canaries/known-issues.yaml");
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
        ("versions: {from: 1.34.3+a1, fixedIn: [1.34.3+a2]}", "build number"),
        ("object: web-0", "Pod shop/web-*"),
        ("within: 1m", "add `trigger`"),
        ("symptom: exceded", "exceeded"),
        ("versions: {from: latest}", "not a Kubernetes version"),
        ("versions: {from: 1.34, fixedIn: [1.33]}", "later than"),
    ] {
        let error = load(field).unwrap_err();
        assert!(error.contains("own.yaml:8") && error.contains(expected), "{error}");
    }
}

fn with_issues(mut control: Control) -> Control {
    control.timeline.plan.state.known_issues = known_issues::builtin().to_vec();
    control
}

fn issue(control: &mut Control, rule: RuleName) -> String {
    violations(control, rule).remove(0).known_issue.map(|issue| issue.id).unwrap_or_default()
}

#[test]
fn briefly_ready_is_known_only_soon_after_the_restart_and_for_a_short_time() {
    let ready_during = |from: u64, to: u64, restart: u64| {
        let mut control = with_issues(Control::new());
        control.pod(0, "a", json!({"metadata": {"labels": {"recoup.dev/never-ready": "true"}}})).patch(
            0,
            "a",
            ready("False"),
        );
        control.stop_kubelet(restart, restart + 1).patch(from, "a", ready("True")).patch(
            to,
            "a",
            ready("False"),
        );
        control
    };
    assert_eq!(verdict(&mut ready_during(12, 42, 10)), Verdict::Pass);
    assert_eq!(ready_during(12, 42, 10).stops_at(12), 46);
    assert_eq!(verdict(&mut ready_during(12, 999, 10)), Verdict::Fail, "for ever");
    assert_eq!(verdict(&mut ready_during(60, 61, 10)), Verdict::Fail, "long after the trigger");
    assert_eq!(verdict(&mut ready_during(12, 13, 30)), Verdict::Fail, "before the trigger");
    assert_eq!(verdict(&mut ready_during(390, 999, 388)), Verdict::Inconclusive, "the duration is unknown");
}

#[test]
fn a_late_eviction_is_known_but_a_missing_one_is_not() {
    let evicted = |name: &str, time: u64| {
        let mut control = with_issues(Control::new());
        control.pod(0, name, json!({"spec": {"tolerations": [{"key": "lost", "tolerationSeconds": 50}]}}));
        control.patch(10, "n1", json!({"spec": {"taints": [{"key": "lost", "effect": "NoExecute"}]}}));
        issue(
            control.fault_on("cp", 40, 41, stop("kube-controller-manager")).remove(time, name),
            RuleName::TaintEviction,
        )
    };
    assert_eq!(
        [evicted("bare", 105), evicted("bare", 999), evicted("other", 300)],
        ["kubernetes#108268", "", "kubernetes#108268"]
    );
}

#[test]
fn an_exit_of_the_scheduler_is_known_only_after_a_stale_cache_and_a_moved_pod() {
    let exit = |fault: Value, node: &str| {
        let mut control = with_issues(scheduler_exit(21));
        control.pod(0, "a", json!({})).remove(12, "a").pod(13, "a#2", json!({"spec": {"nodeName": node}}));
        let id = issue(control.fault(10, 20, fault), RuleName::ComponentsKeepRunning);
        assert_eq!(control.judge().known_exits.is_empty(), id.is_empty());
        let status = json!({"containerStatuses": [{"name": "kube-scheduler", "restartCount": 2}]});
        assert_eq!(
            verdict(control.patch(30, "kube-scheduler-n1", json!({"status": status}))),
            Verdict::Fail,
            "a second exit"
        );
        id
    };
    let expired = || json!({"requests": {"of": "kube-scheduler", "watches": "expired", "for": "1s"}});
    assert_eq!(exit(expired(), "n2"), "kubernetes#141255");
    assert_eq!(
        [exit(expired(), "n1"), exit(on_worker("cordon"), "n2"), exit(on_worker("drain"), "n2")],
        [""; 3]
    );
}

#[test]
fn only_a_container_from_just_before_the_restart_is_new() {
    let started = |time: u64| {
        let mut control = with_issues(Control::new());
        control.timeline.kubernetes = "v1.36.2".into();
        control.pod(time, "a", json!({"spec": {"containers": [{"name": "app", "readinessProbe": {}}]}}));
        verdict(control.stop_kubelet(30, 31).patch(36, "a", ready("False")).patch(37, "a", ready("True")))
    };
    assert_eq!([10, 25, 33].map(started), [Verdict::Fail, Verdict::Pass, Verdict::Fail]);
}

#[test]
fn an_early_probe_is_known_only_in_a_restarted_container() {
    use recoup_model::canary::ContainerEvent::{Exited, ReadinessProbed, Started};
    let probed = |earlier: fn(&mut Control) -> &mut Control| {
        let mut control = with_issues(Control::new());
        control.timeline.kubernetes = "v1.36.2".into();
        control.pod(0, "a", json!({"spec": {"containers": [{"name": "app", "startupProbe": {}}]}}));
        issue(
            earlier(&mut control).log(100, "a", "app", Started).log(101, "a", "app", ReadinessProbed),
            RuleName::ProbeOrder,
        )
    };
    assert_eq!(
        probed(|control| control.log(3, "a", "app", Started).log(4, "a", "app", Exited)),
        "kubernetes#141155"
    );
    assert_eq!(probed(|control| control.patch(100, "a", app("running", 1, true))), "kubernetes#141155");
    assert_eq!(probed(|control| control.patch(100, "a", app("running", 0, true))), "");
    assert_eq!(probed(|control| control.log(3, "a", "app", Exited)), "");
}

#[test]
fn a_record_of_format_13_gets_the_current_limits_and_keeps_the_users_issues() {
    let mut plan = with_issues(Control::new()).timeline.plan;
    plan.state.known_issues.iter_mut().for_each(|issue| issue.max_duration = None);
    let own = plan.state.known_issues[0].clone();
    plan.state.known_issues.insert(0, own.clone());
    assert_eq!(
        recoup_model::upgrade::plan(&plan, 13).state.known_issues,
        [&[own], known_issues::builtin()].concat()
    );
    assert_eq!(recoup_model::upgrade::plan(&plan, 14), plan);
}

#[test]
fn a_control_plane_issue_ignores_the_pods_kubelet_and_restarts() {
    let mut control = with_issues(Control::new());
    let issues = &mut control.timeline.plan.state.known_issues;
    issues.retain(|issue| issue.id == "kubernetes#130103-several-completions");
    (issues[0].rule, issues[0].symptom) = (RuleName::PodBinding, None);
    control.patch(0, "n1", json!({"status": {"nodeInfo": {"kubeletVersion": "v1.33.1"}}}));
    control.pod(0, "a", json!({"spec": {"nodeName": "n2"}})).patch(25, "a", app("running", 1, true));
    control.patch(30, "a", json!({"spec": {"nodeName": "n1"}})).fault_on(
        "cp",
        10,
        11,
        stop("kube-apiserver"),
    );
    assert_eq!(issue(&mut control, RuleName::PodBinding), "kubernetes#130103-several-completions");
}

#[test]
fn an_incomplete_experiment_does_not_say_that_an_issue_is_gone() {
    let mut control = readiness_flip("recoup-canaries", "v1.34.3");
    control.timeline.plan.id = "state/kubelet/restart".into();
    control.timeline.abort("", None);
    assert_eq!(control.judge().result.unwrap().not_reproduced, []);
}
