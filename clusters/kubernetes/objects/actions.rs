//! Carries out an [`ApiAction`], and reads objects for it.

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
    api::{ObjectApi, lock, refusal},
    waiting::PERIOD,
};
use crate::{
    Objects, Poll,
    kubernetes::{client::api::REQUEST_TIMEOUT, load::removal},
};

/// Time limit of a request that changes something. An admission webhook has 10 s by default.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// The name of recoup in `managedFields`.
pub const MANAGER: &str = "recoup";
/// An object is gone within this time after its deletion: pods have a grace period of 30 s by default, and their
/// namespace goes after them.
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
            ApiAction::RemoveCanaries => self.remove_canaries().await,
            ApiAction::Note(note) => self.note(note).await,
            ApiAction::ClearNote { id } => self.clear_note(id).await,
            ApiAction::ReuseAddress { .. } => Err(refusal(400, "that needs access to the nodes")),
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

/// None in place of a failure with the status 404.
pub fn unless_missing<T>(answer: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match answer {
        Err(failure) if failure.status == Some(404) => Ok(None),
        answer => answer.map(Some),
    }
}

/// The version in a manifest's `apiVersion`.
pub fn version(manifest: &Value) -> Option<&str> {
    manifest["apiVersion"].as_str()?.rsplit('/').next()
}

pub fn is_deleted(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// True if a step or a set-up has created the object.
pub fn is_marked(object: &Value) -> bool {
    object["metadata"]["labels"][MARK].is_string()
}

/// When an object was created, by the API server's clock.
pub fn created(object: &Value) -> Option<Timestamp> {
    object["metadata"]["creationTimestamp"].as_str()?.parse().ok()
}

impl ObjectApi {
    /// Any list without a `resourceVersion` has it.
    async fn revision(&self) -> Result<u64, Failure> {
        let api = Api::<Service>::namespaced(self.client(), "default");
        let first = ListParams::default().limit(1);
        let revision =
            self.within(REQUEST_TIMEOUT, api.list_metadata(&first)).await?.metadata.resource_version;
        revision
            .and_then(|text| text.parse().ok())
            .ok_or_else(|| refusal(400, "the API's revisions are no numbers"))
    }

    /// Reads an object; none if it or its kind does not exist.
    pub async fn read(&self, object: &ObjectRef) -> Result<Option<Value>, Failure> {
        let Some(api) = unless_missing(self.of(object, None, REQUEST_TIMEOUT).await)? else {
            return Ok(None);
        };
        self.get(&api, object, Part::Whole).await
    }

    /// All objects of a kind, in one namespace or in all.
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

    /// True if a step or a set-up has created the namespace.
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

    /// Reads an object of a collection; none if it does not exist.
    pub(super) async fn get(
        &self,
        api: &Api<DynamicObject>,
        object: &ObjectRef,
        part: Part,
    ) -> Result<Option<Value>, Failure> {
        let answer = match part {
            Part::Whole => self.within(REQUEST_TIMEOUT, api.get(&object.name)).await,
            Part::Scale => self.within(REQUEST_TIMEOUT, api.get_subresource("scale", &object.name)).await,
        };
        Ok(unless_missing(answer)?.map(|found| json!(found)))
    }

    /// Reads an object once it is not being deleted; none if it does not exist then.
    ///
    /// # Errors
    /// With what keeps it, if it is still being deleted after [`GONE_LIMIT`].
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
            self.report(format!("waiting until {object} is gone"));
            if !poll.again().await {
                let failure = refusal(423, format!("{object} is deleted, but {}", what_keeps(&now)));
                return Err(Failure { cause: Some(FailureCause::Terminating), ..failure });
            }
        }
    }

    /// Looks for the object of a manifest; with `compare`, also for what applying the manifest would make of it.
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
            self.check_claims(manifest, namespace).await?;
        }
        if compare && now.as_ref().is_some_and(|now| !contains(now, manifest)) {
            // The server knows that `0.5` is `500m`.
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
        Some(fields) => fields.iter().all(|(key, wanted)| contains(&object[key], wanted)),
        None => manifest.is_null() || object == manifest,
    }
}

pub(super) fn what_keeps(object: &Value) -> String {
    let conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let raised = conditions.filter(|one| object["kind"] == "Namespace" && one["status"] == "True");
    let why: Vec<&str> = raised.filter_map(|one| one["message"].as_str()).collect();
    match why[..] {
        [] => format!("its finalizers {} keep it", object["metadata"]["finalizers"]),
        _ => format!("it stays: {}", why.join("; ")),
    }
}
