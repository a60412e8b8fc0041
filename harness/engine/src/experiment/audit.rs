//! Records what the instances of lease-holding components have written, from the API servers' audit logs.

use std::{collections::BTreeMap, time::Duration};

use recoup_clusters::Cluster;
use recoup_model::{
    action::Capability,
    cluster::{
        configuration::Configuration,
        observation::{Failure, FailureClass},
    },
    record::event::{ComponentWrite, Event, Phase},
    time::Span,
};
use tokio::time::timeout;

use crate::record::recorder::Recorder;

/// client-go waits for a retry period times 1 to 2.2 between two attempts.
const RETRY_JITTER: f64 = 2.2;
/// A command on each node reads the logs of a few minutes.
const LIMIT: Duration = Duration::from_secs(60);

/// Records the writes since the last baseline began, or why they cannot be read. Many clusters have no such logs.
pub async fn record(cluster: &dyn Cluster, configuration: &Configuration, recorder: &Recorder) {
    if !cluster.capabilities().contains(&Capability::AuditLog) {
        return;
    }
    let now = recorder.clock().now();
    let records = recorder.experiment();
    let baseline =
        records.iter().rfind(|record| matches!(record.event, Event::PhaseStarted { phase: Phase::Baseline }));
    let from = baseline.or(records.first()).map(|record| record.at).unwrap_or_default();
    let answer = timeout(LIMIT, cluster.component_writes(now.since(from))).await.unwrap_or_else(|_| {
        let message = format!("the API servers' logs were not read within {}", Span(LIMIT));
        Err(Failure::new(FailureClass::Observer, message))
    });
    let failure = answer.as_ref().err().cloned();
    let writes = answer.unwrap_or_default().into_iter().map(|write| ComponentWrite {
        lease: write.lease,
        node: write.node,
        at: now.minus(write.ago),
        verb: write.verb,
        object: write.object,
    });
    let mut acts: Vec<ComponentWrite> = writes.collect();
    acts.sort_by_key(|write| write.at);
    recorder.record(Event::Acted { acts, grace: grace(configuration), failure });
}

/// How long the holder of each Lease may keep acting without renewing it.
///
/// A holder notices a failed renewal at its renew deadline, counted from its last renewal. A frozen holder may count
/// from when it resumes, and may be in the middle of an attempt then.
pub fn grace(configuration: &Configuration) -> BTreeMap<String, Span> {
    let each = configuration.elections.iter().map(|(lease, election)| {
        let retry = election.retry_period.value.0.mul_f64(RETRY_JITTER);
        (lease.clone(), Span(election.renew_deadline.value.0 + retry))
    });
    each.collect()
}
