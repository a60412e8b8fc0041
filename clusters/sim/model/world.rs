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

/// Ground truth events of the model, for tests that compare them with measurements; each names its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Truth {
    /// A component's process began.
    ProcessStarted(String, Process),
    /// A component's process ended.
    ProcessEnded(String, Process),
    /// The raft leader ended, froze or lost its majority.
    LeaderLost(String),
    /// A raft leader has a majority behind it.
    LeaderElected(String),
    /// The holder of that Lease ended, froze or lost it.
    HolderLost(String, String),
    /// A candidate has taken that Lease.
    HolderAcquired(String, String),
    /// The Node object's Ready condition became False or Unknown.
    NodeNotReady(String),
}

/// A node: what runs on it, and what the API knows of it.
#[derive(Debug, Default)]
pub struct Node {
    pub name: String,
    pub address: String,
    pub paused: bool,
    pub slots: BTreeMap<Process, Slot>,
    pub filters: Vec<Filter>,
    /// Drop-ins of units.
    pub drop_ins: BTreeMap<Process, Settings>,
    /// Flags of static pods that were given other values.
    pub flags: BTreeMap<Process, Settings>,
    /// Undos that the node carries out by itself, by name: when, of which step, and what.
    pub deadlines: BTreeMap<String, (Duration, u32, NodeAction)>,
    pub next_pid: u32,
    pub ready: Ready,
    /// Its taint with the time it was added.
    pub tainted: Option<(&'static str, Duration)>,
    /// When its kubelet renewed its lease last, which revision that made, and when it does so next.
    pub renewed: Duration,
    pub lease_revision: u64,
    pub renew_at: Duration,
    /// The pods that kube-proxy's rules lead to, by number, and when they were changed last.
    pub routes: Vec<u32>,
    pub synced: Duration,
    /// The pod that ran on it when the workload was deployed.
    pub own_pod: Option<u32>,
}

#[derive(Debug, Default)]
pub struct World {
    /// Since the model's own start, which is [`timing::WARM_UP`] before the cluster is handed out.
    pub now: Duration,
    pub next_tick: Duration,
    pub dice: SplitMix64,
    /// Control planes first.
    pub nodes: Vec<Node>,
    /// How many control planes there are: API servers, members and candidates have their nodes' indexes.
    pub planes: usize,
    pub raft: Raft,
    pub apis: Vec<ApiServer>,
    /// The load balancer's servers; none with a single control plane.
    pub backends: Vec<Backend>,
    pub next_backend: usize,
    /// Keep-alive connections of observers by control plane (none for the load balancer) and kind of request.
    pub kept: BTreeMap<(Option<usize>, u8), Connection>,
    pub leases: [Lease; 2],
    pub electors: Vec<[Elector; 2]>,
    /// By Lease, without changed flags.
    pub elections: BTreeMap<String, Election>,
    pub monitor_at: Duration,
    pub pods: Vec<Pod>,
    pub next_pod: u32,
    /// Requested pods of the workload, and of the convergence probe's Deployment.
    pub replicas: usize,
    pub converged: usize,
    /// The workload's ready pods, by number.
    pub endpoints: Vec<u32>,
    /// Which endpoints a node routes its own connections to.
    pub routing: Routing,
    /// How long the workload tolerates a node that is not ready.
    pub toleration: Duration,
    /// The number of objects that load generators have created and not removed.
    pub load_objects: u64,
    /// The undos that are noted in the API, by name.
    pub notes: BTreeMap<String, recoup_model::actions::ApiNote>,
    /// The two components' writes, except for leader election, as API servers log them, with their time; since the last fixture.
    pub writes: Vec<(Duration, AuditedWrite)>,
    /// Members that etcd lists and that do not exist.
    pub phantom_members: Vec<ListedMember>,
    pub truth: Vec<(Duration, Truth)>,
    /// The nodes of the raft leader and of the leases' holders, as they were noted last.
    known: [Option<usize>; 3],
}

impl World {
    /// A cluster of those nodes that has been running for [`timing::WARM_UP`].
    pub fn new(profile: &Profile, nodes: &[topology::Node], seed: u64) -> World {
        let planes = profile.count(NodeRole::ControlPlane);
        let node = |(index, node): (usize, &topology::Node)| {
            // Static pods run on control planes only.
            let processes = &Process::ALL[if index < planes { 0 } else { 4 }..];
            let slots = processes.iter().map(|process| (*process, Slot::default())).collect();
            let name = node.name.clone();
            let address = node.address.to_string();
            Node { name, address, slots, next_pid: 200, ..Node::default() }
        };
        let mut world = World {
            dice: SplitMix64(seed),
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

    /// Notes who leads and who holds the leases, after whatever may have changed it.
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

    /// Runs the undos that nodes carry out by themselves. Nothing runs on a paused node; it is thawed from outside.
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
                tracing::warn!(%why, "a deadline's undo was not carried out");
            }
        }
    }
}
