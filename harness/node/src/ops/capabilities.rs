//! Detects which faults the node supports, without changing the node.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use recoup_action::action::{Capability, Process};

use super::{certificate, limit, slow_network, static_pod::manifest};
use crate::{
    error::Result,
    etcd::KEY,
    node::{Node, list},
    sys,
};

pub fn find(node: &Node) -> Vec<Capability> {
    let exists = |path: &str| node.path(path).exists();
    let systemctl = |arguments: &[&str]| node.run("systemctl", arguments).is_ok();
    let results = [
        (Capability::Signal, node.stat(1).is_some() && sys::send_signal(1, 0).is_ok()),
        // A worker has no static pods, and no etcd member.
        (Capability::StaticPods, !exists(&manifest(Process::KubeApiserver)) || has_movable_manifests(node)),
        (
            Capability::Systemd,
            systemctl(&["show", "--property", "Version"])
                && systemctl(&["cat", "kubelet.service", "containerd.service"]),
        ),
        (Capability::PacketFilter, test_packet_filter(node).is_ok()),
        (Capability::EtcdAccess, !exists(&manifest(Process::Etcd)) || node.text(KEY).is_some()),
        // `docker pause` needs cgroup v2 or the v1 freezer controller.
        (Capability::Pause, exists("/sys/fs/cgroup/cgroup.controllers") || exists("/sys/fs/cgroup/freezer")),
        (Capability::CpuLimit, limit::is_possible(node, Capability::CpuLimit)),
        (Capability::IoLimit, limit::is_possible(node, Capability::IoLimit)),
        (Capability::MemoryLimit, limit::is_possible(node, Capability::MemoryLimit)),
        (Capability::SlowNetwork, slow_network::is_possible(node)),
        (
            Capability::Certificates,
            !exists(&manifest(Process::KubeApiserver)) || certificate::is_possible(node),
        ),
        (Capability::PodNetworkDaemon, !node.find_component(Process::PodNetworkDaemon).is_empty()),
        (Capability::PodAddresses, has_host_local(node)),
    ];
    results.into_iter().filter(|(_, works)| *works).map(|(capability, _)| capability).collect()
}

/// Whether static pod manifests can be moved with an atomic rename. Both directories must be writable and on
/// the same file system.
fn has_movable_manifests(node: &Node) -> bool {
    let folders = ["/etc/kubernetes", "/etc/kubernetes/manifests"].map(|folder| node.path(folder));
    let is_writable = |folder: &Path| node.run("test", &["-w", &folder.display().to_string()]).is_ok();
    let device = |folder: &Path| fs::metadata(folder).ok().map(|metadata| metadata.dev());
    folders.iter().all(|folder| is_writable(folder)) && device(&folders[0]) == device(&folders[1])
}

/// Whether the CNI configuration uses the host-local IPAM plugin.
fn has_host_local(node: &Node) -> bool {
    let names_it = |file: &PathBuf| fs::read_to_string(file).is_ok_and(|text| text.contains("host-local"));
    list(&node.path("/etc/cni/net.d")).iter().any(names_it)
}

/// Tests a transaction with every match that recoup's rules use, without applying it.
fn test_packet_filter(node: &Node) -> Result<String> {
    let rule = "-A INPUT -s 192.0.2.1 -p tcp --dport 1 -m comment --comment recoup:try -j DROP";
    let input = format!("*filter\n{rule}\nCOMMIT\n");
    node.run_with_input("iptables-restore", &["--test", "--noflush"], &input)?;
    node.run("iptables-save", &["-c", "-t", "filter"])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn capabilities_depend_on_the_tools_and_files_of_the_node() {
        let fake = FakeNode::new();
        let install = |script| {
            for tool in ["systemctl", "iptables-save", "iptables-restore", "unshare"] {
                fake.command(tool, script);
            }
        };
        install("exit 1");
        assert_eq!(
            find(&fake.node),
            [Capability::StaticPods, Capability::EtcdAccess, Capability::Certificates],
            "a worker needs nothing"
        );
        fake.write(&manifest(Process::Etcd), "");
        fake.write(&manifest(Process::KubeApiserver), "");
        assert_eq!(find(&fake.node), [Capability::StaticPods], "etcd's certificate is missing");
        install("true");
        fake.write(KEY, "");
        fake.write("/sys/fs/cgroup/cgroup.controllers", "");
        fake.write("/etc/cni/net.d/10-kindnet.conflist", r#"{"ipam": {"type": "host-local"}}"#);
        let expected = [
            Capability::StaticPods,
            Capability::Systemd,
            Capability::PacketFilter,
            Capability::EtcdAccess,
            Capability::Pause,
            Capability::SlowNetwork,
            Capability::PodAddresses,
        ];
        assert_eq!(find(&fake.node), expected);
    }
}
