//! `noWritesWithoutLease`: a replica stops writing when it loses its leader election lock.
//!
//! client-go does not enforce this. See the package comment of
//! <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/leaderelection.go>.

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    cluster::{client::Client, lock::Lock, observation::LEASES},
    record::request::{Exchange, Instance},
    state::RuleName,
    time::{Offset, Span},
};

use super::require_all;
use crate::{
    analysis::timeline::Timeline,
    error::MissingData,
    outcome::{Judged, fail, inconclusive, pass},
};

/// A new container may write for this long before it joins the leader election, for example to register its
/// webhooks.
const START: Duration = Duration::from_secs(10);

const SCHEDULER: &str = "kube-scheduler";

/// A write of a former leader.
#[derive(Clone)]
pub(crate) struct LateWrite<'t> {
    pub exchange: &'t Exchange,
    pub description: String,
    is_releasing: bool,
}

/// A period in which a former leader did not hold the lock.
struct LeadershipLoss<'t> {
    /// The former leader's last write to the lock, or its first attempt if the record has no such write.
    renewal: &'t Exchange,
    successor: &'t Instance,
    from: Offset,
    until: Offset,
}

fn is_applied_to(exchange: &Exchange, lock: &Lock) -> bool {
    exchange.applied && exchange.request.is_write() && lock.is_subject_of(&exchange.request)
}

/// A request of the instance that held the lock before the first recorded write to the lock. A rule with
/// `holderOf` identifies that instance.
fn of_first_holder<'t>(timeline: &'t Timeline, lock: &Lock) -> Option<&'t Exchange> {
    let requests = &timeline.requests;
    let is_for_holder = |step: u32| match timeline.plan.rule(step).map(|rule| &rule.of) {
        Some(Client::Pods(pods)) => pods.holder_of.as_deref().and_then(Lock::parse).as_ref() == Some(lock),
        _ => false,
    };
    let is_matched =
        |exchange: &Exchange| requests.hit.get(&exchange.id).is_some_and(|(_, step)| is_for_holder(*step));
    let exchanges = requests.exchanges.iter().map(|(_, exchange)| exchange);
    exchanges
        .filter(|exchange| is_matched(exchange) || is_applied_to(exchange, lock))
        .min_by_key(|exchange| exchange.sent)
        .filter(|exchange| is_matched(exchange))
}

/// Finds the periods in which former leaders did not hold the lock.
///
/// Only the leader writes the lock, so an instance has lost it once another instance's write is applied. The
/// period extends from the response to that write until the former leader acquires the lock again.
fn leadership_losses<'t>(timeline: &'t Timeline, lock: &Lock) -> Vec<LeadershipLoss<'t>> {
    let mut all: Vec<LeadershipLoss<'t>> = Vec::new();
    let mut last = of_first_holder(timeline, lock);
    for (answered, exchange) in &timeline.requests.exchanges {
        if !is_applied_to(exchange, lock) {
            continue;
        }
        let Some(renewal) = last.replace(exchange).filter(|renewal| renewal.by != exchange.by) else {
            continue;
        };
        if let Some(own) = all.iter_mut().rfind(|loss| loss.renewal.by == exchange.by) {
            own.until = exchange.sent;
        }
        all.push(LeadershipLoss {
            renewal,
            successor: &exchange.by,
            from: *answered,
            until: Offset(u64::MAX),
        });
    }
    all
}

/// Whether the write comes from a newly started container, rather than from the container that held the lock.
fn is_of_new_start(timeline: &Timeline, write: &Exchange, renewal: &Exchange) -> bool {
    let mut exchanges = timeline.requests.exchanges.iter().map(|(_, exchange)| exchange);
    let first = exchanges.find(|exchange| exchange.by == write.by && exchange.container == write.container);
    write.container != renewal.container && first.is_some_and(|first| write.sent.since(first.sent) <= START)
}

/// Whether a scheduler wrote while it still tried to release its Lease after failed renewals. That attempt times out
/// after half of the renew deadline. See `NewFromKubeconfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/leaderelection/resourcelock/interface.go>.
fn is_releasing(timeline: &Timeline, lock: &Lock, write: &Exchange, renewal: &Exchange) -> bool {
    let is_failed_renewal = |exchange: &Exchange| {
        exchange.by == write.by
            && !exchange.applied
            && exchange.request.is_write()
            && lock.is_subject_of(&exchange.request)
            && (renewal.sent..write.sent).contains(&exchange.sent)
    };
    let grace = timeline.grace.get(SCHEDULER).copied().unwrap_or_default();
    Some(lock) == scheduler_lock().as_ref()
        && write.sent.since(renewal.sent) <= grace.0.mul_f64(1.5)
        && timeline.requests.exchanges.iter().any(|(_, exchange)| is_failed_renewal(exchange))
}

fn scheduler_lock() -> Option<Lock> {
    Lock::parse(&format!("kube-system/{SCHEDULER}"))
}

fn late_writes<'t>(timeline: &'t Timeline, lock: &Lock, losses: &[LeadershipLoss<'t>]) -> Vec<LateWrite<'t>> {
    let writes = timeline
        .requests
        .exchanges
        .iter()
        .map(|(_, exchange)| exchange)
        .filter(|exchange| exchange.request.is_write());
    let late = writes.filter_map(|write| {
        // A candidate may keep trying to acquire the lock, and any replica may report Events and its own
        // state.
        if write.request.is_bookkeeping() || lock.is_subject_of(&write.request) || write.is_about_sender() {
            return None;
        }
        let loss = losses.iter().find(|loss| {
            loss.renewal.by == write.by
                && (loss.from..loss.until).contains(&write.sent)
                && !is_of_new_start(timeline, write, loss.renewal)
        })?;
        let description = format!(
            "{} sent `{}` {} after {} had acquired {}",
            write.by.title(),
            write.request,
            Span(write.sent.since(loss.from)),
            loss.successor.title(),
            lock.title()
        );
        Some(LateWrite {
            exchange: write,
            description,
            is_releasing: is_releasing(timeline, lock, write, loss.renewal),
        })
    });
    late.collect()
}

/// The node of each proxied scheduler that lost its Lease, with its last write while it tried to release the Lease.
pub(crate) fn former_schedulers(timeline: &Timeline) -> Vec<(&str, Option<LateWrite<'_>>)> {
    let Some(lock) = scheduler_lock() else { return Vec::new() };
    let each = leadership_losses(timeline, &lock).into_iter().map(|loss| {
        let node = loss.renewal.by.node.as_str();
        (node, late_writes(timeline, &lock, &[loss]).into_iter().rfind(|write| write.is_releasing))
    });
    each.collect()
}

pub(crate) fn no_writes_without_lease(timeline: &Timeline, lease: &str) -> Judged {
    let named = timeline.plan.lease_named(lease).unwrap_or_else(|| {
        if LEASES.contains(&lease) { format!("kube-system/{lease}") } else { lease.to_owned() }
    });
    let lock = Lock::parse(&named).ok_or_else(|| MissingData::InvalidLock { name: named.clone() })?;
    let title = lock.title();
    let leadership_losses = leadership_losses(timeline, &lock);
    let (releasing, others): (Vec<LateWrite<'_>>, Vec<LateWrite<'_>>) =
        late_writes(timeline, &lock, &leadership_losses).into_iter().partition(|write| write.is_releasing);
    // Report the last violating write, because it shows how long there were two leaders.
    if let Some(write) = others.last() {
        return fail(&write.description);
    }
    require_all(timeline)?;
    if leadership_losses.is_empty() {
        return inconclusive(format!(
            "no proxied client took over {title} from another client, so there is no former leader to check"
        ));
    }
    if let Some(write) = releasing.last() {
        return pass(format!("{}, which the rule {} judges", write.description, RuleName::LeaseRelease));
    }
    let former: BTreeSet<String> = leadership_losses.iter().map(|loss| loss.renewal.by.title()).collect();
    pass(format!("{} wrote nothing after losing {title}", Vec::from_iter(former).join(" and ")))
}
