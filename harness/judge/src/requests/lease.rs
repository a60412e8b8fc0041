//! `noWritesWithoutLease`: a replica that has lost its lock writes no more.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    cluster::{client::Client, lock::Lock, observation::LEASES},
    record::request::{Exchange, Instance},
    time::{Offset, Span},
};

use super::require_all;
use crate::{
    analysis::timeline::Timeline,
    outcome::{Judged, fail, inconclusive, pass},
};

/// A new container may write for this long before it stands for election, for example to register its webhooks.
const START: Duration = Duration::from_secs(10);

/// A time in which a former holder was without the lock.
struct Deposition<'t> {
    /// Its last write of the lock, or its first attempt if the record has none.
    renewal: &'t Exchange,
    successor: &'t Instance,
    from: Offset,
    until: Offset,
}

fn is_applied_to(exchange: &Exchange, lock: &Lock) -> bool {
    exchange.applied && exchange.request.is_write() && lock.is_subject_of(&exchange.request)
}

/// A request of the instance that held the lock before anybody has written it in this experiment. A rule for the holder
/// shows which one that was.
fn of_first_holder<'t>(timeline: &'t Timeline, lock: &Lock) -> Option<&'t Exchange> {
    let requests = &timeline.requests;
    let is_for_holder = |step: u32| match timeline.plan.rule(step).map(|rule| &rule.of) {
        Some(Client::Pods(pods)) => pods.holder_of.as_deref().and_then(Lock::parse).as_ref() == Some(lock),
        _ => false,
    };
    let is_hit =
        |exchange: &Exchange| requests.hit.get(&exchange.id).is_some_and(|(_, step)| is_for_holder(*step));
    let exchanges = requests.exchanges.iter().map(|(_, exchange)| exchange);
    exchanges
        .filter(|exchange| is_hit(exchange) || is_applied_to(exchange, lock))
        .min_by_key(|exchange| exchange.sent)
        .filter(|exchange| is_hit(exchange))
}

/// Only a holder can write a lock, so an instance has lost it when another one's write was applied. That lasts from that
/// one's answer until the instance asks for the lock again with success.
fn depositions<'t>(timeline: &'t Timeline, lock: &Lock) -> Vec<Deposition<'t>> {
    let mut all: Vec<Deposition<'t>> = Vec::new();
    let mut last = of_first_holder(timeline, lock);
    for (answered, exchange) in &timeline.requests.exchanges {
        if !is_applied_to(exchange, lock) {
            continue;
        }
        let Some(renewal) = last.replace(exchange).filter(|renewal| renewal.by != exchange.by) else {
            continue;
        };
        if let Some(own) = all.iter_mut().rfind(|deposition| deposition.renewal.by == exchange.by) {
            own.until = exchange.sent;
        }
        all.push(Deposition { renewal, successor: &exchange.by, from: *answered, until: Offset(u64::MAX) });
    }
    all
}

/// True if the write comes from another container than the one that has held the lock, and that one has just started.
fn is_of_new_start(timeline: &Timeline, write: &Exchange, renewal: &Exchange) -> bool {
    let mut exchanges = timeline.requests.exchanges.iter().map(|(_, exchange)| exchange);
    let first = exchanges.find(|exchange| exchange.by == write.by && exchange.container == write.container);
    write.container != renewal.container && first.is_some_and(|first| write.sent.since(first.sent) <= START)
}

pub(crate) fn no_writes_without_lease(timeline: &Timeline, lease: &str) -> Judged {
    let named = timeline.plan.lease_named(lease).unwrap_or_else(|| {
        if LEASES.contains(&lease) { format!("kube-system/{lease}") } else { lease.to_owned() }
    });
    let lock = Lock::parse(&named).ok_or_else(|| format!("{named} names no lock"))?;
    let title = lock.title();
    let depositions = depositions(timeline, &lock);
    // The last such write shows for how long there were two leaders.
    for (_, write) in
        timeline.requests.exchanges.iter().rev().filter(|(_, exchange)| exchange.request.is_write())
    {
        // A candidate may go on asking for the lock, and anybody may report Events and its own state.
        if write.request.is_bookkeeping() || lock.is_subject_of(&write.request) || write.is_about_sender() {
            continue;
        }
        let violated = depositions.iter().find(|deposition| {
            deposition.renewal.by == write.by
                && (deposition.from..deposition.until).contains(&write.sent)
                && !is_of_new_start(timeline, write, deposition.renewal)
        });
        if let Some(deposition) = violated {
            return fail(format!(
                "{} sent `{}` {} after {} had taken {title}",
                write.by.title(),
                write.request,
                Span(write.sent.since(deposition.from)),
                deposition.successor.title()
            ));
        }
    }
    require_all(timeline)?;
    if depositions.is_empty() {
        return inconclusive(format!("no client behind the proxy took {title} from another one"));
    }
    let former: BTreeSet<String> =
        depositions.iter().map(|deposition| deposition.renewal.by.title()).collect();
    pass(format!("{} wrote nothing after losing {title}", Vec::from_iter(former).join(" and ")))
}
