//! Collects logs, events and statuses after an experiment that did not pass.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use recoup_model::{
    cluster::{objects::ObjectRef, observation::Failure},
    credentials::Secrets,
};
use serde_json::{Value, json};

use super::{
    logs::{self, LOG_BYTES, Lines, LogError, NodeLogs},
    owners::{Reader, reference, unless_forbidden},
    secrets::secrets_of,
    state::all_containers,
};
use crate::{
    application::{Collected, Component, Log},
    kubernetes::objects::{
        api::ObjectApi,
        states::{name, node_of, pod_state},
    },
};

/// The maximum number of container logs that recoup collects from the application.
const MAX_LOGS: usize = 24;
const UNITS: [&str; 2] = ["kubelet", "containerd"];

/// The logs that were read so far, keyed by title, for example `shop/db-0/postgres`.
#[derive(Default)]
pub struct Archive {
    logs: BTreeMap<String, Lines>,
    missing: BTreeMap<String, LogError>,
}

/// The clients through which logs are read.
#[derive(Clone, Copy)]
pub struct Sources<'a> {
    pub api: &'a ObjectApi,
    pub nodes: Option<&'a NodeLogs>,
    /// The start of the experiment.
    pub since: Timestamp,
}

fn bytes(lines: &Lines) -> usize {
    lines.iter().map(|(_, text)| text.len() + 32).sum()
}

impl Archive {
    fn add(&mut self, title: String, read: Result<Lines, LogError>) {
        match read {
            Ok(lines) if lines.is_empty() => {}
            Ok(lines) => {
                let known = self.logs.entry(title).or_default();
                if bytes(known) < LOG_BYTES {
                    known.extend(lines);
                }
            }
            Err(why) => drop(self.missing.insert(title, why)),
        }
    }

    /// Reads the logs of a pod's containers.
    pub async fn add_pod(&mut self, Sources { api, nodes, since }: Sources<'_>, pod: &Pod) {
        let Some(node) = node_of(pod) else { return };
        for container in all_containers(pod).collect::<Vec<_>>() {
            let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
            let title = format!("{namespace}/{}/{}", name(&pod.metadata), container.name);
            let read = match nodes {
                _ if self.logs.len() >= MAX_LOGS && !self.logs.contains_key(&title) => {
                    Err(LogError::TooMany { limit: MAX_LOGS })
                }
                Some(nodes) => {
                    nodes.container(node, pod.metadata.uid.as_deref(), &container.name, since).await
                }
                None => logs::through_api(api, pod, &container.name, container.restart_count > 0, since)
                    .await
                    .map_err(LogError::Api),
            };
            self.add(title, read);
        }
    }

    async fn add_component(&mut self, sources: Sources<'_>, component: &Component, pods: &[Pod]) {
        let Component { name, node } = component;
        let read = match (
            sources.nodes,
            UNITS.into_iter().find(|unit| unit == name),
            pods.iter().find(|pod| runs(pod, component)),
        ) {
            (Some(nodes), Some(unit), _) => nodes.unit(node, unit, sources.since).await,
            (Some(nodes), None, _) => nodes.container(node, None, name, sources.since).await,
            (None, Some(_), _) => Err(LogError::NoJournal),
            (None, None, Some(pod)) if all_containers(pod).count() > 1 => {
                return self.add_pod(sources, pod).await;
            }
            (None, None, Some(pod)) => {
                let has_restarted = all_containers(pod)
                    .any(|container| container.name == *name && container.restart_count > 0);
                logs::through_api(sources.api, pod, name, has_restarted, sources.since)
                    .await
                    .map_err(LogError::Api)
            }
            (None, None, None) => return,
        };
        self.add(format!("{name} on {node}"), read);
    }

    fn drain_into(self, is_application: bool, secrets: &Secrets, to: &mut Collected) {
        let lost = self.missing.iter().filter(|(title, _)| !self.logs.contains_key(*title));
        to.missing.extend(lost.take(MAX_LOGS).map(|(title, why)| format!("{title}: {why}")));
        for (of, lines) in self.logs {
            // The size limit also counts the prefix of each line, such as its timestamp.
            if bytes(&lines) + 8 * lines.len() >= LOG_BYTES {
                to.missing.push(format!("{of}: the log was truncated after the first MiB"));
            }
            let lines = lines.into_iter().map(|(at, text)| (at, secrets.hide(&text))).collect();
            to.logs.push(Log { of, is_application, lines });
        }
    }
}

fn runs(pod: &Pod, component: &Component) -> bool {
    node_of(pod) == Some(&component.node) && all_containers(pod).any(|one| one.name == component.name)
}

/// Lists the events after `since` about `objects`, and about objects whose names are derived from theirs,
/// such as ReplicaSets and PVCs.
async fn events(reader: &Reader<'_>, objects: &[ObjectRef], since: Timestamp) -> Result<Lines, Failure> {
    let mut lines = Lines::new();
    let namespaces: BTreeSet<&str> =
        objects.iter().map(|one| one.namespace.as_deref().unwrap_or("default")).collect();
    for namespace in namespaces {
        for event in reader.api.list_kind("Event.", Some(namespace)).await? {
            let text = |place: &str| event.pointer(place).and_then(Value::as_str).unwrap_or_default();
            let about = text("/involvedObject/name");
            let times = ["/firstTimestamp", "/lastTimestamp", "/eventTime"]
                .map(|place| text(place).parse::<Timestamp>().ok());
            if objects.iter().any(|one| format!("-{about}-").contains(&format!("-{}-", one.name))) {
                let line = format!(
                    "{} {} {}/{about}: {}",
                    text("/type"),
                    text("/reason"),
                    text("/involvedObject/kind"),
                    text("/message")
                );
                lines.extend(
                    times
                        .into_iter()
                        .flatten()
                        .filter(|at| at.as_second() >= since.as_second())
                        .map(|at| (at, line.clone())),
                );
            }
        }
    }
    Ok(lines.into_iter().take(1000).collect())
}

/// Collects the logs, events and statuses of the application and of `components`, with secrets redacted.
///
/// `pods` contains the last known state of every pod that the application had, including deleted pods.
/// `archive` contains the logs that were saved earlier.
pub async fn collect(
    sources: Sources<'_>,
    mut archive: Archive,
    parts: Vec<ObjectRef>,
    mut pods: Vec<Pod>,
    components: &[Component],
) -> Collected {
    let mut reader = Reader::new(sources.api);
    let mut collected = Collected::default();
    if let Some(nodes) = sources.nodes {
        nodes.update(&nodes.nodes).await;
    }
    // Unready and restarted pods come first, because the number of logs is limited.
    pods.sort_by_key(|pod| (pod_state(pod).serves(), pod_state(pod).restarts == 0));
    for pod in &pods {
        archive.add_pod(sources, pod).await;
    }
    let mut system = reader.pods_in("kube-system").await.unwrap_or_default();
    system.retain(|pod| components.iter().any(|one| runs(pod, one)));
    let mut of_cluster = Archive::default();
    for component in components {
        of_cluster.add_component(sources, component, &system).await;
    }
    let mut component_objects: Vec<ObjectRef> = system.iter().map(|pod| reference(&json!(pod))).collect();
    component_objects.extend(components.iter().map(|one| ObjectRef::global("Node", &one.node)));
    pods.extend(system);
    let mut statuses: BTreeMap<String, Value> =
        pods.iter().map(|pod| (reference(&json!(pod)).to_string(), json!(pod.status))).collect();
    for part in &parts {
        let Ok(found) = unless_forbidden(reader.get(part).await) else { break };
        statuses.extend(found.map(|found| (part.to_string(), found["status"].clone())));
    }
    let (secrets, unread) = secrets_of(&mut reader, &pods).await;
    if !unread.is_empty() {
        collected.missing.push(format!(
            "recoup could not read {}, so the logs may contain unredacted secrets",
            unread.join(", ")
        ));
    }
    for (mut archive, objects, is_application) in
        [(archive, parts, true), (of_cluster, component_objects, false)]
    {
        let title = if is_application { "events of the application" } else { "events of the components" };
        archive.add(title.to_owned(), events(&reader, &objects, sources.since).await.map_err(LogError::Api));
        archive.drain_into(is_application, &secrets, &mut collected);
    }
    if !statuses.is_empty() {
        collected.statuses = secrets.hide(&format!("{:#}\n", json!(statuses)));
    }
    collected
}
