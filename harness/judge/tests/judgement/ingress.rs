//! Requests through an ingress controller while Ingresses change.

use recoup_model::{
    cluster::observation::FailureClass,
    record::event::{Event, RouteTime, SlowRequests},
    result::{AssertionResult, Verdict},
    time::Span,
};

use super::common::{FAULT, Scenario};

const SERVICES: &str = "services: {count: 20, parts: 1, for: 54s}";

fn scenario(step: &str, assertion: &str) -> Scenario {
    let lines = format!(
        "  workload: {{ingress: reload}}\n  probes: {{ingress: {{enabled: true}}}}\n  assertions:\n    - {assertion}"
    );
    Scenario::new(step, &lines, "cp1")
}

#[test]
fn a_single_websocket_that_a_reload_drops_is_a_failure() {
    let judged = |drops: bool| -> AssertionResult {
        let scenario = scenario(SERVICES, "gap: {of: ingress/websocket/*, max: 0s}");
        let dropped = move |n: u64, t: f64| drops && n.is_multiple_of(100) && t > FAULT + 15.0;
        scenario.fails("ingress/websocket/w1", FailureClass::Reset, dropped).judged().assertions.remove(0)
    };
    let kept = judged(false);
    assert_eq!(kept.verdict, Verdict::Pass, "{}", kept.detail);
    let dropped = judged(true);
    assert_eq!(dropped.verdict, Verdict::Fail, "{}", dropped.detail);
    let says = "requests from w1 through the ingress controller failed for ";
    assert!(dropped.detail.starts_with(says), "{}", dropped.detail);
}

#[test]
fn an_ingress_controller_that_ignores_changes_is_stuck_and_kube_proxy_is_not_blamed() {
    let scenario = (0..3).fold(scenario(SERVICES, "growth: {within: 5s}"), |scenario, n| {
        let unanswered = RouteTime { low: Span::seconds(60), high: None };
        let routes = ["cp1", "cp2", "cp3", "w1", "w2"].map(|node| (node.to_owned(), unanswered)).into();
        scenario.and(FAULT + f64::from(n), Event::ServiceTimed { step: 1, services: 0, routes })
    });
    let stuck = scenario.judged().assertions.remove(0);
    assert_eq!(stuck.verdict, Verdict::Fail, "{}", stuck.detail);
    assert!(
        stuck.detail.starts_with("the ingress controller is stuck: with 0 existing Services, the last 3 new"),
        "{}",
        stuck.detail
    );
}

#[test]
fn a_slow_request_that_an_echo_pod_receives_twice_is_a_failure() {
    let judged = |begun| {
        let requests =
            SlowRequests { sent: 20, given_up: 20, longest: Span::seconds(5), begun, under_way: begun };
        let sent = Event::SlowRequestsSent { step: 1, requests };
        scenario("slowRequests: {for: 30s}", "noRetries: {}").and(FAULT + 6.0, sent).judged().assertions[0]
            .verdict
    };
    // If the echo pods received fewer requests than were sent, some were not counted.
    assert_eq!([20, 21, 19].map(judged), [Verdict::Pass, Verdict::Fail, Verdict::Inconclusive]);
}
