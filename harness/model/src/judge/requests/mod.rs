//! Assertions on the requests of the clients behind the proxy.

mod lease;
mod retries;
mod watches;

pub(super) use lease::no_writes_without_lease;
pub(super) use retries::no_retry_storm;
pub(super) use watches::{awaits_watches, watches_return};

use crate::{
    analysis::timeline::Timeline,
    faults::Effect,
    result::{Kind, Reason},
};

/// A relay that has ended lets its clients pass the proxy unseen. One on a node that is switched off ends with them.
pub(super) fn lost_relays(timeline: &Timeline) -> impl Iterator<Item = Reason> {
    let is_switched_off = |node: &&String| {
        let mut stops = timeline.faults().filter(|(_, step, _)| step.has(|one| *one == Effect::NodeStops));
        stops.any(|(.., trace)| trace.is_some_and(|trace| trace.targets.contains(node)))
    };
    timeline.requests.lost_relays.iter().filter(move |node| !is_switched_off(node)).map(|node| {
        Kind::Unrecorded.of("").spoiled(format!("the relay on {node} ended, so its clients passed the proxy"))
    })
}

/// An error if requests are missing from the record, so that nothing follows from their absence.
fn require_all(timeline: &Timeline) -> Result<(), String> {
    let requests = &timeline.requests;
    if requests.has_overflowed {
        return Err("the clients sent more requests than a record takes".to_owned());
    }
    let lost = requests.lost_relays.first();
    lost.map_or(Ok(()), |node| Err(format!("requests from {node} were not seen after its relay had ended")))
}
