//! The `growth` assertion: how soon a new Service responds as the number of Services grows.

use std::collections::BTreeMap;

use recoup_model::{
    action::ProxyWork,
    record::event::{Event, RouteTime},
    result::{AssertionResult, ExperimentResult, Verdict},
    time::Span,
};

use super::common::{FAULT, Scenario};

/// Measures ten new Services each with 0, 1000 and 2000 existing ones. The closure maps the index of a new
/// Service to the milliseconds until it responds to w1. It responds to the other nodes after 80 ms.
fn scenario(responses: impl Fn(u64) -> Option<u64>) -> Scenario {
    let lines = "  assertions:\n    - growth: {within: 5s}";
    let scenario = Scenario::new("services: {count: 2000, parts: 2, for: 81s}", lines, "cp1");
    (0..30).fold(scenario, |scenario, n| {
        let route = |response: Option<u64>| RouteTime {
            low: response.map_or(Span::seconds(60), |millis| Span::millis(millis - 20)),
            high: response.map(Span::millis),
        };
        let others = ["cp1", "cp2", "cp3", "w2"].map(|node| (node.to_owned(), route(Some(80))));
        let routes = others.into_iter().chain([("w1".to_owned(), route(responses(n)))]).collect();
        let services = n as u32 / 10 * 1000;
        scenario.and(FAULT + n as f64, Event::ServiceTimed { step: 1, services, routes })
    })
}

fn judged(responses: impl Fn(u64) -> Option<u64>) -> ExperimentResult {
    scenario(responses).judged()
}

/// A reading of the kube-proxy metrics on w1.
fn read(services: u32, work: ProxyWork) -> Event {
    Event::ProxiesRead { step: 1, services, proxies: BTreeMap::from([("w1".to_owned(), work)]) }
}

fn growth(responses: impl Fn(u64) -> Option<u64>) -> AssertionResult {
    judged(responses).assertions.remove(0)
}

#[test]
fn growth_within_its_limits_is_reported_with_its_slope() {
    let result = judged(|n| Some(100 + n / 10 * 300));
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    let [cp1, .., w1, _] = &result.services[..] else { panic!("{:?}", result.services) };
    let medians: Vec<Span> = w1.stages.iter().map(|stage| stage.new.estimate.span()).collect();
    assert_eq!(medians, [100, 400, 700].map(Span::millis));
    assert!((w1.per_thousand.unwrap() - 0.3).abs() < 1e-6 && cp1.per_thousand == Some(0.0));
    assert_eq!(
        w1.describe().as_deref(),
        Some("300 ms (300 ms to 300 ms), not measurably faster than linear")
    );
    let detail = growth(|n| Some([100, 200, 900][n as usize / 10])).detail;
    assert!(detail.contains("to 700 ms), faster than linear"), "{detail}");
    assert!(cp1.stages[2].old.is_empty() && w1.stages[2].old[0].estimate.span() > Span::millis(4));
    assert!(
        result.assertions[0]
            .detail
            .starts_with("w1: a new Service responded after 700 ms (680 ms to 700 ms)")
    );
}

#[test]
fn a_time_at_the_limit_is_inconclusive() {
    let with = |all: u64| growth(move |n| Some(if n < 20 { 300 } else { all })).verdict;
    assert_eq!([4990, 5010, 5100].map(with), [Verdict::Pass, Verdict::Inconclusive, Verdict::Fail]);
}

#[test]
fn a_slow_kube_proxy_is_not_reported_as_stuck() {
    let slow = growth(|n| (n < 20 || n == 29).then_some(100));
    assert!(slow.verdict == Verdict::Fail && slow.detail.contains("after more than 60 s"), "{}", slow.detail);
    let stuck = growth(|n| (n < 28).then_some(100));
    assert!(
        stuck.detail.contains(
            "kube-proxy on w1 is stuck or too busy to respond: with 2000 existing Services, the last 2"
        ),
        "{}",
        stuck.detail
    );
    assert_eq!((stuck.verdict, growth(|n| (n < 29).then_some(100)).verdict), (Verdict::Fail, Verdict::Pass));
}

#[test]
fn a_service_that_stops_responding_is_named_with_its_node() {
    let lost = Event::ServiceLost { step: 1, service: 3, services: 1000, nodes: vec!["w1".into()] };
    let result = scenario(|_| Some(100)).and(FAULT + 30.0, lost).judged().assertions.remove(0);
    assert_eq!(result.verdict, Verdict::Fail, "{}", result.detail);
    assert!(
        result.detail.starts_with("w1: service-3 stopped responding when the cluster had 1000 Services"),
        "{}",
        result.detail
    );
}

#[test]
fn kube_proxys_metrics_tell_why_new_services_do_not_respond() {
    let detail = |synced: Option<u64>, queued: Option<u64>| {
        let synced = synced.map(Span::seconds);
        let queued = queued.map(Span::seconds);
        let work = ProxyWork { synced, queued, ..ProxyWork::default() };
        let result = scenario(|n| (n < 28).then_some(100)).and(FAULT + 30.0, read(2000, work)).judged();
        result.assertions[0].detail.clone()
    };
    for (synced, queued, state) in [
        (Some(5), Some(61), "is too slow"),
        (Some(5), Some(130), "receives no updates from the API server"),
        (Some(130), Some(131), "receives no updates from the API server"),
        (Some(130), Some(61), "is stuck"),
        (None, None, "is stuck or too busy to respond"),
    ] {
        let detail = detail(synced, queued);
        assert!(
            detail.contains(&format!(
                "kube-proxy on w1 {state}: with 2000 existing Services, the last 2 new Services"
            )),
            "{detail}"
        );
    }
}

#[test]
fn kube_proxy_work_is_reported_for_each_number_of_services() {
    let work = |seconds, syncs, rules| ProxyWork {
        cpu: Span::seconds(seconds),
        syncing: Span::seconds(seconds),
        syncs,
        rules: Some(rules),
        mode: Some("nftables".into()),
        ..ProxyWork::default()
    };
    let scenario = scenario(|_| Some(100)).and(FAULT - 1.0, read(0, work(1, 10, 100)));
    let scenario = scenario.and(FAULT + 9.5, read(0, work(2, 20, 100)));
    let result = scenario.and(FAULT + 19.5, read(1000, work(12, 25, 5000))).judged();
    let w1 = result.services.iter().find(|growth| growth.node == "w1").unwrap();
    let uses: Vec<_> = w1.stages.iter().map(|stage| stage.proxy).collect();
    let [Some(none), Some(thousand), None] = uses[..] else { panic!("{uses:?}") };
    assert_eq!((none.sync, thousand.sync), (Some(Span::millis(100)), Some(Span::seconds(2))));
    assert_eq!((thousand.cpu, thousand.during), (Span::seconds(10), Span::seconds(10)));
    assert_eq!((thousand.rules, thousand.programming), (Some(5000), None));
    assert_eq!(w1.mode.as_deref(), Some("nftables"));
}
