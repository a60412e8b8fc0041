//! Reads the writes of leader-elected components from the API servers' audit logs on the nodes.
//!
//! With kubeadm, the controller-manager and the scheduler use the API server on their own node (in both
//! Kubernetes 1.20 and 1.36), so the source address of a request identifies the instance.
//!
//! The log is unbuffered, so killing an API server loses at most the requests in flight. See `ModeBlocking`,
//! the default for log files, in
//! <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/options/audit.go>.

use std::{fmt::Display, net::IpAddr, path::Path, time::Duration};

use futures::future::try_join_all;
use jiff::Timestamp;
use recoup_model::{
    cluster::{
        observation::{Failure, LEASES},
        topology::{Fingerprint, Node, NodeRole},
    },
    time::Span,
};
use recoup_node::{AuditLines, AuditQuery};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    containers::{Container, control_planes},
    docker::Docker,
};
use crate::{
    AuditedWrite, ClusterError, Profile,
    kind_config::Role,
    kubernetes::{client::failure::observer, host::API_SERVER_MANIFEST},
};

/// The audit policy. [`is_enabled`] compares it byte by byte, including comments, so any edit disables the
/// audit checks on existing clusters.
const POLICY: &str = include_str!("audit-policy.yaml");
/// The policy's path on a control plane node.
const POLICY_FILE: &str = "/etc/kubernetes/audit/policy.yaml";
/// The log directory on a control plane node.
const LOGS: &str = "/var/log/kubernetes/audit";
const LOG: &str = "/var/log/kubernetes/audit/audit.log";
/// The size at which the log is rotated, in MiB. That is about 15,000 writes.
const FILE_MIB: u32 = 16;
/// The number of rotated files that are kept.
const MAX_BACKUPS: usize = 2;
/// Time limit for a node's response. All nodes are queried concurrently.
const READ_LIMIT: Duration = Duration::from_secs(15);

/// The API server's flags, for kubeadm.
pub fn flags() -> Value {
    json!({
        "audit-log-path": LOG,
        "audit-policy-file": POLICY_FILE,
        "audit-log-maxsize": FILE_MIB.to_string(),
        "audit-log-maxbackup": MAX_BACKUPS.to_string(),
    })
}

/// The API server's volumes; the fields are the same in all versions of kubeadm's configuration.
pub fn volumes() -> [Value; 2] {
    [
        // The kubelet retries the mount until the file exists.
        json!({"name": "recoup-audit-policy", "hostPath": POLICY_FILE, "mountPath": POLICY_FILE, "readOnly": true, "pathType": "File"}),
        json!({"name": "recoup-audit-log", "hostPath": LOGS, "mountPath": LOGS, "readOnly": false, "pathType": "DirectoryOrCreate"}),
    ]
}

/// Returns the reason why a cluster of this profile cannot use recoup's audit log, if any. An API server has
/// only one audit policy, and recoup never writes into the user's mounts.
pub fn unsupported_reason(profile: &Profile) -> Option<String> {
    let config = profile.kind_config.as_ref()?;
    if ["audit-log-", "audit-policy-file"].iter().any(|flag| config.patches_mention(flag)) {
        return Some("has its own audit settings".to_owned());
    }
    let planes = config.nodes.iter().filter(|node| node.role == Role::ControlPlane);
    let mut mounted = planes.flat_map(|node| &node.extra_mounts).map(|mount| &mount.container_path);
    let covering = mounted.find(|path| [POLICY_FILE, LOG].iter().any(|own| Path::new(own).starts_with(path)));
    covering.map(|path| format!("has a mount at {}", path.display()))
}

/// Writes the policy to the control plane nodes, before their API servers first start.
///
/// A kind mount would not work: the file on the host could be deleted while the cluster exists, and a remote
/// Docker engine would not have it.
pub async fn install_policy(docker: &Docker, containers: &[Container]) -> Result<(), ClusterError> {
    let writes = control_planes(containers).map(|node| async move {
        docker.shell(&node.name, &format!("mkdir -p $(dirname {POLICY_FILE})")).await?;
        docker.write_file(&node.name, POLICY_FILE, POLICY.as_bytes()).await
    });
    try_join_all(writes).await.map(drop)
}

/// Whether all API servers use exactly this audit policy.
pub async fn is_enabled(docker: &Docker, containers: &[Container]) -> bool {
    let script = format!(
        "grep -qF -e --audit-log-path={LOG} {API_SERVER_MANIFEST} && test -d {LOGS} && cat {POLICY_FILE}"
    );
    let read = control_planes(containers).map(|node| docker.shell(&node.name, &script));
    match try_join_all(read).await {
        Ok(policies) => policies.iter().all(|policy| policy == POLICY),
        Err(error) => {
            tracing::debug!(%error, "no audit log");
            false
        }
    }
}

/// The components' recent writes, ordered by the time at which an API server received them.
///
/// # Errors
/// Fails if a log cannot be read, does not cover the period, or contains a write from an unknown instance.
pub async fn read_writes(
    docker: &Docker,
    cluster: &Fingerprint,
    last: Duration,
) -> Result<Vec<AuditedWrite>, Failure> {
    let planes: Vec<&str> =
        cluster.with_role(NodeRole::ControlPlane).map(|node| node.name.as_str()).collect();
    let began = Instant::now();
    // Clocks and log files round to seconds.
    let query = AuditQuery {
        folder: LOGS.to_owned(),
        last: Span(last + Duration::from_secs(2)),
        max_backups: MAX_BACKUPS,
    };
    let query = serde_json::to_string(&query).map_err(observer)?;
    let query = &query;
    let read = planes.iter().map(|node| async move {
        let response = docker.ask_agent(READ_LIMIT, node, &["audit", query]).await;
        let response = response.map_err(|error| log_failure(node, error))?;
        Log::new(response, began.elapsed()).map_err(|error| log_failure(node, error))
    });
    let logs = try_join_all(read).await?;
    // The nodes share one kernel and thus one clock, so the fastest response gives the most accurate time.
    let now = logs.iter().min_by_key(|log| log.uncertainty).map(|log| log.asked).unwrap_or_default();
    let mut writes = Vec::new();
    for (log, node) in logs.iter().zip(&planes) {
        if log.oldest.is_some_and(|oldest| elapsed(oldest, now) < last) {
            return Err(observer(format!(
                "the audit log on {node} covers less than the last {}",
                Span(last)
            )));
        }
        for line in &log.lines {
            let write = parse_write(line, &cluster.nodes, now);
            writes.extend(write.map_err(|error| log_failure(node, error))?);
        }
    }
    writes.retain(|(_, write)| write.ago <= last);
    writes.sort_by_key(|(received, _)| *received);
    Ok(writes.into_iter().map(|(_, write)| write).collect())
}

/// The reason why the lines of an audit log cannot be evaluated.
#[derive(Debug, thiserror::Error)]
enum AuditLogError {
    #[error("the node reported an invalid time: {0}")]
    Clock(#[from] jiff::Error),
    #[error("a line is not valid JSON: {0}")]
    Json(#[from] serde_json::Error),
    #[error("a line has no valid requestReceivedTimestamp")]
    NoTimestamp,
    #[error("a write by {lease} came from {from}, which is not a node, so the instance is unknown")]
    UnknownInstance { lease: &'static str, from: String },
}

/// Reports a problem with a node's audit log as a failure of recoup, not of the cluster.
fn log_failure(node: &str, error: impl Display) -> Failure {
    observer(format!("the audit log on {node}: {error}"))
}

/// The recent lines of one API server's log.
#[derive(Debug, PartialEq)]
struct Log {
    /// The estimated time on the node's clock when recoup sent the query.
    asked: Timestamp,
    /// The maximum error of `asked`, in either direction.
    uncertainty: Duration,
    /// The first line's time, if older ones may have been dropped.
    oldest: Option<Timestamp>,
    lines: Vec<String>,
}

impl Log {
    /// Parses the node's response. `took` is the duration of the request.
    fn new(response: AuditLines, took: Duration) -> Result<Log, AuditLogError> {
        let began = Timestamp::from_microsecond(response.began)?;
        let ended = Timestamp::from_microsecond(response.ended)?;
        // The rest is the round trip; assume that each direction took half.
        let uncertainty = took.saturating_sub(elapsed(began, ended)) / 2;
        let asked = began.checked_sub(uncertainty)?;
        let oldest = response.oldest.map(|line| parse_line(&line)).transpose()?.map(|(_, received)| received);
        Ok(Log { asked, uncertainty, oldest, lines: response.lines })
    }
}

fn elapsed(since: Timestamp, now: Timestamp) -> Duration {
    Duration::try_from(now.duration_since(since)).unwrap_or_default()
}

/// Parses an audit event (audit.k8s.io/v1, level Metadata) and the time when the API server received its
/// request.
fn parse_line(line: &str) -> Result<(Value, Timestamp), AuditLogError> {
    let line: Value = serde_json::from_str(line)?;
    let received = line["requestReceivedTimestamp"].as_str().and_then(|time| time.parse().ok());
    Ok((line, received.ok_or(AuditLogError::NoTimestamp)?))
}

/// Parses a component's successful write and the time it was received. Returns `None` for other events.
fn parse_write(
    line: &str,
    nodes: &[Node],
    now: Timestamp,
) -> Result<Option<(Timestamp, AuditedWrite)>, AuditLogError> {
    let (line, received) = parse_line(line)?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let agent = text(&line["userAgent"]);
    let successful = line["responseStatus"]["code"].as_u64().is_some_and(|code| (200..300).contains(&code))
        && line["stage"] == "ResponseComplete"
        && !agent.ends_with("/leader-election");
    let component = agent.split_once('/').map(|(name, _)| name);
    let lease = LEASES.into_iter().find(|lease| component == Some(*lease));
    let Some(lease) = lease.filter(|_| successful) else { return Ok(None) };
    let from = text(&line["sourceIPs"][0]);
    let node = from.parse::<IpAddr>().ok().and_then(|from| nodes.iter().find(|node| node.address == from));
    let node = node.ok_or(AuditLogError::UnknownInstance { lease, from })?;
    let object = &line["objectRef"];
    let path = |first: &str, second: &str| {
        format!("{}/{}", text(&object[first]), text(&object[second])).trim_matches('/').to_owned()
    };
    let object = format!("{} {}", path("resource", "subresource"), path("namespace", "name"));
    let write = AuditedWrite {
        lease: lease.to_owned(),
        node: node.name.clone(),
        ago: elapsed(received, now),
        verb: text(&line["verb"]),
        object: object.trim_end().to_owned(),
    };
    Ok(Some((received, write)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: &str = "2026-11-21T17:00:30Z";

    fn nodes() -> Vec<Node> {
        let node = |name: &str, last| Node {
            name: name.into(),
            role: NodeRole::ControlPlane,
            zone: None,
            address: IpAddr::from([172, 18, 0, last]),
        };
        vec![node("cp", 3), node("cp2", 4)]
    }

    fn line(agent: &str, from: &str, code: u16) -> String {
        json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": "x", "stage": "ResponseComplete",
            "requestURI": "/api/v1/namespaces/default/pods/web-1/binding", "verb": "create",
            "user": {"username": "system:kube-scheduler"}, "sourceIPs": [from], "userAgent": agent,
            "objectRef": {"resource": "pods", "namespace": "default", "name": "web-1", "apiVersion": "v1", "subresource": "binding"},
            "responseStatus": {"metadata": {}, "code": code},
            "requestReceivedTimestamp": "2026-11-21T17:00:20.500000Z", "stageTimestamp": "2026-11-21T17:00:20.600000Z",
        })
        .to_string()
    }

    fn read(line: &str) -> Result<Option<AuditedWrite>, AuditLogError> {
        parse_write(line, &nodes(), NOW.parse().unwrap()).map(|found| found.map(|(_, write)| write))
    }

    #[test]
    fn a_line_names_the_instance_and_what_it_did() {
        let scheduler = "kube-scheduler/v1.20.2 (linux/amd64) kubernetes/faecb19/scheduler";
        let write = read(&line(scheduler, "172.18.0.4", 201)).unwrap().unwrap();
        let expected = AuditedWrite {
            lease: "kube-scheduler".into(),
            node: "cp2".into(),
            ago: Duration::from_millis(9500),
            verb: "create".into(),
            object: "pods/binding default/web-1".into(),
        };
        assert_eq!(write, expected);
        assert_eq!(
            read(&line(scheduler, "172.18.0.4", 409)).unwrap(),
            None,
            "a rejected write has no effect"
        );
        let election = "kube-scheduler/v1.20.2 (linux/amd64) kubernetes/faecb19/leader-election";
        assert_eq!(read(&line(election, "172.18.0.4", 200)).unwrap(), None);
        assert_eq!(read(&line("kube-schedulers/v1", "172.18.0.4", 200)).unwrap(), None);
        let balancer = read(&line(scheduler, "172.18.0.9", 201)).unwrap_err().to_string();
        assert!(balancer.contains("172.18.0.9, which is not a node"), "{balancer}");
        assert!(read("{\"stage\":").is_err(), "a torn line may have been a write");
    }

    #[test]
    fn the_nodes_clock_is_corrected_for_the_round_trip() {
        let old = line("kube-scheduler/v1", "172.18.0.4", 201);
        let found = AuditLines {
            began: 1_795_280_430_100_000,
            ended: 1_795_280_430_200_000,
            oldest: Some(old.clone()),
            lines: vec![old],
        };
        let log = Log::new(found, Duration::from_millis(180)).unwrap();
        assert_eq!(log.uncertainty, Duration::from_millis(40));
        assert_eq!(log.asked, Timestamp::from_microsecond(1_795_280_430_060_000).unwrap());
        assert_eq!((log.lines.len(), log.oldest), (1, Some("2026-11-21T17:00:20.5Z".parse().unwrap())));
    }
}
