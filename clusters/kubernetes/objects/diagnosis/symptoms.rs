//! Derives from the objects in recoup's namespace why pods do not start.

use std::{collections::BTreeMap, time::Duration};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{
    apps::v1::{DaemonSet, Deployment},
    core::v1::{Event, Node, Pod},
};
use recoup_model::remedy::Remedy;

use crate::kubernetes::{
    client::api::{REQUEST_TIMEOUT, Server},
    objects::states::{
        containers, deleting, label, name, node_of, node_state, pod_state, ready_condition, unschedulable,
    },
    workload::{
        architecture,
        names::{NAMESPACE, core},
    },
};

/// A controller retries within milliseconds, so a rejection that persists for this long is permanent.
const REJECTED: Duration = Duration::from_secs(5);
/// The kubelet retries within 10 s. A failure that recurs this long after the first failure is permanent.
const RETRIED: Duration = Duration::from_secs(7);
/// How long a pod may stay unschedulable. A cluster autoscaler checks for pending pods every 10 s.
const UNSCHEDULED: Duration = Duration::from_secs(12);
/// The time within which the pod network of a new or restarted node becomes ready.
const NODE_START: SignedDuration = SignedDuration::from_mins(5);
/// The `waiting` reasons of a container whose pull failed. The kubelet's retry can succeed, for example if the kubelet
/// could not yet read the pull secret.
const PULL_FAILED: [&str; 2] = ["ErrImagePull", "ImagePullBackOff"];
/// The `waiting` reasons of a container whose image the kubelet does not try to pull.
const NOT_PULLED: [&str; 2] = ["ErrImageNeverPull", "InvalidImageName"];
/// Messages are truncated to this number of characters.
const LONGEST: usize = 400;

/// A problem that currently prevents a pod from becoming ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartupProblem {
    /// Identifies the symptom across checks, even if its message changes.
    pub key: String,
    /// The name of the affected Deployment or DaemonSet.
    pub app: String,
    /// A summary, for example `pod recoup/workload-x cannot be scheduled`.
    pub what: String,
    /// The message from the cluster.
    pub why: String,
    /// Whether the API server rejects the creation of the pods.
    pub is_rejection: bool,
    /// How long the symptom must persist to count as permanent.
    pub permanent_after: Duration,
    /// The number of failed attempts, if the cluster counts them. The symptom then counts as permanent only
    /// when the number increases.
    pub failures: Option<i64>,
}

/// The objects in recoup's namespace, and the nodes. A list that cannot be read is empty.
#[derive(Default)]
pub struct NamespaceSnapshot {
    /// The number of nodes in the cluster, including skipped nodes.
    pub listed_nodes: usize,
    pub deployments: Vec<Deployment>,
    pub daemon_sets: Vec<DaemonSet>,
    pub pods: Vec<Pod>,
    pub events: Vec<Event>,
    /// Nodes that are not ready. Their pods recover together with them.
    pub unready: Vec<Node>,
    /// The nodes whose architecture does not match recoup's image, each with its architecture.
    pub foreign: BTreeMap<String, String>,
}

impl NamespaceSnapshot {
    /// Lists the objects. An unready node counts only if `is_used` accepts its name.
    pub async fn read(lb: &Server, is_used: impl Fn(&str) -> bool) -> NamespaceSnapshot {
        let apps = |collection: &str| format!("/apis/apps/v1/namespaces/{NAMESPACE}/{collection}");
        let (deployments, daemon_sets, pods, events, nodes) = tokio::join!(
            lb.list(apps("deployments"), REQUEST_TIMEOUT),
            lb.list(apps("daemonsets"), REQUEST_TIMEOUT),
            lb.list(core("pods"), REQUEST_TIMEOUT),
            lb.list(core("events"), REQUEST_TIMEOUT),
            lb.list::<Node>("/api/v1/nodes", REQUEST_TIMEOUT),
        );
        let mut nodes = nodes.unwrap_or_default();
        let foreign = nodes.iter().filter_map(|node| {
            Some((name(&node.metadata).to_owned(), architecture::foreign(node)?.to_owned()))
        });
        let foreign = foreign.collect();
        let listed_nodes = nodes.len();
        nodes.retain(|node| node_state(node).ready != "True" && is_used(name(&node.metadata)));
        NamespaceSnapshot {
            deployments: deployments.unwrap_or_default(),
            daemon_sets: daemon_sets.unwrap_or_default(),
            pods: pods.unwrap_or_default(),
            events: events.unwrap_or_default(),
            unready: nodes,
            foreign,
            listed_nodes,
        }
    }

    /// All symptoms, those of nodes and controllers first.
    pub fn symptoms(&self) -> Vec<StartupProblem> {
        let deployments = self.deployments.iter().filter_map(|one| self.of_deployment(one));
        let daemon_sets = self.daemon_sets.iter().filter_map(|one| self.of_daemon_set(one));
        let pods = self.pods.iter().filter(|pod| !deleting(&pod.metadata) && !pod_state(pod).ready);
        let nodes = self.unready.iter().filter_map(of_node);
        nodes.chain(deployments).chain(daemon_sets).chain(pods.filter_map(|pod| self.of_pod(pod))).collect()
    }

    /// The pods of a Deployment or DaemonSet.
    pub fn pods_of<'a>(&'a self, app: &'a str) -> impl Iterator<Item = &'a Pod> {
        self.pods.iter().filter(move |pod| label(&pod.metadata, "app") == Some(app))
    }

    /// Checks the `ReplicaFailure` condition, which a Deployment copies from its ReplicaSet. See
    /// `DeploymentReplicaFailure` in <https://github.com/kubernetes/api/blob/v0.35.0/apps/v1/types.go>.
    fn of_deployment(&self, deployment: &Deployment) -> Option<StartupProblem> {
        let status = deployment.status.as_ref()?;
        let mut conditions = status.conditions.iter().flatten();
        let failure = conditions.find(|one| one.type_ == "ReplicaFailure" && one.status == "True")?;
        let is_current = status.observed_generation >= deployment.metadata.generation;
        is_current
            .then(|| self.rejection("Deployment", name(&deployment.metadata), failure.message.as_deref()))
    }

    /// Checks the Warning events of a DaemonSet, which reports no conditions.
    fn of_daemon_set(&self, daemons: &DaemonSet) -> Option<StartupProblem> {
        let status = daemons.status.clone().unwrap_or_default();
        let is_complete = status.observed_generation >= daemons.metadata.generation
            && status.current_number_scheduled >= status.desired_number_scheduled;
        let warning =
            self.warnings(daemons.metadata.uid.as_ref()).last().filter(|_| !is_complete).copied()?;
        Some(self.rejection("DaemonSet", name(&daemons.metadata), warning.message.as_deref()))
    }

    fn rejection(&self, kind: &str, app: &str, message: Option<&str>) -> StartupProblem {
        StartupProblem {
            // The key includes the number of pods, so that each new pod restarts the timer.
            key: format!("{kind} {app} {}", self.pods_of(app).count()),
            app: app.to_owned(),
            what: format!("the pods of {kind} {NAMESPACE}/{app} cannot be created"),
            why: one_line(message.unwrap_or_default()),
            is_rejection: true,
            permanent_after: REJECTED,
            failures: None,
        }
    }

    fn of_pod(&self, pod: &Pod) -> Option<StartupProblem> {
        let pod_name = name(&pod.metadata);
        let uid = pod.metadata.uid.as_ref();
        let symptom = |kind: &str, what: &str, why: String, permanent_after, failures| StartupProblem {
            key: format!("{kind} {pod_name}"),
            app: label(&pod.metadata, "app").unwrap_or_default().to_owned(),
            what: format!("pod {NAMESPACE}/{pod_name} {what}"),
            why,
            is_rejection: false,
            permanent_after,
            failures,
        };
        let Some(node) = node_of(pod) else {
            // An autoscaler adds a Normal event to a pending pod: `TriggeredScaleUp` if a node is coming, or
            // `NotTriggerScaleUp` if not.
            let is_awaited = self.events_of(uid).any(|event| {
                event.type_.as_deref() == Some("Normal")
                    && !event.reason.as_deref().unwrap_or_default().starts_with("Not")
            });
            let why = unschedulable(pod).filter(|_| self.unready.is_empty() && !is_awaited)?;
            return Some(symptom("unscheduled", "cannot be scheduled", one_line(why), UNSCHEDULED, None));
        };
        if self.unready.iter().any(|unready| name(&unready.metadata) == node) {
            return None;
        }
        let with_architecture = |why: String| match self.foreign.get(node) {
            Some(other) => {
                format!("{why}; {node} has the architecture {other}, and {}", architecture::advise(other))
            }
            None => why,
        };
        if let Some((reason, why)) = missing_image(pod) {
            let failures: Option<i64> = PULL_FAILED.contains(&reason).then(|| self.failed_pulls(uid));
            let what: String = format!("on {node} cannot pull its image");
            return Some(symptom("image", &what, with_architecture(why), RETRIED, failures));
        }
        if let Some((why, restarts)) = last_exit(pod) {
            let why = with_architecture(why);
            return Some(symptom("exits", &format!("on {node} keeps exiting"), why, RETRIED, Some(restarts)));
        }
        let warnings = self.warnings(uid);
        let last = warnings.last()?;
        let reason = last.reason.as_deref().unwrap_or_default();
        // Any repeated event also indicates a new attempt. For example, a kubelet that cannot remove a broken
        // sandbox only repeats `SandboxChanged`. An event that occurs once indicates progress.
        let attempts =
            |event: &Event| i64::from(event.count.unwrap_or(1)) - i64::from(event.reason != last.reason);
        let failures = self.events_of(uid).map(attempts).sum();
        let why = one_line(&format!("{reason}: {}", last.message.as_deref().unwrap_or_default()));
        // A slow kubelet reports a failed probe before it reports that the binary could not be started.
        let why = with_architecture(why);
        Some(symptom(reason, &format!("on {node} does not become ready"), why, RETRIED, Some(failures)))
    }

    /// Counts the events `Error: ErrImagePull`, of which the kubelet sends one after each failed pull.
    fn failed_pulls(&self, uid: Option<&String>) -> i64 {
        let is_failure = |event: &&Event| event.message.as_deref() == Some("Error: ErrImagePull");
        self.events_of(uid).filter(is_failure).map(|event| i64::from(event.count.unwrap_or(1))).sum()
    }

    fn events_of<'a>(&'a self, uid: Option<&'a String>) -> impl Iterator<Item = &'a Event> {
        self.events.iter().filter(move |event| uid.is_some() && event.involved_object.uid.as_ref() == uid)
    }

    /// The Warning events of an object, the newest last.
    fn warnings<'a>(&'a self, uid: Option<&'a String>) -> Vec<&'a Event> {
        let warnings = self.events_of(uid).filter(|event| event.type_.as_deref() == Some("Warning"));
        let mut warnings: Vec<&Event> = warnings.collect();
        warnings.sort_by_key(|event| event.last_timestamp.clone());
        warnings
    }
}

/// The symptom of a node that is not ready. The symptom is permanent only if the kubelet itself has reported
/// `Ready=False` for minutes.
fn of_node(node: &Node) -> Option<StartupProblem> {
    let ready = ready_condition(node)?;
    let since = ready.last_transition_time.as_ref()?.0;
    let is_stuck = ready.status == "False" && Timestamp::now().duration_since(since) > NODE_START;
    let what = format!("node {} is not ready", name(&node.metadata));
    Some(StartupProblem {
        key: what.clone(),
        app: String::new(),
        what,
        why: one_line(ready.message.as_deref().unwrap_or_default()),
        is_rejection: false,
        // The kubelet updates the status every 10 s, so a node that `recoup heal` has just repaired needs
        // that long.
        permanent_after: if is_stuck { UNSCHEDULED } else { Duration::MAX },
        failures: None,
    })
}

/// The `waiting` reason of a container without its image, and an explanation that suggests a fix.
fn missing_image(pod: &Pod) -> Option<(&str, String)> {
    containers(pod).iter().find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting
            .reason
            .as_deref()
            .filter(|reason| PULL_FAILED.contains(reason) || NOT_PULLED.contains(reason))?;
        let message = one_line(waiting.message.as_deref().unwrap_or_default());
        let why: String = format!(
            "{reason} (image {}): {message}; push the image that `{}` writes to a registry that the nodes \
             can pull from, and pass it to --workload-image (for a kind cluster, use --disrupt CONTEXT \
             instead of --adopt); a private registry also needs --image-pull-secret",
            container.image,
            Remedy::ImageSave
        );
        Some((reason, why))
    })
}

/// Returns why a stopped container last exited, and its restart count. The termination message of recoup's
/// containers is their last output.
fn last_exit(pod: &Pod) -> Option<(String, i64)> {
    containers(pod).iter().find_map(|container| {
        let state = container.state.as_ref().filter(|state| state.running.is_none())?;
        let ended =
            state.terminated.as_ref().or_else(|| container.last_state.as_ref()?.terminated.as_ref())?;
        let output = ended.message.as_deref().and_then(|output| output.trim().lines().last());
        let why = output.or(ended.reason.as_deref()).unwrap_or_default();
        Some((one_line(&format!("{why} (exit code {})", ended.exit_code)), container.restart_count.into()))
    })
}

/// Shortens a message to one line of bounded length. The end is preserved, because a chain of errors has the
/// root cause there.
fn one_line(message: &str) -> String {
    let line: Vec<char> = message.split_whitespace().collect::<Vec<_>>().join(" ").chars().collect();
    if line.len() <= LONGEST {
        return line.into_iter().collect();
    }
    let begin = &line[..LONGEST / 4];
    let end = &line[line.len() - LONGEST * 3 / 4..];
    format!("{} … {}", String::from_iter(begin), String::from_iter(end))
}
