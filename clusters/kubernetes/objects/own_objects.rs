//! Removes recoup's namespaces, etcd keys and image from a cluster that recoup did not create.

use std::{sync::PoisonError, time::Duration};

use futures::future::join_all;
use tokio::time::{Instant, timeout_at};

use super::{api::ObjectApi, namespace, waiting::wait_for_response};
use crate::{
    cluster::LOAD_NAMESPACE,
    kubernetes::{
        CleanupError, client::api::REQUEST_TIMEOUT, host::Hosts, state::KubernetesCluster,
        workload::names::NAMESPACE,
    },
};

/// A marker file on the first node of a cluster that recoup did not create. The file exists while the cluster
/// contains recoup's objects. `recoup heal` uses it to find the leftovers of a killed run without contacting
/// the API of unrelated clusters.
pub const OBJECTS: &str = "/kind/recoup-objects";
/// The timeout of the cleanup. Deleting a namespace with a dozen pods takes about 20 s, or a minute in a new
/// cluster on a busy host. After a node was lost, its kubelet may need a minute to watch its pods again, and the
/// namespace controller's back-off then adds another minute.
const LIMIT: Duration = Duration::from_secs(180);

impl KubernetesCluster {
    /// Creates the marker file [`OBJECTS`] if recoup did not create the cluster. Call this before creating
    /// objects.
    pub async fn note_objects(&self) {
        let Some((hosts, node)) = self.first_host().filter(|_| !self.own) else { return };
        if let Err(error) = hosts.shell(node, &format!(": > {OBJECTS}")).await {
            // Without the marker, the objects of a killed run remain until the next run on the cluster
            // finishes.
            tracing::warn!(%error, "could not create the marker file for recoup's objects on the node");
        }
    }

    fn first_host(&self) -> Option<(&dyn Hosts, &str)> {
        let hosts = self.hosts.as_ref().filter(|hosts| !hosts.needs_objects())?;
        Some((&**hosts, &self.fingerprint.nodes.first()?.name))
    }

    /// See [`crate::Fixtures::remove_own_objects`]; regardless of who created the cluster.
    pub async fn delete_own_objects(&self) -> Vec<String> {
        let unbound: Vec<String> = self.release_function_probes().await;
        let api = ObjectApi::new(&self.api.lb);
        let deadline = Instant::now() + LIMIT;
        let notes =
            match wait_for_response("the list of pending undo actions", deadline, || api.notes()).await {
                Ok(notes) => notes,
                Err(error) => {
                    return vec![format!(
                        "the namespace {NAMESPACE} was not deleted, because it may contain pending undo \
                     actions: {error}"
                    )];
                }
            };
        if !notes.is_empty() {
            let count = notes.len();
            let heal = recoup_model::remedy::Remedy::Heal(None);
            return vec![format!(
                "the namespace {NAMESPACE} was not deleted, because it contains pending undo actions \
                 ({count}): run `{heal}`"
            )];
        }
        *self.placed.write().unwrap_or_else(PoisonError::into_inner) = None;
        let namespaces = join_all([NAMESPACE, LOAD_NAMESPACE].map(|name| async move {
            let removed = namespace::remove(&self.api.lb, name, deadline).await;
            removed.err().map(|error| format!("the namespace {name} could not be deleted: {error}"))
        }));
        let (namespaces, keys) = tokio::join!(namespaces, self.remove_keys());
        let mut left: Vec<String> = namespaces.into_iter().flatten().collect();
        left.extend(keys.err().map(|error| error.to_string()));
        // Remove the image only after the namespaces, when no pod uses it.
        if left.is_empty() && timeout_at(deadline, self.remove_image()).await.is_err() {
            left.push("the image of the echo pods may still be on the nodes".to_owned());
        }
        if left.is_empty()
            && let Some((hosts, node)) = self.first_host()
            && let Err(error) = hosts.shell(node, &format!("rm -f {OBJECTS}")).await
        {
            tracing::warn!(%error, "could not remove the marker file for recoup's objects from the node");
        }
        [left, unbound].concat()
    }

    /// Deletes recoup's etcd keys through the first member that responds.
    pub async fn remove_keys(&self) -> Result<(), CleanupError> {
        let mut last = Ok(());
        for member in &self.members {
            last = member.clear(REQUEST_TIMEOUT).await;
            if last.is_ok() {
                break;
            }
        }
        last.map_err(CleanupError::EtcdKeys)
    }

    /// Removes the image of the echo pods from the nodes, if this process loaded it.
    async fn remove_image(&self) {
        let mut loaded = self.loaded.lock().await;
        if let Some(hosts) = self.hosts.as_ref().filter(|_| *loaded) {
            let nodes = self.fingerprint.nodes.iter();
            join_all(nodes.map(|node| hosts.remove_image(&node.name))).await;
            *loaded = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        collections::BTreeMap,
        sync::{
            Arc,
            atomic::{AtomicBool, Ordering},
        },
    };

    use recoup_model::{
        cluster::observation::{Observation, Route},
        suite::WorkloadSpec,
    };
    use serde_json::json;
    use wiremock::{Mock, MockServer, Request, ResponseTemplate, matchers::any};

    use super::*;
    use crate::{
        Cluster, Fixtures,
        kubernetes::{
            example::cluster,
            workload::names::{SENDER_POD, WORKLOAD, apps},
        },
    };

    const DENIED: &str = "forbidden: not here";

    /// Starts a mock API server that denies the object at the given path, and has only recoup's namespaces.
    async fn api(rejected: String) -> (MockServer, Arc<AtomicBool>) {
        let mock = MockServer::start().await;
        let there = Arc::new(AtomicBool::new(false));
        let shown = there.clone();
        let response = move |request: &Request| {
            let method = request.method.as_str();
            let path = request.url.path();
            let made = path == format!("/api/v1/namespaces/{NAMESPACE}");
            match method {
                "GET" if path == format!("/api/v1/namespaces/{LOAD_NAMESPACE}") => ResponseTemplate::new(404),
                "GET" if made && !shown.load(Ordering::Relaxed) => ResponseTemplate::new(404),
                "GET" if made => {
                    ResponseTemplate::new(200).set_body_json(namespace::manifest(NAMESPACE).object)
                }
                "GET" if path == rejected => ResponseTemplate::new(404),
                "GET" if path == apps("deployments", WORKLOAD) => {
                    let counts = ["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"];
                    let status: BTreeMap<&str, u32> = counts.map(|count| (count, 2)).into();
                    ResponseTemplate::new(200).set_body_json(json!({ "status": status }))
                }
                "GET" => ResponseTemplate::new(200).set_body_json(json!({ "items": [] })),
                "PATCH" if path == rejected => {
                    ResponseTemplate::new(403).set_body_json(json!({ "message": DENIED }))
                }
                "PATCH" | "DELETE" if made => {
                    shown.store(method == "PATCH", Ordering::Relaxed);
                    ResponseTemplate::new(200)
                }
                _ => ResponseTemplate::new(200),
            }
        };
        Mock::given(any()).respond_with(response).mount(&mock).await;
        (mock, there)
    }

    #[tokio::test]
    async fn a_refused_fixture_ends_at_once_and_its_namespace_goes_at_the_end_of_the_run() {
        for own in [false, true] {
            let rejected = apps("deployments", WORKLOAD);
            let (api, there) = api(rejected.clone()).await;
            let cluster = cluster(&api.uri(), own);
            let error = cluster.fixture(&WorkloadSpec::default()).await.unwrap_err().to_string();
            assert!(error.contains(DENIED), "{error}");
            assert!(there.load(Ordering::Relaxed), "the namespace contains the cluster's lock");
            let requests = api.received_requests().await.unwrap();
            let deleted = requests.iter().filter(|request| request.method == "DELETE");
            assert_eq!(deleted.filter(|request| request.url.path() == rejected).count(), usize::from(!own));
            assert_eq!(cluster.remove_own_objects().await, Vec::<String>::new());
            assert_eq!(
                there.load(Ordering::Relaxed),
                own,
                "the namespace remains only on clusters that recoup created"
            );
        }
    }

    #[tokio::test]
    async fn the_namespace_stays_if_its_notes_cannot_be_listed() {
        let (api, there) = api(String::new()).await;
        there.store(true, Ordering::Relaxed);
        let secrets = wiremock::matchers::path(format!("/api/v1/namespaces/{NAMESPACE}/secrets"));
        Mock::given(secrets).respond_with(ResponseTemplate::new(400)).with_priority(1).mount(&api).await;
        let left = cluster(&api.uri(), false).remove_own_objects().await;
        assert!(
            there.load(Ordering::Relaxed) && left[0].contains("may contain pending undo actions"),
            "{left:?}"
        );
    }

    #[tokio::test]
    async fn pods_are_still_started_if_the_host_network_is_forbidden() {
        let (api, _) = api(apps("daemonsets", SENDER_POD)).await;
        let cluster = cluster(&api.uri(), false);
        let fixture = cluster.fixture(&WorkloadSpec::default()).await.unwrap();
        assert!(fixture.preconditions[0].0.contains(DENIED), "{fixture:?}");
        let request = Observation::Workload { from: "c-worker".to_owned(), to: Route::Service };
        assert!(cluster.observes(&Observation::Converge) && !cluster.observes(&request));
    }
}
