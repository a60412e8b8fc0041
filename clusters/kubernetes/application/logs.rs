//! Reads container logs, from the nodes' files on kind clusters and through the API on other clusters.
//!
//! The kubelet deletes the logs of a deleted pod, and keeps the log of only one terminated container
//! (<https://kubernetes.io/docs/concepts/cluster-administration/logging/>). On kind, recoup preserves the log
//! files with hard links, which add no overhead and work while the API is down.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::LogParams};
use recoup_model::cluster::{objects::is_name, observation::Failure};
use tokio::time::timeout;

use crate::{
    ClusterError,
    kubernetes::{
        client::api::REQUEST_TIMEOUT,
        host::Hosts,
        objects::{api::ObjectApi, states::name},
    },
};

/// The maximum size of one collected log in bytes, counted from the start of the experiment.
pub const LOG_BYTES: usize = 1 << 20;
/// The maximum number of bytes of a log that recoup searches. The kubelet rotates a log before it reaches
/// this size.
const SEARCHED_BYTES: usize = 16 << 20;
/// The number of lines at the end of a log that are always collected.
const LAST_LINES: i64 = 40;
/// The timeout of a script on a node, which may be frozen.
const NODE_LIMIT: Duration = Duration::from_secs(10);
/// The directory for the hard links. It must be on the same file system as `/var/log/pods`.
const LINKS: &str = "/var/log/recoup-pods";

/// The lines of a log. The set removes duplicates if a line is read twice.
pub type Lines = BTreeSet<(Timestamp, String)>;

/// The reason why a log could not be collected.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("recoup collects at most {limit} logs")]
    TooMany { limit: usize },
    #[error("recoup can read a node's systemd journal only on kind clusters")]
    NoJournal,
    #[error("{0:?} is not a valid container name")]
    InvalidName(String),
    #[error("the node {node} did not respond")]
    NodeTimeout { node: String },
    #[error(transparent)]
    Node(ClusterError),
    #[error("{}", .0.message)]
    Api(#[source] Failure),
}

/// Parses lines that consist of a timestamp, `skip` words that are ignored, and the message.
pub fn parse(text: &str, skip: usize) -> Lines {
    let line = |line: &str| {
        let mut words = line.splitn(skip + 2, ' ');
        Some((words.next()?.parse().ok()?, words.nth(skip).unwrap_or_default().to_owned()))
    };
    text.lines().filter_map(line).collect()
}

/// Reads a container's log after `since` through the API. With `has_restarted`, also reads the log of the
/// previous container.
pub async fn through_api(
    api: &ObjectApi,
    pod: &Pod,
    container: &str,
    has_restarted: bool,
    since: Timestamp,
) -> Result<Lines, Failure> {
    let mut lines = Lines::new();
    let mut failed = None;
    for previous in BTreeSet::from([false, has_restarted]) {
        for (since_time, tail_lines) in [(Some(since), None), (None, Some(LAST_LINES))] {
            let desired = LogParams { previous, since_time, tail_lines, ..LogParams::default() };
            match read(api, pod, container, desired, LOG_BYTES).await {
                Ok(text) => lines.extend(parse(&text, 0)),
                Err(failure) => failed = Some(failure),
            }
        }
    }
    match failed {
        Some(failure) if lines.is_empty() => Err(failure),
        _ => Ok(lines),
    }
}

/// Reads the log lines of all containers of a pod after `since`, with as few requests as possible.
pub async fn of_pod_since(api: &ObjectApi, pod: &Pod, since: Timestamp) -> Result<Vec<String>, Failure> {
    let mut all = Vec::new();
    for container in pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten()) {
        let last_end =
            container.last_state.as_ref().and_then(|state| state.terminated.as_ref()?.finished_at.as_ref());
        let has_restarted = last_end.is_some_and(|end| end.0.as_second() >= since.as_second());
        for previous in BTreeSet::from([false, has_restarted]) {
            // `sinceTime` is rounded to seconds.
            let since_time = Some(since - Duration::from_secs(1));
            let desired = LogParams { previous, since_time, ..LogParams::default() };
            let text = read(api, pod, &container.name, desired, SEARCHED_BYTES).await?;
            if text.len() >= SEARCHED_BYTES {
                return Err(Failure::answered(
                    400,
                    format!("the container {} logged more than 16 MiB", container.name),
                ));
            }
            all.extend(parse(&text, 0).into_iter().filter(|(at, _)| *at >= since).map(|(_, line)| line));
        }
    }
    Ok(all)
}

async fn read(
    api: &ObjectApi,
    pod: &Pod,
    container: &str,
    desired: LogParams,
    bytes: usize,
) -> Result<String, Failure> {
    let pods = Api::<Pod>::namespaced(api.client(), pod.metadata.namespace.as_deref().unwrap_or_default());
    let desired = LogParams {
        container: Some(container.to_owned()),
        limit_bytes: bytes.try_into().ok(),
        timestamps: true,
        ..desired
    };
    api.within(REQUEST_TIMEOUT, pods.logs(name(&pod.metadata), &desired)).await
}

/// The log files on the nodes of a kind cluster.
pub struct NodeLogs {
    pub hosts: Arc<dyn Hosts>,
    pub nodes: Vec<String>,
}

/// Returns a script that links each log file under its inode number, because the kubelet reuses file names.
fn link_script() -> String {
    format!(
        "find /var/log/pods -name '*.log' -links 1 -printf '%i %P\\n' | while read -r number file; do \
         mkdir -p \"{LINKS}/${{file%/*}}\" && ln \"/var/log/pods/$file\" \"{LINKS}/${{file%/*}}/$number\"; done; true"
    )
}

impl NodeLogs {
    async fn run(&self, node: &str, script: &str) -> Result<String, LogError> {
        let response = timeout(NODE_LIMIT, self.hosts.shell(node, script)).await;
        response.map_err(|_| LogError::NodeTimeout { node: node.to_owned() })?.map_err(LogError::Node)
    }

    /// Runs `script` on each of `nodes`. Errors are only logged, because they merely make the collected logs
    /// incomplete.
    async fn run_on(&self, nodes: &[String], script: &str) {
        for error in join_all(nodes.iter().map(|node| self.run(node, script)))
            .await
            .into_iter()
            .filter_map(Result::err)
        {
            tracing::debug!(%error, "could not update the hard links to the container logs");
        }
    }

    /// Links the log files on all nodes, and removes any links that a killed run left behind.
    pub async fn hold(&self) {
        self.run_on(&self.nodes, &format!("rm -rf {LINKS}; {}", link_script())).await;
    }

    /// Links the files that are new on these nodes.
    pub async fn update(&self, nodes: &[String]) {
        self.run_on(nodes, &link_script()).await;
    }

    pub async fn release(&self) {
        self.run_on(&self.nodes, &format!("rm -rf {LINKS}")).await;
    }

    /// Reads the logs of all instances of `container` in the pod with `uid`. Without a `uid`, searches all
    /// pods in `kube-system`.
    pub async fn container(
        &self,
        node: &str,
        uid: Option<&str>,
        container: &str,
        since: Timestamp,
    ) -> Result<Lines, LogError> {
        if !is_name(container) || !uid.is_none_or(is_name) {
            return Err(LogError::InvalidName(container.to_owned()));
        }
        let pod = uid.map_or("kube-system_*".to_owned(), |uid| format!("*_{uid}"));
        let since = since.strftime("%Y-%m-%dT%H:%M:%S");
        let script = format!(
            "all() {{ ls -tr {LINKS}/{pod}/{container}/* 2> /dev/null | xargs -r cat; }}; \
             all | awk '$1 >= \"{since}\"' | head -c {LOG_BYTES}; echo; all | tail -n {LAST_LINES}"
        );
        Ok(parse(&self.run(node, &script).await?, 2))
    }

    /// Reads the journal of a systemd unit after `since`.
    pub async fn unit(&self, node: &str, unit: &'static str, since: Timestamp) -> Result<Lines, LogError> {
        let script = format!(
            "journalctl -q -u {unit} -o short-iso-precise --since @{} | head -c {LOG_BYTES}",
            since.as_second()
        );
        Ok(parse(&self.run(node, &script).await?, 2))
    }
}
