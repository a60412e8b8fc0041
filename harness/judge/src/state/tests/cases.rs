//! The counts of cases, rules that were not exercised, and instruments that did not work.

use recoup_model::{
    canary::{ContainerEvent, NodeInspection},
    result::CaseCounts,
};

use super::*;

fn counts(control: &mut Control, rule: RuleName) -> [usize; 4] {
    let CaseCounts { held, excused, unobserved, violated, .. } =
        control.judge().result.unwrap().cases[rule as usize];
    [held, excused, unobserved, violated]
}

#[test]
fn each_object_counts_once_and_an_excuse_names_its_step() {
    let mut control = Control::new();
    control.pod(0, "held", json!({})).fault(10, 20, on_worker("stopNode"));
    for name in ["a", "b", "c"] {
        control.pod(0, name, json!({})).patch(30, name, app("running", 1, true));
    }
    control.patch(200, "c", app("running", 2, true));
    assert_eq!(counts(&mut control, RuleName::ContainersKeepRunning), [1, 2, 0, 1]);
    let result = control.judge().result.unwrap();
    let [excused] = &result.excused[..] else { panic!("{:?}", result.excused) };
    assert_eq!(
        (excused.step, &*excused.impact, excused.objects.len()),
        (Some(2), "step 2 (stopNode): pods on n1 may restart", 3)
    );
    assert_eq!(result.violations[0].object, "Pod recoup-canaries/c");
    assert_eq!(
        counts(garbage(200).fault(5, 180, stop("kube-controller-manager")), RuleName::GarbageCollection),
        [1, 0, 0, 0]
    );
}

#[test]
fn a_requested_rule_without_cases_says_what_it_needs() {
    for (rule, expected) in [
        (RuleName::InitOrder, "it needs a pod with an init container"),
        (RuleName::UdpFlows, "udp-flows needs the canary udp"),
        (RuleName::ContainersKeepRunning, "the faults excuse all its cases"),
    ] {
        let mut control = Control::new();
        control.pod(0, "a", json!({})).fault(10, 20, on_worker("stopNode")).patch(
            30,
            "a",
            app("running", 1, true),
        );
        assert_eq!(verdict(&mut control), Verdict::Pass);
        control.timeline.plan.state.rules.push(rule);
        assert_eq!(verdict(&mut control), Verdict::Inconclusive);
        assert!(reasons(&mut control).contains(&format!("not exercised, because {expected}")), "{rule}");
    }
}

#[test]
fn a_broken_journal_or_conntrack_table_is_no_pass() {
    let run = |has_journal: bool, has_table: bool| {
        let mut control = Control::new();
        control.pod(2, "a", json!({"metadata": {"labels": {"app": "udp-client"}}})).namespace = "kube-system";
        control.pod(0, "proxy", json!({"spec": {"containers": [{"name": "kube-proxy"}]}}));
        if has_journal {
            control.log(2, "a", "app", ContainerEvent::Started);
        }
        let (running, conntrack) = (vec![container("a", "app")], has_table.then(Vec::new));
        reasons(control.inspect(3..400, NodeInspection { running, conntrack, ..Default::default() }))
    };
    assert_eq!(run(true, true), "no rule failed\n");
    assert!(run(false, true).contains("did not write to the journal on n1"));
    assert!(run(true, false).contains("cannot list the conntrack table of n1"));
}

#[test]
fn a_canary_whose_pods_are_rejected_is_no_pass() {
    let mut control = Control::new();
    let status = json!({"conditions": [{"type": "ReplicaFailure", "status": "True"}]});
    control.add(0, Resource::ReplicaSet, "web", json!({"spec": {"replicas": 2}, "status": status}));
    assert!(reasons(&mut control).contains("the API server rejects its pods"));
}

#[test]
fn a_gap_hides_only_what_depends_on_its_resource() {
    let decreased = &mut Control::new();
    (RULES[RuleName::JobCounters as usize].control)(decreased, "decreased");
    assert_eq!(violations(decreased.gap(Resource::Pod, 13, 20), RuleName::JobCounters).len(), 1);
    assert_eq!(verdict(garbage(200).gap(Resource::Node, 20, 201)), Verdict::Fail);

    let mut concurrent = Control::new();
    (RULES[RuleName::CronjobConcurrency as usize].control)(&mut concurrent, "concurrent");
    assert_eq!(counts(concurrent.gap(Resource::CronJob, 60, 80), RuleName::CronjobConcurrency), [0, 0, 1, 0]);
    assert_eq!(
        counts(concurrent.fault_on("cp", 60, 65, stop("kube-apiserver")), RuleName::CronjobConcurrency),
        [0, 1, 0, 0]
    );
}

#[test]
fn without_kube_proxy_a_flow_may_move_when_endpoints_change() {
    let mut control = Control::new();
    (RULES[RuleName::UdpFlows as usize].control)(&mut control, "moved");
    control.add(0, Resource::EndpointSlice, "slice", slice(&[])).patch(10, "slice", slice(&["10.1.0.2"]));
    assert_eq!(violations(&mut control, RuleName::UdpFlows), []);
    control.pod(0, "proxy", json!({"spec": {"containers": [{"name": "kube-proxy"}]}}));
    assert_eq!(violations(&mut control, RuleName::UdpFlows).len(), 1);
}

#[test]
fn failures_and_canaries_come_first() {
    let mut control = readiness_flip("shop", "v1.36.0");
    control.namespace = "recoup-canaries";
    control.pod(0, "b", json!({"spec": {"containers": [{"name": "app", "readinessProbe": {}}]}}));
    control.patch(20, "b", ready("False")).patch(21, "b", ready("True"));
    for strict in [false, true] {
        control.timeline.plan.state.strict = strict;
        let judgement = control.judge();
        assert_eq!(judgement.result.unwrap().violations[0].object, "Pod recoup-canaries/b");
        assert_eq!((judgement.reasons.len(), judgement.rows.len()), (1, if strict { 1 } else { 2 }));
    }
}

#[test]
fn one_flap_of_a_pod_explains_only_one_dropped_endpoint() {
    let dropped = |times: &[u64]| {
        let mut control = Control::new();
        control.service().pod(0, "a", json!({"status": {"podIP": "10.1.0.1"}}));
        control.add(0, Resource::EndpointSlice, "slice", slice(&["10.1.0.1"]));
        control.patch(20, "a", ready("False")).patch(21, "a", ready("True"));
        for time in times {
            control.patch(*time, "slice", slice(&[])).patch(time + 1, "slice", slice(&["10.1.0.1"]));
        }
        violations(&mut control, RuleName::Endpoints).iter().any(|found| found.symptom == "dropped")
    };
    assert_eq!([dropped(&[23]), dropped(&[23, 26])], [false, true]);
}

#[test]
fn a_full_node_does_not_fail_an_existing_cluster() {
    let run = |has_other_users: bool, reason: &str| {
        let mut control = Control::new();
        control.timeline.has_other_users = has_other_users;
        verdict(control.pod(0, "a", json!({"spec": {"nodeName": ""}, "status": {"reason": reason}})))
    };
    assert_eq!(run(true, "Unschedulable"), Verdict::Inconclusive);
    assert_eq!([run(true, ""), run(false, "Unschedulable")], [Verdict::Fail; 2]);
}

#[test]
fn the_row_of_a_violating_pod_shows_changes_and_marks_the_violation() {
    let mut control = Control::new();
    control.pod(0, "a", json!({})).patch(30, "a", app("running", 1, true));
    assert_eq!(control.judge().rows[0].spans[1].value, "✗ container app running (restart 1)");
}

#[test]
fn a_daemon_set_may_leave_one_pod_per_tainted_node_out_of_its_status() {
    let holds = |effect: &str, pods: &[&str], count: u32| {
        let mut control = Control::new();
        let status =
            json!({"desiredNumberScheduled": count, "numberReady": count, "updatedNumberScheduled": count});
        control.add(0, Resource::DaemonSet, "set", json!({"status": status}));
        control.patch(10, "n1", json!({"spec": {"taints": [{"key": "closed", "effect": effect}]}}));
        for pod in pods {
            control.pod(0, pod, owned_by(Resource::DaemonSet, "set"));
        }
        violations(&mut control, RuleName::Replicas).is_empty()
    };
    assert!(holds("NoSchedule", &["a"], 0));
    assert!(holds("NoSchedule", &["a"], 1));
    assert!(!holds("NoSchedule", &["a"], 2));
    assert!(!holds("NoSchedule", &["a", "b"], 0));
    assert!(!holds("NoSchedule", &["a", "b"], 1));
    assert!(!holds("PreferNoSchedule", &["a"], 0));
}
