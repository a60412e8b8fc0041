//! Detects a crash-looping static pod during cluster creation. kubeadm would wait four minutes for the pod,
//! and then fail without the cause. The API server is not up yet, so the container logs are read on the node.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tokio::time::sleep;

use super::docker::Docker;
use crate::ClusterError;

const PERIOD: Duration = Duration::from_secs(2);
/// The second restart comes 10 s after the first. A crash that persists until then is not a startup race.
const RESTARTS: u32 = 2;
/// A component that runs longer than this probably timed out waiting for another one, and is not the cause.
const SHORT_LIFE: SignedDuration = SignedDuration::from_secs(5);

/// Prints `== PATH` and the head and tail of the log of each restarted container that has exited. The links
/// are listed before the tasks, because a container that starts in between would otherwise seem to have
/// exited.
const SCRIPT: &str = r#"links=$(ls /var/log/containers/*.log 2>/dev/null) || exit 0
running=$(ctr --namespace k8s.io tasks list --quiet) || exit 0
for link in $links; do
    id=${link##*-} log=$(readlink "$link")
    case $log in */0.log) continue ;; esac
    case $running in *"${id%.log}"*) continue ;; esac
    echo "== $log" && head -n 200 "$log" && tail -n 1 "$log"
done"#;

/// Waits until a container on the node is crash-looping, and returns an error that quotes its log.
pub async fn watch(docker: &Docker, cluster: &str, node: &str) -> ClusterError {
    loop {
        sleep(PERIOD).await;
        // The node may not exist yet.
        if let Some(why) = docker.shell(node, SCRIPT).await.ok().and_then(|logs| find(&logs, node)) {
            return ClusterError::Blocked { what: format!("kind cluster {cluster} cannot be created"), why };
        }
    }
}

/// Describes the first crash-looping container in the output of [`SCRIPT`].
fn find(logs: &str, node: &str) -> Option<String> {
    format!("\n{logs}").split("\n== ").find_map(|log| {
        let mut lines = log.lines();
        let mut path = lines.next()?.rsplit('/');
        let restarts: u32 = path.next()?.strip_suffix(".log")?.parse().ok()?;
        let container = path.next()?;
        let lines: Vec<(Timestamp, &str)> = lines.filter_map(parse_line).collect();
        let ((began, _), (ended, last)) = (lines.first()?, lines.last()?);
        let cause = lines.iter().map(|(_, text)| text).find(|text| !is_routine(text)).unwrap_or(last);
        let cause: String = cause.chars().take(400).collect();
        (restarts >= RESTARTS && ended.duration_since(*began) < SHORT_LIFE)
            .then(|| format!("{container} on {node} crashes at every start: {cause}"))
    })
}

/// Parses a line in the CRI log format: timestamp, stream, tag and message.
fn parse_line(line: &str) -> Option<(Timestamp, &str)> {
    let mut parts = line.splitn(4, ' ');
    Some((parts.next()?.parse().ok()?, parts.nth(2)?))
}

/// Whether a line has a level below error, in the format of klog or of etcd.
fn is_routine(text: &str) -> bool {
    let is_klog =
        text.strip_prefix(['I', 'W']).is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    let json = serde_json::from_str::<serde_json::Value>(text).unwrap_or_default();
    is_klog || text.is_empty() || matches!(json["level"].as_str(), Some("debug" | "info" | "warn"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(container: &str, restarts: u32, lines: &[(u32, &str)]) -> String {
        let lines =
            lines.iter().map(|(second, text)| format!("2026-01-01T00:00:{second:02}.1Z stderr F {text}\n"));
        format!("== /var/log/pods/kube-system_x_1/{container}/{restarts}.log\n{}", lines.collect::<String>())
    }

    #[test]
    fn the_component_that_exits_at_once_is_named_with_its_first_complaint() {
        let flag = [(1, "flag provided but not defined: -nope"), (1, "Usage:")];
        let waits =
            log("kube-apiserver", 2, &[(0, "I0101 starting"), (20, "F0101 context deadline exceeded")]);
        let expected = "etcd on cp1 crashes at every start: flag provided but not defined: -nope";
        assert_eq!(find(&(waits.clone() + &log("etcd", 2, &flag)), "cp1").as_deref(), Some(expected));
        assert_eq!(find(&(waits + &log("etcd", 1, &flag)), "cp1"), None, "it may yet start");
        let lines =
            [(0, r#"{"level":"info"}"#), (0, "W0101 old flag"), (1, "Error: no such file"), (1, "bye")];
        assert!(find(&log("etcd", 3, &lines), "cp1").unwrap().ends_with("start: Error: no such file"));
        assert_eq!(find("", "cp1"), None);
    }
}
