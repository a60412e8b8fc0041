//! States that the cluster reports: raft leaders, lease holders, nodes and pods over time.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::observation::{ContainerState, NodeState, Observation, Observed, PodState},
    faults::Effect,
    time::Offset,
};

use super::timeline::{BoundedTime, MilestoneOutcome, Series, Timeline, responses};
use crate::error::MissingData;

/// When a request was sent, when its response arrived, and the content of the response.
pub(crate) type TimedResponse<T> = (Offset, Offset, T);

/// The streams that read the Leases of the control plane, with the Lease names.
pub(crate) fn leases(timeline: &Timeline) -> impl Iterator<Item = (&str, &Series)> {
    timeline.series.iter().filter_map(|series| match &series.stream.observation {
        Observation::Lease { name } => Some((name.as_str(), series)),
        _ => None,
    })
}

/// The streams that the suite declares to read Leases, with the stream names.
pub(crate) fn declared_leases(timeline: &Timeline) -> impl Iterator<Item = (&str, &Series)> {
    let named = timeline.series.iter().map(|series| (series.stream.name.as_str(), series));
    named.filter(|(name, _)| timeline.plan.lease_named(name).is_some())
}

/// The holders of the Lease, according to its stream.
pub(crate) fn lease_holders(series: &Series) -> impl DoubleEndedIterator<Item = TimedResponse<&str>> {
    responses(series).filter_map(|(sent, done, response)| match response {
        Observed::Lease { holder, .. } => Some((sent, done, holder.as_str())),
        _ => None,
    })
}

/// A period in which the holder and the `renewTime` of a Lease did not change.
pub(crate) struct Renewal<'t> {
    pub(crate) holder: &'t str,
    renewed: &'t str,
    /// When the first response with these values arrived.
    pub(crate) first: Offset,
    /// When the last request that returned these values was sent.
    pub(crate) last: Offset,
}

impl Renewal<'_> {
    /// A lower bound of the time until the next renewal.
    pub(crate) fn age(&self) -> Duration {
        self.last.since(self.first)
    }
}

/// Groups the responses of a Lease stream by renewal.
pub(crate) fn renewals<'t>(responses: impl Iterator<Item = TimedResponse<&'t Observed>>) -> Vec<Renewal<'t>> {
    let mut all: Vec<Renewal<'t>> = Vec::new();
    for (sent, done, response) in responses {
        let Observed::Lease { holder, renewed } = response else { continue };
        match all.last_mut().filter(|now| now.holder == holder && now.renewed == renewed) {
            Some(now) => now.last = now.last.max(sent),
            None => all.push(Renewal { holder, renewed, first: done, last: sent }),
        }
    }
    all
}

/// The last holder of a Lease before the fault, and all responses since the fault.
pub(crate) fn holders<'t>(
    timeline: &'t Timeline,
    lease: &str,
    fault: BoundedTime,
) -> Result<(&'t str, Vec<TimedResponse<&'t str>>), MissingData> {
    let mut read = leases(timeline).chain(declared_leases(timeline));
    let series = read.find(|(name, _)| *name == lease).map(|(_, series)| series);
    let all: Vec<TimedResponse<&str>> = series.into_iter().flat_map(lease_holders).collect();
    let before = all.iter().rfind(|(_, done, holder)| *done <= fault.low && !holder.is_empty());
    let (.., before) = *before.ok_or_else(|| MissingData::NoHolderBefore { lease: lease.to_owned() })?;
    Ok((before, all.into_iter().filter(|(_, done, _)| *done > fault.low).collect()))
}

pub(crate) fn new_holder(
    timeline: &Timeline,
    lease: &str,
    fault: BoundedTime,
) -> Result<MilestoneOutcome, MissingData> {
    let (before, since) = holders(timeline, lease, fault)?;
    Ok(first(&since, fault.low, |holder| !holder.is_empty() && *holder != before))
}

/// The streams that read the status of the etcd members, with the members' nodes.
pub(crate) fn members(timeline: &Timeline) -> impl Iterator<Item = (&str, &Series)> {
    timeline.series.iter().filter_map(|series| match &series.stream.observation {
        Observation::EtcdStatus { member } => Some((member.as_str(), series)),
        _ => None,
    })
}

/// The members' nodes by raft id.
pub(crate) fn member_nodes(timeline: &Timeline) -> BTreeMap<&str, &str> {
    let mut nodes = BTreeMap::new();
    for (node, series) in members(timeline) {
        nodes.extend(responses(series).filter_map(|(.., response)| match response {
            Observed::Member { id, .. } => Some((id.as_str(), node)),
            _ => None,
        }));
    }
    nodes
}

/// The node of a member, or the raft ID itself if no member reported that ID.
pub(crate) fn member_node<'t>(nodes: &BTreeMap<&'t str, &'t str>, id: &'t str) -> &'t str {
    nodes.get(id).copied().unwrap_or(id)
}

pub(crate) struct MemberStatus<'t> {
    pub(crate) member: usize,
    pub(crate) sent: Offset,
    pub(crate) done: Offset,
    /// The leader that the member follows, if any, and the raft term. `None` if the member did not respond.
    pub(crate) response: Option<(Option<&'t str>, u64)>,
}

/// The status of all members in the order of arrival, and the number of members.
pub(crate) fn member_statuses(timeline: &Timeline) -> (usize, Vec<MemberStatus<'_>>) {
    let mut all = Vec::new();
    let mut count = 0;
    for (member, (_, series)) in members(timeline).enumerate() {
        count += 1;
        all.extend(series.attempts.iter().filter(|a| a.good() || a.bad()).map(|a| MemberStatus {
            member,
            sent: a.sent,
            done: a.done,
            response: match a.response() {
                Some(Observed::Member { leader, term, .. }) => Some((leader.as_deref(), *term)),
                _ => None,
            },
        }));
    }
    all.sort_by_key(|status| status.done);
    (count, all)
}

/// The last leader before the fault that a majority of the members followed.
pub(crate) fn leader_before<'t>(
    count: usize,
    statuses: &[MemberStatus<'t>],
    fault: BoundedTime,
) -> Result<&'t str, MissingData> {
    let mut last = vec![None; count];
    for status in statuses.iter().filter(|status| status.done <= fault.low) {
        if let Some((leader, _)) = status.response {
            last[status.member] = leader;
        }
    }
    let followers = |leader: &str| last.iter().flatten().filter(|other| **other == leader).count();
    let leader = last.iter().flatten().find(|leader| followers(leader) * 2 > count);
    leader.copied().ok_or(MissingData::NoLeaderBefore)
}

/// When etcd elected a leader in a later term. The previous leader may win again if it returns within an
/// election timeout. See <https://etcd.io/docs/v3.5/op-guide/failures/#leader-failure>.
pub(crate) fn new_leader(timeline: &Timeline, fault: BoundedTime) -> Result<MilestoneOutcome, MissingData> {
    let (count, statuses) = member_statuses(timeline);
    leader_before(count, &statuses, fault)?;
    let before = statuses.iter().filter(|status| status.done <= fault.low);
    let before = before.filter_map(|status| status.response.map(|(_, term)| term)).max().unwrap_or_default();
    let mut follows: Vec<Option<(&str, u64)>> = vec![None; count];
    // Until when each member is known not to have followed a new leader.
    let mut not_yet = vec![fault.low; count];
    for status in statuses.iter().filter(|status| status.done > fault.low) {
        follows[status.member] = status.response.and_then(|(leader, term)| Some((leader?, term)));
        let leader = follows[status.member].filter(|(_, term)| *term > before);
        if leader.is_some() && follows.iter().filter(|other| **other == leader).count() * 2 > count {
            // The election is complete when the last member of a majority follows the leader. The lower bound
            // is the earliest time at which a majority could have done so.
            not_yet.sort();
            let low = not_yet.get(count / 2).copied().unwrap_or(fault.low);
            return Ok(MilestoneOutcome::At(BoundedTime { low: low.min(status.done), at: status.done }));
        }
        if leader.is_none() && status.response.is_some() {
            not_yet[status.member] = status.sent.max(fault.low);
        }
    }
    Ok(MilestoneOutcome::Never)
}

pub(crate) fn no_leader(timeline: &Timeline, fault: BoundedTime) -> Result<MilestoneOutcome, MissingData> {
    let (count, statuses) = member_statuses(timeline);
    if count == 0 {
        return Err(MissingData::NoEtcdProbe);
    }
    let mut knows: Vec<Option<bool>> = vec![None; count];
    let mut low = fault.low;
    let mut period = Duration::ZERO;
    let mut last = vec![fault.low; count];
    for status in &statuses {
        knows[status.member] = status.response.map(|(leader, _)| leader.is_some());
        if status.done <= fault.low {
            continue;
        }
        period = period.max(status.done.since(last[status.member]));
        last[status.member] = status.sent;
        if knows.contains(&Some(false)) && !knows.contains(&Some(true)) {
            return Ok(MilestoneOutcome::At(BoundedTime { low, at: status.done }));
        }
        if knows[status.member] == Some(true) {
            low = low.max(status.sent);
        }
    }
    Ok(MilestoneOutcome::NotSeen(period))
}

/// When the failed etcd members on the target nodes had recovered and reached the applied index of the other
/// members.
pub(crate) fn caught_up(
    timeline: &Timeline,
    fault: BoundedTime,
    targets: &[String],
) -> Result<MilestoneOutcome, MissingData> {
    let applied = |response: &Observed| match response {
        Observed::Member { applied, .. } => Some(*applied),
        _ => None,
    };
    let targeted: Vec<_> = members(timeline).filter(|(node, _)| targets.iter().any(|t| t == node)).collect();
    if targeted.is_empty() {
        return Err(MissingData::NoTargetMember);
    }
    let mut latest: Option<BoundedTime> = None;
    for (node, series) in targeted {
        let Some(lost) = series.attempts.iter().find(|a| a.bad() && a.done >= fault.low) else { continue };
        let others = || {
            members(timeline).filter(|(other, _)| *other != node).flat_map(|(_, series)| responses(series))
        };
        let mut low = lost.sent.max(fault.low);
        let mut found = None;
        for attempt in series.attempts.iter().filter(|attempt| attempt.sent > lost.sent) {
            if let Some(response) = attempt.response() {
                let seen = others().filter(|(_, done, _)| *done <= attempt.sent);
                if applied(response) >= seen.filter_map(|(.., response)| applied(response)).max() {
                    found = Some(BoundedTime { low, at: attempt.done });
                    break;
                }
            }
            if attempt.response().is_some() || attempt.bad() {
                low = attempt.sent;
            }
        }
        let Some(found) = found else { return Ok(MilestoneOutcome::Never) };
        latest = latest.filter(|earlier| earlier.at > found.at).or(Some(found));
    }
    let unseen = MilestoneOutcome::NotSeen(Duration::from_millis(100));
    Ok(latest.map_or(unseen, MilestoneOutcome::At))
}

/// All lists that the stream of `observation` returned.
fn lists<'t, T>(
    timeline: &'t Timeline,
    observation: &Observation,
    list: fn(&Observed) -> Option<&Vec<T>>,
) -> Vec<TimedResponse<&'t [T]>> {
    let series = timeline.series.iter().find(|series| series.stream.observation == *observation);
    let responses = series.into_iter().flat_map(responses);
    responses.filter_map(|(sent, done, response)| Some((sent, done, list(response)?.as_slice()))).collect()
}

pub(crate) fn node_lists(timeline: &Timeline) -> Vec<TimedResponse<&[NodeState]>> {
    lists(timeline, &Observation::Nodes, |response| match response {
        Observed::Nodes(nodes) => Some(nodes),
        _ => None,
    })
}

pub(crate) fn pod_lists(timeline: &Timeline) -> Vec<TimedResponse<&[PodState]>> {
    lists(timeline, &Observation::Pods, |response| match response {
        Observed::Pods(pods) => Some(pods),
        _ => None,
    })
}

pub(crate) fn container_lists(timeline: &Timeline) -> Vec<TimedResponse<&[ContainerState]>> {
    lists(timeline, &Observation::ControlPlane, |response| match response {
        Observed::Containers(containers) => Some(containers),
        _ => None,
    })
}

/// The time of the first response since `after` that meets the condition. The previous response is the lower
/// bound.
fn first<T>(responses: &[TimedResponse<T>], after: Offset, holds: impl Fn(&T) -> bool) -> MilestoneOutcome {
    let mut low = after;
    for (sent, done, response) in responses.iter().filter(|(_, done, _)| *done > after) {
        if holds(response) {
            return MilestoneOutcome::At(BoundedTime { low: low.min(*done), at: *done });
        }
        low = low.max(*sent);
    }
    MilestoneOutcome::Never
}

/// The first moment at which the condition holds for a target node.
pub(crate) fn nodes(
    timeline: &Timeline,
    fault: BoundedTime,
    targets: &[String],
    holds: impl Fn(&NodeState) -> bool,
) -> MilestoneOutcome {
    first(&node_lists(timeline), fault.low, |nodes| {
        nodes.iter().any(|node| targets.contains(&node.name) && holds(node))
    })
}

pub(crate) fn ready_again(timeline: &Timeline, fault: BoundedTime, targets: &[String]) -> MilestoneOutcome {
    let lists = node_lists(timeline);
    let MilestoneOutcome::At(lost) = nodes(timeline, fault, targets, |node| node.ready != "True") else {
        let gaps =
            lists.windows(2).filter(|pair| pair[1].1 > fault.low).map(|pair| pair[1].1.since(pair[0].0));
        return MilestoneOutcome::NotSeen(gaps.max().unwrap_or_default());
    };
    first(&lists, lost.at, |nodes| {
        nodes.iter().all(|node| !targets.contains(&node.name) || node.ready == "True")
    })
}

/// The echo pods in the last list before the fault.
pub(crate) fn pods_before(timeline: &Timeline, fault: BoundedTime) -> Result<&[PodState], MissingData> {
    let lists = pod_lists(timeline);
    let last = lists.iter().rfind(|(_, done, _)| *done <= fault.low).map(|(.., pods)| *pods);
    last.ok_or(MissingData::NoPodsBefore)
}

pub(crate) fn evicted(
    timeline: &Timeline,
    fault: BoundedTime,
    targets: &[String],
) -> Result<MilestoneOutcome, MissingData> {
    let there = pods_before(timeline, fault)?.iter();
    let there = there.filter(|pod| pod.node.as_ref().is_some_and(|node| targets.contains(node)));
    let there: Vec<&str> = there.map(|pod| pod.name.as_str()).collect();
    if there.is_empty() {
        return Err(MissingData::NoPodsOnTarget);
    }
    Ok(first(&pod_lists(timeline), fault.low, |pods| {
        there.iter().any(|name| pods.iter().find(|pod| pod.name == *name).is_none_or(|pod| pod.deleting))
    }))
}

/// When the pods that step `from` or a later step removed had been replaced.
pub(crate) fn replaced(
    timeline: &Timeline,
    fault: BoundedTime,
    from: u32,
) -> Result<MilestoneOutcome, MissingData> {
    // A step that kills pods records their replacement itself, because they may not be echo pods.
    let killed =
        timeline.faults().find(|(n, step, _)| *n >= from && step.has(|effect| *effect == Effect::PodsEnd));
    if let Some((.., trace)) = killed {
        let replaced = trace.and_then(|trace| trace.replaced);
        return Ok(replaced.map_or(MilestoneOutcome::Never, MilestoneOutcome::At));
    }
    let before = pods_before(timeline, fault)?;
    let serves = |pod: &&PodState| pod.serves();
    let expected = before.iter().filter(serves).count();
    Ok(first(&pod_lists(timeline), fault.low, |pods| {
        let is_new = |pod: &PodState| before.iter().all(|old| old.name != pod.name);
        pods.iter().filter(serves).count() >= expected && pods.iter().filter(serves).any(is_new)
    }))
}
