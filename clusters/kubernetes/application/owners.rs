//! Reads objects, and follows their `ownerReferences`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use recoup_model::{
    actions::Release,
    cluster::{
        application::Scope,
        json::items,
        objects::{ObjectRef, PodSelector},
        observation::Failure,
    },
};
use serde_json::{Value, json};

use crate::kubernetes::{
    client::api::REQUEST_TIMEOUT,
    objects::{
        actions::unless_missing,
        api::ObjectApi,
        states::{label, name},
    },
};

/// The kinds that keep a number of pods running.
pub const WORKLOADS: [&str; 4] = ["Deployment.apps", STATEFUL_SET, "DaemonSet.apps", "ReplicaSet.apps"];
pub const STATEFUL_SET: &str = "StatefulSet.apps";
/// The maximum number of owners to follow, because `ownerReferences` may form a cycle.
const MAX_OWNERS: usize = 16;

/// Turns a 403 Forbidden error into an empty result.
pub fn unless_forbidden<T: Default>(response: Result<T, Failure>) -> Result<T, Failure> {
    match response {
        Err(failure) if failure.status == Some(403) => Ok(T::default()),
        response => response,
    }
}

/// The reference to an object that was read.
pub fn reference(object: &Value) -> ObjectRef {
    ObjectRef::of_manifest(object, object["metadata"]["namespace"].as_str())
}

/// Whether `kind`, written as `Kind.group`, is a custom resource. recoup does not know how its controller
/// behaves.
pub fn is_custom(kind: &str) -> bool {
    kind.split_once('.').is_some_and(|(_, group)| {
        recoup_model::faults::is_custom(&json!({ "apiVersion": format!("{group}/v1") }))
    })
}

/// True if Helm has installed the object as one of the scope's releases.
pub fn is_of_release(object: &Value, scope: &Scope) -> bool {
    scope.releases.iter().cloned().any(|(namespace, name)| Release { namespace, name }.owns(object))
}

fn owner(api_version: &str, kind: &str, name: &str, namespace: Option<&str>) -> ObjectRef {
    ObjectRef::of_manifest(
        &json!({ "apiVersion": api_version, "kind": kind, "metadata": { "name": name } }),
        namespace,
    )
}

/// Returns the controller that would replace the pod, or the pod itself if it has no controller. The name of
/// a Deployment is derived from the name of its ReplicaSet, which saves a request.
pub fn part_of(pod: &Pod) -> ObjectRef {
    let namespace = pod.metadata.namespace.as_deref();
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let Some(controller) = owners.find(|one| one.controller == Some(true) && one.kind != "Node") else {
        return owner("v1", "Pod", name(&pod.metadata), namespace);
    };
    let above = [
        ("pod-template-hash", "apps/v1", "Deployment"),
        ("rollouts-pod-template-hash", "argoproj.io/v1alpha1", "Rollout"),
    ];
    let found =
        above.into_iter().filter(|_| controller.kind == "ReplicaSet").find_map(|(key, version, kind)| {
            let name = controller.name.strip_suffix(label(&pod.metadata, key)?)?.strip_suffix('-')?;
            Some(owner(version, kind, name, namespace))
        });
    found.unwrap_or_else(|| owner(&controller.api_version, &controller.kind, &controller.name, namespace))
}

/// The ConfigMaps and Secrets that a pod uses in volumes and environment variables.
pub fn config_sources_of(pod: &Pod) -> Vec<ObjectRef> {
    let spec = json!(pod.spec);
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let mut left = vec![&spec];
    let mut found = Vec::new();
    while let Some(value) = left.pop() {
        left.extend(items(value));
        for (key, field) in value.as_object().into_iter().flatten() {
            let name = field["name"].as_str().or(field["secretName"].as_str());
            let named = |kind| name.map(|name| ObjectRef::namespaced(namespace, kind, name));
            match &**key {
                "secret" | "secretRef" | "secretKeyRef" => found.extend(named("Secret")),
                "configMap" | "configMapRef" | "configMapKeyRef" => found.extend(named("ConfigMap")),
                _ => left.push(field),
            }
        }
    }
    found
}

/// Reads objects of any kind and caches them, so that each object is requested at most once.
pub struct Reader<'a> {
    pub api: &'a ObjectApi,
    known: BTreeMap<ObjectRef, Option<Value>>,
}

impl Reader<'_> {
    pub fn new(api: &ObjectApi) -> Reader<'_> {
        Reader { api, known: BTreeMap::new() }
    }

    /// Normalizes a reference: writes the kind as `Kind.group`, and drops the namespace if the kind is
    /// cluster-scoped. Returns `None` if the cluster does not serve the kind.
    pub async fn canonical(&self, object: &ObjectRef) -> Result<Option<ObjectRef>, Failure> {
        let found = unless_missing(self.api.resource(&object.kind, None, REQUEST_TIMEOUT).await)?;
        Ok(found.map(|found| {
            let namespace = object.namespace.as_deref().filter(|_| found.namespaced);
            owner(&found.api.api_version, &found.api.kind, &object.name, namespace)
        }))
    }

    /// Reads an object. Returns `None` if the object does not exist.
    pub async fn get(&mut self, object: &ObjectRef) -> Result<Option<Value>, Failure> {
        let Some(object) = self.canonical(object).await? else { return Ok(None) };
        if let Some(known) = self.known.get(&object) {
            return Ok(known.clone());
        }
        let found = self.api.read(&object).await?;
        Ok(self.known.entry(object).or_insert(found).clone())
    }

    /// All pods of a namespace.
    pub async fn pods_in(&self, namespace: &str) -> Result<Vec<Pod>, Failure> {
        self.api
            .pods(&PodSelector { namespace: namespace.to_owned(), ..PodSelector::default() }, REQUEST_TIMEOUT)
            .await
    }

    /// Returns `object` followed by its direct and indirect owners, as far as RBAC permits recoup to read
    /// them.
    pub async fn lineage(&mut self, object: Value) -> Result<Vec<Value>, Failure> {
        let mut all = vec![object];
        let mut next = 0;
        while let Some(metadata) =
            all.get(next).filter(|_| next < MAX_OWNERS).map(|one| one["metadata"].clone())
        {
            for named in metadata["ownerReferences"].as_array().map_or(&[][..], Vec::as_slice) {
                let [version, kind, name] =
                    ["apiVersion", "kind", "name"].map(|key| named[key].as_str().unwrap_or_default());
                let owner = owner(version, kind, name, metadata["namespace"].as_str());
                all.extend(unless_forbidden(self.get(&owner).await)?);
            }
            next += 1;
        }
        Ok(all)
    }

    /// Reads `object` and returns its [`lineage`](Self::lineage). The result is empty if the object does not
    /// exist or RBAC denies the read.
    pub async fn lineage_of(&mut self, object: &ObjectRef) -> Result<Vec<Value>, Failure> {
        match unless_forbidden(self.get(object).await)? {
            Some(found) => self.lineage(found).await,
            None => Ok(Vec::new()),
        }
    }
}
