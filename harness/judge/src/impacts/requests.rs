//! The rows of the table for request faults. Only the clients whose requests the rule has matched are affected.

#![deny(clippy::wildcard_enum_match_arm)]

use std::{collections::BTreeSet, time::Duration};

use recoup_model::{
    action::Process,
    cluster::request::{AnyOf, RequestMatch},
    faults::{NoAnswer, RequestFault, Step, WatchFault},
    record::request::Instance,
};

use super::{
    declaration::{Declaration, INFORMER_BACKOFF, POD_RECOVERY, RENEWAL, STARTUP},
    impact::{
        Component,
        ImpactType::{self, *},
        Nodes,
    },
};
use crate::analysis::timeline::Timeline;

/// A controller may wait even longer, but users would see that as a failure.
const LONGEST_REQUEUE: Duration = Duration::from_secs(180);

pub(super) fn declare<'t>(fault: &mut Declaration<'_, 't>, timeline: &'t Timeline, step: &'t Step) {
    let Step::Requests(rule) = step else { return };
    let Some(request_fault) = rule.harm() else { return };
    let is_sustained = fault.duration() >= RENEWAL;
    let affects_reads = rule.matching.allows("list") || rule.matching.allows("watch");
    // The back-off of a work queue doubles, so the last delay may be as long as the fault.
    // Only an informer, a kubelet's periodic sync or an unknown client may wait longer.
    let has_work_queue =
        matches!(rule.of.process(), Some(Process::KubeControllerManager | Process::KubeScheduler));
    let is_requeued = has_work_queue && !affects_reads && !may_match_lease(&rule.matching, rule.of.process());
    let hits = timeline.requests.hits.iter().filter(|(_, hit)| Some(hit.step) == fault.origin.step());
    let failures = hits.clone().count() as u32;
    let backoff =
        hits.clone().flat_map(|(_, hit)| &hit.request).map(|request| request.backoff_after(failures)).max();
    let retried = if is_requeued {
        (backoff.unwrap_or_default() * 2).clamp(STARTUP, LONGEST_REQUEUE)
    } else {
        INFORMER_BACKOFF
    }
    .max(fault.duration());
    // The client first has to notice a dead connection, a silent watch or a hanging request.
    let noticed = if rule.duration.is_none() { INFORMER_BACKOFF * 2 } else { retried };
    // The client's impacts, its recovery time, and whether the matched writes may fail for a renew deadline.
    let (types, recovery, blocks_writes): (&[ImpactType], Duration, bool) = match request_fault {
        RequestFault::Status(..) if affects_reads => (&[Delay, StaleCache], retried, is_sustained),
        RequestFault::Status(..) => (&[Delay], retried, is_sustained),
        RequestFault::NoAnswer(NoAnswer::Lost) => (&[Delay, RepeatedWrite], retried, is_sustained),
        RequestFault::NoAnswer(NoAnswer::Never) | RequestFault::DeadConnections => {
            (&[Delay, StaleCache, RepeatedWrite], noticed, true)
        }
        RequestFault::Delay(delay) if delay.0 * 2 < RENEWAL => (&[Delay, StaleCache], STARTUP, false),
        RequestFault::Delay(delay) => (&[Delay, StaleCache, RepeatedWrite], STARTUP + delay.0, true),
        RequestFault::Watches(WatchFault::Late(delay)) => (&[Delay, StaleCache], delay.0, false),
        RequestFault::Watches(WatchFault::Silent) => (&[Delay, StaleCache], noticed, false),
        RequestFault::Watches(WatchFault::Cut | WatchFault::Expired) | RequestFault::OldView => {
            (&[Delay, StaleCache], INFORMER_BACKOFF, false)
        }
        // The record does not say when the client runs again.
        RequestFault::Kill => (&[Delay, RepeatedWrite], POD_RECOVERY, false),
    };
    let is_killed = request_fault == RequestFault::Kill;
    let loses_lease = blocks_writes && may_match_lease(&rule.matching, rule.of.process());
    let clients: BTreeSet<&Instance> = hits.map(|(_, hit)| &hit.by).collect();
    for client in clients {
        let mut fault = fault.on(Nodes::only(&client.node));
        let Some(process) = rule.of.process() else {
            fault.everywhere(Component::Pod(&client.name), &[NotReady], recovery);
            // The conditions of an Application decide whether its pods may restart.
            if is_killed || loses_lease || timeline.plan.app.is_some() {
                fault.everywhere(Component::Pod(&client.name), &[Restart], recovery);
            }
            continue;
        };
        fault.here(Component::Process(process), types, recovery);
        // The component asks the API server to authorize requests for its metrics.
        if blocks_writes && rule.matching.resource.is_none() {
            fault.here(Component::Process(process), &[Errors], recovery);
        }
        if is_killed {
            fault.process_restarts(process, STARTUP);
        } else if loses_lease && process == Process::Kubelet {
            fault.node_misses_heartbeats(recovery);
        } else if loses_lease && process != Process::KubeProxy {
            fault.process_restarts(process, recovery);
        }
    }
}

/// Whether a rule may match the renewals of a client's Lease. The Lease of a pod may have any name.
fn may_match_lease(matching: &RequestMatch, client: Option<Process>) -> bool {
    let allows = |field: &Option<AnyOf>, value: &str| {
        field.iter().all(|any| any.words().iter().any(|word| word == value))
    };
    let is_own = match client {
        None => true,
        Some(Process::Kubelet) => allows(&matching.namespace, "kube-node-lease"),
        Some(leader) => {
            allows(&matching.namespace, "kube-system") && allows(&matching.name, leader.program())
        }
    };
    is_own
        && ["get", "update", "patch"].iter().any(|verb| matching.allows(verb))
        && ["leases", "leases.coordination.k8s.io"].iter().any(|name| allows(&matching.resource, name))
        && allows(&matching.subresource, "")
}
