//! Finds the process and pod that opened a connection. This uses /proc, because a new pod may send its first
//! request before its IP address appears in the pod status.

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

/// The process that owns a connection.
pub struct Owner {
    pid: u32,
    /// The contents of /proc/PID/cgroup, which are the same for all processes in a container.
    groups: String,
}

/// A cache of connection owners.
///
/// Reading a socket table takes milliseconds, and kube-controller-manager opens connections for all its
/// watches at once. Searches are therefore serialized, and each caches all connections of the process that it
/// finds.
#[derive(Default)]
pub struct Owners(Mutex<BTreeMap<IpAddr, CachedOwner>>);

/// The most recently found owner for a source IP address.
#[derive(Default)]
struct CachedOwner {
    pid: u32,
    /// The file descriptor and inode of each of the process's sockets, by local and peer address.
    sockets: BTreeMap<(SocketAddr, SocketAddr), (i32, u64)>,
}

impl Owners {
    /// Finds the owner of a connection. `own` and `peer` are the addresses that the client sees.
    pub fn find(&self, node: &Node, own: SocketAddr, peer: SocketAddr) -> Option<Owner> {
        let mut known = lock(&self.0);
        let last = known.get(&own.ip());
        if !last.is_some_and(|last| last.has(node, own, peer)) {
            let found = CachedOwner::search(node, last.map(|last| last.pid), own, peer)?;
            known.insert(own.ip(), found);
        }
        Some(Owner::of(node, known[&own.ip()].pid))
    }
}

impl CachedOwner {
    /// Whether the process still has the cached socket. If not, another process may have reused the
    /// addresses.
    fn has(&self, node: &Node, own: SocketAddr, peer: SocketAddr) -> bool {
        let noted = self.sockets.get(&(own, peer));
        noted.is_some_and(|&(file, inode)| node.socket_of_file(self.pid, file) == Some(inode))
    }

    /// Searches all processes for the connection, starting with `likely`.
    fn search(node: &Node, likely: Option<u32>, own: SocketAddr, peer: SocketAddr) -> Option<CachedOwner> {
        let network = |pid: u32| fs::read_link(node.path(&format!("/proc/{pid}/ns/net"))).ok();
        let pids = || likely.into_iter().chain(node.pids());
        let mut visited = BTreeSet::new();
        let (found, inode, table) = pids().find_map(|pid| {
            let network = network(pid).filter(|one| visited.insert(one.clone()))?;
            let table = node.sockets(pid);
            let inode = table.iter().find(|one| one.own == own && one.peer == peer)?.inode;
            Some((network, inode, table))
        })?;
        let inside = pids().filter(|pid| network(*pid).as_ref() == Some(&found));
        let (pid, files) =
            inside.map(|pid| (pid, node.socket_files(pid))).find(|(_, files)| files.contains_key(&inode))?;
        let sockets =
            table.iter().filter_map(|one| Some(((one.own, one.peer), (*files.get(&one.inode)?, one.inode))));
        Some(CachedOwner { pid, sockets: sockets.collect() })
    }
}

impl Owner {
    pub fn of(node: &Node, pid: u32) -> Owner {
        Owner { pid, groups: node.text(&format!("/proc/{pid}/cgroup")).unwrap_or_default() }
    }

    /// Returns the component in `among` that the process belongs to.
    pub fn process(&self, node: &Node, among: &[Process]) -> Option<Process> {
        let program = node.program_of(self.pid).filter(|_| node.is_in_node_network(self.pid))?;
        among.iter().copied().find(|process| process.program() == program)
    }

    /// Extracts the pod's UID from the cgroup path, where the systemd driver writes `-` as `_`. Returns
    /// `None` for static pods, whose UID is not the one in the API.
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

    /// Returns a hash that identifies the container and changes when it restarts.
    pub fn container_number(&self) -> u32 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.groups) as u32
    }

    /// Returns all processes in the owner's container, or only the owner if it is not in a pod.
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
        // Seed the cache, so that the search does not inspect other processes on the host.
        lock(&owners.0).insert(server.ip(), CachedOwner { pid, ..CachedOwner::default() });
        let found = owners.find(&node, first.local_addr().unwrap(), server);
        assert_eq!(found.map(|owner| owner.pid), Some(pid));
        let own = second.local_addr().unwrap();
        let is_noted = || lock(&owners.0)[&server.ip()].has(&node, own, server);
        assert!(is_noted());
        drop(second);
        assert!(!is_noted());
    }
}
