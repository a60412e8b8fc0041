//! Executes an [`ApiAction`], and reads the objects that the action needs.

use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Service;
use kube::{
    Api,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use recoup_model::{
    actions::{ApiAction, ApiReport, Found, MARK, Part},
    cluster::{
        objects::ObjectRef,
        observation::{Failure, FailureCause},
    },
};
use serde_json::{Value, json};

use super::{
    api::{ObjectApi, lock, rejection},
    waiting::PERIOD,
};
use crate::{
    Objects, Poll,
    kubernetes::{client::api::REQUEST_TIMEOUT, load::removal},
};

/// The timeout of a write request. An admission webhook may take 10 s by default; see `TimeoutSeconds` in
/// <https://github.com/kubernetes/api/blob/v0.35.0/admissionregistration/v1/types.go>.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// recoup's field manager name in `managedFields`.
pub const MANAGER: &str = "recoup";
/// How long recoup waits for a deleted object to disappear. A namespace disappears only after its pods, whose
/// default grace period is 30 s (<https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/>).
pub const GONE_LIMIT: Duration = Duration::from_secs(90);

#[async_trait]
impl Objects for ObjectApi {
    async fn request(&self, action: &ApiAction) -> Result<ApiReport, Failure> {
        let found = |found| ApiReport { found, ..ApiReport::default() };
        let pods = |pods| ApiReport { pods, ..ApiReport::default() };
        self.report(action.name());
        let changed = match action {
            ApiAction::Get { object, part } => {
                let now = self.get(&self.of(object, None, REQUEST_TIMEOUT).await?, object, *part).await?;
                return Ok(found(Found { now, ..Found::default() }));
            }
            ApiAction::Find { manifest, namespace } => {
                return self.find(manifest, namespace, true).await.map(found);
            }
            ApiAction::Patch { object, part, patch, kind, dry_run: true } => {
                return self.try_patch(object, *part, patch, *kind).await.map(found);
            }
            ApiAction::List { of } => {
                let objects = self.list_kind(&of.kind, of.namespace.as_deref()).await?;
                return Ok(ApiReport { objects, ..ApiReport::default() });
            }
            ApiAction::Pods { of } => return self.list_pods(of.as_ref()).await.map(pods),
            ApiAction::PodsOn { node } => return self.pods_on(node).await.map(pods),
            ApiAction::Revision => {
                return Ok(ApiReport { revision: self.revision().await?, ..ApiReport::default() });
            }
            ApiAction::Notes => return Ok(ApiReport { notes: self.notes().await?, ..ApiReport::default() }),
            ApiAction::AwaitReady { objects, within } => {
                self.await_ready(objects, within.0).await.map(|()| false)
            }
            ApiAction::AwaitConditions { awaited, within } => {
                self.await_conditions(awaited, within.0).await.map(|()| false)
            }
            ApiAction::Render { helm, release, part } => {
                let rendered = Box::pin(self.render(helm, release, *part)).await?;
                return Ok(ApiReport { rendered, ..ApiReport::default() });
            }
            ApiAction::Install { helm, release, mark, hooks, within } => {
                Box::pin(self.install(helm, release, mark, hooks, within.0)).await
            }
            ApiAction::Uninstall { release, mark, objects, with_hooks } => {
                Box::pin(self.uninstall(release, mark, objects, *with_hooks)).await
            }
            ApiAction::Create { object, manifest, within } => self.create(object, manifest, within.0).await,
            ApiAction::Patch { object, part, patch, kind, dry_run: false } => {
                self.patch(object, *part, patch, *kind, false).await.map(|_| true)
            }
            ApiAction::Delete { object, uid } => self.delete(object, uid, false).await,
            ApiAction::DeleteWith { object, uid, propagation } => {
                self.delete_with(object, uid, *propagation).await
            }
            ApiAction::DeletePods { pods, grace, own_grace } => {
                self.delete_pods(pods, *grace, *own_grace).await
            }
            ApiAction::Evict { pods } => self.evict(pods).await,
            ApiAction::Remove { object, mark, with_dependents } => {
                self.remove(object, mark.as_deref(), *with_dependents).await
            }
            ApiAction::Restore { object, part, uid, change } => {
                self.restore(object, *part, uid.as_deref(), change).await
            }
            ApiAction::Recreate { object, manifest } => self.recreate(object, manifest).await,
            ApiAction::RemoveLoad => removal::remove(self).await,
            ApiAction::RemoveTrials => self.remove_trials().await,
            ApiAction::RemoveCanaries => self.remove_canaries().await,
            ApiAction::Note(note) => self.note(note).await,
            ApiAction::ClearNote { id } => self.clear_note(id).await,
            ApiAction::ReuseAddress { .. } => {
                Err(rejection(400, "reusing a pod's IP address requires access to the nodes"))
            }
        };
        changed.map(ApiReport::of_change)
    }

    fn activity(&self) -> Option<String> {
        lock(&self.activity).clone()
    }

    async fn resource_of(&self, kind: &str) -> Result<crate::ResourceName, Failure> {
        let found = self.resource(kind, None, REQUEST_TIMEOUT).await?;
        Ok(crate::ResourceName {
            group: found.api.group,
            plural: found.api.plural,
            namespaced: found.namespaced,
        })
    }
}

/// Turns a 404 Not Found error into `None`.
pub fn unless_missing<T>(response: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match response {
        Err(failure) if failure.status == Some(404) => Ok(None),
        response => response.map(Some),
    }
}

/// The version in a manifest's `apiVersion`.
pub fn version(manifest: &Value) -> Option<&str> {
    manifest["apiVersion"].as_str()?.rsplit('/').next()
}

pub fn is_deleted(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// Whether a step or a setup created the object.
pub fn is_marked(object: &Value) -> bool {
    object["metadata"]["labels"][MARK].is_string()
}

/// When an object was created, by the API server's clock.
pub fn created(object: &Value) -> Option<Timestamp> {
    object["metadata"]["creationTimestamp"].as_str()?.parse().ok()
}

impl ObjectApi {
    /// Returns the cluster's current revision, which any list request without a `resourceVersion` reports.
    async fn revision(&self) -> Result<u64, Failure> {
        let api = Api::<Service>::namespaced(self.client(), "default");
        let first = ListParams::default().limit(1);
        let revision =
            self.within(REQUEST_TIMEOUT, api.list_metadata(&first)).await?.metadata.resource_version;
        revision
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| rejection(400, "the API server returned a resourceVersion that is not a number"))
    }

    /// Reads an object. Returns `None` if the object or its kind does not exist.
    pub async fn read(&self, object: &ObjectRef) -> Result<Option<Value>, Failure> {
        let Some(api) = unless_missing(self.of(object, None, REQUEST_TIMEOUT).await)? else {
            return Ok(None);
        };
        self.get(&api, object, Part::Whole).await
    }

    /// Lists all objects of a kind in `namespace`, or in all namespaces.
    pub async fn list_kind(&self, kind: &str, namespace: Option<&str>) -> Result<Vec<Value>, Failure> {
        let resource = self.resource(kind, None, REQUEST_TIMEOUT).await?.api;
        let collection: Api<DynamicObject> = match namespace {
            Some(namespace) => Api::namespaced_with(self.client(), namespace, &resource),
            None => Api::all_with(self.client(), &resource),
        };
        let listed = self.list_all(&collection, ListParams::default(), REQUEST_TIMEOUT).await?;
        let types = DynamicObject::new("", &resource).types;
        Ok(listed.into_iter().map(|one| json!(DynamicObject { types: types.clone(), ..one })).collect())
    }

    /// Whether a step or a setup created the namespace.
    pub(super) async fn is_own_namespace(&self, name: &str) -> Result<bool, Failure> {
        Ok(self.read(&ObjectRef::global("Namespace", name)).await?.as_ref().is_some_and(is_marked))
    }

    /// Waits until none of the objects is being deleted.
    pub(super) async fn await_gone(&self, objects: &[ObjectRef]) -> Result<(), Failure> {
        for object in objects {
            self.settled(&self.of(object, None, REQUEST_TIMEOUT).await?, object).await?;
        }
        Ok(())
    }

    /// Reads an object from a collection. Returns `None` if the object does not exist.
    pub(super) async fn get(
        &self,
        api: &Api<DynamicObject>,
        object: &ObjectRef,
        part: Part,
    ) -> Result<Option<Value>, Failure> {
        let response = match part {
            Part::Whole | Part::Status => self.within(REQUEST_TIMEOUT, api.get(&object.name)).await,
            Part::Scale => self.within(REQUEST_TIMEOUT, api.get_subresource("scale", &object.name)).await,
        };
        Ok(unless_missing(response)?.map(|found| json!(found)))
    }

    /// Reads an object, after waiting for any pending deletion to finish. Returns `None` if the object does
    /// not exist.
    ///
    /// # Errors
    /// If the object is still terminating after [`GONE_LIMIT`]. The error says what blocks the deletion.
    pub(super) async fn settled(
        &self,
        api: &Api<DynamicObject>,
        object: &ObjectRef,
    ) -> Result<Option<Value>, Failure> {
        let poll = Poll::new(PERIOD, GONE_LIMIT);
        loop {
            let now = match self.get(api, object, Part::Whole).await? {
                Some(now) if is_deleted(&now) => now,
                settled => return Ok(settled),
            };
            self.report(format!("waiting for the deletion of {object}"));
            if !poll.again().await {
                let failure = rejection(423, format!("{object} was deleted, but {}", deletion_blocker(&now)));
                return Err(Failure { cause: Some(FailureCause::Terminating), ..failure });
            }
        }
    }

    /// Reads the object that `manifest` describes. With `compare`, also returns the result of a server-side
    /// apply dry run if the object differs from the manifest.
    pub(super) async fn find(
        &self,
        manifest: &Value,
        namespace: &str,
        compare: bool,
    ) -> Result<Found, Failure> {
        let kind = ObjectRef::of_manifest(manifest, None).kind;
        let Some(resource) = unless_missing(self.resource(&kind, version(manifest), REQUEST_TIMEOUT).await)?
        else {
            return Ok(Found::default());
        };
        let object = ObjectRef::of_manifest(manifest, resource.namespaced.then_some(namespace));
        let api = self.of(&object, version(manifest), REQUEST_TIMEOUT).await?;
        let now = self.settled(&api, &object).await?;
        let mut after = None;
        if let (None, Some(namespace)) = (&now, &object.namespace) {
            self.check_pvc_adoption(manifest, namespace).await?;
        }
        if compare && now.as_ref().is_some_and(|now| !contains(now, manifest)) {
            // Only the server can normalize values, for example `0.5` to `500m`.
            let tried = PatchParams::apply(MANAGER).force().dry_run();
            let applied = Patch::Apply(manifest);
            after = Some(json!(self.within(WRITE_TIMEOUT, api.patch(&object.name, &tried, &applied)).await?));
        }
        Ok(Found { namespaced: Some(resource.namespaced), now, after })
    }
}

/// True if the object has every field of the manifest, with the same value.
fn contains(object: &Value, manifest: &Value) -> bool {
    match manifest.as_object() {
        Some(fields) => fields.iter().all(|(key, desired)| contains(&object[key], desired)),
        None => manifest.is_null() || object == manifest,
    }
}

pub(super) fn deletion_blocker(object: &Value) -> String {
    let conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let raised = conditions.filter(|one| object["kind"] == "Namespace" && one["status"] == "True");
    let why: Vec<&str> = raised.filter_map(|one| one["message"].as_str()).collect();
    match why[..] {
        [] => format!("the finalizers {} block its removal", object["metadata"]["finalizers"]),
        _ => format!("is still terminating: {}", why.join("; ")),
    }
}
