//! The error for a condition that cannot be judged from the record.

use std::error::Error;

use recoup_model::{action::Process, cluster::observation::Failure, time::Span};

/// The record lacks the data to judge a condition.
///
/// This makes a milestone or an assertion Inconclusive, and an invariant Skipped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MissingData {
    // Faults and steps.
    #[error("no fault was injected")]
    NoFault,
    #[error("step {step} injected no fault")]
    NoInjection { step: u32 },
    #[error("the end of the fault is not recorded")]
    NoFaultEnd,
    #[error("no step evicted or deleted a pod")]
    NoPodRemoval,
    #[error("the record does not show which processes the faults targeted")]
    NoTargetProcess,
    #[error("no step of this experiment terminated a process")]
    NoTerminatedProcess,
    #[error("step {step}: recoup did not list the processes on {node} after the fault")]
    ProcessesNotListed { step: u32, node: String },
    #[error("no step partitions two zones")]
    NoZonePartition,
    #[error("the experiment has no `services` step")]
    NoServicesStep,
    #[error("no request load is recorded")]
    NoLoad,
    #[error("the sustained load is unknown, because another fault may have caused failures")]
    LoadNotIsolated,
    #[error("the record has no result of a `slowRequests` step")]
    NoSlowRequests,
    #[error("the exercise never started")]
    NoExercise,
    #[error("the exercise stopped before the action in `inAction` completed")]
    ActionNotRun,
    #[error("recoup did not list the objects both before and after the steps")]
    ObjectsNotListed,

    // Streams and metrics.
    #[error("no stream matches {pattern:?} on this cluster")]
    NoMatchingStream { pattern: String },
    #[error("no stream was observed")]
    NoStream,
    #[error("{stream}: only {attempts} attempts {when}, which is too few for a verdict")]
    TooFewAttempts { stream: String, attempts: usize, when: &'static str },
    #[error("nothing was observed {window} the fault")]
    EmptyWindow { window: &'static str },
    #[error("the assertion has no limit: set `p50`, `p90` or `p99`")]
    NoPercentile,
    #[error("no connection between untargeted nodes was observed")]
    NoMeshConnection,
    #[error("no new Service was measured")]
    NoServiceMeasured,
    #[error("no new Service was measured from {node}")]
    NodeNotMeasured { node: String },
    #[error("{process} has no metric {metric:?}")]
    UnknownMetric { process: Process, metric: String },
    #[error("no {process} runs on the selected nodes")]
    NoInstance { process: Process },

    // Echo pods.
    #[error("recoup saw no echo pod before the fault")]
    NoPodsBefore,
    #[error("no echo pod ran on a target node")]
    NoPodsOnTarget,
    #[error("during the fault, recoup could not list the echo pods and received too few responses from them")]
    NoPodsDuring,

    // etcd.
    #[error("no probe observed the etcd members")]
    NoEtcdProbe,
    #[error("no probe observed an etcd member on the target nodes")]
    NoTargetMember,
    #[error("no raft leader was seen before the fault")]
    NoLeaderBefore,
    #[error(
        "only {responses} status responses of etcd members named a leader after the fault, which is too \
         few for a verdict"
    )]
    TooFewStatuses { responses: usize },
    #[error("etcd on {node} never reported its member ID")]
    NoMemberId { node: String },
    #[error(
        "{responses} of {members} etcd members responded in the {within} before the injection, and no \
         leader had a majority of them"
    )]
    NoRecentLeader { responses: usize, members: usize, within: Span },
    #[error("etcd on {node} did not respond in the {within} before the injection")]
    NoRecentStatus { node: String, within: Span },
    #[error("the etcd member on {node} returned no hash")]
    NoHash { node: String, source: Failure },
    #[error("etcd has only one member")]
    SingleMember,
    #[error("the etcd members had compacted to different revisions, so their hashes are not comparable")]
    IncomparableHashes,

    // Leases and audit logs.
    #[error("no holder of the Lease {lease} was seen before the fault")]
    NoHolderBefore { lease: String },
    #[error("recoup did not read the Lease in the {within} before the injection")]
    NoRecentLeaseRead { within: Span },
    #[error("recoup read the Lease only {reads} times after the fault, which is too few for a verdict")]
    TooFewLeaseReads { reads: usize },
    #[error("recoup never read the holder of the Lease {lease}")]
    LeaseNeverRead { lease: String },
    #[error("{name} is not the name of a leader election lock")]
    InvalidLock { name: String },
    #[error("the API servers have no audit log that recoup can read")]
    NoAuditLog,
    #[error("recoup could not read the audit logs")]
    AuditLogsUnreadable { source: Failure },
    #[error("{partial_result}, but not all audit logs could be read")]
    AuditLogsIncomplete { partial_result: String, source: Failure },
    #[error("the audit logs contain no write by an instance of {lease}")]
    NoAuditedWrite { lease: String },
    #[error(
        "observation ended {missing} too early to see whether the resumed leader stops writing after its \
         renew deadline"
    )]
    ObservationTooShort { missing: Span },

    // Writes, reads and watches.
    #[error("no write was acknowledged")]
    NoAcknowledgedWrite,
    #[error("recoup did not read the writes back")]
    NoReadBack,
    #[error("recoup did not read the writes back through {endpoint}")]
    EndpointNotRead { endpoint: String },
    #[error("recoup could not read the writes back through {endpoint}")]
    ReadBackFailed { endpoint: String, source: Failure },
    #[error(
        "{overwritten} of {all} acknowledged writes, {during} of them {when}, cannot be checked because \
         later writes overwrote them: increase the period of the write probes, or shorten the observation"
    )]
    WritesOverwritten { overwritten: usize, all: usize, during: usize, when: &'static str },
    #[error("no read followed an acknowledged write")]
    NoReadAfterWrite,
    #[error("recoup opened no watch")]
    NoWatcher,
    #[error("a step declares lost writes, so etcd may reuse their revisions")]
    RevisionsReused,
    /// `ending` says when and why the watch was closed. It is empty for an open watch.
    #[error("the watcher never received a list{ending}")]
    NoInitialList { ending: String },
    #[error("no write was acknowledged within the revisions that the watcher received{ending}")]
    NoWatchedWrite { ending: String },

    // Clients of recoup's proxy.
    #[error("no request passed through recoup's proxy")]
    NoProxiedRequest,
    #[error("the clients sent more requests than recoup can record")]
    TooManyRequests,
    #[error("recoup's relay on {node} exited, so later requests from that node were not recorded")]
    RelayExited { node: String },
    #[error("recoup did not read the log of any proxied pod")]
    NoLogs,
    #[error("the log of {pod} could not be read: {recorded_error}")]
    LogUnreadable { pod: String, recorded_error: String },
}

impl MissingData {
    /// The message followed by its causes, for the text of a result.
    pub(crate) fn describe(&self) -> String {
        let mut text = self.to_string();
        let mut source = self.source();
        while let Some(cause) = source {
            text += &format!(": {cause}");
            source = cause.source();
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use recoup_model::cluster::observation::FailureClass;

    #[test]
    fn a_description_has_its_cause_exactly_once() {
        let source = Failure::new(FailureClass::Timeout, "deadline exceeded");
        let expected = format!("the etcd member on cp1 returned no hash: {source}");
        assert_eq!(MissingData::NoHash { node: "cp1".to_owned(), source }.describe(), expected);
    }
}
