//! The process that has opened a connection, and its pod. The API may learn a new pod's address only after the pod's
//! first request, so the node itself looks.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    net::{IpAddr, SocketAddr},
    sync::Mutex,
};

use recoup_action::action::{Process, ProcessState};

use super::sync::lock;
use crate::node::Node;

/// A process with a connection.
pub struct Owner {
    pid: u32,
    /// Its file `cgroup`, which is the same for all processes of a container.
    groups: String,
}

/// Finds owners. Reading a table of sockets takes milliseconds, and a controller-manager opens a connection for each of
/// its watches at once. So one search runs at a time, and it notes all connections of the process that it finds.
#[derive(Default)]
pub struct Owners(Mutex<BTreeMap<IpAddr, Found>>);

/// The last owner with an address.
#[derive(Default)]
struct Found {
    pid: u32,
    /// The file descriptor and inode of each of its sockets, by its own and its peer's address.
    sockets: BTreeMap<(SocketAddr, SocketAddr), (i32, u64)>,
}

impl Owners {
    /// The owner of the connection between these addresses, as its client sees them.
    pub fn find(&self, node: &Node, own: SocketAddr, peer: SocketAddr) -> Option<Owner> {
        let mut known = lock(&self.0);
        let last = known.get(&own.ip());
        if !last.is_some_and(|last| last.has(node, own, peer)) {
            let found = Found::search(node, last.map(|last| last.pid), own, peer)?;
            known.insert(own.ip(), found);
        }
        Some(Owner::of(node, known[&own.ip()].pid))
    }
}

impl Found {
    /// False if it has closed that socket, because another process may have the addresses now.
    fn has(&self, node: &Node, own: SocketAddr, peer: SocketAddr) -> bool {
        let noted = self.sockets.get(&(own, peer));
        noted.is_some_and(|&(file, inode)| node.socket_of_file(self.pid, file) == Some(inode))
    }

    /// Looks at the process `likely` first.
    fn search(node: &Node, likely: Option<u32>, own: SocketAddr, peer: SocketAddr) -> Option<Found> {
        let network = |pid: u32| fs::read_link(node.path(&format!("/proc/{pid}/ns/net"))).ok();
        let pids = || likely.into_iter().chain(node.pids());
        let mut asked = BTreeSet::new();
        let (found, inode, table) = pids().find_map(|pid| {
            let network = network(pid).filter(|one| asked.insert(one.clone()))?;
            let table = node.sockets(pid);
            let inode = table.iter().find(|one| one.own == own && one.peer == peer)?.inode;
            Some((network, inode, table))
        })?;
        let inside = pids().filter(|pid| network(*pid).as_ref() == Some(&found));
        let (pid, files) =
            inside.map(|pid| (pid, node.socket_files(pid))).find(|(_, files)| files.contains_key(&inode))?;
        let sockets =
            table.iter().filter_map(|one| Some(((one.own, one.peer), (*files.get(&one.inode)?, one.inode))));
        Some(Found { pid, sockets: sockets.collect() })
    }
}

impl Owner {
    pub fn of(node: &Node, pid: u32) -> Owner {
        Owner { pid, groups: node.text(&format!("/proc/{pid}/cgroup")).unwrap_or_default() }
    }

    /// The one of these components that it is.
    pub fn process(&self, node: &Node, among: &[Process]) -> Option<Process> {
        let program = node.program_of(self.pid).filter(|_| node.is_in_node_network(self.pid))?;
        among.iter().copied().find(|process| process.program() == program)
    }

    /// The uid of its pod, which systemd writes with `_`. Static pods have none that the API knows.
    pub fn pod(&self) -> Option<String> {
        self.groups.match_indices("pod").find_map(|(at, word)| {
            let uid = self.groups.get(at + word.len()..)?.get(..36)?.replace('_', "-");
            let fits = |(place, c): (usize, char)| match place {
                8 | 13 | 18 | 23 => c == '-',
                _ => c.is_ascii_hexdigit(),
            };
            uid.char_indices().all(fits).then_some(uid)
        })
    }

    /// A number that tells its container from the one that a restart puts in its place.
    pub fn container_number(&self) -> u32 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.groups) as u32
    }

    /// All processes of its container; outside a pod, only itself.
    pub fn container(&self, node: &Node) -> Vec<ProcessState> {
        let pids = if self.pod().is_some() { node.pids() } else { vec![self.pid] };
        let inside = pids.into_iter().filter(|pid| Owner::of(node, *pid).groups == self.groups);
        inside.filter_map(|pid| node.process_state(pid)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_pod_is_found_with_either_cgroup_driver() {
        let pod = |groups: &str| Owner { pid: 1, groups: groups.to_owned() }.pod();
        let uid = "0f3c9a52-7b1e-4d6a-9c20-5e8f1a2b3c4d";
        assert_eq!(pod(&format!("0::/kubepods/besteffort/pod{uid}/ab12\n")).unwrap(), uid);
        let slice =
            format!("0::/kubelet-kubepods-pod{}.slice/cri-containerd-ab.scope", uid.replace('-', "_"));
        assert_eq!(pod(&slice).unwrap(), uid);
        assert_eq!(
            pod("0::/kubepods-pod0f3c9a527b1e4d6a9c205e8f1a2b3c4d.slice/cri-containerd-ab.scope"),
            None
        );
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_connection_leads_to_its_process_and_one_search_finds_all_that_are_open() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let [first, second] = [(); 2].map(|()| TcpStream::connect(server).unwrap());
        let node = Node::this();
        let owners = Owners::default();
        let pid = std::process::id();
        // So that no other process of this machine is looked at.
        lock(&owners.0).insert(server.ip(), Found { pid, ..Found::default() });
        let found = owners.find(&node, first.local_addr().unwrap(), server);
        assert_eq!(found.map(|owner| owner.pid), Some(pid));
        let own = second.local_addr().unwrap();
        let is_noted = || lock(&owners.0)[&server.ip()].has(&node, own, server);
        assert!(is_noted());
        drop(second);
        assert!(!is_noted());
    }
}
