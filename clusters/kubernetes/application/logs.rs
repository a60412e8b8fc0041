//! Reads the logs of containers: from the nodes of kind, and else through the API.
//!
//! A kubelet deletes the log of a deleted pod, and of all but the last container that has ended. On kind, hard links keep
//! these files, which costs nothing while they are written and needs no API.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::LogParams};
use recoup_model::cluster::{objects::is_name, observation::Failure};
use tokio::time::timeout;

use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    host::Hosts,
    objects::{api::ObjectApi, states::name},
};

/// The bytes that are kept of one log, from the start of the experiment on.
pub const LOG_BYTES: usize = 1 << 20;
/// The most bytes of a log that are searched. A kubelet rotates it before that.
const SEARCHED_BYTES: usize = 16 << 20;
/// The last lines of a log are kept in any case.
const LAST_LINES: i64 = 40;
/// A node may be frozen.
const NODE_LIMIT: Duration = Duration::from_secs(10);
/// On the file system of /var/log/pods.
const LINKS: &str = "/var/log/recoup-pods";

/// The lines of a log. Reading the same line twice adds nothing.
pub type Lines = BTreeSet<(Timestamp, String)>;

/// Reads lines that begin with a time, followed by `skip` words.
pub fn parse(text: &str, skip: usize) -> Lines {
    let line = |line: &str| {
        let mut words = line.splitn(skip + 2, ' ');
        Some((words.next()?.parse().ok()?, words.nth(skip).unwrap_or_default().to_owned()))
    };
    text.lines().filter_map(line).collect()
}

/// The lines of a container since a moment, with those of its predecessor if it `has_restarted`.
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
            let wanted = LogParams { previous, since_time, tail_lines, ..LogParams::default() };
            match read(api, pod, container, wanted, LOG_BYTES).await {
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

/// All lines of all containers of a pod since a moment, with as few requests as possible.
pub async fn of_pod_since(api: &ObjectApi, pod: &Pod, since: Timestamp) -> Result<Vec<String>, Failure> {
    let mut all = Vec::new();
    for container in pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten()) {
        let last_end =
            container.last_state.as_ref().and_then(|state| state.terminated.as_ref()?.finished_at.as_ref());
        let has_restarted = last_end.is_some_and(|end| end.0.as_second() >= since.as_second());
        for previous in BTreeSet::from([false, has_restarted]) {
            // It is rounded to seconds.
            let since_time = Some(since - Duration::from_secs(1));
            let wanted = LogParams { previous, since_time, ..LogParams::default() };
            let text = read(api, pod, &container.name, wanted, SEARCHED_BYTES).await?;
            if text.len() >= SEARCHED_BYTES {
                return Err(Failure::answered(
                    400,
                    format!("{} has logged more than 16 MiB", container.name),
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
    wanted: LogParams,
    bytes: usize,
) -> Result<String, Failure> {
    let pods = Api::<Pod>::namespaced(api.client(), pod.metadata.namespace.as_deref().unwrap_or_default());
    let wanted = LogParams {
        container: Some(container.to_owned()),
        limit_bytes: bytes.try_into().ok(),
        timestamps: true,
        ..wanted
    };
    api.within(REQUEST_TIMEOUT, pods.logs(name(&pod.metadata), &wanted)).await
}

/// The log files on the nodes of a kind cluster.
pub struct NodeLogs {
    pub hosts: Arc<dyn Hosts>,
    pub nodes: Vec<String>,
}

/// Links each log file under its inode's number, because a kubelet uses a name again.
fn linking() -> String {
    format!(
        "find /var/log/pods -name '*.log' -links 1 -printf '%i %P\\n' | while read -r number file; do \
         mkdir -p \"{LINKS}/${{file%/*}}\" && ln \"/var/log/pods/$file\" \"{LINKS}/${{file%/*}}/$number\"; done; true"
    )
}

impl NodeLogs {
    async fn run(&self, node: &str, script: &str) -> Result<String, String> {
        let answer = timeout(NODE_LIMIT, self.hosts.shell(node, script)).await;
        answer.map_err(|_| format!("{node} does not answer"))?.map_err(|error| error.to_string())
    }

    /// A failure only means fewer lines.
    async fn run_on(&self, nodes: &[String], script: &str) {
        for why in join_all(nodes.iter().map(|node| self.run(node, script)))
            .await
            .into_iter()
            .filter_map(Result::err)
        {
            tracing::debug!(why, "the links to logs were not updated");
        }
    }

    /// Links the files on all nodes, in place of those that a killed run has left.
    pub async fn hold(&self) {
        self.run_on(&self.nodes, &format!("rm -rf {LINKS}; {}", linking())).await;
    }

    /// Links the files that are new on these nodes.
    pub async fn update(&self, nodes: &[String]) {
        self.run_on(nodes, &linking()).await;
    }

    pub async fn release(&self) {
        self.run_on(&self.nodes, &format!("rm -rf {LINKS}")).await;
    }

    /// The lines of all containers of that name, in the pod with that uid or else in any of `kube-system`.
    pub async fn container(
        &self,
        node: &str,
        uid: Option<&str>,
        container: &str,
        since: Timestamp,
    ) -> Result<Lines, String> {
        if !is_name(container) || !uid.is_none_or(is_name) {
            return Err(format!("{container:?} is no name of a container"));
        }
        let pod = uid.map_or("kube-system_*".to_owned(), |uid| format!("*_{uid}"));
        let since = since.strftime("%Y-%m-%dT%H:%M:%S");
        let script = format!(
            "all() {{ ls -tr {LINKS}/{pod}/{container}/* 2> /dev/null | xargs -r cat; }}; \
             all | awk '$1 >= \"{since}\"' | head -c {LOG_BYTES}; echo; all | tail -n {LAST_LINES}"
        );
        Ok(parse(&self.run(node, &script).await?, 2))
    }

    /// The journal of a systemd unit.
    pub async fn unit(&self, node: &str, unit: &'static str, since: Timestamp) -> Result<Lines, String> {
        let script = format!(
            "journalctl -q -u {unit} -o short-iso-precise --since @{} | head -c {LOG_BYTES}",
            since.as_second()
        );
        Ok(parse(&self.run(node, &script).await?, 2))
    }
}
