//! Reads the API servers' audit logs, and records the writes of each instance of a leader-elected component.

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

/// client-go waits 1 to 2.2 retry periods between attempts to acquire a Lease. See `JitterFactor` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
const RETRY_JITTER: f64 = 2.2;
/// The timeout for reading the audit logs. A command on each node reads a few minutes of entries.
const LIMIT: Duration = Duration::from_secs(60);

/// Records the writes since the last baseline began, or the error if they cannot be read. Does nothing on a
/// cluster without audit logs.
pub async fn record(cluster: &dyn Cluster, configuration: &Configuration, recorder: &Recorder) {
    if !cluster.capabilities().contains(&Capability::AuditLog) {
        return;
    }
    let now = recorder.clock().now();
    let records = recorder.experiment();
    let baseline =
        records.iter().rfind(|record| matches!(record.event, Event::PhaseStarted { phase: Phase::Baseline }));
    let from = baseline.or(records.first()).map(|record| record.at).unwrap_or_default();
    let response = timeout(LIMIT, cluster.component_writes(now.since(from))).await.unwrap_or_else(|_| {
        let message = format!("reading the API servers' audit logs timed out after {}", Span(LIMIT));
        Err(Failure::new(FailureClass::Observer, message))
    });
    let failure = response.as_ref().err().cloned();
    let writes = response.unwrap_or_default().into_iter().map(|write| ComponentWrite {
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
/// A holder notices a failed renewal at its renew deadline, counted from its last renewal. A frozen holder
/// may count from when it resumes, and may be in the middle of an attempt then. See `renew` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
pub fn grace(configuration: &Configuration) -> BTreeMap<String, Span> {
    let each = configuration.elections.iter().map(|(lease, election)| {
        let retry = election.retry_period.value.0.mul_f64(RETRY_JITTER);
        (lease.clone(), Span(election.renew_deadline.value.0 + retry))
    });
    each.collect()
}
