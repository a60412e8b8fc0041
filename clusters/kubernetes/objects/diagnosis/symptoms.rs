//! What the objects of a namespace say about pods that do not start.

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
        manifests::{NAMESPACE, core},
    },
};

/// A controller retries within milliseconds, so a refusal that lasts this long is no accident.
const REFUSED: Duration = Duration::from_secs(5);
/// A kubelet tries again after 10 s at the latest. What fails again this long after the first time keeps failing.
const RETRIED: Duration = Duration::from_secs(7);
/// An autoscaler looks for pending pods every 10 s.
const UNSCHEDULED: Duration = Duration::from_secs(12);
/// A new or restarted node has its pod network within this time.
const NODE_START: SignedDuration = SignedDuration::from_mins(5);
/// The `waiting` reasons of a container whose image cannot be pulled.
const WITHOUT_IMAGE: [&str; 4] =
    ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"];
/// Messages are cut to this number of characters.
const LONGEST: usize = 400;

/// Something that keeps a pod from serving now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symptom {
    /// The same for as long as the symptom lasts, even if its message changes.
    pub key: String,
    /// The Deployment or DaemonSet.
    pub app: String,
    /// As in `pod workload-x on worker2 does not start`.
    pub what: String,
    /// The cluster's own words.
    pub why: String,
    /// Its pods cannot even be created.
    pub is_refusal: bool,
    /// How long it must last to be final.
    pub patience: Duration,
    /// For failed attempts, their number: such a symptom is final only when yet another one fails.
    pub failures: Option<i64>,
}

/// The objects of recoup's namespace, and the nodes. What cannot be read is empty.
#[derive(Default)]
pub struct Objects {
    /// How many nodes the cluster has, with those that are left out.
    pub listed_nodes: usize,
    pub deployments: Vec<Deployment>,
    pub daemon_sets: Vec<DaemonSet>,
    pub pods: Vec<Pod>,
    pub events: Vec<Event>,
    /// Nodes that are not ready. Their pods recover together with them.
    pub unready: Vec<Node>,
    /// By node: its architecture, if recoup's image is for another one.
    pub foreign: BTreeMap<String, String>,
}

impl Objects {
    /// Reads them. Only the nodes that `is_used` count.
    pub async fn read(lb: &Server, is_used: impl Fn(&str) -> bool) -> Objects {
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
        Objects {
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
    pub fn symptoms(&self) -> Vec<Symptom> {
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

    /// A Deployment repeats the condition of its ReplicaSet.
    fn of_deployment(&self, deployment: &Deployment) -> Option<Symptom> {
        let status = deployment.status.as_ref()?;
        let mut conditions = status.conditions.iter().flatten();
        let failure = conditions.find(|one| one.type_ == "ReplicaFailure" && one.status == "True")?;
        let is_current = status.observed_generation >= deployment.metadata.generation;
        is_current.then(|| self.refusal("Deployment", name(&deployment.metadata), failure.message.as_deref()))
    }

    /// A DaemonSet has no conditions, only events.
    fn of_daemon_set(&self, daemons: &DaemonSet) -> Option<Symptom> {
        let status = daemons.status.clone().unwrap_or_default();
        let is_complete = status.observed_generation >= daemons.metadata.generation
            && status.current_number_scheduled >= status.desired_number_scheduled;
        let warning =
            self.warnings(daemons.metadata.uid.as_ref()).last().filter(|_| !is_complete).copied()?;
        Some(self.refusal("DaemonSet", name(&daemons.metadata), warning.message.as_deref()))
    }

    fn refusal(&self, kind: &str, app: &str, message: Option<&str>) -> Symptom {
        Symptom {
            // Another pod is progress.
            key: format!("{kind} {app} {}", self.pods_of(app).count()),
            app: app.to_owned(),
            what: format!("the pods of {kind} {NAMESPACE}/{app} cannot be created"),
            why: one_line(message.unwrap_or_default()),
            is_refusal: true,
            patience: REFUSED,
            failures: None,
        }
    }

    fn of_pod(&self, pod: &Pod) -> Option<Symptom> {
        let pod_name = name(&pod.metadata);
        let uid = pod.metadata.uid.as_ref();
        let symptom = |kind: &str, what: &str, why: String, patience, failures| Symptom {
            key: format!("{kind} {pod_name}"),
            app: label(&pod.metadata, "app").unwrap_or_default().to_owned(),
            what: format!("pod {NAMESPACE}/{pod_name} {what}"),
            why,
            is_refusal: false,
            patience,
            failures,
        };
        let Some(node) = node_of(pod) else {
            // A Normal event of a pod without a node is an autoscaler's promise of one, or its refusal.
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
        if let Some(why) = missing_image(pod).map(with_architecture) {
            return Some(symptom("image", &format!("on {node} has no image"), why, RETRIED, None));
        }
        if let Some((why, restarts)) = last_exit(pod) {
            let why = with_architecture(why);
            return Some(symptom("exits", &format!("on {node} keeps exiting"), why, RETRIED, Some(restarts)));
        }
        let warnings = self.warnings(uid);
        let last = warnings.last()?;
        let reason = last.reason.as_deref().unwrap_or_default();
        // Another event that repeats shows a new attempt, too: a kubelet that cannot remove a broken sandbox says only that
        // the sandbox has changed. One that does not repeat is progress.
        let attempts =
            |event: &Event| i64::from(event.count.unwrap_or(1)) - i64::from(event.reason != last.reason);
        let failures = self.events_of(uid).map(attempts).sum();
        let why = one_line(&format!("{reason}: {}", last.message.as_deref().unwrap_or_default()));
        // A slow kubelet reports a failed probe before it reports that the program could not be started.
        let why = with_architecture(why);
        Some(symptom(reason, &format!("on {node} does not become ready"), why, RETRIED, Some(failures)))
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

/// A node that is not ready. That is final if its own kubelet says so, and has said so for minutes.
fn of_node(node: &Node) -> Option<Symptom> {
    let ready = ready_condition(node)?;
    let since = ready.last_transition_time.as_ref()?.0;
    let is_stuck = ready.status == "False" && Timestamp::now().duration_since(since) > NODE_START;
    let what = format!("node {} is not ready", name(&node.metadata));
    Some(Symptom {
        key: what.clone(),
        app: String::new(),
        what,
        why: one_line(ready.message.as_deref().unwrap_or_default()),
        is_refusal: false,
        // A kubelet reports every 10 s, also after `heal` has mended its node.
        patience: if is_stuck { UNSCHEDULED } else { Duration::MAX },
        failures: None,
    })
}

/// Why the pod's image cannot be pulled, and the way out.
fn missing_image(pod: &Pod) -> Option<String> {
    containers(pod).iter().find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref().filter(|reason| WITHOUT_IMAGE.contains(reason))?;
        let message = one_line(waiting.message.as_deref().unwrap_or_default());
        Some(format!(
            "{reason} (image {}): {message}; push the image that `{}` writes to a registry that the nodes can pull \
             from, and name it with --workload-image (for a kind cluster, with --disrupt CONTEXT instead of --adopt)",
            container.image,
            Remedy::ImageSave
        ))
    })
}

/// How a container that does not run has ended, and its restarts. recoup's containers have their last output as their
/// termination message.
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

/// A message on one line of bounded length. Its end is kept, where chained errors have their cause.
fn one_line(message: &str) -> String {
    let line: Vec<char> = message.split_whitespace().collect::<Vec<_>>().join(" ").chars().collect();
    if line.len() <= LONGEST {
        return line.into_iter().collect();
    }
    let begin = &line[..LONGEST / 4];
    let end = &line[line.len() - LONGEST * 3 / 4..];
    format!("{} … {}", String::from_iter(begin), String::from_iter(end))
}
