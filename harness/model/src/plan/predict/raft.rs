//! Predictions for etcd's leader elections and for the recovery of members.

use std::time::Duration;

use super::{
    allowance::{ACT, ETCD_START, HAND_OVER, HASHES, VOTES},
    context::{Disruption, FaultImpact, NoPrediction, PredictionContext, within_fault},
    restart,
    sum::Sum,
};
use crate::{
    action::Process,
    cluster::configuration::{Configuration, names},
    faults::Target,
    suite::When,
};

/// The first Kubernetes minor version in which etcd compares its data with its peers at startup. See
/// `InitialCorruptCheck` in `getEtcdCommand`:
/// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kubeadm/app/phases/etcd/local.go>.
const CORRUPT_CHECK: u32 = 24;

/// The time from the loss of the leader until a new leader is elected.
///
/// Followers wait for a random time between one and two election timeouts after the last heartbeat. A split
/// vote needs another round. See `resetRandomizedElectionTimeout` in
/// <https://github.com/etcd-io/raft/blob/v3.6.0/raft.go>.
pub(super) fn election(config: &Configuration, impact: &FaultImpact<'_>) -> Sum {
    let election = config.setting(names::ETCD_ELECTION);
    let beat = config.setting(names::ETCD_HEARTBEAT);
    let sum = Sum::new()
        .low(election.value.0, TIMEOUT, &election.source)
        .low_less(beat.most().0, "the last heartbeat was up to one interval earlier", &beat.source)
        .low_less(
            beat.most().0,
            "raft counts time in heartbeat ticks, and the first tick may be partial",
            &beat.source,
        );
    match impact.disruption {
        Disruption::Term => vote(sum, config).without_lower_bound().allow(&HAND_OVER),
        _ => vote(sum, config),
    }
}

const TIMEOUT: &str = "election timeout, a random value between one and two timeouts";

fn vote(sum: Sum, config: &Configuration) -> Sum {
    let election = config.setting(names::ETCD_ELECTION);
    sum.high(election.most().0 * 2, TIMEOUT, &election.source)
        .high(election.most().0 * 2, "another round after a split vote", &election.source)
        .allow(&VOTES)
}

/// The time until a target member works again.
pub(super) fn member_back(
    context: &PredictionContext<'_>,
    impact: &FaultImpact<'_>,
) -> Result<Sum, NoPrediction> {
    if impact.times > 1 {
        return Err(NoPrediction::Formula);
    }
    let back = restart::static_pod(context, impact, &HAND_OVER, &ETCD_START);
    let back = if impact.count > 1 { hashes(back, context.config) } else { back };
    Ok(vote(back, context.config))
}

/// Adds the delay for members that start together. Each member requests its peers' hashes before it serves
/// requests, so the members wait for each other.
fn hashes(sum: Sum, config: &Configuration) -> Sum {
    let election = config.setting(names::ETCD_ELECTION);
    if config.minor < CORRUPT_CHECK {
        return sum;
    }
    let what = "members that start together wait for each other's hashes: two election timeouts";
    sum.allow(&HASHES).high(election.most().0 * 2, what, &election.source)
}

/// True if the remaining members are not a majority.
pub(super) fn loses_quorum(context: &PredictionContext<'_>, impact: &FaultImpact<'_>) -> bool {
    (context.config.control_planes - impact.count.min(context.config.control_planes)) * 2
        <= context.config.control_planes
}

/// The prediction for etcd.
pub(super) fn sum(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let impact = context.only(Process::Etcd).ok_or(NoPrediction::Formula)?;
    let leads = *impact.on == Target::RaftLeader && impact.times == 1;
    match &context.milestone.when {
        When::NewLeader if leads && !context.counts_from_undo() => {
            let sum = election(context.config, &impact);
            within_fault(sum, impact.duration())
        }
        When::NoLeader
            if matches!(impact.disruption, Disruption::Held(_) | Disruption::Removed(_))
                && loses_quorum(context, &impact)
                && !context.counts_from_undo() =>
        {
            Ok(no_leader(context, &impact))
        }
        When::CaughtUp => member_back(context, &impact),
        When::Stable(pattern) | When::Succeeds(pattern) => match pattern.0.as_str() {
            "etcd/put/@target" | "etcd/status/@target" | "etcd/put/*" | "etcd/status/*" => {
                member_back(context, &impact)
            }
            "etcd/put/@others" if leads && !context.counts_from_undo() => {
                Ok(election(context.config, &impact))
            }
            _ => Err(NoPrediction::Formula),
        },
        _ => Err(NoPrediction::Formula),
    }
}

/// The time until a leader without quorum steps down. Once per election timeout, the leader checks whether a
/// majority has responded since its last check. See `tickHeartbeat` in
/// <https://github.com/etcd-io/raft/blob/v3.6.0/raft.go>.
fn no_leader(context: &PredictionContext<'_>, impact: &FaultImpact<'_>) -> Sum {
    let election = context.config.setting(names::ETCD_ELECTION);
    let beat = context.config.setting(names::ETCD_HEARTBEAT);
    let acts = ACT.value * impact.count.saturating_sub(1);
    Sum::new()
        .low(election.value.0, "no majority responds to the leader for an election timeout", &election.source)
        .low_less(beat.most().0, "the last response was up to one heartbeat earlier", &beat.source)
        .high(
            election.most().0 * 2,
            "the leader checks its quorum only once per election timeout",
            &election.source,
        )
        .high(acts, "the members are stopped one after the other", ACT.source)
}

/// How long writes through the target members' API servers have been failing when the time in `sum` has passed.
pub(super) fn outage(sum: &Sum, context: &PredictionContext<'_>, impact: &FaultImpact<'_>) -> Duration {
    let before = if context.counts_from_undo() {
        impact.duration().unwrap_or_default() + ACT.value
    } else {
        Duration::ZERO
    };
    before + sum.upper_bound()
}
