//! Assertions on the API requests of the clients that connect through recoup's proxy.

mod lease;
mod resumes;
mod retries;
mod transient;
mod watches;

pub(crate) use lease::{LateWrite, former_schedulers, no_writes_without_lease};
pub(crate) use resumes::{awaits_resumption, awaits_resumption_since, resumes};
pub(crate) use retries::no_retry_storm;
pub(crate) use transient::{at_most, no_panic};
pub(crate) use watches::{awaits_watches, watches_reopened, watches_return};

use recoup_model::{
    faults::Effect,
    result::{Reason, ReasonKind},
    time::{Offset, Span},
};

use crate::{
    analysis::{
        states::{leases, renewals},
        timeline::{Timeline, responses},
    },
    error::MissingData,
};

/// A leader's default renew deadline plus one retry period. See `LeaderElectionConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.
const GRACE: Span = Span::seconds(12);

/// Reports proxied leaders that used up half of their renew deadline by the end of the baseline. They had to
/// reconnect through the proxy, so the fault would not be the cause if they lost their Leases.
pub(crate) fn late_leaders(timeline: &Timeline) -> impl Iterator<Item = Reason> {
    let proxied = timeline.plan.proxied().into_iter().filter_map(|client| Some(client.process()?.program()));
    let proxied: Vec<&str> = proxied.collect();
    leases(timeline).filter(move |(name, _)| proxied.contains(name)).filter_map(|(name, series)| {
        let before = responses(series).filter(|(_, done, _)| *done < timeline.baseline_end());
        let late = renewals(before).last()?.age();
        (late * 2 >= timeline.grace.get(name).unwrap_or(&GRACE).0).then(|| {
            let text = format!("{name} had not renewed its Lease through the proxy for {}", Span(late));
            ReasonKind::Unsteady.of(&series.stream.name).spoiled(text)
        })
    })
}

/// Reports relays that exited, because their clients then bypass the proxy. Ignores relays on a powered-off
/// node, whose clients are down too.
pub(crate) fn lost_relays(timeline: &Timeline) -> impl Iterator<Item = Reason> {
    let is_switched_off = |node: &&String| {
        let mut stops = timeline.faults().filter(|(_, step, _)| step.has(|one| *one == Effect::NodeStops));
        stops.any(|(.., trace)| trace.is_some_and(|trace| trace.targets.contains(node)))
    };
    timeline.requests.lost_relays.iter().filter(move |node| !is_switched_off(node)).map(|node| {
        ReasonKind::Unrecorded.of("").spoiled(format!(
            "recoup's relay on {node} exited, so the clients on that node bypassed the proxy"
        ))
    })
}

/// When the last request that a rule delayed completed. `None` while a request is still being delayed.
pub(crate) fn last_release(timeline: &Timeline) -> Option<Offset> {
    let requests = &timeline.requests;
    let is_delaying = |step: &u32| timeline.plan.rule(*step).is_some_and(|rule| rule.delay.is_some());
    let delayed = requests.hit.values().filter(|(_, step)| is_delaying(step)).count();
    let is_delayed = |id: &u64| requests.hit.get(id).is_some_and(|(_, step)| is_delaying(step));
    let over = requests.exchanges.iter().filter(|(_, exchange)| is_delayed(&exchange.id)).map(|(at, _)| *at);
    (over.clone().count() >= delayed).then(|| over.max().unwrap_or_default())
}

/// Returns an error if the record may lack requests. The absence of a request then proves nothing.
fn require_all(timeline: &Timeline) -> Result<(), MissingData> {
    let requests = &timeline.requests;
    if requests.has_overflowed {
        return Err(MissingData::TooManyRequests);
    }
    let lost = requests.lost_relays.first();
    lost.map_or(Ok(()), |node| Err(MissingData::RelayExited { node: node.clone() }))
}
