//! Evidence that the target node had the role that the step selects, such as raft leader, just before the
//! injection.
//!
//! The role may move between the selection of the target and the injection, so that the fault affects the
//! wrong node. The probes poll every 100 and 200 ms, so there are normally recent responses. If an earlier
//! step prevented them, the selection itself used older responses, and no evidence is required.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::observation::holder_node,
    faults::Target,
    time::{Offset, Span},
};

use super::node_fault::{Evidence, NodeFault, node_faults};
use crate::{
    analysis::{
        states::{MemberStatus, lease_holders, leases, member_node, member_nodes, member_statuses, members},
        timeline::Timeline,
    },
    error::MissingData,
};

/// The maximum age of a response. The probes' periods are far shorter, which leaves room for a few lost
/// attempts.
const RECENT: Duration = Duration::from_secs(2);

pub(crate) fn roles(timeline: &Timeline) -> Vec<Evidence> {
    let first = timeline.faults().next().map(|(n, ..)| n);
    let mut all = Vec::new();
    for node_fault in node_faults(timeline) {
        // All targets of a step were chosen at once, before the first injection.
        let of_step = node_faults(timeline).filter(|other| other.number == node_fault.number);
        let injected = of_step.map(|other| other.began).min().unwrap_or(node_fault.began);
        let (role, found) = match node_fault.step.on() {
            Some(Target::RaftLeader) => {
                ("was the raft leader".to_owned(), check_raft(timeline, &node_fault, injected, true))
            }
            Some(Target::RaftFollower) => {
                ("was a raft follower".to_owned(), check_raft(timeline, &node_fault, injected, false))
            }
            Some(Target::LeaseHolder(lease)) => {
                (format!("held the Lease {lease}"), check_holder(timeline, lease, &node_fault, injected))
            }
            _ => continue,
        };
        let (held, seen) = match found {
            Ok(Some(shown)) => shown,
            Ok(None) => continue,
            Err(_) if first != Some(node_fault.number) => continue,
            Err(missing) => (false, missing.describe()),
        };
        let check = format!("{} {role} when the fault was injected", node_fault.node);
        all.push(Evidence { step: node_fault.number, check, held, seen });
    }
    all
}

/// Whether the node had the role, and what recoup observed. `None` if the probe is disabled, and an error if
/// there was no recent response.
type Role = Result<Option<(bool, String)>, MissingData>;

/// The last recent status of each etcd member before `at`. Omits members that did not respond.
fn votes<'t, 's>(statuses: &'s [MemberStatus<'t>], at: Offset) -> BTreeMap<usize, &'s MemberStatus<'t>> {
    let recent = statuses.iter().filter(|status| status.done <= at && at.since(status.sent) <= RECENT);
    let mut last: BTreeMap<usize, &MemberStatus<'_>> = recent.map(|status| (status.member, status)).collect();
    last.retain(|_, status| status.response.is_some());
    last
}

/// The leader that a majority of the responding members follows, and the number of these followers.
fn leader<'t>(votes: &BTreeMap<usize, &MemberStatus<'t>>) -> Option<(&'t str, usize)> {
    let named = || votes.values().filter_map(|status| status.response.and_then(|(leader, _)| leader));
    let mut found = named().map(|leader| (leader, named().filter(|other| *other == leader).count()));
    found.find(|(_, count)| count * 2 > votes.len())
}

fn check_raft(timeline: &Timeline, node_fault: &NodeFault<'_>, injected: Offset, leads: bool) -> Role {
    let (count, statuses) = member_statuses(timeline);
    if count == 0 {
        return Ok(None);
    }
    let node = node_fault.node.as_str();
    let nodes = member_nodes(timeline);
    let own = members(timeline).position(|(name, _)| name == node);
    let own = own.filter(|_| nodes.values().any(|name| *name == node));
    let own = own.ok_or_else(|| MissingData::NoMemberId { node: node.to_owned() })?;
    let votes_then = votes(&statuses, injected);
    let (led_by, followers) = leader(&votes_then).ok_or(MissingData::NoRecentLeader {
        responses: votes_then.len(),
        members: count,
        within: Span(RECENT),
    })?;
    let leader_node = member_node(&nodes, led_by);
    let mut seen = format!("{followers} of {count} etcd members reported {leader_node} as the leader");
    if let Some((before, _)) =
        leader(&votes(&statuses, node_fault.chosen)).filter(|(before, _)| *before != led_by)
    {
        let before = member_node(&nodes, before);
        seen += &format!("; leadership moved from {before} between target selection and injection");
    }
    if leads {
        return Ok(Some((leader_node == node, seen)));
    }
    let status = votes_then.get(&own);
    let status =
        status.ok_or_else(|| MissingData::NoRecentStatus { node: node.to_owned(), within: Span(RECENT) })?;
    let follows = status.response.and_then(|(leader, _)| leader);
    Ok(Some((leader_node != node && follows == Some(led_by), seen)))
}

fn check_holder(timeline: &Timeline, lease: &str, node_fault: &NodeFault<'_>, injected: Offset) -> Role {
    let Some((_, series)) = leases(timeline).find(|(name, _)| *name == lease) else { return Ok(None) };
    let holder_at =
        |at: Offset| lease_holders(series).rfind(|(sent, done, _)| *done <= at && at.since(*sent) <= RECENT);
    let (sent, _, holder) =
        holder_at(injected).ok_or(MissingData::NoRecentLeaseRead { within: Span(RECENT) })?;
    let mut seen = format!("{holder} held the Lease {} before the injection", Span(injected.since(sent)));
    if let Some((.., before)) = holder_at(node_fault.chosen).filter(|(.., before)| *before != holder) {
        seen += &format!("; the Lease moved from {before} between target selection and injection");
    }
    Ok(Some((holder_node(holder) == node_fault.node, seen)))
}
