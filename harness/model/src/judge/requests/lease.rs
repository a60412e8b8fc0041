//! `noWritesWithoutLease`: a replica that has lost its Lease writes no more.

use std::collections::BTreeMap;

use super::require_all;
use crate::{
    analysis::timeline::Timeline,
    cluster::observation::LEASES,
    judge::outcome::{Judged, fail, inconclusive, pass},
    record::request::{Exchange, Instance},
    time::{Offset, Span},
};

/// Only a holder can write a Lease, so an instance has lost it when another one's write was applied. A write counts if
/// it was sent after that one's answer, and before the instance asked for the Lease again with success.
pub(in crate::judge) fn no_writes_without_lease(timeline: &Timeline, lease: &str) -> Judged {
    let named = timeline.plan.lease_named(lease);
    let named = named.unwrap_or_else(|| match LEASES.contains(&lease) {
        true => format!("kube-system/{lease}"),
        false => lease.to_owned(),
    });
    let writes = timeline.requests.exchanges.iter().filter(|(_, one)| one.request.is_write());
    let holds = |one: &Exchange| {
        let request = &one.request;
        one.applied
            && request.resource == "leases"
            && named.split_once('/') == Some((&request.namespace, &request.name))
    };
    // By instance: from when until when it was without the Lease, and who had taken it.
    let mut without: BTreeMap<&Instance, Vec<(Offset, Offset, &Instance)>> = BTreeMap::new();
    let mut holder: Option<&Instance> = None;
    for (answered, one) in writes.clone().filter(|(_, one)| holds(one)) {
        let Some(old) = holder.replace(&one.by).filter(|old| **old != one.by) else { continue };
        without.entry(old).or_default().push((*answered, Offset(u64::MAX), &one.by));
        if let Some((_, until, _)) = without.get_mut(&one.by).and_then(|times| times.last_mut()) {
            *until = one.sent;
        }
    }
    // A candidate may go on writing Leases, and anybody may report Events.
    for (_, one) in writes.filter(|(_, one)| !["leases", "events"].contains(&one.request.resource.as_str())) {
        let mut times = without.get(&one.by).into_iter().flatten();
        if let Some((from, _, new)) = times.find(|(from, until, _)| (*from..*until).contains(&one.sent)) {
            let (old, new, later) = (one.by.title(), new.title(), Span(one.sent.since(*from)));
            return fail(format!(
                "{old} sent `{}` {later} after {new} had taken the Lease {named}",
                one.request
            ));
        }
    }
    require_all(timeline)?;
    if without.is_empty() {
        return inconclusive(format!("no client behind the proxy took the Lease {named} from another one"));
    }
    let old: Vec<String> = without.keys().map(|one| one.title()).collect();
    pass(format!("{} wrote nothing after losing the Lease {named}", old.join(" and ")))
}
