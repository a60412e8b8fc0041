//! Predictions for API servers and their load balancer.

use super::{
    allowance::{
        API_START, DRAIN, ETCD_KEEPALIVE, HAND_OVER, LB_RETRIES, LIVENESS, PING, RESUME, STATIC_POD_GRACE,
        reconnect_to_etcd,
    },
    context::{Disruption, FaultImpact, NoPrediction, PredictionContext},
    raft, restart,
    sum::Sum,
};
use crate::{action::Process, cluster::configuration::Balancer, faults::Target, suite::When};

/// Endpoint and connection of the API streams that the milestone waits for.
fn streams(when: &When) -> Option<(&str, &str)> {
    let (When::Stable(pattern) | When::Succeeds(pattern)) = when else { return None };
    match pattern.0.split('/').collect::<Vec<_>>()[..] {
        ["api", _, endpoint, conn] => Some((endpoint, conn)),
        _ => None,
    }
}

/// Predicts milestones that wait for `api/*` streams.
pub(super) fn sum(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let (endpoint, conn) = streams(&context.milestone.when).ok_or(NoPrediction::Formula)?;
    let server = context.only(Process::KubeApiserver).filter(|impact| impact.times == 1 && impact.count == 1);
    let member = context.only(Process::Etcd).filter(|impact| impact.times == 1);
    let balancer = context.config.balancer.as_ref();
    match (endpoint, balancer, server, member) {
        ("lb", Some(balancer), Some(impact), _) if conn == "new" => removed_from_balancer(
            context,
            balancer,
            &impact,
            !matches!(impact.disruption, Disruption::Stop(_)),
        ),
        ("lb", Some(balancer), Some(impact), _) => keep_alive(context, balancer, &impact),
        // Without a load balancer, the target is the only API server.
        ("lb" | "@target", None, Some(impact), _) | ("@target", Some(_), Some(impact), _) => {
            Ok(restart::static_pod(context, &impact, &DRAIN, &API_START))
        }
        // Without its etcd member, an API server responds to health checks too late or with an error.
        ("lb", Some(balancer), None, Some(impact))
            if conn == "new" && !raft::loses_quorum(context, &impact) =>
        {
            removed_from_balancer(context, balancer, &impact, false)
        }
        ("@others", _, None, Some(impact))
            if *impact.on == Target::RaftLeader
                && !raft::loses_quorum(context, &impact)
                && !context.counts_from_undo() =>
        {
            Ok(raft::election(context.config, &impact))
        }
        ("@target" | "*", _, None, Some(impact)) => member_back(context, &impact),
        ("lb", Some(balancer), None, Some(impact)) if conn != "new" => {
            keep_alive_without_etcd(context, balancer, &impact)
        }
        ("lb", None, None, Some(impact)) => member_back(context, &impact),
        _ => Err(NoPrediction::Formula),
    }
}

const NO_SERVER: &str = "the load balancer times out connecting to the failed API server";

/// The time until the load balancer stops sending new connections to a failed API server.
///
/// Each health check starts one interval after the previous check finished. There is no lower bound, because
/// only some connections go to the failed server.
fn removed_from_balancer(
    context: &PredictionContext<'_>,
    balancer: &Balancer,
    impact: &FaultImpact<'_>,
    refused: bool,
) -> Result<Sum, NoPrediction> {
    if context.counts_from_undo() {
        return Err(NoPrediction::Formula);
    }
    let fall = balancer.fall.value;
    let sum = match impact.disruption {
        Disruption::Term if refused => Sum::new().allow(&DRAIN),
        Disruption::Term => Sum::new().allow(&HAND_OVER),
        _ => Sum::new(),
    };
    let interval = &balancer.interval;
    let checks = format!("{fall} health checks by the load balancer (count: {})", balancer.fall.source);
    let sum = sum.high(interval.most().0 * fall, &checks, &interval.source);
    let timeout = &balancer.timeout;
    Ok(match refused {
        true => sum,
        false => {
            sum.high(timeout.most().0 * fall, &format!("timeout of these {fall} checks"), &timeout.source)
        }
    })
}

/// The time until a keep-alive connection through the load balancer has a working server again.
fn keep_alive(
    context: &PredictionContext<'_>,
    balancer: &Balancer,
    impact: &FaultImpact<'_>,
) -> Result<Sum, NoPrediction> {
    match impact.disruption {
        // The load balancer keeps connections to a frozen server open. They recover when the server resumes
        // or when the client reconnects.
        Disruption::Stop(duration) if duration < PING.value => {
            Ok(context.undone(duration).without_lower_bound().allow(&RESUME))
        }
        Disruption::Stop(_) if context.counts_from_undo() => Ok(Sum::new().allow(&RESUME)),
        Disruption::Stop(_) => Ok(Sum::new()
            .allow(&PING)
            .high_setting(&balancer.connect, "a new connection may be routed to the frozen API server")),
        _ => {
            let sum = removed_from_balancer(context, balancer, impact, true)?;
            Ok(if balancer.program == "haproxy" {
                sum.allow(&LB_RETRIES)
            } else {
                sum.high_setting(&balancer.connect, NO_SERVER)
            })
        }
    }
}

/// The time until a keep-alive connection through the load balancer works again after its API server has lost
/// its etcd member.
///
/// The API server still responds to HTTP/2 pings, so the connection stays open unless the load balancer
/// closes it. Requests succeed again when the server reconnects to etcd, or when the kubelet restarts it
/// because its liveness probe fails.
fn keep_alive_without_etcd(
    context: &PredictionContext<'_>,
    balancer: &Balancer,
    impact: &FaultImpact<'_>,
) -> Result<Sum, NoPrediction> {
    // There is no lower bound, because the connection may go to another API server.
    let back = member_back(context, impact)?.without_lower_bound();
    if context.counts_from_undo() || raft::loses_quorum(context, impact) {
        return Ok(back);
    }
    let ended =
        Sum::new().allow(&LIVENESS).allow(&STATIC_POD_GRACE).high_setting(&balancer.connect, NO_SERVER);
    Ok(if ended.upper_bound() < back.upper_bound() { ended } else { back })
}

/// The time until the disrupted etcd members have recovered and their API servers have reconnected.
fn member_back(context: &PredictionContext<'_>, impact: &FaultImpact<'_>) -> Result<Sum, NoPrediction> {
    let back = raft::member_back(context, impact)?;
    match impact.disruption {
        // The connection survives a short freeze.
        Disruption::Stop(duration) if duration < ETCD_KEEPALIVE => Ok(back),
        _ => {
            let reconnect = reconnect_to_etcd(raft::outage(&back, context, impact));
            Ok(back.allow(&reconnect))
        }
    }
}

/// The time until writes through every API server work again after a loss of quorum.
pub(super) fn writes_back(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let impact =
        context.only(Process::Etcd).filter(|impact| impact.times == 1 && raft::loses_quorum(context, impact));
    member_back(context, &impact.ok_or(NoPrediction::Formula)?)
}
