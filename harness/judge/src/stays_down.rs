//! Detects a function that stays down while the work that it depends on gets done. The host then has enough CPU time
//! for the function too, so the failure is a wrong result instead of a late one.

use std::time::Duration;

use recoup_model::{
    cluster::{
        function::ClusterFunction,
        observation::{FailureCause, FailureClass, Observation},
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
/// For how long a function must be down while the control plane works. A new controller-manager needs 55 s to notice
/// a lost node, and the routes follow a few seconds later.
const DOWN_FOR: Duration = Duration::from_secs(75);
/// The slowest stream completes three attempts in that time.
const MIN_FAILURES: usize = 3;

/// Whether `series` stayed down for the last [`DOWN_FOR`] before `to`, although the API and the controllers have worked
/// since the time `since`. Either every attempt failed, or a server kept rejecting its share of them.
pub(crate) fn function(series: &Series, since: Offset, to: Offset) -> bool {
    let from: Offset = to.minus(DOWN_FOR);
    let measured: Vec<&Attempt> = during(&series.attempts, from, to)
        .filter(|attempt| attempt.done <= to && attempt.outcome != AttemptStatus::Lost)
        .collect();
    let all_failed: bool =
        measured.len() >= MIN_FAILURES && measured.iter().all(|attempt| attempt.response().is_none());
    // An overloaded server may reject a few requests, for example if it cannot look up a token's pod.
    let has_rejections = |third: u32| {
        let period = from.plus(DOWN_FOR / 3 * third)..from.plus(DOWN_FOR / 3 * (third + 1));
        let rejected = measured.iter().filter(|attempt| {
            attempt.outcome == AttemptStatus::Bad(FailureClass::Rejected) && period.contains(&attempt.sent)
        });
        rejected.count() >= MIN_FAILURES
    };
    since <= from && (all_failed || (0..3).all(has_rejections))
}

/// Whether `series` shows that etcd was still not running at `to`, long after its node's kubelet had resumed its work.
/// etcd opens its ports before it loads its data, and so needs far less CPU time than the kubelet. Attempts and
/// heartbeats before `from` are ignored.
pub(crate) fn etcd(timeline: &Timeline, series: &Series, from: Offset, to: Offset) -> bool {
    let (kubelet_works, is_closed): (Offset, fn(&Attempt) -> bool) = match &series.stream.observation {
        Observation::EtcdPut { member } => {
            let Some(heartbeat) = first_heartbeat(timeline, member, from, to) else { return false };
            (heartbeat, |attempt| attempt.outcome == AttemptStatus::Bad(FailureClass::Refused))
        }
        // The node's sender pod reports this cause, and only a working kubelet starts that pod.
        Observation::Function { function: ClusterFunction::Rejoin, .. } => {
            (from, |attempt| attempt.cause == Some(FailureCause::EtcdNotRunning))
        }
        _ => return false,
    };
    let mut closed: Option<(Offset, Offset)> = None;
    for attempt in during(&series.attempts, kubelet_works, to) {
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
