//! Access to objects of any kind through kube's `Api<DynamicObject>`. This module never retries a write.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use k8s_openapi::api::{apps::v1::Deployment, coordination::v1::Lease, core::v1::Pod};
use kube::{
    Api, Client,
    api::{DynamicObject, ListParams, ObjectMeta},
    core::Selector,
};
use recoup_model::cluster::{
    objects::{ObjectRef, PodSelector},
    observation::{Failure, FailureCause, FailureClass},
};
use tokio::{sync::OnceCell, time::timeout};

use super::{
    discovery::{Resource, Resources},
    helm::{Kubeconfig, KubeconfigSource},
    states::has_ended,
};
use crate::kubernetes::client::{
    api::{Requests, Server},
    failure::timed_out,
    kube::{client, from_kube},
    lists::{PAGE, all_pages},
};

/// A client for objects of any kind, with a connection of its own.
pub struct ObjectApi {
    server: Arc<dyn Requests>,
    /// `None` before the first request, and after a connection or server error.
    client: Mutex<Option<Client>>,
    resources: Mutex<Arc<Resources>>,
    /// The source of the kubeconfig for Helm. `kubeconfig` caches the result.
    pub(super) source: Option<Box<dyn KubeconfigSource>>,
    pub(super) kubeconfig: OnceCell<Kubeconfig>,
    /// See [`crate::ClusterRequest::field_manager`].
    pub(super) field_manager: Option<&'static str>,
    /// See [`crate::Objects::activity`].
    pub(super) activity: Mutex<Option<String>>,
}

/// Creates a failure for a problem that recoup itself detects. The message is not truncated.
pub fn rejection(status: u16, why: impl std::fmt::Display) -> Failure {
    Failure { class: FailureClass::Rejected, ..Failure::answered(status, why) }
}

/// Whether the API server rejected the request, and would also reject a retry.
pub fn is_rejection(failure: &Failure) -> bool {
    // An API server that has just started briefly knows no RBAC roles.
    failure.class == FailureClass::Rejected && !failure.is(FailureCause::UnknownRole)
}

pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ObjectApi {
    /// Creates a client that connects on its first request.
    pub fn new(server: &Server) -> ObjectApi {
        ObjectApi::of_server(Arc::clone(&server.requests))
    }

    /// Like [`ObjectApi::new`], but takes the transport directly.
    pub fn of_server(server: Arc<dyn Requests>) -> ObjectApi {
        ObjectApi {
            server,
            client: Mutex::default(),
            resources: Mutex::default(),
            source: None,
            field_manager: None,
            kubeconfig: OnceCell::new(),
            activity: Mutex::default(),
        }
    }

    /// Sets the kubeconfig with which Helm accesses the same cluster.
    pub fn with_kubeconfig(self, source: impl KubeconfigSource + 'static) -> ObjectApi {
        ObjectApi { source: Some(Box::new(source)), ..self }
    }

    /// Overrides the field manager name that patches use in `managedFields`.
    pub fn patching_as(self, field_manager: Option<&'static str>) -> ObjectApi {
        ObjectApi { field_manager, ..self }
    }

    /// Records the current activity for progress messages.
    pub(super) fn report(&self, activity: String) {
        *lock(&self.activity) = Some(activity);
    }

    /// The current client. Send its requests through [`ObjectApi::within`].
    pub fn client(&self) -> Client {
        lock(&self.client).get_or_insert_with(|| client(self.server.with_own_connections())).clone()
    }

    /// Awaits `request` with the timeout `limit`. After a connection or server error, the next client opens a
    /// new connection, which may reach another API server.
    pub async fn within<T>(
        &self,
        limit: Duration,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, Failure> {
        let response = timeout(limit, request).await.map_err(|_| timed_out(limit));
        response.and_then(|response| response.map_err(from_kube)).inspect_err(|failure| {
            if !matches!(failure.class, FailureClass::Rejected | FailureClass::Throttled) {
                *lock(&self.client) = None;
            }
        })
    }

    /// Runs API discovery, and caches the result.
    pub(super) async fn discover(&self, limit: Duration) -> Result<Arc<Resources>, Failure> {
        let client = self.client();
        let core = self.within(limit, client.list_core_api_versions_aggregated()).await?;
        let groups = self.within(limit, client.list_api_groups_aggregated()).await?;
        let resources = Arc::new(Resources::new([core, groups]));
        *lock(&self.resources) = Arc::clone(&resources);
        Ok(resources)
    }

    /// Fails if API discovery is still incomplete. An API server that has just started serves requests before
    /// it lists all its kinds. If recoup may not query `/readyz`, discovery counts as complete.
    async fn require_complete_discovery(&self, limit: Duration) -> Result<(), Failure> {
        let mut request = hyper::Request::new(Vec::new());
        *request.uri_mut() = hyper::Uri::from_static("/readyz/poststarthook/apiservice-discovery-controller");
        match self.within(limit, self.client().request_text(request)).await {
            Err(failure) if failure.status >= Some(500) => Err(Failure::answered(
                503,
                "the API server is still starting, and its API discovery is incomplete".to_owned(),
            )),
            _ => Ok(()),
        }
    }

    /// Finds the resource for `kind` in `version`, or in the preferred version.
    ///
    /// # Errors
    /// A failure with the status 404 if the cluster has no such kind.
    pub async fn resource(
        &self,
        kind: &str,
        version: Option<&str>,
        limit: Duration,
    ) -> Result<Resource, Failure> {
        if let Some(known) = lock(&self.resources).find(kind, version) {
            return Ok(known.clone());
        }
        let mut resources = self.discover(limit).await?;
        if resources.find(kind, version).is_none() {
            self.require_complete_discovery(limit).await?;
            resources = self.discover(limit).await?;
        }
        resources.find(kind, version).cloned().ok_or_else(|| {
            if resources.is_stale(kind) {
                return Failure::answered(503, format!("the API of {kind} is unavailable"));
            }
            let version = version.map(|version| format!(" in version {version}")).unwrap_or_default();
            let why = format!(
                "the cluster has no kind {kind}{version}; run `kubectl api-resources` to list the \
                 available kinds"
            );
            rejection(404, why)
        })
    }

    /// Returns the API for the collection that contains `object`. Its `resource_url` is the collection's
    /// path.
    ///
    /// # Errors
    /// If [`ObjectApi::resource`] fails, if a cluster-scoped object has a namespace, or if a namespaced
    /// object has no namespace.
    pub async fn of(
        &self,
        object: &ObjectRef,
        version: Option<&str>,
        limit: Duration,
    ) -> Result<Api<DynamicObject>, Failure> {
        let Resource { api, namespaced, .. } = self.resource(&object.kind, version, limit).await?;
        let wrong = |form: &str| {
            let why = format!("{object}: {form}{}/{}", object.kind, object.name);
            Err(rejection(400, why))
        };
        match (&object.namespace, namespaced) {
            (Some(namespace), true) => Ok(Api::namespaced_with(self.client(), namespace, &api)),
            (None, false) => Ok(Api::all_with(self.client(), &api)),
            (None, true) => wrong("this kind is namespaced, so write NAMESPACE/"),
            (Some(_), false) => wrong("this kind is cluster-scoped, so write "),
        }
    }

    /// Builds the label selector for `of`, and reads the Deployment's selector if `of` refers to a
    /// Deployment. Ignores `holderOf`.
    pub async fn label_selector(&self, of: &PodSelector, limit: Duration) -> Result<String, Failure> {
        let mut terms = of.terms();
        if let Some(name) = &of.deployment {
            let deployments = Api::<Deployment>::namespaced(self.client(), &of.namespace);
            let spec = self.within(limit, deployments.get(name)).await?.spec.unwrap_or_default();
            let selector = Selector::try_from(spec.selector);
            terms.push(selector.map_err(|error| Failure::new(FailureClass::Malformed, error))?.to_string());
        }
        Ok(terms.join(","))
    }

    /// Lists objects page by page, with the timeout `limit` for each page.
    pub async fn list_all<T: Clone + std::fmt::Debug + serde::de::DeserializeOwned>(
        &self,
        collection: &Api<T>,
        selected: ListParams,
        limit: Duration,
    ) -> Result<Vec<T>, Failure> {
        let selected = &selected.limit(PAGE);
        all_pages(|continue_token| async move {
            let page = self
                .within(limit, collection.list(&ListParams { continue_token, ..selected.clone() }))
                .await?;
            Ok((page.items, page.metadata.continue_))
        })
        .await
    }

    /// Like [`ObjectApi::list_all`], but the server sends only the `metadata` of each object.
    pub async fn list_metadata<T: Clone + std::fmt::Debug + serde::de::DeserializeOwned>(
        &self,
        collection: &Api<T>,
        selected: ListParams,
        limit: Duration,
    ) -> Result<Vec<ObjectMeta>, Failure> {
        let selected = &selected.limit(PAGE);
        all_pages(|continue_token| async move {
            let selected = ListParams { continue_token, ..selected.clone() };
            let page = self.within(limit, collection.list_metadata(&selected)).await?;
            Ok((page.items.into_iter().map(|one| one.metadata).collect(), page.metadata.continue_))
        })
        .await
    }

    /// The selected pods. `holderOf` must have the form `NAMESPACE/NAME`.
    pub async fn pods(&self, of: &PodSelector, limit: Duration) -> Result<Vec<Pod>, Failure> {
        let mut of = of.clone();
        let mut holder = None;
        if let Some(lease) = of.holder_of.take() {
            let (namespace, name) = lease.split_once('/').unwrap_or(("default", &lease));
            let leases = Api::<Lease>::namespaced(self.client(), namespace);
            let spec = self.within(limit, leases.get(name)).await?.spec;
            holder = Some(spec.and_then(|spec| spec.holder_identity).unwrap_or_default());
            if of.namespace.is_empty() {
                of.namespace = namespace.to_owned();
            }
        }
        let selected = ListParams::default().labels(&self.label_selector(&of, limit).await?);
        let mut pods =
            self.list_all(&Api::<Pod>::namespaced(self.client(), &of.namespace), selected, limit).await?;
        if let Some(holder) = holder {
            // `web-1_id` begins with the names of both web-1 and web.
            let length = |pod: &Pod| host_names(pod).filter_map(|name| holds(name, &holder)).max();
            let longest = pods.iter().filter_map(length).max();
            pods.retain(|pod| longest.is_some() && length(pod) == longest);
            if pods.len() > 1 {
                let why = format!(
                    "the Lease holder {holder} matches {} pods on the same node: add `labels` or \
                     `deployment` to select one pod",
                    pods.len()
                );
                return Err(rejection(400, why));
            }
        }
        Ok(pods)
    }
}

/// The names that a process in the pod may use as its identity. With `hostNetwork`, the host name is the name
/// of the node.
fn host_names(pod: &Pod) -> impl Iterator<Item = &str> {
    let spec = if has_ended(pod) { None } else { pod.spec.as_ref() };
    let host = spec.and_then(|spec| {
        if spec.host_network == Some(true) { spec.node_name.as_deref() } else { spec.hostname.as_deref() }
    });
    pod.metadata.name.as_deref().into_iter().chain(host)
}

/// Returns the length of the name `pod` if the Lease identity `holder` is that name, alone or followed by a
/// separator.
fn holds(pod: &str, holder: &str) -> Option<usize> {
    let rest = holder.strip_prefix(pod)?;
    (!rest.starts_with(|c: char| c.is_ascii_alphanumeric())).then_some(pod.len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_holder_in_the_hosts_network_is_named_after_its_node() {
        let is_holder = |host_network: bool| {
            let spec = json!({"containers": [], "nodeName": "worker", "hostNetwork": host_network});
            let pod: Pod =
                serde_json::from_value(json!({"metadata": {"name": "web-1"}, "spec": spec})).unwrap();
            host_names(&pod).any(|name| holds(name, "worker_8568d011").is_some())
        };
        assert_eq!([true, false].map(is_holder), [true, false]);
    }
}
