//! What faults excuse, and when that ends.

use recoup_model::{history::HistoryEntry, record::event::Event};

use super::*;
use Verdict::{Fail, Inconclusive, Pass};

fn restart(time: u64) -> Control {
    let mut control = Control::new();
    control.pod(0, "a", json!({})).patch(time, "a", app("running", 1, true));
    control
}

#[test]
fn a_restart_is_excused_only_by_the_right_fault_on_the_right_node_at_the_right_time() {
    assert_eq!(verdict(restart(30).fault(10, 20, on_worker("stopNode"))), Pass);
    assert_eq!(verdict(restart(5).fault(10, 20, on_worker("stopNode"))), Fail);
    assert_eq!(verdict(restart(30).fault_on("n2", 10, 20, on_worker("stopNode"))), Fail);
    for fault in ["cordon", "drain", "pause", "drop"].map(on_worker).into_iter().chain([stop("etcd")]) {
        assert_eq!(verdict(restart(15).fault(10, 20, fault.clone())), Fail, "{fault}");
    }
}

#[test]
fn a_power_off_excuses_a_late_report_but_not_the_exit_of_the_new_container() {
    let powered_off =
        |node: &str, control: &mut Control| verdict(control.fault_on(node, 10, 20, on_worker("stopNode")));
    assert_eq!(["n1", "n2"].map(|node| powered_off(node, &mut restart(90))), [Pass, Fail]);
    assert_eq!(powered_off("n1", restart(30).patch(90, "a", app("running", 2, true))), Fail);
}

#[test]
fn a_crash_may_be_reported_late_only_if_the_kubelet_or_the_watch_was_down() {
    let crashed = || {
        let mut control = restart(200);
        control
            .fault(9, 9, json!({"change": ["probes/crash"]}))
            .entry(10, HistoryEntry::Crashed { uid: "a".into() });
        control
    };
    assert_eq!(verdict(&mut crashed()), Fail);
    assert_eq!(verdict(crashed().stop_kubelet(11, 100).stop_kubelet(110, 195)), Pass);
    assert_eq!(verdict(crashed().stop_kubelet(110, 195)), Fail);
    assert_eq!(violations(crashed().gap(Resource::Pod, 11, 201), RuleName::ContainersKeepRunning), []);
}

#[test]
fn a_runtime_restart_excuses_only_pods_with_exec_probes() {
    let probed = |handler: &str| {
        let mut control = Control::new();
        control.pod(
            0,
            "a",
            json!({"spec": {"containers": [{"name": "app", "livenessProbe": {handler: {}}}]}}),
        );
        control.patch(21, "a", app("running", 1, true));
        verdict(control.fault(10, 20, json!({"unit": {"unit": "containerd", "on": "worker", "for": "1s"}})))
    };
    assert_eq!(["exec", "httpGet"].map(probed), [Pass, Fail]);
}

#[test]
fn a_request_fault_excuses_an_exit_only_if_it_blocks_the_lease() {
    let exit = |resource: &str, to: u64| {
        let rule =
            json!({"of": "kube-scheduler", "match": {"resource": resource}, "answer": 500, "for": "1s"});
        verdict(scheduler_exit(21).fault(10, to, json!({"requests": rule})))
    };
    assert_eq!([exit("leases", 30), exit("leases", 12), exit("pods", 30)], [Pass, Fail, Fail]);
}

#[test]
fn a_leader_that_cannot_renew_its_lease_on_a_busy_host_proves_nothing() {
    assert_eq!(verdict(scheduler_exit(61).busy(50, 60).unrenewed("kube-scheduler", 50, 70)), Inconclusive);
    assert_eq!(verdict(scheduler_exit(61).busy(50, 60).unrenewed("kube-scheduler", 60, 76)), Fail);
    assert_eq!(verdict(scheduler_exit(61).busy(200, 210).unrenewed("kube-scheduler", 50, 70)), Fail);
}

#[test]
fn a_restarted_kubelet_may_report_its_node_as_not_ready_for_a_moment() {
    let not_ready = |from: u64, to: u64| {
        let mut control = Control::new();
        control.patch(from, "n1", ready("False")).patch(to, "n1", ready("True"));
        control
    };
    assert_eq!(verdict(not_ready(12, 22).stop_kubelet(10, 11)), Pass);
    assert_eq!(verdict(not_ready(12, 70).stop_kubelet(10, 11)), Fail);
    assert_eq!(
        verdict(not_ready(62, 90).stop_kubelet(10, 11).fault_on("cp", 9, 60, stop("kube-apiserver"))),
        Pass
    );
    assert_eq!(verdict(not_ready(62, 63).stop_kubelet(10, 11)), Fail);
    assert_eq!(verdict(not_ready(395, 999).stop_kubelet(393, 394)), Inconclusive);
}

#[test]
fn a_stale_cache_excuses_only_a_decision_that_was_right_for_an_earlier_state() {
    let dropped = |ready_since: u64| {
        let mut control = Control::new();
        control.service().pod(ready_since, "a", json!({"status": {"podIP": "10.1.0.1"}}));
        control.add(ready_since, Resource::EndpointSlice, "slice", slice(&["10.1.0.1"]));
        control.patch(100, "slice", slice(&[])).patch(101, "slice", slice(&["10.1.0.1"]));
        control.fault(
            50,
            110,
            json!({"requests": {"of": "kube-controller-manager", "watches": "silent", "for": "1s"}}),
        );
        let result = control.judge().result.unwrap();
        (
            result.violations.iter().any(|found| found.symptom == "dropped"),
            result.cases[RuleName::Endpoints as usize].excused,
        )
    };
    assert_eq!([0, 60].map(dropped), [(true, 0), (false, 1)]);
}

#[test]
fn a_time_limit_waits_for_an_election_only_after_a_fault() {
    let leader = "kube-controller-manager";
    assert_eq!(verdict(garbage(200).unrenewed(leader, 8, 190).fault_on("cp", 9, 10, stop(leader))), Pass);
    assert_eq!(verdict(garbage(200).unrenewed(leader, 8, 190)), Fail);
    assert_eq!(verdict(garbage(200).unrenewed(leader, 0, 0).fault(9, 190, stop(leader))), Fail, "a standby");
}

#[test]
fn contention_explains_up_to_twice_a_time_limit_and_an_observation_extends_it() {
    assert_eq!([75, 76].map(|time| verdict(&mut garbage(time))), [Pass, Fail]);
    assert_eq!(
        [76, 140, 141].map(|time| verdict(garbage(time).busy(20, 100))),
        [Inconclusive, Inconclusive, Fail]
    );
    assert_eq!([85, 90].map(|time| verdict(garbage(time).busy(20, 30))), [Inconclusive, Fail]);
    assert_eq!(verdict(garbage(100).busy(300, 310)), Fail);
    let observed = |time: u64| {
        let mut control = garbage(time);
        control.timeline.plan.steps.clear();
        verdict(&mut control)
    };
    assert_eq!([135, 136].map(observed), [Pass, Fail]);
}

#[test]
fn a_run_observes_until_the_state_has_converged_and_informers_have_relisted() {
    assert_eq!(Control::new().stop_kubelet(10, 20).stops_at(10), 28);
    assert_eq!(Control::new().fault_on("cp", 10, 20, stop("kube-apiserver")).stops_at(10), 88);
    assert_eq!([40, 999].map(|time| garbage(time).stops_at(10)), [44, 75]);
}

#[test]
fn a_fault_that_cannot_block_the_lease_excuses_no_exit() {
    for matching in [json!({"namespace": "shop"}), json!({"subresource": "status"}), json!({"name": "web"})] {
        let rule = json!({"of": "kube-scheduler", "match": matching, "answer": 500, "for": "1s"});
        assert_eq!(verdict(scheduler_exit(21).fault(10, 30, json!({"requests": rule}))), Fail, "{matching}");
    }
    let slow = |delay: &str| {
        let mut control = scheduler_exit(21);
        control.timeline.control_planes = vec!["n1".into()];
        // Without a write probe, the fault counts as an API outage of the same length.
        verdict(control.fault(20, 22, json!({"slow": {"on": "controlPlane", "delay": delay, "for": "1s"}})))
    };
    assert_eq!(["200ms", "3s"].map(slow), [Fail, Pass]);
}

#[test]
fn an_exercise_excuses_the_restart_of_an_application_only_for_a_time() {
    let restarted = |time: u64| {
        let mut control = Control::new();
        (control.namespace, control.timeline.plan.state.strict) = ("shop", true);
        control.timeline.plan.steps[0] =
            serde_json::from_value(json!({"exercise": {"actions": []}})).unwrap();
        control.event(
            10,
            Event::StepStarted { step: 1, key: String::new(), targets: vec![], description: String::new() },
        );
        control.event(
            100,
            Event::Exercised { step: 1, began: at(10), changed: Default::default(), gone: vec![] },
        );
        verdict(control.pod(0, "a", json!({})).patch(time, "a", app("running", 1, true)))
    };
    assert_eq!([110, 300].map(restarted), [Pass, Fail]);
}

#[test]
fn an_impact_on_some_pods_does_not_cover_the_others() {
    let restarted = |namespace: &'static str| {
        let mut control = Control::new();
        (control.namespace, control.timeline.plan.state.strict) = (namespace, true);
        control.pod(0, "a", json!({})).patch(11, "a", app("running", 1, true));
        verdict(control.fault(10, 10, json!({"killContainer": {"on": "workloadNode"}})))
    };
    assert_eq!(["recoup", "shop"].map(restarted), [Pass, Fail]);
    assert_eq!(verdict(scheduler_exit(15).fault(10, 20, on_worker("drop"))), Fail, "it is no add-on");
}

#[test]
fn the_restart_back_off_extends_a_time_limit() {
    let mut control = Control::new();
    control.pod(0, "a", json!({})).patch(10, "a", app("terminated", 0, false));
    assert!(violations(&mut control, RuleName::RestartPolicy)[0].message.ends_with("the limit is 40 s)"));
}

#[test]
fn a_gap_does_not_matter_if_a_fault_explains_the_delay() {
    let mut control = garbage(200);
    control.fault(5, 180, stop("kube-controller-manager")).gap(Resource::ConfigMap, 20, 30);
    let result = control.judge().result.unwrap();
    assert_eq!((verdict(&mut control), result.gaps.len(), result.objects), (Pass, 1, 3));
}
