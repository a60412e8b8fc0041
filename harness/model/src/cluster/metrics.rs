//! The components' metrics that recoup reads.
//!
//! The series are those of etcd 3.4 to 3.6 and Kubernetes 1.20 to 1.36. A renamed series is listed with both names, and the
//! newer one has precedence.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{action::StaticPod, humanize};

/// The key of the process's start time, in microseconds since 1970. It shows restarts, after which counters begin at zero.
pub const STARTED: &str = "started";

/// How a series is evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricType {
    /// A gauge. recoup compares its maximum.
    Gauge,
    /// A counter of events that do not happen in a healthy cluster. recoup compares their number.
    Events,
    /// A counter of routine events. recoup compares their rate.
    Rate,
    /// A histogram of durations. recoup compares its mean and 99th percentile.
    Histogram,
}

/// A metric's unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Unit {
    /// A count.
    Count,
    /// A rate per second.
    PerSecond,
    /// Seconds.
    Seconds,
    /// Bytes.
    Bytes,
}

impl Unit {
    /// Formats a value for display, for example `4.21 ms`, `18 MiB`, `1.5/s`, `3`.
    pub fn write(self, value: f64) -> String {
        match self {
            Unit::Count => format!("{value:.0}"),
            Unit::PerSecond => format!("{value:.1}/s"),
            Unit::Bytes => humanize::bytes(value.max(0.0) as u64),
            Unit::Seconds => humanize::seconds(value),
        }
    }
}

/// A Prometheus series.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The name of the metric family, without a histogram's `_bucket`, `_sum` and `_count`.
    pub family: &'static str,
    /// Label filters. Each label must have one of the listed values. `5*` matches any value that starts with
    /// `5`.
    pub only: &'static [(&'static str, &'static [&'static str])],
}

/// A metric.
#[derive(Clone, Copy, Debug)]
pub struct Metric {
    /// The component that exports the metric.
    pub component: StaticPod,
    /// The metric's name in suites, records and reports.
    pub name: &'static str,
    /// A short description of what the metric measures.
    pub description: &'static str,
    /// How recoup evaluates the metric.
    pub kind: MetricType,
    /// The unit of the values.
    pub unit: Unit,
    /// The smallest increase that recoup reports, in `unit`. For counters, it is a number of events.
    pub floor: f64,
    /// Alternative sets of series. recoup uses the first set for which the component exports any series, and
    /// sums the series in that set.
    pub sources: &'static [&'static [Source]],
}

const fn all(family: &'static str) -> Source {
    Source { family, only: &[] }
}

const fn some(family: &'static str, only: &'static [(&'static str, &'static [&'static str])]) -> Source {
    Source { family, only }
}

const READS: &[&str] = &["GET", "LIST"];

const WRITES: &[&str] = &["POST", "PUT", "PATCH", "APPLY", "DELETE", "DELETECOLLECTION"];

/// Requests that the API server terminated because of API Priority and Fairness or its own timeouts.
/// `apiserver_request_total` does not include them. See `request_terminations_total` in
/// <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/endpoints/metrics/metrics.go>.
const ENDED_EARLY: &str = "apiserver_request_terminations_total";

const REQUESTS: &str = "apiserver_request_total";

const DURATION: &str = "apiserver_request_duration_seconds";

const CLIENT: &str = "rest_client_requests_total";

/// Responses with 5xx, and requests without a response (`<error>`).
const CLIENT_FAILED: &[(&str, &[&str])] = &[("code", &["5*", "<error>"])];

const TOO_MANY: &[(&str, &[&str])] = &[("code", &["429"])];

const FAILED: &[(&str, &[&str])] = &[("code", &["5*"])];

const LEADING: &str = "leader_election_master_status";

const MS_10: f64 = 0.01;

macro_rules! metrics {
    ($($component:ident { $($name:literal: $kind:ident $unit:ident, $floor:expr, $description:literal, [$($alternative:expr),+];)+ })+) => {
        /// All metrics, by component.
        pub const CATALOGUE: &[Metric] = &[$($(Metric {
            component: StaticPod::$component,
            name: $name,
            description: $description,
            kind: MetricType::$kind,
            unit: Unit::$unit,
            floor: $floor,
            sources: &[$(&$alternative),+],
        }),+),+];
    };
}

metrics! {
    Etcd {
        "leaderChanges": Events Count, 1.0, "raft leader changes seen by the member",
            [[all("etcd_server_leader_changes_seen_total")]];
        "proposalsFailed": Events Count, 1.0, "failed proposals",
            [[all("etcd_server_proposals_failed_total")]];
        "heartbeatsLate": Events Count, 1.0, "heartbeats that the leader could not send in time, mostly because of a slow disk",
            [[all("etcd_server_heartbeat_send_failures_total")]];
        "slowApplies": Events Count, 5.0, "entries that took longer than 100 ms to apply",
            [[all("etcd_server_slow_apply_total")]];
        "proposalsPending": Gauge Count, 5.0, "proposals waiting for a quorum",
            [[all("etcd_server_proposals_pending")]];
        "walFsync": Histogram Seconds, 0.005, "syncs of the write-ahead log to disk",
            [[all("etcd_disk_wal_fsync_duration_seconds")]];
        "backendCommit": Histogram Seconds, 0.005, "commits of the database to disk",
            [[all("etcd_disk_backend_commit_duration_seconds")]];
        // Members probe each other every 4 s and report a smoothed time every 30 s, so this metric shows a
        // slow network up to 30 s late. See `statusMonitoringInterval` in
        // <https://github.com/etcd-io/etcd/blob/v3.6.8/server/etcdserver/api/rafthttp/probing_status.go>.
        "peerRoundTrip": Histogram Seconds, 0.001, "round trips to the other members, smoothed, reported every 30 s",
            [[all("etcd_network_peer_round_trip_time_seconds")]];
        "dbSize": Gauge Bytes, 16_777_216.0, "size of the database file",
            [[all("etcd_mvcc_db_total_size_in_bytes")], [all("etcd_debugging_mvcc_db_total_size_in_bytes")]];
    }
    KubeApiserver {
        "readDuration": Histogram Seconds, MS_10, "reads and lists, without watches",
            [[some(DURATION, &[("verb", READS)])]];
        "writeDuration": Histogram Seconds, MS_10, "writes",
            [[some(DURATION, &[("verb", WRITES)])]];
        "etcdRequest": Histogram Seconds, MS_10, "the API server's own requests to etcd",
            [[all("etcd_request_duration_seconds")]];
        "throttled": Events Count, 1.0, "requests rejected with HTTP 429",
            [[some(REQUESTS, TOO_MANY), some(ENDED_EARLY, TOO_MANY)]];
        "errors": Events Count, 1.0, "requests that failed with HTTP 5xx",
            [[some(REQUESTS, FAILED), some(ENDED_EARLY, FAILED)]];
        "inflight": Gauge Count, 20.0, "requests in progress, without watches",
            [[all("apiserver_current_inflight_requests")]];
        "leaseRenewals": Rate PerSecond, 5.0, "Lease updates by leader elections, nodes and API servers",
            [[some(REQUESTS, &[("resource", &["leases"]), ("verb", &["PUT", "PATCH", "APPLY"])])]];
    }
    KubeControllerManager {
        "queueDepth": Gauge Count, 10.0, "objects waiting in the controllers' queues",
            [[all("workqueue_depth")]];
        "queueDuration": Histogram Seconds, MS_10, "waiting time in the controllers' queues",
            [[all("workqueue_queue_duration_seconds")]];
        "requestsThrottled": Events Count, 1.0, "the component's API requests rejected with HTTP 429",
            [[some(CLIENT, TOO_MANY)]];
        "requestsFailed": Events Count, 1.0, "the component's API requests that got HTTP 5xx or no response",
            [[some(CLIENT, CLIENT_FAILED)]];
        "leading": Gauge Count, 1.0, "1 while the instance holds the Lease",
            [[some(LEADING, &[("name", &["kube-controller-manager"])])]];
    }
    KubeScheduler {
        "pendingPods": Gauge Count, 1.0, "pods waiting to be scheduled",
            [[all("scheduler_pending_pods")]];
        "attemptDuration": Histogram Seconds, MS_10, "attempts to schedule a pod",
            // Renamed in 1.23.
            [[all("scheduler_scheduling_attempt_duration_seconds")], [all("scheduler_e2e_scheduling_duration_seconds")]];
        "requestsThrottled": Events Count, 1.0, "the component's API requests rejected with HTTP 429",
            [[some(CLIENT, TOO_MANY)]];
        "requestsFailed": Events Count, 1.0, "the component's API requests that got HTTP 5xx or no response",
            [[some(CLIENT, CLIENT_FAILED)]];
        "leading": Gauge Count, 1.0, "1 while the instance holds the Lease",
            [[some(LEADING, &[("name", &["kube-scheduler"])])]];
    }
}

/// The metrics of a component.
pub fn of(component: StaticPod) -> impl Iterator<Item = &'static Metric> {
    CATALOGUE.iter().filter(move |metric| metric.component == component)
}

/// The component's metric with that name.
pub fn find(component: StaticPod, name: &str) -> Option<&'static Metric> {
    of(component).find(|metric| metric.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cluster::observation::METERED;

    #[test]
    fn every_component_has_metrics_with_different_names() {
        for component in METERED {
            let names: BTreeSet<&str> = of(component).map(|metric| metric.name).collect();
            assert!(names.len() >= 5 && names.len() == of(component).count(), "{component:?}: {names:?}");
        }
    }

    #[test]
    fn units_fit_the_kinds() {
        for metric in CATALOGUE {
            let fits = match metric.kind {
                MetricType::Histogram => metric.unit == Unit::Seconds,
                MetricType::Rate => metric.unit == Unit::PerSecond,
                MetricType::Events => metric.unit == Unit::Count,
                MetricType::Gauge => matches!(metric.unit, Unit::Count | Unit::Bytes),
            };
            assert!(fits && metric.floor > 0.0, "{metric:?}");
        }
    }
}
