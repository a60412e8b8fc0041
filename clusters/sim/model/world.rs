//! The model's state, and how it advances.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::{NodeAction, Process},
    cluster::{
        configuration::Election,
        membership::ListedMember,
        topology::{self, NodeRole},
    },
    random::SplitMix64,
    suite::Routing,
};

use super::{
    Connection, ELECTED, Filter, Pod, Ready,
    apiserver::{ApiServer, Backend},
    lease::{Elector, Lease},
    process::Slot,
    raft::Raft,
    settings::Settings,
    timing,
};
use crate::{AuditedWrite, Profile};

/// A ground truth event of the model, which tests compare with measurements. The first field is the node's
/// name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Truth {
    /// A component's process started.
    ProcessStarted(String, Process),
    /// A component's process exited.
    ProcessEnded(String, Process),
    /// The Raft leader exited, froze or lost its quorum.
    LeaderLost(String),
    /// A member became the Raft leader and has a quorum.
    LeaderElected(String),
    /// The holder of the named Lease exited, froze or lost the Lease.
    HolderLost(String, String),
    /// A candidate acquired the named Lease.
    HolderAcquired(String, String),
    /// The Node object's Ready condition became False or Unknown.
    NodeNotReady(String),
}

/// The state of a node's processes, and of its Node object.
#[derive(Debug, Default)]
pub struct Node {
    pub name: String,
    pub address: String,
    pub paused: bool,
    pub slots: BTreeMap<Process, Slot>,
    pub filters: Vec<Filter>,
    /// The systemd drop-ins, by unit.
    pub drop_ins: BTreeMap<Process, Settings>,
    /// The overridden flags, by static pod.
    pub flags: BTreeMap<Process, Settings>,
    /// The undos that the node performs automatically, by ID: the due time, the step number and the action.
    pub deadlines: BTreeMap<String, (Duration, u32, NodeAction)>,
    pub next_pid: u32,
    pub ready: Ready,
    /// The key of the node's taint, and when the taint was added.
    pub tainted: Option<(&'static str, Duration)>,
    /// When the kubelet last renewed the node's Lease.
    pub renewed: Duration,
    pub lease_revision: u64,
    pub renew_at: Duration,
    /// The numbers of the pods that kube-proxy's rules route to, as of `synced`.
    pub routes: Vec<u32>,
    pub synced: Duration,
    /// The echo pod that was on this node after the fixture was deployed.
    pub own_pod: Option<u32>,
}

#[derive(Debug, Default)]
pub struct World {
    /// The time since the model started, which is [`timing::WARM_UP`] before the cluster was created.
    pub now: Duration,
    pub next_tick: Duration,
    pub rng: SplitMix64,
    /// The nodes, with control plane nodes first.
    pub nodes: Vec<Node>,
    /// The number of control plane nodes. API servers, etcd members and candidates share the index of their
    /// node.
    pub planes: usize,
    pub raft: Raft,
    pub apis: Vec<ApiServer>,
    /// The load balancer's backends. Empty with a single control plane node.
    pub backends: Vec<Backend>,
    pub next_backend: usize,
    /// recoup's keep-alive connections, by control plane node (`None` for the load balancer) and connection
    /// ID.
    pub keep_alive: BTreeMap<(Option<usize>, u8), Connection>,
    pub leases: [Lease; 2],
    pub electors: Vec<[Elector; 2]>,
    /// The leader election settings by Lease name, without overridden flags.
    pub elections: BTreeMap<String, Election>,
    pub monitor_at: Duration,
    pub pods: Vec<Pod>,
    pub next_pod: u32,
    /// The desired number of echo pods. `converged` is the same for the convergence probe's Deployment.
    pub replicas: usize,
    pub converged: usize,
    /// The numbers of the ready echo pods.
    pub endpoints: Vec<u32>,
    /// Which endpoints a node routes its own connections to.
    pub routing: Routing,
    /// How long the echo pods tolerate a node that is not ready.
    pub toleration: Duration,
    /// The number of objects that load generators have created and not removed.
    pub load_objects: u64,
    /// The pending undos that are recorded in the API, by ID.
    pub notes: BTreeMap<String, recoup_model::actions::ApiNote>,
    /// The audit log since the last fixture: the writes of the controller-manager and the scheduler, except
    /// for leader election.
    pub writes: Vec<(Duration, AuditedWrite)>,
    /// Members that etcd lists and that do not exist.
    pub phantom_members: Vec<ListedMember>,
    pub truth: Vec<(Duration, Truth)>,
    /// The nodes of the Raft leader and the two Lease holders, as of the last [`World::note_changes`].
    known: [Option<usize>; 3],
}

impl World {
    /// A cluster of those nodes that has been running for [`timing::WARM_UP`].
    pub fn new(profile: &Profile, nodes: &[topology::Node], seed: u64) -> World {
        let planes = profile.count(NodeRole::ControlPlane);
        let node = |(index, node): (usize, &topology::Node)| {
            // Static pods run only on control plane nodes.
            let processes = &Process::ALL[if index < planes { 0 } else { 4 }..];
            let slots = processes.iter().map(|process| (*process, Slot::default())).collect();
            let name = node.name.clone();
            let address = node.address.to_string();
            Node { name, address, slots, next_pid: 200, ..Node::default() }
        };
        let mut world = World {
            rng: SplitMix64(seed),
            nodes: nodes.iter().enumerate().map(node).collect(),
            planes,
            electors: vec![Default::default(); planes],
            elections: profile.configuration(timing::MINOR).elections,
            toleration: timing::TOLERATION,
            ..World::default()
        };
        world.raft.members.resize_with(planes, Default::default);
        world.apis.resize_with(planes, Default::default);
        for node in 0..world.nodes.len() {
            Process::ALL.into_iter().for_each(|process| world.start(node, process));
        }
        world.start_balancer();
        world.advance(timing::WARM_UP);
        world
    }

    /// Runs all ticks up to `now`.
    pub fn advance(&mut self, now: Duration) {
        while self.next_tick <= now {
            self.now = self.next_tick;
            self.next_tick += timing::TICK;
            self.run_deadlines();
            self.supervise();
            self.run_raft();
            self.run_api_servers();
            self.run_balancer();
            self.run_electors();
            self.run_controllers();
            self.run_kubelets();
            self.run_proxies();
            self.note_changes();
        }
        self.now = now;
    }

    pub fn note(&mut self, truth: Truth) {
        self.truth.push((self.now, truth));
    }

    /// Records a ground truth event if the Raft leader or a Lease holder changed.
    pub fn note_changes(&mut self) {
        for (index, now) in [self.leader(), self.holder(0), self.holder(1)].into_iter().enumerate() {
            let before = std::mem::replace(&mut self.known[index], now);
            if before == now {
                continue;
            }
            let name = |node: usize| self.nodes[node].name.clone();
            let before = before.map(name);
            let now = now.map(name);
            let (lost, found) = match index.checked_sub(1).map(|component| ELECTED[component].1.to_owned()) {
                None => (before.map(Truth::LeaderLost), now.map(Truth::LeaderElected)),
                Some(lease) => (
                    before.map(|node| Truth::HolderLost(node, lease.clone())),
                    now.map(|node| Truth::HolderAcquired(node, lease)),
                ),
            };
            lost.into_iter().chain(found).for_each(|truth| self.note(truth));
        }
    }

    /// Runs the undos whose deadlines have passed. On a paused node, only the unpause runs, because the host
    /// performs it.
    fn run_deadlines(&mut self) {
        for node in 0..self.nodes.len() {
            let Node { deadlines, paused, .. } = &self.nodes[node];
            let due = |(_, (at, _, undo)): &(&String, &(Duration, u32, NodeAction))| {
                self.now >= *at && (!paused || *undo == NodeAction::Unpause)
            };
            let Some(id) = deadlines.iter().find(due).map(|(id, _)| id.clone()) else { continue };
            if let Some((_, _, undo)) = self.nodes[node].deadlines.remove(&id)
                && let Err(why) = crate::sim::nodes::act(self, node, &undo)
            {
                tracing::warn!(%why, "an undo failed at its deadline");
            }
        }
    }
}
