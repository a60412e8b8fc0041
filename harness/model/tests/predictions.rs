//! Predictions are the sums of their addends, follow the cluster's settings, and contain the measured times.

use std::{collections::BTreeMap, sync::LazyLock, time::Duration};

use recoup_model::{
    cluster::configuration::{Balancer, Configuration, Release, Setting, names},
    faults::Step,
    plan::{
        Plan,
        builtin::builtin,
        from_suite::load,
        predict::{Prediction, predict, unpredicted},
    },
    suite::{Assertion, Milestone, Within},
    time::Span,
};

/// The built-in experiments, which are read once for all tests.
fn plans() -> Vec<Plan> {
    static PLANS: LazyLock<Vec<Plan>> = LazyLock::new(|| builtin().unwrap_or_else(|error| panic!("{error}")));
    PLANS.clone()
}

fn plan(id: &str) -> Plan {
    plans().into_iter().find(|plan| plan.id == id).unwrap_or_else(|| panic!("no {id}"))
}

/// The interval of a milestone, in seconds.
fn interval(id: &str, milestone: &str, config: &Configuration) -> (f64, f64) {
    let all = predict(&plan(id), config);
    let found = all.get(milestone).unwrap_or_else(|| panic!("{id}: nothing is predicted for {milestone}"));
    (found.low.0.as_secs_f64(), found.high.0.as_secs_f64())
}

fn old() -> Configuration {
    Configuration::documented(20, 3)
}

/// Sets the leader election flags of the controller-manager and the scheduler, in seconds.
fn leases(duration: u64, deadline: u64, retry: u64) -> Configuration {
    let mut config = old();
    for election in config.elections.values_mut() {
        let set = |seconds| Setting::new(Duration::from_secs(seconds), "test");
        election.lease_duration = set(duration);
        election.renew_deadline = set(deadline);
        election.retry_period = set(retry);
    }
    config
}

fn set(config: &mut Configuration, name: &str, seconds: u64) {
    config.settings.insert(name.into(), Setting::new(Duration::from_secs(seconds), "test"));
}

/// True if the addends of a bound add up to it. Each is rounded to three digits.
fn adds_up(prediction: &Prediction, bound: &str, expected: f64) -> bool {
    let lines = prediction.arithmetic.iter().filter_map(|line| line.strip_prefix(bound));
    let addends = lines.map(|line| {
        let (value, _) = line.trim_start().split_once(':').unwrap_or_else(|| panic!("{line}"));
        let (sign, length) = value.split_at(1);
        let length = length.parse::<Span>().unwrap_or_else(|error| panic!("{value}: {error}"));
        if sign == "-" { -length.0.as_secs_f64() } else { length.0.as_secs_f64() }
    });
    let addends: Vec<f64> = addends.collect();
    let rounding: f64 = addends.iter().map(|addend| addend.abs() * 0.005).sum();
    (addends.iter().sum::<f64>() - expected).abs() < rounding + 1e-6
}

#[test]
fn every_prediction_is_the_sum_of_its_addends() {
    let mut checked = 0;
    for minor in [20, 33, 37] {
        for planes in [1, 3] {
            let config = Configuration::documented(minor, planes);
            for plan in plans() {
                for (name, prediction) in predict(&plan, &config) {
                    let low = prediction.low.0.as_secs_f64();
                    let high = prediction.high.0.as_secs_f64();
                    let lines = &prediction.arithmetic;
                    let context = format!("{}: {name}: {lines:#?}", plan.id);
                    assert!(adds_up(&prediction, "low ", low), "{low} {context}");
                    assert!(adds_up(&prediction, "high ", high), "{high} {context}");
                    assert!(low < high, "{context}");
                    let has_source = |line: &String| line.ends_with(')') && line.contains(" (");
                    assert!(lines.iter().all(has_source), "{context}");
                    for addend in ["busy host", "until a probe"] {
                        assert!(lines.iter().any(|line| line.contains(addend)), "{context}");
                    }
                    checked += 1;
                }
            }
        }
    }
    assert!(checked > 200, "only {checked} predictions");
}

#[test]
fn every_recovery_has_a_prediction() {
    let config = Configuration::documented(33, 3);
    for plan in plans() {
        if !plan.steps.iter().any(Step::is_fault) {
            continue;
        }
        // These steps slow the cluster down or concern a pod, for which there is no formula: their budgets
        // are in the suites.
        let without_formula = ["slow", "limit", "fillEtcd", "load", "services", "unready", "slowRequests"];
        let degrades = |step: &Step| without_formula.contains(&step.key());
        // These experiments have explicit budgets. They combine several faults, or depend on behaviour that
        // no setting determines: how soon a kubelet notices that its runtime failed or recovered, and whether
        // a CNI plugin needs its daemon to start a pod.
        let given =
            ["node/zone-", "runtime/", "cni/daemon-down", "slo/"].iter().any(|id| plan.id.starts_with(id));
        if given || plan.steps.iter().any(degrades) {
            assert!(plan.milestones.iter().all(|milestone| milestone.decides()), "{}", plan.id);
            continue;
        }
        // No setting determines the back-off and the health check of client-go.
        if plan.id.starts_with("requests/") {
            assert!(
                plan.milestones.iter().all(Milestone::decides) && !plan.assertions.is_empty(),
                "{}",
                plan.id
            );
            continue;
        }
        // No setting determines when an API server reads its certificate again, or how long an incident lasts.
        let is_incident = plan.id.ends_with("/safe")
            || ["apiserver/graceful-restart", "apiserver/load-balancer-outage"].contains(&&*plan.id);
        if plan.id == "upgrade/control-plane/safe"
            || plan.id.starts_with("failover/")
            || plan.maintains_node()
        {
            assert!(plan.milestones.is_empty() && !plan.assertions.is_empty());
            continue;
        }
        if plan.id.starts_with("state/") {
            assert!(plan.milestones.is_empty() && plan.state.is_enforced(), "{}", plan.id);
            continue;
        }
        if is_incident || plan.id == "certificates/expiry/apiserver" {
            assert!(plan.milestones.iter().any(Milestone::decides), "{}", plan.id);
            continue;
        }
        assert!(!predict(&plan, &config).is_empty(), "{}", plan.id);
        for Milestone { name, within, .. } in &plan.milestones {
            let expected = match name.as_str() {
                // This time depends only on the host.
                "undisturbed after its return" => continue,
                "writes fail" | "cached reads fail" => None,
                _ => Some(Within::Predicted),
            };
            assert_eq!(*within, expected, "{}: {name}", plan.id);
        }
        assert_eq!(unpredicted(&plan, &config), [], "{}", plan.id);
    }
}

#[test]
fn a_default_lease_is_taken_over_after_13_to_30_seconds() {
    let (low, high) = interval("scheduler/lease-expiry/kill", "new holder", &old());
    assert!((low - 13.0).abs() < 1e-9, "{low}");
    // 15 + 2 * 2.2 * 2 = 23.8, plus 1.2 for the probe, plus a fifth of the sum.
    assert!((high - (23.8 + 1.2) * 1.2).abs() < 1e-9, "{high}");
}

#[test]
fn predictions_follow_the_leases() {
    let of = |config: &Configuration| interval("controller-manager/lease-expiry/kill", "new holder", config);
    let ((low, high), (short_low, short_high)) = (of(&leases(15, 10, 2)), of(&leases(5, 3, 1)));
    assert!(short_low < low && short_high < high / 2.0);
    assert!((short_low - 4.0).abs() < 1e-9, "{short_low}");
    assert!(short_high < low, "a short lease ends before a default one can");
    let (long_low, _) = of(&leases(60, 40, 2));
    assert!((long_low - 58.0).abs() < 1e-9, "{long_low}");
}

#[test]
fn nothing_is_predicted_if_the_lease_is_longer_than_the_freeze() {
    let plan = plan("controller-manager/lease-expiry/stop");
    let long = leases(60, 40, 2);
    assert!(!predict(&plan, &long).contains_key("new holder"), "the old holder renews it after the thaw");
    let why = unpredicted(&plan, &long);
    assert!(why.iter().any(|(name, why)| name == "new holder" && why.contains("40 s")), "{why:?}");
    assert!(predict(&plan, &old()).contains_key("new holder"));
}

#[test]
fn a_released_lease_is_taken_over_at_once() {
    let of = |value| {
        let mut config = old();
        for election in config.elections.values_mut() {
            election.release = Release { value, source: "test".into() };
        }
        interval("scheduler/lease-expiry/term", "new holder", &config)
    };
    let kept = of(Some(false));
    let given = of(Some(true));
    let unknown = of(None);
    assert!(kept.0 > 12.0 && given.0 == 0.0 && given.1 < kept.0, "{kept:?} {given:?}");
    assert!(unknown.0 == 0.0 && (unknown.1 - kept.1).abs() < 1e-9, "{unknown:?}");
}

#[test]
fn a_prediction_covers_instances_with_different_flags() {
    let mut config = leases(15, 10, 2);
    let long = leases(60, 40, 2);
    for (name, election) in &mut config.elections {
        election.lease_duration = election.lease_duration.and(&long.election(name).lease_duration);
    }
    let (low, high) = interval("scheduler/lease-expiry/kill", "new holder", &config);
    assert!((low - 13.0).abs() < 1e-9 && high > 68.0, "{low} {high}");
}

#[test]
fn node_states_follow_grace_period_and_toleration() {
    let not_ready = |config: &Configuration| interval("kubelet/down", "node not ready", config);
    let (low, high) = not_ready(&old());
    assert!((low - 29.6).abs() < 1e-9, "40 s less 10.4 s: {low}");
    assert!(high > 52.0 && high < 65.0, "40 s, 2 * 5 s, the probe and allowances: {high}");
    let (newer, _) = not_ready(&Configuration::documented(32, 3));
    assert!((newer - 39.6).abs() < 1e-9, "{newer}");
    let (evicted, _) = interval("kubelet/down", "pod evicted", &old());
    assert!((evicted - 44.6).abs() < 1e-9, "and 15 s of the workload's toleration: {evicted}");
    let mut slow = old();
    set(&mut slow, names::NODE_GRACE, 200);
    assert!(
        !predict(&plan("kubelet/down"), &slow).contains_key("node not ready"),
        "the kubelet is back earlier"
    );
}

#[test]
fn the_controller_manager_may_be_in_the_lost_zone() {
    let of = |id, milestone| interval(id, milestone, &Configuration::documented(36, 3));
    // 23.8 s until the next lease holder, 10 s until its controllers work, 10 s until the second node is tainted.
    for (milestone, later) in [("node not ready", 33.8), ("pod replaced", 43.8)] {
        let (node, zone) = (of("node/loss/paused", milestone), of("node/zone-loss", milestone));
        assert!((zone.0 - node.0).abs() < 1e-6, "{milestone}: {node:?} {zone:?}");
        assert!((zone.1 - node.1 - later * 1.2).abs() < 1e-6, "{milestone}: {node:?} {zone:?}");
    }
    let mut slow = old();
    set(&mut slow, names::NODE_GRACE, 200);
    assert!(
        !predict(&plan("node/zone-loss"), &slow).contains_key("node not ready"),
        "the zone is back earlier"
    );
}

#[test]
fn elections_follow_the_election_timeout() {
    let new_leader = |config: &Configuration| interval("etcd/leader-loss/kill", "new leader", config);
    let (low, high) = new_leader(&old());
    assert!((low - 0.8).abs() < 1e-9 && high > 5.0 && high < 9.0, "{low} {high}");
    let mut slow = old();
    set(&mut slow, names::ETCD_ELECTION, 5);
    let (low, high) = new_leader(&slow);
    assert!((low - 4.8).abs() < 1e-9 && high > 20.0, "{low} {high}");
    let (term, _) = interval("etcd/leader-loss/term", "new leader", &old());
    assert!(term == 0.0, "a terminated leader transfers leadership: {term}");
}

#[test]
fn new_connections_follow_the_load_balancers_health_checks() {
    let of = |balancer: Balancer| {
        let config = Configuration { balancer: Some(balancer), ..old() };
        interval("apiserver/instance-loss/stop", "new connections through the load balancer", &config).1
    };
    let haproxy = of(Balancer::haproxy());
    let envoy = of(Balancer::envoy());
    // HAProxy needs 3 * (2 s + 2 s), and Envoy 2 * (2 s + 3 s). Add the probe's 1 s period and 2 s timeout,
    // then a fifth of the sum.
    assert!((haproxy - (12.0 + 3.0) * 1.2).abs() < 1e-9, "{haproxy}");
    assert!((envoy - (10.0 + 3.0) * 1.2).abs() < 1e-9, "{envoy}");
    let mut slow = Balancer::haproxy();
    slow.interval = Setting::new(Duration::from_secs(10), "test");
    assert!(of(slow) > haproxy + 20.0);
}

#[test]
fn only_a_long_freeze_allows_for_a_restart_by_the_liveness_probe() {
    let high = |seconds| {
        let mut frozen = plan("apiserver/instance-loss/stop");
        let Some(Step::Signal(fault)) = frozen.steps.first_mut() else { panic!("another fault") };
        fault.duration = Some(Span::seconds(seconds));
        predict(&frozen, &Configuration::documented(34, 3))["instance back"].high
    };
    assert!(high(55) < Span::seconds(15));
    assert!(high(75) > Span::seconds(45));
}

#[test]
fn keep_alive_connections_depend_on_how_the_api_server_failed() {
    let config = Configuration::documented(36, 3);
    let high = |id: &str| interval(id, "kept connections through the load balancer", &config).1;
    // Connections are reset at once, but new ones may be routed to the dead server until its health checks
    // have failed.
    assert!(high("apiserver/instance-loss/kill") < 13.0);
    // The client closes an unresponsive connection after 30 s + 15 s. See `readIdleTimeoutSeconds` and
    // `pingTimeoutSeconds` in <https://github.com/kubernetes/apimachinery/blob/v0.36.3/pkg/util/net/http.go>.
    assert!((45.0..65.0).contains(&high("apiserver/instance-loss/stop")));
    let held = |seconds| {
        let mut held = plan("etcd/member-loss");
        let Some(Step::StaticPod(fault)) = held.steps.first_mut() else { panic!("another fault") };
        fault.duration = Span::seconds(seconds);
        predict(&held, &config)["kept connections through the load balancer"].clone()
    };
    // A server without its etcd member responds to pings, so the connection stays until the member is back.
    let short = held(5).high;
    let usual = held(30).high;
    assert!(short < usual && usual.0.as_secs() < 110, "{short} {usual}");
    // If the member is away for longer, the liveness probe restarts the server earlier: 8 failures and a grace period of 30 s.
    let long = held(90);
    assert!((125..160).contains(&long.high.0.as_secs()), "{}", long.high);
    let liveness = long.arithmetic.iter().any(|line| line.contains("liveness probe: 8 failures"));
    assert!(liveness, "{:?}", long.arithmetic);
}

#[test]
fn the_kubelets_return_follows_systemds_pause() {
    let mut config = old();
    let one = interval("kubelet/crash-patterns/one", "kubelet healthy", &config);
    assert!((one.0 - 1.0).abs() < 1e-9, "{one:?}");
    set(&mut config, names::KUBELET_RESTART, 10);
    let package = interval("kubelet/crash-patterns/one", "kubelet healthy", &config);
    assert!((package.0 - 10.0).abs() < 1e-9 && package.1 > one.1 + 9.0, "{package:?}");
}

/// A resumed process still has working connections. A disconnected process closes its unresponsive connection
/// only after 45 s.
#[test]
fn a_disconnected_kube_proxy_may_follow_later_than_a_thawed_one() {
    let right =
        |variant: &str| interval(&format!("kube-proxy/down/{variant}"), "routes right again", &old()).1;
    assert!(right("disconnected") > 45.0 && right("frozen") < 30.0);
}

/// The formula assumes a working control plane, so it would fail a replacement that waits for a new
/// controller-manager leader.
#[test]
fn nothing_is_predicted_for_pods_that_are_killed_during_a_fault_of_the_control_plane() {
    let mut both = plan("workload/kill/half");
    assert!(predict(&both, &old()).contains_key("pods replaced"));
    both.steps.extend(plan("controller-manager/lease-expiry/kill").steps);
    assert!(predict(&both, &old()).is_empty());
}

#[test]
fn a_budget_is_predicted_only_if_there_is_a_formula() {
    let file = |within: &str, when: &str| {
        let text = format!(
            "apiVersion: recoup/v1\nkind: Experiment\nmetadata: {{name: a/b}}\nspec:\n  hypothesis: h\n  profile: ha\n  milestones:\n    - {{name: m, when: {when}{within}}}\n  variants:\n    - name: default\n      steps:\n        - signal: {{process: etcd, on: raftLeader, signal: KILL}}\n"
        );
        load("a.yaml", &text).map(|plans| plans[0].milestones[0].within)
    };
    assert_eq!(file("", "newLeader"), Ok(Some(Within::Predicted)));
    assert_eq!(file(", within: predicted", "newLeader"), Ok(Some(Within::Predicted)));
    assert_eq!(file(", within: none", "newLeader"), Ok(None));
    assert_eq!(file(", within: 30s", "newLeader"), Ok(Some(Within::Span(Span::seconds(30)))));
    assert_eq!(file("", "{fails: api/cached/*/reused}"), Ok(None));
    let error =
        file(", within: predicted", "{fails: api/cached/*/reused}").expect_err("no formula").to_string();
    assert!(error.contains("a.yaml:8:") && error.contains("spec.milestones[0].within"), "{error}");
}

/// Seconds measured on real clusters: kind 0.27, 3 control plane nodes and 2 workers on 2 cores, Kubernetes
/// 1.20.2, HAProxy. Runs in which a static pod waited for its restart backoff are omitted.
const MEASURED: &[(&str, &str, &[f64])] = &[
    ("controller-manager/lease-expiry/kill", "new holder", &[16.6, 18.6, 17.2, 17.4, 18.2, 17.4, 18.2]),
    ("controller-manager/lease-expiry/kill", "a change converges again", &[30.2, 28.9, 30.3]),
    ("controller-manager/lease-expiry/term", "new holder", &[18.1, 16.6, 17.8, 16.4, 16.6]),
    ("controller-manager/lease-expiry/stop", "new holder", &[17.3, 17.0, 17.4]),
    ("controller-manager/lease-expiry/stop", "a change converges again", &[32.3, 30.3, 29.1]),
    ("scheduler/lease-expiry/kill", "new holder", &[14.7, 16.7, 16.5]),
    ("scheduler/lease-expiry/kill", "pods are scheduled again", &[14.7, 16.2, 16.5]),
    ("scheduler/lease-expiry/term", "new holder", &[19.1, 15.4, 17.5]),
    ("scheduler/lease-expiry/stop", "new holder", &[17.8, 15.7, 15.8, 16.0]),
    ("etcd/member-loss", "member lost", &[0.0, 0.1, 0.0]),
    ("etcd/member-loss", "new connections through the load balancer", &[10.5, 11.3, 10.3]),
    ("etcd/member-loss", "member answers", &[3.0, 1.5, 3.3]),
    ("etcd/member-loss", "caught up", &[3.0, 1.5, 2.9]),
    ("etcd/member-loss", "its API server writes", &[10.7, 15.3, 10.4]),
    ("etcd/leader-loss/kill", "new leader", &[1.3, 1.8, 1.3, 1.1]),
    ("etcd/leader-loss/kill", "writes through the others", &[1.3, 1.8, 1.5, 1.1]),
    ("etcd/leader-loss/kill", "new connections through the load balancer", &[1.5, 1.3]),
    ("etcd/leader-loss/kill", "old leader's node writes again", &[3.0, 3.3, 3.1, 2.2]),
    ("etcd/leader-loss/kill", "old leader caught up", &[1.9, 2.8, 1.7, 1.7]),
    ("etcd/leader-loss/term", "new leader", &[0.3, 0.1, 0.2]),
    ("etcd/leader-loss/term", "old leader caught up", &[4.1, 2.4]),
    ("etcd/leader-loss/stop", "new leader", &[1.5, 1.1, 1.6, 1.6]),
    ("etcd/leader-loss/stop", "new connections through the load balancer", &[9.5, 11.2, 9.3]),
    ("etcd/leader-loss/stop", "old leader's node writes again", &[0.2, 2.0, 0.2]),
    ("etcd/leader-loss/stop", "old leader caught up", &[0.3, 2.0, 0.2, 0.0]),
    ("etcd/quorum-loss", "no leader", &[1.4, 1.4, 1.0]),
    ("etcd/quorum-loss", "killed container serves again", &[13.5, 12.6, 13.2]),
    ("etcd/quorum-loss", "quorum back", &[2.8, 1.7, 1.9]),
    ("etcd/quorum-loss", "writes back", &[25.3, 29.1, 29.5]),
    ("etcd/quorum-loss", "pod's deletion granted", &[22.6, 2.3, 1.7]),
    ("etcd/quorum-loss", "deleted pod replaced", &[37.2, 32.3, 35.9]),
    ("apiserver/instance-loss/kill", "instance lost", &[0.0, 0.1, 0.2, 0.1]),
    ("apiserver/instance-loss/kill", "new connections through the load balancer", &[6.1, 5.4, 1.4, 2.4]),
    ("apiserver/instance-loss/kill", "kept connections through the load balancer", &[3.4, 0.4, 0.2]),
    ("apiserver/instance-loss/kill", "instance back", &[4.6, 5.7]),
    ("apiserver/instance-loss/stop", "new connections through the load balancer", &[8.6, 10.3, 11.3, 10.3]),
    ("apiserver/instance-loss/stop", "kept connections through the load balancer", &[45.0, 45.0]),
    ("apiserver/instance-loss/stop", "instance back", &[2.4, 1.0, 0.8, 1.3, 41.7]),
    ("kubelet/down", "kubelet silent", &[0.0, 0.0, 0.1]),
    ("kubelet/down", "node not ready", &[33.5, 35.8, 37.8]),
    ("kubelet/down", "node tainted", &[39.0, 41.7, 43.3]),
    ("kubelet/down", "pod evicted", &[53.9, 56.5, 58.1]),
    ("kubelet/down", "pod replaced", &[55.5, 58.5, 59.6]),
    ("kubelet/down", "node ready", &[6.5, 6.5, 16.1]),
    ("kubelet/down", "old copy gone", &[8.1, 8.2, 8.4]),
    ("kubelet/crash-patterns/one", "kubelet healthy", &[7.0, 6.8, 7.0, 6.9]),
    ("kubelet/crash-patterns/five-in-a-row", "kubelet healthy", &[13.5, 12.3, 12.7]),
    ("kubelet/crash-patterns/spaced", "kubelet healthy", &[7.0, 7.2, 7.0]),
    ("kube-proxy/down/frozen", "pod deleted", &[3.2, 3.1, 3.1]),
    ("kube-proxy/down/frozen", "stale route met", &[5.5, 5.3, 5.3]),
    ("kube-proxy/down/frozen", "pod replaced", &[5.0, 5.1, 4.1]),
    ("kube-proxy/down/frozen", "routes right again", &[0.2, 0.0, 0.0]),
];

#[test]
fn measured_times_are_inside_the_predictions() {
    let config = old();
    let all: BTreeMap<String, BTreeMap<String, Prediction>> =
        plans().into_iter().map(|plan| (plan.id.clone(), predict(&plan, &config))).collect();
    for (id, milestone, values) in MEASURED {
        let prediction = &all[*id][*milestone];
        let low = prediction.low.0.as_secs_f64();
        let high = prediction.high.0.as_secs_f64();
        for value in *values {
            assert!((low..=high).contains(value), "{id}: {milestone}: {value} is not in {low} to {high}");
        }
    }
}

/// A current kubelet uses the local API server, which does not work without the local etcd member.
#[test]
fn a_removed_manifest_takes_longer_with_a_current_kubelet() {
    let back = |id: &str, config: &Configuration| interval(id, "member answers", config).1;
    let old = old();
    let current = Configuration::documented(36, 3);
    let held = back("etcd/member-loss", &current);
    assert!(held < 25.0 && (back("etcd/member-loss", &old) - held).abs() < 1.0, "{held}");
    let before = back("etcd/manifest-removed", &old);
    let after = back("etcd/manifest-removed", &current);
    // Measured delays: 40 to 95 s on Kubernetes 1.36.2.
    assert!(before < 60.0 && after > before + 95.0, "{before} {after}");
}

#[test]
fn budgets_for_watches_allow_for_the_back_off_that_earlier_faults_leave_in_an_informer() {
    let budget = |one: &Assertion| match one {
        Assertion::WatchesReturn(settings) => Some(settings.within),
        _ => None,
    };
    for (id, notices) in [
        ("controller-manager/expired-watch", 0),
        ("scheduler/expired-watch", 0),
        ("kubelet/expired-watch", 0),
        ("kubelet/throttled", 0),
        ("kubelet/dead-connection", 45),
        ("kube-proxy/expired-watch", 0),
        ("kube-proxy/throttled", 0),
        ("kube-proxy/dead-connection", 45),
        ("coredns/expired-watch", 0),
        ("coredns/throttled", 0),
        ("coredns/dead-connection", 45),
    ] {
        let within = plan(&format!("requests/{id}")).assertions.iter().find_map(budget);
        assert!(within > Some(Span::seconds(notices + 60)), "{id}: {within:?}");
    }
}
