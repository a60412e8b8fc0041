//! Observations of single etcd members.

use std::time::Duration;

use recoup_model::{
    action::Process,
    cluster::observation::{Failure, FailureClass, Observation, Observed},
};

use super::{
    SimCluster,
    model::{CLIENT, Party, World, timing::ms},
};
use crate::Attempt;

/// Measured on an idle kind cluster.
const READ: Duration = ms(2);
const WRITE: Duration = ms(6);

/// Returns a made-up but stable member ID.
pub(super) fn id(member: usize) -> String {
    format!("{:016x}", 0x8e9e_05c5_2164_694d_u64.rotate_left(u32::try_from(member).unwrap_or(0) * 8))
}

/// Connects to a member. Returns `None` while the connection hangs.
fn reach(world: &World, member: usize) -> Option<Result<(), Failure>> {
    if !world.reaches(Party::Observer, Party::Node(member), CLIENT) || world.frozen(member, Process::Etcd) {
        return None;
    }
    let works = world.works(member, Process::Etcd);
    Some(works.then_some(()).ok_or_else(|| Failure::new(FailureClass::Refused, "connection refused")))
}

impl SimCluster {
    pub(super) async fn etcd_status(&self, member: &str, attempt: Attempt) -> Result<Observed, Failure> {
        let member = self.plane(member)?;
        let status = |world: &mut World| {
            let state = &world.raft.members[member];
            let applied = world.revision(member);
            let observed =
                Observed::Member { id: id(member), leader: state.leader.map(id), term: state.term, applied };
            Some(reach(world, member)?.map(|()| observed))
        };
        self.respond(READ, attempt.timeout, status).await
    }

    /// Sends a request that needs a quorum through one member; it is lost if that member exits meanwhile.
    pub(super) async fn ask_member<T>(
        &self,
        member: usize,
        latency: Duration,
        limit: Duration,
        mut respond: impl FnMut(&mut World) -> T,
    ) -> Result<T, Failure> {
        let mut sent = None;
        self.respond(latency, limit, |world| {
            if let Err(refused) = reach(world, member)? {
                return Some(Err(refused));
            }
            let pid = world.pid(member, Process::Etcd);
            let (asked, to) = *sent.get_or_insert((world.now, pid));
            if to != pid {
                return Some(Err(Failure::new(FailureClass::Reset, "connection reset by peer")));
            }
            Some(world.etcd_response(member, asked)?.map(|_| respond(world)))
        })
        .await
    }

    pub(super) async fn etcd_put(
        &self,
        observation: &Observation,
        member: &str,
        Attempt { number, timeout }: Attempt,
    ) -> Result<Observed, Failure> {
        let write = |world: &mut World| {
            let revision = Some(world.commit_number(&observation.stream(), number, number));
            Observed::Acknowledged { number, revision }
        };
        self.ask_member(self.plane(member)?, WRITE, timeout, write).await
    }

    /// Reads the revision of a node's Lease, choosing the member round-robin.
    pub(super) async fn node_lease(&self, node: &str, attempt: Attempt) -> Result<Observed, Failure> {
        let node = self.node(node)?;
        let member = self.turn(attempt.number);
        let renewed = |world: &mut World| Observed::Renewed { revision: world.nodes[node].lease_revision };
        self.ask_member(member, READ, attempt.timeout, renewed).await
    }
}
