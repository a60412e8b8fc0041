//! The namespaces that recoup creates. recoup uses and later deletes a namespace only if it has recoup's
//! label. A namespace with the same name but without the label belongs to somebody else, and causes an error.

use hyper::Method;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use recoup_model::cluster::observation::{Conn, Failure};
use serde_json::json;
use tokio::time::Instant;

use super::{
    states::{deleting, idle, label, name},
    waiting::Waiting,
};
use crate::{
    ClusterError,
    kubernetes::{
        client::{
            api::{REQUEST_TIMEOUT, Server},
            http::Call,
        },
        workload::{
            delivery,
            image::PULL_SECRET,
            manifests::agent_key_path,
            names::{
                AGENT, CONVERGE, INGRESS, MANAGED_BY, Manifest, SENDER_POD, WORKLOAD, apps, core, pods_in,
            },
        },
    },
};

/// The label of a namespace that contains the RBAC roles of `recoup watch`, and therefore must not be deleted
/// after a run.
pub const KEEP: &str = "recoup.dev/keep";

pub fn manifest(name: &str) -> Manifest {
    // Lets pods use the host's network, whatever the cluster enforces by default.
    let labels = json!({ (MANAGED_BY.0): MANAGED_BY.1, "pod-security.kubernetes.io/enforce": "privileged" });
    let metadata = json!({ "name": name, "labels": labels });
    let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
    Manifest { path: path(name), object }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum NamespaceState {
    Nothing,
    Owned,
    /// recoup created the namespace, and it has the label [`KEEP`].
    Retained,
    Foreign,
    /// The namespace is terminating. The text says what blocks the deletion.
    Terminating(String),
}

fn path(name: &str) -> String {
    format!("/api/v1/namespaces/{name}")
}

async fn find(lb: &Server, name: &str) -> Result<NamespaceState, Failure> {
    match lb.read::<Namespace>(path(name), REQUEST_TIMEOUT).await {
        Ok(namespace) => Ok(match label(&namespace.metadata, MANAGED_BY.0) {
            _ if deleting(&namespace.metadata) => {
                NamespaceState::Terminating(unblock_deletion(lb, namespace).await?)
            }
            Some(by) if by == MANAGED_BY.1 && label(&namespace.metadata, KEEP).is_some() => {
                NamespaceState::Retained
            }
            Some(by) if by == MANAGED_BY.1 => NamespaceState::Owned,
            _ => NamespaceState::Foreign,
        }),
        Err(failure) if failure.status == Some(404) => Ok(NamespaceState::Nothing),
        Err(failure) => Err(failure),
    }
}

/// Returns what blocks the deletion of a terminating namespace. If recoup created the namespace, also tries
/// to unblock the deletion.
async fn unblock_deletion(lb: &Server, namespace: Namespace) -> Result<String, Failure> {
    let conditions = namespace.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let raised: Vec<_> = conditions.filter(|condition| condition.status == "True").collect();
    let why: Vec<&str> = raised.iter().filter_map(|condition| condition.message.as_deref()).collect();
    let why = if why.is_empty() { "the deletion is still in progress".to_owned() } else { why.join("; ") };
    match raised[..] {
        _ if label(&namespace.metadata, MANAGED_BY.0) != Some(MANAGED_BY.1) => {}
        [] => {}
        [only] if only.type_ == "NamespaceDeletionDiscoveryFailure" => finalize(lb, namespace, &why).await?,
        _ => remove_idle_pods(lb, name(&namespace.metadata)).await,
    }
    Ok(why)
}

/// Force-deletes the terminating pods without running containers. The kubelet keeps such a pod while it
/// cannot tear down the pod's network.
async fn remove_idle_pods(lb: &Server, namespace: &str) {
    let path = pods_in(namespace);
    for pod in lb.list::<Pod>(&path, REQUEST_TIMEOUT).await.unwrap_or_default() {
        if deleting(&pod.metadata) && idle(&pod) {
            // If the pod remains, the namespace's conditions report it.
            lb.delete_pod(&path, name(&pod.metadata), 0, REQUEST_TIMEOUT).await.ok();
        }
    }
}

/// Removes the namespace controller's finalizer.
///
/// While an aggregated API is down, the controller empties a namespace but does not finalize it, because
/// objects of that API might remain. recoup's namespaces never contain such objects.
async fn finalize(lb: &Server, mut namespace: Namespace, why: &str) -> Result<(), Failure> {
    let name = name(&namespace.metadata).to_owned();
    let finalizers = namespace.spec.iter_mut().filter_map(|spec| spec.finalizers.as_mut());
    finalizers.for_each(|finalizers| finalizers.retain(|finalizer| finalizer != "kubernetes"));
    let call =
        Call { method: Method::PUT, ..Call::post(format!("{}/finalize", path(&name)), &json!(namespace)) };
    match lb.call(Conn::Reused, call, REQUEST_TIMEOUT).await {
        Ok(_) => tracing::warn!(
            "recoup removed the finalizer of its empty namespace {name}, which was stuck in Terminating: \
             {why}"
        ),
        Err(failure) if failure.status == Some(403) => {
            return Err(Failure {
                message: format!(
                    "{}; without this permission, the namespace stays in Terminating: {why}",
                    failure.message
                ),
                ..failure
            });
        }
        Err(failure) => tracing::debug!(%failure, name, "the namespace was not finalized"),
    }
    Ok(())
}

/// Waits until the namespace either does not exist, or belongs to recoup and is not terminating. Returns
/// whether the namespace exists.
///
/// # Errors
/// If recoup did not create the namespace, the API server keeps rejecting the read, or the deadline passes.
pub async fn wait_until_available(lb: &Server, name: &str, deadline: Instant) -> Result<bool, ClusterError> {
    let mut waiting = Waiting::every(lb.period, format!("the namespace {name} to be available"), deadline);
    let found = loop {
        match find(lb, name).await {
            Ok(NamespaceState::Terminating(why)) => {
                waiting.pause(format!("an earlier namespace with this name is terminating: {why}")).await?
            }
            Ok(found) => break found,
            Err(failure) => waiting.pause_after(failure, &format!("read the namespace {name}")).await?,
        }
    };
    if found != NamespaceState::Foreign {
        return Ok(found != NamespaceState::Nothing);
    }
    let (label, value) = MANAGED_BY;
    Err(ClusterError::Missing {
        missing: format!(
            "the cluster has a namespace {name:?} that recoup did not create (it has no label \
             {label}={value})"
        ),
        remedy: "recoup needs this name and will not modify the namespace, so use a cluster without it"
            .to_owned(),
    })
}

/// Deletes the DaemonSets and Deployments in recoup's namespace, and the Secrets and ConfigMaps that they use.
async fn remove_pods_owners(lb: &Server) -> Result<(), Failure> {
    let daemons = [AGENT, SENDER_POD, INGRESS].map(|name| apps("daemonsets", name));
    let deployments = [WORKLOAD, CONVERGE].map(|name| apps("deployments", name));
    let of_image = [
        format!("{}/{PULL_SECRET}", core("secrets")),
        format!("{}?labelSelector={}", core("configmaps"), delivery::LABEL),
    ];
    for path in daemons.into_iter().chain(deployments).chain([agent_key_path()]).chain(of_image) {
        match lb.delete(path, REQUEST_TIMEOUT).await {
            // A user who may not delete the object could not have created it either.
            Err(failure) if failure.status != Some(403) => return Err(failure),
            _ => {}
        }
    }
    Ok(())
}

/// Deletes one of recoup's namespaces, and waits until it is gone. Returns false if recoup had no such
/// namespace.
///
/// A namespace that recoup did not create is not modified. In a namespace with the label [`KEEP`], only the
/// pods are removed.
pub async fn remove(lb: &Server, name: &str, deadline: Instant) -> Result<bool, ClusterError> {
    let mut waiting = Waiting::every(lb.period, format!("the namespace {name} to be removed"), deadline);
    let mut found_one = false;
    loop {
        let last = match find(lb, name).await {
            Ok(NamespaceState::Nothing | NamespaceState::Foreign) => return Ok(found_one),
            Ok(NamespaceState::Retained) => match remove_pods_owners(lb).await {
                Ok(()) => return Ok(true),
                Err(failure) => Err(failure),
            },
            // Another run has recreated the namespace.
            Ok(NamespaceState::Owned) if found_one => return Ok(true),
            Ok(NamespaceState::Owned) => {
                lb.delete(path(name), REQUEST_TIMEOUT).await.map(|()| "the deletion was requested".to_owned())
            }
            Ok(NamespaceState::Terminating(why)) => Ok(why),
            Err(failure) => Err(failure),
        };
        found_one |= last.is_ok();
        match last {
            Ok(why) => waiting.pause(why).await?,
            Err(failure) => waiting.pause_after(failure, &format!("remove the namespace {name}")).await?,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        time::Duration,
    };

    use serde_json::Value;
    use wiremock::{
        Mock, MockServer, Request, ResponseTemplate,
        matchers::{self, method},
    };

    use super::*;
    use crate::kubernetes::example::server;

    fn terminating() -> Value {
        let mut terminating = manifest("recoup").object;
        terminating["metadata"]["deletionTimestamp"] = json!("2025-01-01T00:00:00Z");
        terminating
    }

    /// An API server that returns these states of the namespace in order, and then repeats the last. Null means 404.
    async fn shows(states: Vec<Value>) -> MockServer {
        let mock = MockServer::start().await;
        let shown = AtomicUsize::new(0);
        let response = move |_: &Request| {
            let state = &states[shown.fetch_add(1, Ordering::Relaxed).min(states.len() - 1)];
            ResponseTemplate::new(if state.is_null() { 404 } else { 200 }).set_body_json(state)
        };
        Mock::given(method("GET")).respond_with(response).mount(&mock).await;
        Mock::given(method("DELETE")).respond_with(ResponseTemplate::new(200)).mount(&mock).await;
        mock
    }

    async fn deletions(mock: &MockServer) -> usize {
        mock.received_requests().await.unwrap().iter().filter(|request| request.method == "DELETE").count()
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(5)
    }

    #[tokio::test]
    async fn a_namespace_that_recoup_did_not_create_is_rejected_and_never_deleted() {
        for labels in [json!({}), json!({ (MANAGED_BY.0): "helm" })] {
            let mock = shows(vec![json!({ "metadata": { "name": "recoup", "labels": labels } })]).await;
            let lb = server(&mock.uri());
            let rejected = wait_until_available(&lb, "recoup", soon()).await.unwrap_err().to_string();
            assert!(rejected.contains("a namespace \"recoup\" that recoup did not create"), "{rejected}");
            assert!(!remove(&lb, "recoup", soon()).await.unwrap());
            assert_eq!(deletions(&mock).await, 0);
        }
    }

    #[tokio::test]
    async fn without_the_right_to_read_the_namespace_the_reason_comes_within_seconds() {
        let mock = MockServer::start().await;
        let words = "namespaces \"recoup\" is forbidden";
        let response = ResponseTemplate::new(403).set_body_json(json!({ "message": words }));
        Mock::given(method("GET")).respond_with(response).mount(&mock).await;
        let began = Instant::now();
        let deadline = began + Duration::from_secs(30);
        for rejected in [
            wait_until_available(&server(&mock.uri()), "recoup", deadline).await.unwrap_err(),
            remove(&server(&mock.uri()), "recoup", deadline).await.unwrap_err(),
        ] {
            assert!(rejected.to_string().contains(words), "{rejected}");
        }
        assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
    }

    #[tokio::test]
    async fn removing_recoups_namespace_waits_until_it_is_gone() {
        let mock = shows(vec![manifest("recoup").object, terminating(), terminating(), Value::Null]).await;
        assert!(remove(&server(&mock.uri()), "recoup", soon()).await.unwrap());
        assert_eq!(deletions(&mock).await, 1);
        let mock = shows(vec![Value::Null]).await;
        assert!(!remove(&server(&mock.uri()), "recoup", soon()).await.unwrap());
        let mock = shows(vec![terminating()]).await;
        let limit = Instant::now() + Duration::from_millis(300);
        assert!(
            remove(&server(&mock.uri()), "recoup", limit).await.is_err(),
            "the namespace never disappears"
        );
    }

    #[tokio::test]
    async fn a_namespace_with_the_roles_of_a_watch_loses_its_pods_and_stays() {
        let mut retained = manifest("recoup").object;
        retained["metadata"]["labels"][KEEP] = json!("watch");
        let mock = shows(vec![retained]).await;
        assert!(wait_until_available(&server(&mock.uri()), "recoup", soon()).await.unwrap());
        assert!(remove(&server(&mock.uri()), "recoup", soon()).await.unwrap());
        let requests = mock.received_requests().await.unwrap();
        let deleted: Vec<_> =
            requests.iter().filter(|one| one.method == "DELETE").map(|one| one.url.path()).collect();
        assert!(
            deleted.contains(&&*apps("daemonsets", AGENT)) && !deleted.contains(&&*path("recoup")),
            "{deleted:?}"
        );
    }

    #[tokio::test]
    async fn a_terminating_namespace_is_awaited_before_it_is_created_again() {
        let mock = shows(vec![terminating(), Value::Null]).await;
        wait_until_available(&server(&mock.uri()), "recoup", soon()).await.unwrap();
        assert_eq!(mock.received_requests().await.unwrap().len(), 2);
        let mock = shows(vec![manifest("recoup").object]).await;
        wait_until_available(&server(&mock.uri()), "recoup", soon()).await.unwrap();
    }

    #[tokio::test]
    async fn an_empty_namespace_that_an_unavailable_api_keeps_is_finalized() {
        let retained = |conditions: &[&str], by: &str| {
            let mut namespace = terminating();
            let raised =
                |kind: &&str| json!({ "type": kind, "status": "True", "message": format!("{kind} says so") });
            namespace["status"]["conditions"] = conditions.iter().map(raised).collect();
            namespace["spec"]["finalizers"] = json!(["kubernetes", "example.com/other"]);
            namespace["metadata"]["labels"][MANAGED_BY.0] = json!(by);
            namespace
        };
        let finalized = async |namespace: Value| {
            let mock = shows(vec![namespace, Value::Null]).await;
            wait_until_available(&server(&mock.uri()), "recoup", soon()).await.unwrap();
            let requests = mock.received_requests().await.unwrap();
            let put = requests.iter().find(|request| request.url.path().ends_with("/recoup/finalize"))?;
            Some(put.body_json::<Value>().unwrap()["spec"]["finalizers"].take())
        };
        let discovery = "NamespaceDeletionDiscoveryFailure";
        let content = "NamespaceContentRemaining";
        assert_eq!(finalized(retained(&[discovery], "recoup")).await, Some(json!(["example.com/other"])));
        assert_eq!(finalized(retained(&[discovery, content], "recoup")).await, None);
        assert_eq!(finalized(retained(&[discovery], "helm")).await, None);
        let mock = shows(vec![retained(&[content], "recoup")]).await;
        let error = remove(&server(&mock.uri()), "recoup", Instant::now()).await.unwrap_err().to_string();
        assert!(error.ends_with("NamespaceContentRemaining says so"), "{error}");
    }

    #[tokio::test]
    async fn pods_that_never_started_do_not_keep_the_namespace() {
        let mut retained = terminating();
        retained["status"]["conditions"] = json!([{ "type": "NamespaceContentRemaining", "status": "True" }]);
        let mock = shows(vec![retained, Value::Null]).await;
        let pod = |name: &str, state: &str| {
            let metadata = json!({ "name": name, "deletionTimestamp": "2025-01-01T00:00:00Z" });
            json!({ "metadata": metadata, "status": { "containerStatuses": [{ "state": { state: {} } }] } })
        };
        let pods = json!({ "items": [pod("stuck", "waiting"), pod("serving", "running")] });
        let listed = Mock::given(matchers::path(pods_in("recoup")));
        listed
            .respond_with(ResponseTemplate::new(200).set_body_json(pods))
            .with_priority(1)
            .mount(&mock)
            .await;
        remove(&server(&mock.uri()), "recoup", soon()).await.unwrap();
        let requests = mock.received_requests().await.unwrap();
        let deleted =
            requests.iter().filter(|request| request.method == "DELETE").map(|request| request.url.path());
        assert_eq!(deleted.collect::<Vec<_>>(), ["/api/v1/namespaces/recoup/pods/stuck"]);
    }
}
