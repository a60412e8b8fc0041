//! Finds plans whose result depends on etcd's quorum.

use super::Plan;
use crate::{
    action::{Process, StaticPod},
    cluster::{
        membership::{Membership, findings},
        ports::{ETCD_CLIENT_PORT, ETCD_PEER_PORT},
        topology::Node,
    },
    faults::{Declared, Effect, Target},
    suite::When,
};

/// Whether the plan can run with this member list: either the list matches the nodes, or the plan does not
/// depend on quorum.
pub fn fits(membership: &Membership, plan: &Plan, nodes: &[Node]) -> bool {
    findings(membership, nodes).is_empty() || !depends_on_majority(plan, nodes)
}

/// Whether the plan disrupts or reconfigures etcd members, or measures their elections or replication.
pub fn depends_on_majority(plan: &Plan, nodes: &[Node]) -> bool {
    let waits = |when: &When| matches!(when, When::NewLeader | When::NoLeader | When::CaughtUp);
    plan.flags.contains_key(&StaticPod::Etcd)
        || (0..plan.steps.len()).any(|index| targets_members(plan, index, nodes))
        || plan.milestones.iter().any(|milestone| waits(&milestone.when))
}

/// Whether the step at `index` disrupts etcd members.
fn targets_members(plan: &Plan, index: usize, nodes: &[Node]) -> bool {
    let etcds = |ports: &[u16]| {
        ports.is_empty() || ports.contains(&ETCD_CLIENT_PORT) || ports.contains(&ETCD_PEER_PORT)
    };
    plan.steps[index].has(|effect| match effect {
        Effect::EtcdFull | Effect::Declared(Declared::MembersReplaced) => true,
        Effect::NodeHangs | Effect::NodeStops | Effect::Partitioned => on_control_plane(plan, index, nodes),
        Effect::Unreachable { ports, .. } | Effect::Impaired { ports, .. } => {
            etcds(ports) && on_control_plane(plan, index, nodes)
        }
        Effect::Ends { process, .. }
        | Effect::StaysDown { process, .. }
        | Effect::Hangs { process }
        | Effect::Disconnected { process }
        | Effect::Short { process }
        | Effect::Maintained { process } => *process == Process::Etcd,
        Effect::ContainerEnds
        | Effect::PodUnready
        | Effect::PodsEnd
        | Effect::Untrusted
        | Effect::RequestLoad
        | Effect::Operation
        | Effect::Objects
        | Effect::Cordoned
        | Effect::Drained
        | Effect::PodsHang
        | Effect::MemoryCapped
        | Effect::Requests { .. }
        | Effect::Declared(_) => false,
    })
}

fn on_control_plane(plan: &Plan, index: usize, nodes: &[Node]) -> bool {
    match plan.steps[index].on() {
        None => false,
        // An earlier step, counted from 1.
        Some(Target::SameAs(step)) => {
            let earlier = (*step as usize).checked_sub(1).filter(|earlier| *earlier < index);
            earlier.is_some_and(|earlier| on_control_plane(plan, earlier, nodes))
        }
        Some(target) => target.has_control_plane(nodes),
    }
}
