//! Tests of packet delay, packet loss and bandwidth limits, with netem and with `NFQUEUE`.

use recoup_action::{
    action::{Capability, NodeAction},
    impairment::{DelayMethod, SlowRule, Slowed},
    quantity::{Bitrate, Percent},
    time::Span,
};

use crate::fixture::{
    agent::{self, Undo, act, capabilities},
    command::{run, until},
    network::{
        DEVICE, IN_POD, Network, OTHER_HOST, OTHER_PORT, PEER, POD, TARGET, echoes, responds, round_trip,
    },
    pod::{CONTAINER, Pod},
};

const TAG: &str = "run-1/2";
/// Expected round-trip times in milliseconds, with a margin for an emulated VM on a busy host.
const QUICK: std::ops::Range<u128> = 0..50;
const LATE: std::ops::Range<u128> = 150..200;

/// Delays the packets of [`TARGET`].
fn rule() -> SlowRule {
    SlowRule {
        tag: TAG.into(),
        peers: vec![PEER.into()],
        ports: vec![2380],
        delay: Span::millis(150),
        jitter: Span::default(),
        loss: Percent(0),
        bandwidth: None,
    }
}

fn add(rule: SlowRule, by: Option<DelayMethod>) -> NodeAction {
    NodeAction::SlowAdd { rule, life: Span::seconds(120), seed: 1, by }
}

/// Adds a rule, and asserts which method the agent has used for it.
fn slow_down(rule: SlowRule, by: Option<DelayMethod>, used: DelayMethod) -> Undo {
    let undo = Undo::prepare(NodeAction::SlowRemove { tag: rule.tag.clone() });
    assert_eq!(act(&add(rule, by)).how.as_deref(), Some(used.name()));
    undo
}

fn counters() -> Slowed {
    act(&NodeAction::SlowCount { tag: TAG.into() }).slowed.expect("the rule is in effect")
}

fn assert_only_the_target_is_late(network: &Network, undo: Undo) {
    let [late, other_port, other_host] = [TARGET, OTHER_PORT, OTHER_HOST].map(round_trip);
    let of_pod = network.handshakes_of_pod(TARGET, 3)[1];
    let packets = counters().packets;
    undo.execute();
    let after = round_trip(TARGET);
    print!("{late} ms, {of_pod} from a pod, {other_port} and {other_host} unmatched, {after} after: ");
    assert!(LATE.contains(&late) && LATE.contains(&of_pod));
    assert!([other_port, other_host, after].iter().all(|time| QUICK.contains(time)));
    assert!(packets >= 8, "{packets} packets were counted in 8 handshakes");
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn netem_is_chosen_and_delays_one_port_of_a_peer() {
    let network = Network::new();
    assert!(capabilities().contains(&Capability::SlowNetwork));
    assert_only_the_target_is_late(&network, slow_down(rule(), None, DelayMethod::Netem));
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn the_agent_delays_one_port_of_a_peer() {
    let network = Network::new();
    let undo = slow_down(rule(), Some(DelayMethod::Nfqueue), DelayMethod::Nfqueue);
    assert_only_the_target_is_late(&network, undo);
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn the_snapshot_has_netem_on_any_device_and_the_delaying_process() {
    let _network = Network::new();
    let first = slow_down(rule(), None, DelayMethod::Netem);
    first.assert_pending(&[&format!("queue of {DEVICE}: qdisc netem")]);
    // netem is in use, so the second rule falls back to `NFQUEUE`.
    let other = SlowRule { tag: "run-1/3".into(), ports: vec![6443], ..rule() };
    let second = slow_down(other, None, DelayMethod::Nfqueue);
    second.assert_pending(&["recoup's process: "]);
    second.execute();
    first.execute();
}

/// Calico owns the upper 16 bits of the mark.
#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_pod_network_that_sets_and_clears_marks_changes_no_delay() {
    let network = Network::new();
    run(&format!(
        "iptables -t mangle -A POSTROUTING -d {PEER} -j MARK --set-xmark 0/0xffff0000
        iptables -t mangle -A POSTROUTING ! -d {PEER} -j MARK --set-xmark 0xffff0000/0xffff0000"
    ));
    assert_only_the_target_is_late(&network, slow_down(rule(), None, DelayMethod::Netem));
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn both_methods_lose_and_count_their_share_of_packets() {
    let _network = Network::new();
    for by in [DelayMethod::Netem, DelayMethod::Nfqueue] {
        let lossy = SlowRule { ports: vec![], delay: Span::default(), loss: Percent(300_000), ..rule() };
        let undo = slow_down(lossy, Some(by), by);
        let lost = u64::from(400 - echoes(TARGET, 400).0);
        let counted = counters().lost;
        undo.execute();
        print!("{} loses {lost} of 400 and counts {counted}: ", by.name());
        // Expect 120 lost packets, plus or minus five standard deviations.
        assert!((74..=166).contains(&lost) && counted == lost);
    }
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn both_methods_limit_the_bandwidth() {
    let _network = Network::new();
    for by in [DelayMethod::Netem, DelayMethod::Nfqueue] {
        let bandwidth = Some(Bitrate(400_000));
        let undo =
            slow_down(SlowRule { ports: vec![], delay: Span::default(), bandwidth, ..rule() }, Some(by), by);
        let (returned, took) = echoes(TARGET, 75);
        undo.execute();
        print!("{} takes {took:.2?} for 600 kbit: ", by.name());
        assert!(returned == 75 && (1.4..2.0).contains(&took.as_secs_f64()), "{returned} returned");
    }
}

#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn a_pod_is_delayed_in_its_own_network() {
    let _network = Network::new();
    let _pod = Pod::start_with(IN_POD, &format!("serve {POD}"));
    until("the pod responds", || responds(POD));
    let inside = |action| NodeAction::InContainer { container: CONTAINER.into(), action: Box::new(action) };
    let undo = Undo::prepare(inside(NodeAction::SlowRemove { tag: TAG.into() }));
    assert_eq!(act(&inside(add(SlowRule { peers: vec![], ..rule() }, None))).how.as_deref(), Some("netem"));
    let [late, of_node] = [POD, TARGET].map(round_trip);
    undo.execute();
    let after = round_trip(POD);
    print!("{late} ms, {of_node} from the node, {after} after: ");
    assert!(LATE.contains(&late) && QUICK.contains(&of_node) && QUICK.contains(&after));
}

/// Release 0.1.0 selects packets for netem with a packet mark.
#[test]
#[ignore = "needs root and changes kernel state: use scripts/kernel-test/run"]
fn the_note_of_a_release_undoes_its_marks_and_its_filter() {
    let _network = Network::new();
    let state =
        || run(&format!("iptables -t mangle -S; tc filter show dev {DEVICE}; tc qdisc show dev {DEVICE}"));
    let before = state();
    let undo = Undo::prepare(NodeAction::SlowRemove { tag: TAG.into() });
    let note = r#"{"recoup":"0.1.0","step":1,"undo":{"do":"slowRemove","tag":"run-1/2"},"token":"1"}"#;
    run(&format!(
        "mkdir -p /run/recoup/recoup:run-1:2 /kind/recoup/owed
        printf {DEVICE} > /run/recoup/recoup:run-1:2/device
        echo '{note}' > /kind/recoup/owed/run-1.json
        tc qdisc add dev {DEVICE} root handle 7265: prio bands 4
        tc qdisc add dev {DEVICE} parent 7265:4 handle 7266: netem limit 20000 delay 150000us 0us
        tc filter add dev {DEVICE} parent 7265: protocol all prio 1 handle 0x100000/0x100000 fw classid 7265:4
        iptables -t mangle -I POSTROUTING 1 -o {DEVICE} -d {PEER} -m comment --comment recoup:{TAG} \
            -j MARK --set-xmark 0x100000/0x100000"
    ));
    assert!(LATE.contains(&round_trip(TARGET)));
    run(&format!("'{}' undo run-1 1 0", agent::path().display()));
    assert!(QUICK.contains(&round_trip(TARGET)));
    assert_eq!(state(), before);
    undo.assert_done();
}
