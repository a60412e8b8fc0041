//! Actions on the nodes of a kind cluster. They use only Docker, so they work while all API servers are down.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use futures::future::try_join_all;
use recoup_model::{
    action::{ActionReport, Capability, LOAD_BALANCER, NodeAction},
    maintenance::Task,
    time::Span,
};
use recoup_node::{Response, SHARED};

use super::{
    balancer::{self, OnUnhealthy},
    containers::{Container, load_balancer, nodes},
    deadlines::HostDeadlines,
    docker::{ContainerRun, Docker, EXEC_LIMIT, failed},
    release,
};
use crate::{ClusterError, Nodes};

/// The resolution of /proc/uptime.
const UPTIME_RESOLUTION: Duration = Duration::from_millis(10);

/// The nodes of one kind cluster. Cheap to clone.
#[derive(Clone)]
pub struct KindNodes {
    docker: Docker,
    names: BTreeSet<String>,
    balancer: Option<Container>,
}

impl KindNodes {
    /// Looks up the cluster's current nodes.
    pub async fn connect(docker: Docker, cluster: &str) -> Result<KindNodes, ClusterError> {
        let containers = docker.containers(cluster).await?;
        let names: BTreeSet<String> = nodes(&containers).map(|node| node.name.clone()).collect();
        if names.is_empty() {
            return Err(ClusterError::NoSuchCluster(cluster.to_owned()));
        }
        Ok(KindNodes { docker, names, balancer: load_balancer(&containers).cloned() })
    }

    /// Returns the capabilities that all nodes share. Each node's agent detects them without side effects.
    pub async fn capabilities(&self) -> Result<Vec<Capability>, ClusterError> {
        let asked = self.names.iter().map(|node| self.docker.ask_agent(EXEC_LIMIT, node, &["capabilities"]));
        let found: Vec<Vec<Capability>> = try_join_all(asked).await?;
        let mut common = found.first().cloned().unwrap_or_default();
        common.retain(|capability| found.iter().all(|of_node| of_node.contains(capability)));
        // Docker can always restart a node that it has killed; the other capabilities need nothing from a node.
        common.extend([
            Capability::StopNode,
            Capability::ShutDownNode,
            Capability::EtcdQuota,
            Capability::RequestLimit,
            Capability::RequestLoad,
        ]);
        common.extend(self.balancer.as_ref().map(|_| Capability::LoadBalancer));
        Ok(common)
    }

    /// Performs an action through the node's agent.
    async fn ask_agent(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        let json = serde_json::to_string(action).map_err(failed(action.name()))?;
        let limit = action.time_limit().unwrap_or(EXEC_LIMIT);
        let asked = uptime();
        let mut response: Response = self.docker.ask_agent(limit, node, &["act", &json]).await?;
        widen(&mut response, asked, uptime());
        Ok(response.report)
    }

    /// Returns the node's snapshot, plus its deadlines on the host. For a paused or stopped node, reports the
    /// container's state instead of the snapshot.
    async fn snapshot(&self, node: &str) -> Result<ActionReport, ClusterError> {
        let state = self.docker.state(node).await?;
        let mut report = match state {
            ContainerRun { running: true, paused: false } => {
                self.ask_agent(node, &NodeAction::Snapshot).await?
            }
            _ => {
                let how = if state.paused { "paused" } else { "switched off" };
                ActionReport { snapshot: vec![format!("the node is {how}")], ..report_state(state) }
            }
        };
        // Without the deadline folder there are no deadlines.
        let deadlines = HostDeadlines::of_this_user().map(|host| host.of_node(node)).unwrap_or_default();
        let deadlines = deadlines.iter().map(|id| format!("deadline on recoup's host: {id}"));
        report.snapshot.extend(deadlines);
        report.snapshot.sort();
        Ok(report)
    }

    /// Sets a deadline for a node that will be paused or stopped by then. A process on the host runs `docker
    /// VERB` at the deadline, and the node only records the pending undo.
    async fn set_host_deadline(
        &self,
        node: &str,
        id: &str,
        after: Span,
        verb: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        let report = self.ask_agent(node, action).await?;
        start_timer(node, id, after, verb, report)
    }

    /// Stops, starts or inspects the load balancer. It has no agent, so its deadline exists only on the host.
    async fn act_on_balancer(&self, name: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        let changed: bool = match action {
            NodeAction::StopNode | NodeAction::StartNode => self.docker.change_state(name, action).await?,
            NodeAction::InspectNode => false,
            // With the verb `start`, the timer would wait for the log line of a booted node.
            NodeAction::DeadlineSet { id, after, .. } => {
                return start_timer(name, id, *after, "restart", ActionReport::default());
            }
            NodeAction::DeadlineClear { id } => {
                HostDeadlines::of_this_user().map_or(Ok(false), |host| host.clear(id, name))?
            }
            _ => return Err(ClusterError::NoSuchNode(name.to_owned())),
        };
        Ok(ActionReport { changed, ..report_state(self.docker.state(name).await?) })
    }

    /// Cancels a deadline, both on the host and on the node.
    async fn clear_deadline(
        &self,
        node: &str,
        id: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        // Without the deadline directory, there is no deadline on the host.
        let on_host = HostDeadlines::of_this_user().map_or(Ok(false), |host| host.clear(id, node))?;
        // A node that is paused or off keeps its note until it runs again.
        let state = self.docker.state(node).await?;
        if on_host && (state.paused || !state.running) {
            return Ok(ActionReport { changed: true, ..report_state(state) });
        }
        let mut report = self.ask_agent(node, action).await?;
        report.changed |= on_host;
        Ok(report)
    }
}

/// Starts the process on the host that runs `docker VERB CONTAINER` at a deadline, and says so in `report`.
fn start_timer(
    container: &str,
    id: &str,
    after: Span,
    verb: &str,
    report: ActionReport,
) -> Result<ActionReport, ClusterError> {
    let no_folder = |source| ClusterError::File { path: "the user's cache directory".to_owned(), source };
    HostDeadlines::of_this_user().map_err(no_folder)?.set(id, after.0, container, verb)?;
    Ok(ActionReport { how: Some("process on recoup's host".to_owned()), ..report })
}

fn report_state(state: ContainerRun) -> ActionReport {
    ActionReport { paused: state.paused, stopped: !state.running, ..ActionReport::default() }
}

/// Returns the host's uptime, or `None` on systems without /proc.
fn uptime() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/uptime").ok()?;
    let seconds: f64 = text.split_whitespace().next()?.parse().ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// Adjusts the times in a wait's report for the round trip to the node. The agent measures from the start and
/// to the end of the wait. The caller needs times relative to its request and the response, whose host
/// uptimes are the other two arguments.
///
/// If the node is a container on this host, it shares the uptime, so the difference is known and added.
/// Otherwise the times remain valid as bounds, because the wait lies between request and response.
fn widen(response: &mut Response, asked: Option<Duration>, answered: Option<Duration>) {
    let began = response.began.0;
    let ended = response.ended.0;
    let shared = asked.zip(answered).filter(|(asked, answered)| {
        asked.saturating_sub(UPTIME_RESOLUTION) <= began && ended <= *answered + UPTIME_RESOLUTION
    });
    let Some((asked, answered)) = shared else { return };
    let between = |earlier: Duration, later: Duration| later.saturating_sub(earlier + UPTIME_RESOLUTION);
    if let Some(waited) = &mut response.report.waited {
        waited.missed_after = waited.missed_after.map(|span| Span(span.0 + between(asked, began)));
        waited.seen_before = waited.seen_before.map(|span| Span(span.0 + between(ended, answered)));
    }
}

#[async_trait]
impl Nodes for KindNodes {
    async fn act(&self, node: &str, action: &NodeAction) -> Result<ActionReport, ClusterError> {
        if let Some(balancer) = self.balancer.as_ref().filter(|_| node == LOAD_BALANCER) {
            return self.act_on_balancer(&balancer.name, action).await;
        }
        if !self.names.contains(node) {
            return Err(ClusterError::NoSuchNode(node.to_owned()));
        }
        match action {
            NodeAction::Pause
            | NodeAction::Unpause
            | NodeAction::StopNode
            | NodeAction::ShutDownNode
            | NodeAction::StartNode
            | NodeAction::InspectNode => {
                let changed = match action {
                    NodeAction::InspectNode => false,
                    NodeAction::StartNode => super::power::start(&self.docker, node).await?,
                    _ => self.docker.change_state(node, action).await?,
                };
                Ok(ActionReport { changed, ..report_state(self.docker.state(node).await?) })
            }
            NodeAction::DeadlineSet { id, after, undo, .. } => match **undo {
                NodeAction::Unpause => self.set_host_deadline(node, id, *after, "unpause", action).await,
                NodeAction::StartNode => self.set_host_deadline(node, id, *after, "start", action).await,
                _ => self.ask_agent(node, action).await,
            },
            NodeAction::DeadlineClear { id } => self.clear_deadline(node, id, action).await,
            NodeAction::Snapshot => self.snapshot(node).await,
            NodeAction::Maintain { task: Task::Receive { from } } if self.names.contains(from) => {
                let receive = ["sh", "-c", r#"cat > "$1""#, "recoup", SHARED];
                self.docker.pipe((from, &["cat", SHARED]), (node, &receive)).await?;
                Ok(ActionReport { changed: true, ..ActionReport::default() })
            }
            NodeAction::Maintain { task: task @ (Task::CloseApi | Task::StartKubeadm { first: true }) } => {
                // These changes need no undo, because an upgraded cluster is never reused.
                if let Some(container) = &self.balancer {
                    // A load balancer that moves the clients would hide an upgrade procedure that does not.
                    balancer::configure(&self.docker, container, OnUnhealthy::Keep).await?;
                    if matches!(task, Task::CloseApi) {
                        balancer::check_on_new_connections(&self.docker, container).await?;
                    }
                }
                self.ask_agent(node, action).await
            }
            NodeAction::Maintain { task: Task::FetchRelease { image } } => {
                release::copy(&self.docker, image, &self.names).await?;
                Ok(ActionReport { changed: true, ..ActionReport::default() })
            }
            _ => self.ask_agent(node, action).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use recoup_model::await_process::WaitReport;

    use super::*;

    #[test]
    fn times_of_the_same_uptime_are_compared_directly_and_others_stay_bounds() {
        // The wait began at 10.10 s, missed the process 400 ms later, saw it after another 30 ms, and
        // returned 10 ms later.
        let widened = |asked: Option<u64>, answered: Option<u64>, seen| {
            let waited = WaitReport { missed_after: Some(Span::millis(400)), seen_before: seen };
            let mut response = Response {
                began: Span::millis(10_100),
                ended: Span::millis(10_540),
                report: ActionReport { waited: Some(waited), ..ActionReport::default() },
            };
            widen(&mut response, asked.map(Duration::from_millis), answered.map(Duration::from_millis));
            let waited = response.report.waited.unwrap();
            (waited.missed_after.unwrap(), waited.seen_before)
        };
        let seen = Some(Span::millis(10));
        assert_eq!(widened(Some(10_000), Some(10_600), seen), (Span::millis(490), Some(Span::millis(60))));
        // The uptime of another host, and no uptime.
        for (asked, answered) in [(Some(5_000), Some(5_600)), (None, None)] {
            assert_eq!(widened(asked, answered, seen), (Span::millis(400), seen));
        }
        assert_eq!(widened(Some(10_000), Some(10_600), None).1, None, "the process never appeared");
    }
}
