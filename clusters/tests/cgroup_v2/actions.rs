//! Each node action takes effect, and its undo restores the node.

use std::{fs, time::Duration};

use recoup_model::{
    action::{DropRule, HoldMethod, NodeAction, Process, Signal, StaticPod, Unit},
    impairment::{DelayMethod, Limit, SlowRule},
    quantity::{Bytes, Millicores, Percent},
    time::Span,
};

use super::node::{KUBELET_PORT, TestNode, handshake, inspect, root_cgroup, shell, succeeds, until};

/// Empty if etcd does not run. A frozen shim leaves it behind as a zombie.
fn etcd_pid() -> String {
    shell("ps -o pid=,state= -C etcd | awk '$2 != \"Z\" { print $1 }'")
}

fn is_etcd_frozen() -> bool {
    shell("ps -o state= -C etcd") == "T"
}

fn await_etcd() {
    until("etcd is healthy", || succeeds("curl -fs -m 5 http://127.0.0.1:2381/health"));
}

fn signal(signal: Signal) -> NodeAction {
    NodeAction::Signal { process: Process::Etcd, signal, only: None }
}

/// The cgroup of etcd's container, as a directory of the node.
fn etcd_cgroup() -> String {
    shell("echo /sys/fs/cgroup$(cut -d: -f3 /proc/$(pgrep -x etcd)/cgroup)")
}

/// Runs a command for three seconds in etcd's cgroup, and returns by how much a counter of the pod grew per second.
fn rate_in_etcd_cgroup(command: &str, file: &str, counter: &str) -> f64 {
    let group = etcd_cgroup();
    let script = format!(
        r#"read_counter() {{ tr ' =' '\n\n' < {group}/../{file} | awk 'last == "{counter}" {{ sum += $1 }} {{ last = $1 }} END {{ printf "%.0f", sum }}'; }}
        echo $(read_counter) $(cut -d' ' -f1 /proc/uptime)
        timeout -s KILL 3 sh -c 'echo $$ > {group}/cgroup.procs; {command}' > /dev/null 2>&1 || true
        echo $(read_counter) $(cut -d' ' -f1 /proc/uptime)"#
    );
    let numbers: Vec<f64> = shell(&script).split_whitespace().map(|word| word.parse().expect(word)).collect();
    (numbers[2] - numbers[0]) / (numbers[3] - numbers[1])
}

async fn signals(node: &TestNode) {
    node.act(signal(Signal::Stop)).await;
    until("etcd is frozen", is_etcd_frozen);
    node.act(signal(Signal::Cont)).await;
    assert!(!is_etcd_frozen());
    for ending in [Signal::Term, Signal::Kill] {
        let before = etcd_pid();
        node.act(signal(ending)).await;
        until("etcd has exited", || etcd_pid() != before);
        await_etcd();
    }
}

async fn units(node: &TestNode) {
    for (unit, name) in [(Unit::Containerd, "containerd"), (Unit::Kubelet, "kubelet")] {
        let pid = || shell(&format!("pgrep -x {name} || true"));
        node.act(NodeAction::UnitStop { unit }).await;
        assert_eq!(pid(), "");
        node.act(NodeAction::UnitStart { unit }).await;
        until("the unit runs", || !pid().is_empty());
        let before = pid();
        node.act(NodeAction::UnitRestart { unit }).await;
        until("the unit has restarted", || ![before.as_str(), ""].contains(&pid().as_str()));
    }
    until("the kubelet listens", || handshake().is_some());
}

async fn static_pod(node: &TestNode) {
    for by in [HoldMethod::Runtime, HoldMethod::Manifest] {
        node.act(NodeAction::StaticPodHold { pod: StaticPod::Etcd, kill: true, by }).await;
        until("etcd has exited", || etcd_pid().is_empty());
        // The kubelet would have restarted the container within this time.
        tokio::time::sleep(Duration::from_secs(15)).await;
        assert_eq!(etcd_pid(), "", "{by:?}");
        node.act(NodeAction::StaticPodRestore { pod: StaticPod::Etcd }).await;
        await_etcd();
    }
}

async fn pause(node: &TestNode) {
    let is_frozen =
        || fs::read_to_string(root_cgroup().join("cgroup.events")).expect("readable").contains("frozen 1");
    node.act(NodeAction::Pause).await;
    assert!(is_frozen());
    node.act(NodeAction::Unpause).await;
    assert!(!is_frozen());
}

async fn rate_limits(node: &TestNode) {
    const SPIN: &str = "while :; do :; done";
    const WRITE: &str = "exec dd if=/dev/zero of=/var/limited bs=4k oflag=direct conv=notrunc";
    const READ: &str = "exec dd if=/var/limited of=/dev/null bs=4k iflag=direct";
    shell("dd if=/dev/zero of=/var/limited bs=1M count=32 conv=fsync");
    let none = Limit::default();
    let bytes = Some(Bytes(20 * 4096));
    for (limit, command, file, counter, allowed) in [
        (Limit { cpu: Some(Millicores(100)), ..none }, SPIN, "cpu.stat", "usage_usec", 100_000.0),
        (Limit { write_iops: Some(20), ..none }, WRITE, "io.stat", "wios", 20.0),
        (Limit { write_bytes: bytes, ..none }, WRITE, "io.stat", "wbytes", 20.0 * 4096.0),
        (Limit { read_iops: Some(20), ..none }, READ, "io.stat", "rios", 20.0),
        (Limit { read_bytes: bytes, ..none }, READ, "io.stat", "rbytes", 20.0 * 4096.0),
    ] {
        node.act(NodeAction::LimitSet { process: Process::Etcd, limit }).await;
        let limited = rate_in_etcd_cgroup(command, file, counter);
        node.act(NodeAction::LimitClear { process: Process::Etcd }).await;
        let after = rate_in_etcd_cgroup(command, file, counter);
        println!("  {limit}: {counter} grew by {limited:.0} per second, and by {after:.0} after the undo");
        assert!(limited > 0.0 && limited < allowed * 1.5 && after > allowed * 2.0);
    }
}

async fn memory_limit(node: &TestNode) {
    let (pod, before) = (shell(&format!("realpath {}/..", etcd_cgroup())), etcd_pid());
    let limit = Limit { memory: Some(Bytes(4 << 20)), ..Limit::default() };
    node.act(NodeAction::LimitSet { process: Process::Etcd, limit }).await;
    until("the kernel has killed etcd", || {
        succeeds(&format!("grep -q '^oom_kill [1-9]' {pod}/memory.events"))
    });
    until("etcd has exited", || etcd_pid() != before);
    node.act(NodeAction::LimitClear { process: Process::Etcd }).await;
    assert_eq!(shell(&format!("cat {pod}/memory.max")), "max");
    await_etcd();
}

async fn delay(node: &TestNode) {
    let delay = Span::millis(600);
    for by in [DelayMethod::Netem, DelayMethod::Nfqueue] {
        let rule = SlowRule {
            tag: "test".into(),
            peers: Vec::new(),
            ports: vec![KUBELET_PORT],
            delay,
            jitter: Span::default(),
            loss: Percent(0),
            bandwidth: None,
        };
        node.act(NodeAction::SlowAdd { rule, life: Span::seconds(300), seed: 1, by: Some(by) }).await;
        assert_eq!(shell("tc qdisc").contains("netem"), by == DelayMethod::Netem);
        assert!(handshake().expect("a connection") >= delay.0, "{by:?}");
        node.act(NodeAction::SlowRemove { tag: "test".into() }).await;
        until("handshakes are fast", || handshake().is_some_and(|time| time < delay.0));
        assert!(!shell("tc qdisc").contains("netem"));
    }
}

async fn packet_filters(node: &TestNode) {
    let rule = DropRule { tag: "test".into(), peers: Vec::new(), ports: vec![KUBELET_PORT], only: None };
    for filter in [NodeAction::DropAdd { rule }, NodeAction::Isolate { tag: "test".into() }] {
        node.act(filter.clone()).await;
        assert_eq!(handshake(), None, "{filter:?}");
        node.act(NodeAction::DropRemove { tag: "test".into() }).await;
        assert!(handshake().is_some(), "{filter:?}");
    }
}

fn deadline(undo: NodeAction) -> NodeAction {
    NodeAction::DeadlineSet { id: "test-1".into(), after: Span::seconds(15), undo: Box::new(undo), step: 1 }
}

fn await_deadline_cleared() {
    until("the note is gone", || succeeds("test ! -e /kind/recoup/owed/test-1.json"));
}

async fn node_deadline(node: &TestNode) {
    node.act(signal(Signal::Stop)).await;
    let how = node.act(deadline(signal(Signal::Cont))).await.how;
    assert_eq!(how.as_deref(), Some("systemd timer"));
    assert!(is_etcd_frozen() && succeeds("test -e /kind/recoup/owed/test-1.json"));
    until("the node has resumed etcd", || !is_etcd_frozen());
    await_deadline_cleared();
}

async fn power(node: &TestNode) {
    for is_by_deadline in [false, true] {
        let address = inspect("{{.NetworkSettings.Networks.kind.IPAddress}}");
        if is_by_deadline {
            node.act(deadline(NodeAction::StartNode)).await;
        }
        node.act(NodeAction::StopNode).await;
        until("the node is off", || inspect("{{.State.Running}}") == "false");
        if !is_by_deadline {
            node.act(NodeAction::StartNode).await;
        }
        until("the kubelet listens", || handshake().is_some());
        assert_eq!(inspect("{{.NetworkSettings.Networks.kind.IPAddress}}"), address);
        await_deadline_cleared();
        await_etcd();
    }
}

/// Everything that a fault may leave behind, except the time of the node's boot.
async fn snapshot(node: &TestNode) -> Vec<String> {
    let mut lines = node.act(NodeAction::Snapshot).await.snapshot;
    lines.retain(|line| !line.starts_with("started at "));
    lines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Docker and kind on a host with cgroup v2: use scripts/kernel-test/run --nodes"]
async fn every_action_takes_effect_and_is_undone() {
    let node = TestNode::create().await;
    await_etcd();
    let before = snapshot(&node).await;
    macro_rules! check {
        ($($part:ident),*) => {$(
            println!("{}", stringify!($part));
            $part(&node).await;
            assert_eq!(snapshot(&node).await, before);
        )*};
    }
    // A restart of the kubelet or the node resets the restart back-off of the parts before it.
    check!(
        pause,
        rate_limits,
        delay,
        packet_filters,
        node_deadline,
        signals,
        units,
        static_pod,
        power,
        memory_limit
    );
}
