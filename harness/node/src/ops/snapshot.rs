//! The node snapshot: everything on the node that a fault may leave behind.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use recoup_action::{
    action::{ActionReport, Process},
    snapshot::{ADDRESS, ETCD_DATA, MANIFEST, NAMESPACE, STARTED, STATE},
};
use recoup_node::{AGENT, LOAD_NAMESPACE, NOTED_UNDOS};

use super::{request_load, slow_network};
use crate::{
    cgroup::{Cgroup, Setting},
    error::Result,
    node::{Node, file_name, list},
    packet_filter::{V4, V6},
    process::is_stopped,
};

/// The built-in chains of the packet filter.
const CHAINS: [&str; 5] = ["INPUT", "FORWARD", "OUTPUT", "PREROUTING", "POSTROUTING"];

/// Takes a snapshot as sorted lines. It omits volatile values such as PIDs, counters and times, except for
/// the node's start time and the age of etcd's data.
pub fn take(node: &Node) -> Result<ActionReport> {
    let mut snapshot = Vec::new();
    add_packet_filter(node, &mut snapshot);
    add_network(node, &mut snapshot);
    add_processes(node, &mut snapshot);
    let frozen = find_left_frozen(node, find_frozen);
    snapshot.extend(frozen.into_iter().map(|group| format!("frozen cgroup: {group}")));
    add_limits(node, &mut snapshot);
    add_files(node, &mut snapshot);
    let members = node.find_component(Process::Etcd).into_iter();
    snapshot.extend(members.filter_map(|member| describe_etcd_data(node, member.id.pid)));
    if request_load::is_active(node) {
        snapshot.push(format!("{NAMESPACE}{LOAD_NAMESPACE}"));
    }
    let arguments = ["list-units", "--all", "--plain", "--no-legend", "recoup-*"];
    let units = node.run("systemctl", &arguments).unwrap_or_default();
    let names = units.lines().filter_map(|line| line.split_whitespace().next());
    snapshot.extend(names.map(|name| format!("recoup's unit: {name}")));
    snapshot.sort();
    Ok(ActionReport { snapshot, ..ActionReport::default() })
}

/// Adds recoup's rules, and other rules that block packets.
fn add_packet_filter(node: &Node, snapshot: &mut Vec<String>) {
    for tool in [V4, V6] {
        let rules = node.run(&format!("{tool}-save"), &[]).unwrap_or_default();
        let mut table = "";
        for line in rules.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            if let Some(name) = line.strip_prefix('*') {
                table = name;
            } else if let [chain, policy, ..] = words[..]
                && let Some(chain) = chain.strip_prefix(':')
                && CHAINS.contains(&chain)
                && policy != "ACCEPT"
            {
                snapshot.push(format!("packet filter: {tool} {table}: policy of {chain} is {policy}"));
            } else if let ["-A", chain, ..] = words[..] {
                let comment = line.split_once(" --comment ").map_or("", |(_, rest)| rest);
                let comment = comment.trim_start_matches('"');
                let stops_packets = words
                    .windows(2)
                    .any(|pair| pair[0] == "-j" && ["DROP", "REJECT", "NFQUEUE"].contains(&pair[1]));
                if comment.starts_with("recoup:")
                    || (CHAINS.contains(&chain) && stops_packets && !comment.starts_with("kubernetes"))
                {
                    snapshot.push(format!("packet filter: {tool} {table}: {line}"));
                }
            }
        }
    }
    let tables = node.run("nft", &["list", "tables"]).unwrap_or_default();
    let ours = tables.lines().filter(|line| line.contains("recoup"));
    snapshot.extend(ours.map(|line| format!("packet filter: nft {line}")));
}

fn add_network(node: &Node, snapshot: &mut Vec<String>) {
    for device in ["eth0", "lo"] {
        let queues = if let Ok(found) = node.run("tc", &["qdisc", "show", "dev", device]) {
            found.lines().map(without_refcnt).collect()
        } else if let Ok(found) = node.run("ip", &["-o", "link", "show", "dev", device]) {
            let name = found.split_once(" qdisc ").and_then(|(_, rest)| rest.split(' ').next());
            vec![format!("qdisc {}", name.unwrap_or("unknown"))]
        } else {
            vec!["not looked at, there is neither tc nor ip".to_owned()]
        };
        snapshot.extend(queues.into_iter().map(|queue| format!("queue of {device}: {queue}")));
    }
    // On other devices, list only recoup's qdiscs, because a CNI plugin may replace its qdiscs when it
    // restarts.
    let device = slow_network::default_device(node);
    if device != "eth0" {
        let found = node.run("tc", &["qdisc", "show", "dev", &device]).unwrap_or_default();
        let ours = found.lines().filter(|line| line.contains(slow_network::ROOT));
        snapshot.extend(ours.map(|line| format!("queue of {device}: {}", without_refcnt(line))));
    }
    let found = node.run("ip", &["-o", "addr", "show", "dev", "eth0", "scope", "global"]);
    let found = found.unwrap_or_default();
    let addresses = found.lines().filter_map(|line| line.split_whitespace().nth(3));
    snapshot.extend(addresses.map(|address| format!("{ADDRESS}{address}")));
    if found.is_empty() {
        snapshot.push(format!("{ADDRESS}not looked at, there is no ip"));
    }
}

/// Removes the volatile reference count from a line of `tc` output.
fn without_refcnt(line: &str) -> String {
    let mut words: Vec<&str> = line.split_whitespace().collect();
    if let Some(place) = words.iter().position(|word| *word == "refcnt") {
        words.drain(place..(place + 2).min(words.len()));
    }
    words.join(" ")
}

fn add_processes(node: &Node, snapshot: &mut Vec<String>) {
    if let Some(init) = node.stat(1) {
        snapshot.push(format!("{STARTED}at tick {} of its machine", init.started));
    }
    for pid in node.pids() {
        let Some(stat) = node.stat(pid) else { continue };
        if is_stopped(stat.state)
            && let Some(name) = node.short_name_of(pid)
        {
            snapshot.push(format!("stopped process: {name}"));
        }
        // recoup's other processes exit by themselves.
        if node.program_of(pid).is_some_and(|name| name.starts_with(AGENT))
            && let Some(command) = node.list_items(pid, "cmdline").get(1)
            && ["delay", "hold", "relay"].contains(&command.as_str())
        {
            snapshot.push(format!("recoup's process: recoup-node {command}"));
        }
    }
}

/// Finds the cgroups that are currently frozen.
fn find_frozen(node: &Node) -> BTreeSet<String> {
    let root = node.path("/sys/fs/cgroup");
    let (root, file, frozen) = match root.join("cgroup.controllers").exists() {
        true => (root, "cgroup.freeze", "1"),
        false => (root.join("freezer"), "freezer.state", "FROZEN"),
    };
    let files =
        Cgroup { version: 2, path: root }.with_descendants().into_iter().map(|group| group.join(file));
    let is_frozen = |file: &PathBuf| fs::read_to_string(file).is_ok_and(|text| text.trim() == frozen);
    files.filter(is_frozen).map(|file| file.display().to_string()).collect()
}

/// Finds the cgroups that stay frozen for five seconds. When a container exits, runc briefly freezes its
/// cgroup to kill the remaining processes, which takes longer on a busy host.
fn find_left_frozen(node: &Node, mut find: impl FnMut(&Node) -> BTreeSet<String>) -> BTreeSet<String> {
    let mut found = find(node);
    for _ in 0..5 {
        if found.is_empty() {
            break;
        }
        node.pause(Duration::from_secs(1));
        found = &found & &find(node);
    }
    found
}

/// Adds each component's limits. They are listed once per component, because cgroup paths and the number of
/// processes change when pods restart.
pub(super) fn add_limits(node: &Node, snapshot: &mut Vec<String>) {
    let mut limits = BTreeSet::new();
    for process in Process::ALL {
        for found in node.find_component(process) {
            let group = |controller| node.component_group(found.id.pid, controller).ok();
            let quota = group("cpu").and_then(|group| group.get(&Setting::Quota).ok());
            if let Some(quota) = quota.filter(|quota| !quota.starts_with("-1 ") && !quota.starts_with("max "))
            {
                limits.insert(format!("processor quota of {process}: {quota}"));
            }
            let memory =
                group("memory").and_then(|group| group.get(&Setting::Memory).ok()?.parse::<u64>().ok());
            limits.extend(
                memory
                    .filter(|bytes| *bytes < 1 << 62)
                    .map(|bytes| format!("memory limit of {process}: {bytes}")),
            );
            let disks = group("blkio").map(|group| group.disk_limits()).unwrap_or_default();
            limits.extend(disks.into_iter().map(|limit| format!("disk limit of {process}: {limit}")));
        }
    }
    snapshot.extend(limits);
}

fn add_files(node: &Node, snapshot: &mut Vec<String>) {
    for path in list(&node.path("/etc/kubernetes/manifests")) {
        snapshot.push(format!("{MANIFEST}{}: {}", file_name(&path), hash(node, &path)));
    }
    for unit in ["kubelet.service", "containerd.service"] {
        let state = node.run("systemctl", &["show", "--property", "ActiveState", "--value", unit]);
        snapshot.push(format!("{STATE}{unit}: {}", state.as_deref().map_or("unknown", str::trim)));
        for folder in ["/run/systemd", "/etc/systemd"].iter().flat_map(|folder| list(&node.path(folder))) {
            for path in list(&folder.join(format!("{unit}.d"))) {
                snapshot.push(format!("drop-in {}: {}", path.display(), hash(node, &path)));
            }
        }
    }
    let folders = [
        "/etc/kubernetes",
        "/etc/kubernetes/pki",
        "/etc/kubernetes/pki/etcd",
        "/run",
        "/var/lib",
        "/var/lib/kubelet/pki",
    ];
    let files = folders.into_iter().flat_map(|folder| list(&node.path(folder)));
    let ours = files.filter(|path| file_name(path).starts_with("recoup"));
    // If a canary container starts just after the undo, the container runtime recreates its empty hostPath directory.
    let ours =
        ours.filter(|path| *path != node.path(recoup_action::canary::DIRECTORY) || !list(path).is_empty());
    ours.chain(list(&node.path(NOTED_UNDOS))).for_each(|path| add_tree(&path, snapshot));
}

/// See [`ETCD_DATA`]. The open files give the directory, however etcd is configured.
fn describe_etcd_data(node: &Node, pid: u32) -> Option<String> {
    let descriptors: Vec<PathBuf> = list(&node.path(&format!("/proc/{pid}/fd")));
    let mut files = descriptors.into_iter().filter_map(|descriptor| fs::read_link(descriptor).ok());
    let log: PathBuf = files.find(|file| file.extension().is_some_and(|extension| extension == "wal"))?;
    let directory: &str = log.parent()?.to_str()?;
    // With musl, the standard library cannot read a creation time.
    let created: String = node.run("stat", &["-c", "%W", &format!("/proc/{pid}/root{directory}")]).ok()?;
    let seconds: u64 = created.trim().parse().ok().filter(|seconds| *seconds > 0)?;
    Some(format!("{ETCD_DATA}{directory}, created at {seconds}"))
}

fn add_tree(path: &Path, snapshot: &mut Vec<String>) {
    snapshot.push(format!("recoup's file: {}", path.display()));
    if path.is_dir() && !path.is_symlink() {
        list(path).iter().for_each(|path| add_tree(path, snapshot));
    }
}

/// Returns the first 16 digits of a file's SHA-256.
fn hash(node: &Node, path: &Path) -> String {
    let sum = node.run("sha256sum", &["--", &path.display().to_string()]).unwrap_or_default();
    format!("sha256 {:.16}", sum.trim_start_matches('\\'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{node::tests::FakeNode, ops::static_pod, sys};

    /// Creates a node whose fake commands print output captured on a kind node.
    fn fake() -> FakeNode {
        let fake = FakeNode::new();
        fake.command("iptables-save", r#"cat "$ROOT/rules" 2> /dev/null; true"#);
        for missing in ["ip6tables-save", "nft", "curl"] {
            fake.command(missing, "exit 1");
        }
        fake.command("tc", "echo 'qdisc noqueue 0: root refcnt 2 '");
        fake.command("ip", "echo '9: eth0    inet 172.18.0.3/16 brd 172.18.255.255 scope global eth0'");
        fake.command("systemctl", "[ \"$1\" = list-units ] || echo active");
        fake.write("/etc/kubernetes/manifests/etcd.yaml", "kind: Pod\n");
        fake
    }

    fn take_lines(fake: &FakeNode) -> Vec<String> {
        let root = fake.dir.path().display().to_string();
        take(&fake.node).unwrap().snapshot.iter().map(|line| line.replace(&root, "")).collect()
    }

    #[test]
    fn the_data_of_etcd_has_a_line_only_if_its_creation_time_is_known() {
        let fake = fake();
        fs::create_dir_all(fake.node.path("/proc/7/fd")).unwrap();
        for (number, file) in [(3, "/data/member/snap/db"), (4, "/data/member/wal/0-0.wal")] {
            std::os::unix::fs::symlink(file, fake.node.path(&format!("/proc/7/fd/{number}"))).unwrap();
        }
        let describe = |created: &str| {
            fake.command("stat", &format!("[ \"$3\" = /proc/7/root/data/member/wal ] && echo '{created}'"));
            describe_etcd_data(&fake.node, 7)
        };
        assert_eq!(describe("1700").unwrap(), "etcd's data in /data/member/wal, created at 1700");
        assert_eq!(["0", "?"].map(describe), [None, None]);
    }

    #[test]
    fn everything_that_a_fault_leaves_behind_has_a_line() {
        let fake = fake();
        let before = take_lines(&fake);
        let undisturbed = [
            "address 172.18.0.3/16",
            "manifest etcd.yaml: sha256 af0e5d10555f1d22",
            "queue of eth0: qdisc noqueue 0: root",
            "queue of lo: qdisc noqueue 0: root",
            "state of containerd.service: active",
            "state of kubelet.service: active",
        ];
        assert_eq!(before, undisturbed);
        fake.write(
            "/rules",
            "*filter\n:INPUT DROP [0:0]\n:KUBE-FIREWALL - [0:0]\n\
             -A INPUT -m comment --comment recoup:run-1 -j DROP\n\
             -A INPUT -s 10.0.0.1/32 -j REJECT --reject-with icmp-port-unreachable\n\
             -A INPUT -m comment --comment \"kubernetes firewall\" -j DROP\n\
             -A KUBE-FIREWALL -j DROP\n-A INPUT -j ACCEPT\nCOMMIT\n",
        );
        fake.write("/run/systemd/system/kubelet.service.d/90-recoup.conf", "");
        fake.write("/run/recoup/limit-etcd", "");
        std::fs::create_dir_all(fake.node.path(recoup_action::canary::DIRECTORY)).unwrap();
        fake.write(&static_pod::held_manifest(Process::Etcd), "");
        fake.write(&format!("{NOTED_UNDOS}/run-1.json"), "{}");
        let unit = "recoup-run-1.timer loaded active waiting x";
        fake.command("systemctl", &format!("[ \"$1\" = list-units ] && echo '{unit}' || echo active"));
        let stopped = fake.start("recoup-stopped");
        sys::send_signal(stopped.0.id(), libc::SIGSTOP).unwrap();
        while !fake.node.stat(stopped.0.id()).is_some_and(|stat| is_stopped(stat.state)) {
            std::thread::sleep(Duration::from_millis(5));
        }
        let new: Vec<String> = take_lines(&fake).into_iter().filter(|line| !before.contains(line)).collect();
        let expected = [
            "drop-in /run/systemd/system/kubelet.service.d/90-recoup.conf: sha256 e3b0c44298fc1c14",
            "packet filter: iptables filter: -A INPUT -m comment --comment recoup:run-1 -j DROP",
            "packet filter: iptables filter: -A INPUT -s 10.0.0.1/32 -j REJECT --reject-with icmp-port-unreachable",
            "packet filter: iptables filter: policy of INPUT is DROP",
            "recoup's file: /etc/kubernetes/recoup-held",
            "recoup's file: /etc/kubernetes/recoup-held/etcd.yaml",
            "recoup's file: /kind/recoup/owed/run-1.json",
            "recoup's file: /run/recoup",
            "recoup's file: /run/recoup/limit-etcd",
            "recoup's unit: recoup-run-1.timer",
            "stopped process: recoup-stopped",
        ];
        assert_eq!(new, expected);
    }

    #[test]
    fn only_groups_that_stay_frozen_count_as_leftovers() {
        let find_left = |states: &[&[&str]]| {
            let mut states = states.iter().chain(std::iter::repeat(states.last().unwrap()));
            let find = |_: &Node| states.next().unwrap().iter().map(ToString::to_string).collect();
            find_left_frozen(&FakeNode::new().node, find).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(find_left(&[&["/a", "/b.c"]]), ["/a", "/b.c"]);
        assert_eq!(find_left(&[&["/a", "/b.c"], &["/b.c", "/bxc"]]), ["/b.c"]);
        assert_eq!(find_left(&[&["/a"], &[]]), [""; 0]);
    }

    #[test]
    fn frozen_groups_are_found_in_both_versions() {
        let fake = FakeNode::new();
        let find = || {
            let frozen = find_frozen(&fake.node).into_iter();
            frozen.map(|path| path.rsplit('/').nth(1).unwrap().to_owned()).collect::<Vec<_>>()
        };
        fake.write("/sys/fs/cgroup/freezer/a/b/freezer.state", "FROZEN\n");
        fake.write("/sys/fs/cgroup/freezer/a/freezer.state", "THAWED\n");
        assert_eq!(find(), ["b"]);
        fake.write("/sys/fs/cgroup/cgroup.controllers", "cpu io\n");
        fake.write("/sys/fs/cgroup/c/cgroup.freeze", "1\n");
        fake.write("/sys/fs/cgroup/cgroup.freeze", "0\n");
        assert_eq!(find(), ["c"]);
    }
}
