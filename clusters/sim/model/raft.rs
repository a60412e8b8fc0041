//! Models etcd's Raft cluster: leader election and committed writes.
//!
//! Messages have no latency, and all members share one copy of the committed data. The model therefore cannot
//! lose an acknowledged write.

use std::time::Duration;

use recoup_model::action::Process;

use super::{Party, World, timing};
use crate::ReadBack;

/// The client port.
pub const CLIENT: u16 = 2379;
const PEER: u16 = 2380;

#[derive(Clone, Debug, Default)]
pub struct Member {
    /// The leader that this member follows, which may be itself.
    pub leader: Option<usize>,
    pub term: u64,
    /// The latest revision that this member has applied.
    pub revision: u64,
    /// When this member last received a heartbeat, or began to wait for one.
    heard: Duration,
    /// The randomised election timeout.
    timeout: Duration,
}

/// The members and their committed state.
#[derive(Debug, Default)]
pub struct Raft {
    pub members: Vec<Member>,
    /// The leader of the current term, which may have lost its quorum since.
    leader: Option<usize>,
    pub term: u64,
    revision: u64,
    /// What write probes wrote since the last fixture.
    pub written: ReadBack,
    /// Revisions of what write probes wrote through API servers since the last fixture.
    pub changes: Vec<u64>,
}

impl World {
    fn linked(&self, member: usize, peer: usize) -> bool {
        self.works(peer, Process::Etcd) && self.reaches(Party::Node(member), Party::Node(peer), PEER)
    }

    /// The members that can reach this member, including itself. `None` unless they form a quorum.
    fn majority(&self, member: usize) -> Option<impl Iterator<Item = usize> + use<'_>> {
        let linked = move || (0..self.planes).filter(move |peer| self.linked(member, *peer));
        let enough = self.works(member, Process::Etcd) && linked().count() * 2 > self.planes;
        enough.then(linked)
    }

    /// Returns the leader, if it has a quorum.
    pub fn leader(&self) -> Option<usize> {
        self.raft.leader.filter(|leader| self.majority(*leader).is_some())
    }

    /// Whether this member can serve quorum reads and writes.
    pub fn has_quorum(&self, member: usize) -> bool {
        self.follows(member, self.leader())
    }

    /// Like [`World::has_quorum`], with the result of [`World::leader`] passed in.
    pub fn follows(&self, member: usize, leader: Option<usize>) -> bool {
        self.works(member, Process::Etcd) && leader.is_some_and(|leader| self.linked(member, leader))
    }

    pub fn join_raft(&mut self, node: usize, ready: Duration) {
        let timeout = self.rng.between(timing::ELECTION, timing::ELECTION * 2);
        let member = &mut self.raft.members[node];
        *member = Member { leader: None, heard: ready, timeout, ..member.clone() };
        self.raft.leader = self.raft.leader.filter(|leader| *leader != node);
    }

    /// Runs one tick: delivers heartbeats, lets an isolated leader step down, and holds elections.
    pub fn run_raft(&mut self) {
        let leader = self.leader();
        self.follow(leader);
        let now = self.now;
        let members = &self.raft.members;
        // PreVote: a member does not vote while it hears from a leader, nor for a candidate that lags behind it.
        let wins = |member: &usize| {
            let since = members[*member].heard + members[*member].timeout;
            let own = members[*member].revision;
            now >= since
                && self.majority(*member).is_some_and(|mut voters| {
                    voters.all(|peer| members[peer].leader.is_none() && members[peer].revision <= own)
                })
        };
        if leader.is_none()
            && let Some(elected) = (0..self.planes).find(wins)
        {
            self.elect(elected);
        }
    }

    /// Delivers the leader's heartbeats. A member loses its leader after an election timeout without
    /// heartbeats.
    fn follow(&mut self, leader: Option<usize>) {
        for member in 0..self.planes {
            let follows = self.follows(member, leader);
            let now = self.now;
            let raft = &mut self.raft;
            let state = &mut raft.members[member];
            if follows {
                let timeout = state.timeout;
                *state = Member { leader, term: raft.term, revision: raft.revision, heard: now, timeout };
            } else if now >= state.heard + timing::ELECTION {
                state.leader = None;
                raft.leader = raft.leader.filter(|leader| *leader != member);
            }
        }
    }

    fn elect(&mut self, member: usize) {
        self.raft.leader = Some(member);
        self.raft.term += 1;
        self.raft.revision += 1;
        for voter in 0..self.planes {
            self.raft.members[voter].timeout = self.rng.between(timing::ELECTION, timing::ELECTION * 2);
        }
        self.follow(self.leader());
    }

    /// Models the leadership transfer on SIGTERM: the most up-to-date peer becomes leader immediately.
    pub fn hand_over(&mut self, node: usize) {
        let peers = self.majority(node).filter(|_| self.raft.leader == Some(node));
        let next = peers.and_then(|peers| {
            peers.filter(|peer| *peer != node).max_by_key(|peer| self.raft.members[*peer].revision)
        });
        if let Some(next) = next {
            self.elect(next);
        }
    }

    /// Commits a write, and returns its revision. The caller must have checked for a quorum.
    pub fn commit(&mut self) -> u64 {
        self.raft.revision += 1;
        self.raft.revision
    }

    /// Commits what a write probe wrote.
    pub fn commit_number(&mut self, stream: &str, slot: u64, number: u64) -> u64 {
        let revision = self.commit();
        if stream.starts_with("api/") {
            self.raft.changes.push(revision);
        }
        self.raft.written.entry(stream.to_owned()).or_default().insert(slot, number);
        revision
    }

    /// Returns the highest number by stream and slot, for the streams with this name prefix.
    pub fn written(&self, prefix: &str) -> ReadBack {
        let streams = self.raft.written.iter().filter(|(stream, _)| stream.starts_with(prefix));
        streams.map(|(stream, slots)| (stream.clone(), slots.clone())).collect()
    }

    /// Returns the latest revision that a member has applied.
    pub fn revision(&self, member: usize) -> u64 {
        if self.has_quorum(member) { self.raft.revision } else { self.raft.members[member].revision }
    }
}
