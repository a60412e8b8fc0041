//! Detects that a node is back, but does not start its etcd member. CPU contention cannot explain that, because etcd
//! opens its ports before it loads its data, and so needs far less CPU time than the kubelet.

use std::time::Duration;

use recoup_model::{
    cluster::{
        function::{ClusterFunction, ETCD_NOT_RUNNING},
        observation::{FailureClass, Observation},
    },
    time::Offset,
};

use crate::analysis::{
    attempt::{Attempt, AttemptStatus, during},
    timeline::{Series, Timeline},
};

/// For how long etcd's port must stay closed while the kubelet works. On a saturated host with two CPUs, a static
/// pod opens the port about 15 s *before* the first heartbeat.
const CLOSED_FOR: Duration = Duration::from_secs(60);
/// The port must still be closed this shortly before observation ends.
const RECENT: Duration = Duration::from_secs(15);

/// Whether `series` shows that etcd was still not running at `to`, long after its node had sent a heartbeat.
/// Heartbeats before `from` are ignored.
pub(crate) fn stays_down(timeline: &Timeline, series: &Series, from: Offset, to: Offset) -> bool {
    let (node, is_closed): (&str, fn(&Attempt) -> bool) = match &series.stream.observation {
        Observation::EtcdPut { member } => {
            (member, |attempt| attempt.outcome == AttemptStatus::Bad(FailureClass::Refused))
        }
        Observation::Function { function: ClusterFunction::Rejoin, node: Some(node) } => {
            (node, |attempt| attempt.error.as_ref().is_some_and(|error| error.contains(ETCD_NOT_RUNNING)))
        }
        _ => return false,
    };
    let Some(heartbeat) = first_heartbeat(timeline, node, from, to) else { return false };
    let mut closed: Option<(Offset, Offset)> = None;
    for attempt in during(&series.attempts, heartbeat, to) {
        if is_closed(attempt) {
            closed = Some((closed.map_or(attempt.sent, |(first, _)| first), attempt.sent));
        } else if !matches!(attempt.outcome, AttemptStatus::Lost | AttemptStatus::Bad(FailureClass::Timeout))
        {
            closed = None;
        }
    }
    closed.is_some_and(|(first, last)| last.since(first) >= CLOSED_FOR && to.since(last) <= RECENT)
}

fn first_heartbeat(timeline: &Timeline, node: &str, from: Offset, to: Offset) -> Option<Offset> {
    let heartbeats: Observation =
        Observation::Function { function: ClusterFunction::Heartbeats, node: Some(node.to_owned()) };
    let series: &Series = timeline.series.iter().find(|series| series.stream.observation == heartbeats)?;
    during(&series.attempts, from, to)
        .find(|attempt| attempt.response().is_some())
        .map(|attempt| attempt.done)
}
