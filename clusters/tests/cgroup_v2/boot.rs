//! recoup's commands must not disturb a node that boots.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use recoup_clusters::{ClusterAccess, Holder, kind::KindProvider, ownership::Role};
use recoup_model::action::{NodeAction, Process};

use super::node::{CLUSTER, NAME, TestNode, cgroup_of_init, docker, handshake, inspect, root_cgroup, until};

const BOOTS: usize = 20;

/// Waits until systemd has moved the processes out of the root cgroup. A process that arrives next stays there.
fn await_systemd() {
    let (pid, began) = (inspect("{{.State.Pid}}"), Instant::now());
    while !cgroup_of_init(&pid).ends_with("init.scope") {
        assert!(began.elapsed() < Duration::from_secs(120), "systemd does not start");
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn commands_in_root_cgroup() -> Vec<String> {
    let pids = fs::read_to_string(root_cgroup().join("cgroup.procs")).expect("the node runs");
    let commands = pids.lines().filter_map(|pid| fs::read_to_string(format!("/proc/{pid}/cmdline")).ok());
    commands.map(|command| command.split('\0').take(2).collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Docker and kind on a host with cgroup v2: use scripts/kernel-test/run --nodes"]
async fn no_process_stays_in_the_root_cgroup_of_a_booting_node() {
    let node = TestNode::create().await;
    // These boots need no pod.
    super::node::shell("rm /etc/kubernetes/manifests/etcd.yaml");
    let holder = Holder::this_process(Role::Run, Path::new("."));
    let mut disturbed = 0;
    for boot in 1..=BOOTS {
        node.act(NodeAction::StopNode).await;
        until("the node is off", || inspect("{{.State.Running}}") == "false");
        let since = jiff::Timestamp::now().to_string();
        node.act(NodeAction::StartNode).await;
        if boot % 4 > 0 {
            await_systemd();
        }
        let provider = KindProvider::default();
        let (lock, _) = tokio::join!(
            provider.lock(CLUSTER, &holder),
            node.act(NodeAction::Inspect { process: Process::Kubelet })
        );
        let lock = lock.unwrap_or_else(|error| panic!("{error}"));
        until("the node has booted", || {
            String::from_utf8_lossy(&docker(&["logs", "--since", &since, NAME]).stdout).contains("Multi-User")
        });
        let left = commands_in_root_cgroup();
        println!("boot {boot}: in the root cgroup: {left:?}");
        if left.is_empty() {
            until("the kubelet listens", || handshake().is_some());
        } else {
            disturbed += 1;
        }
        assert!(lock.is_held());
    }
    assert_eq!(disturbed, 0, "of {BOOTS} boots");
}
