//! Creates, patches and deletes objects, and undoes these changes.

use std::time::Duration;

use kube::{
    api::{DeleteParams, DynamicObject, PatchParams, PostParams, Preconditions, PropagationPolicy},
    core::{Request, params::Patch},
};
use recoup_model::{
    actions::{Change, Found, MARK, Part, PatchKind, merge_patch},
    cluster::{objects::ObjectRef, observation::Failure},
    faults::is_automatic,
    state::canaries::Propagation,
};
use serde_json::Value;

use super::{
    actions::{MANAGER, WRITE_TIMEOUT, created, is_deleted, is_marked, unless_missing, version},
    api::{ObjectApi, rejection},
    waiting::PERIOD,
};
use crate::{
    Poll,
    kubernetes::client::{
        api::REQUEST_TIMEOUT,
        failure::{is_final, observer},
        http::MERGE,
    },
};

/// The maximum number of retries after a conflict with another client's write.
const CONFLICTS: u32 = 10;
/// How long recoup waits until a new CRD is served, or until every API server knows a new namespace.
const KNOWN_LIMIT: Duration = Duration::from_secs(30);

impl ObjectApi {
    async fn post(&self, object: &ObjectRef, manifest: &Value) -> Result<(), Failure> {
        let api = self.of(object, version(manifest), REQUEST_TIMEOUT).await?;
        // Without `Strict`, the API server drops a misspelt field; see `FieldValidation` in
        // <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/apis/meta/v1/types.go>.
        let path = format!("{}?fieldManager={MANAGER}&fieldValidation=Strict", api.resource_url());
        let mut request = Request::new(api.resource_url())
            .create(&PostParams::default(), manifest.to_string().into_bytes())
            .map_err(observer)?;
        *request.uri_mut() = path.parse().map_err(observer)?;
        self.within(WRITE_TIMEOUT, self.client().request_text(request)).await.map(drop)
    }

    pub(super) async fn create(
        &self,
        object: &ObjectRef,
        manifest: &Value,
        within: Duration,
    ) -> Result<bool, Failure> {
        let poll = Poll::new(PERIOD, within);
        loop {
            let Err(failure) = self.post(object, manifest).await else { return Ok(true) };
            let limit = match failure.status {
                // An earlier request whose response was lost may have created the object.
                Some(409) => {
                    let api = self.of(object, version(manifest), REQUEST_TIMEOUT).await?;
                    let mark = |object: &Value| object["metadata"]["labels"][MARK].clone();
                    match (self.get(&api, object, Part::Whole).await?, &object.namespace) {
                        (Some(now), _) if mark(&now) == mark(manifest) => return Ok(true),
                        (Some(_), Some(namespace))
                            if is_automatic(object) && self.is_own_namespace(namespace).await? =>
                        {
                            return self
                                .patch(object, Part::Whole, manifest, PatchKind::Merge, false)
                                .await
                                .map(|_| true);
                        }
                        (Some(_), _) => return Err(failure),
                        // The object does not exist, so the conflict is about the status of a ResourceQuota.
                        (None, _) => KNOWN_LIMIT,
                    }
                }
                Some(404) => KNOWN_LIMIT,
                _ if is_final(&failure) => Duration::ZERO,
                _ => within,
            };
            self.report(format!("waiting until {object} can be created: {}", failure.message));
            if !poll.at_most(limit).again().await {
                return Err(failure);
            }
        }
    }

    /// Patches an object, and returns the patched object.
    pub(super) async fn patch(
        &self,
        object: &ObjectRef,
        part: Part,
        patch: &Value,
        kind: PatchKind,
        dry_run: bool,
    ) -> Result<Value, Failure> {
        let api = self.of(object, None, REQUEST_TIMEOUT).await?;
        let settings = PatchParams {
            dry_run,
            field_manager: Some(self.field_manager.unwrap_or(MANAGER).to_owned()),
            ..PatchParams::default()
        };
        let settings = settings.validation_strict();
        let collection = Request::new(api.resource_url());
        let send = async |media_type: &'static str| {
            let request = match part {
                Part::Whole => collection.patch(&object.name, &settings, &Patch::Merge(patch)),
                Part::Status => {
                    collection.patch_subresource("status", &object.name, &settings, &Patch::Merge(patch))
                }
                Part::Scale => {
                    collection.patch_subresource("scale", &object.name, &settings, &Patch::Merge(patch))
                }
            };
            let mut request = request.map_err(observer)?;
            request.headers_mut().insert(hyper::header::CONTENT_TYPE, media_type.parse().map_err(observer)?);
            let patched: DynamicObject = self.within(WRITE_TIMEOUT, self.client().request(request)).await?;
            Ok(serde_json::json!(patched))
        };
        match kind {
            PatchKind::Merge => send(MERGE).await,
            PatchKind::Json => send("application/json-patch+json").await,
            PatchKind::Strategic => match send("application/strategic-merge-patch+json").await {
                // Custom resources do not support strategic merge patches.
                Err(failure) if failure.status == Some(415) => send(MERGE).await,
                response => response,
            },
        }
    }

    /// Sends a patch as a dry run, and returns the object before and after the patch.
    pub(super) async fn try_patch(
        &self,
        object: &ObjectRef,
        part: Part,
        patch: &Value,
        kind: PatchKind,
    ) -> Result<Found, Failure> {
        let api = self.of(object, None, REQUEST_TIMEOUT).await?;
        let mut found = Found::default();
        for _ in 0..CONFLICTS {
            let Some(now) = self.get(&api, object, part).await? else { return Ok(Found::default()) };
            let after = self.patch(object, part, patch, kind, true).await?;
            // If the versions differ, the difference may include another client's change, which the undo
            // would revert.
            let is_same = now["metadata"]["resourceVersion"] == after["metadata"]["resourceVersion"];
            found = Found { now: Some(now), after: Some(after), ..found };
            if is_same {
                return Ok(found);
            }
        }
        Err(rejection(
            409,
            "other clients update the object too often for recoup to determine how to undo the patch",
        ))
    }

    /// Reverts `change`. Returns false if the object is gone or does not contain the change.
    pub async fn restore(
        &self,
        object: &ObjectRef,
        part: Part,
        uid: Option<&str>,
        change: &Change,
    ) -> Result<bool, Failure> {
        let Some(api) = unless_missing(self.of(object, None, REQUEST_TIMEOUT).await)? else {
            return Ok(false);
        };
        let mut conflicts = 0;
        loop {
            let now = self.get(&api, object, part).await?;
            let is_same = |now: &Value| uid.is_none_or(|uid| now["metadata"]["uid"] == uid);
            let Some(now) = now.filter(is_same).filter(|now| change.is_in(now)) else { return Ok(false) };
            let mut patch = merge_patch(&now, &change.revert(&now));
            patch["metadata"]["resourceVersion"] = now["metadata"]["resourceVersion"].clone();
            match self.patch(object, part, &patch, PatchKind::Merge, false).await {
                Err(failure) if failure.status == Some(409) && conflicts < CONFLICTS => conflicts += 1,
                response => return response.map(|_| true),
            }
        }
    }

    /// Deletes the object with `uid` as a precondition. Returns false if no such object exists.
    pub(super) async fn delete(
        &self,
        object: &ObjectRef,
        uid: &str,
        with_dependents: bool,
    ) -> Result<bool, Failure> {
        self.delete_with(
            object,
            uid,
            if with_dependents { Propagation::Foreground } else { Propagation::Background },
        )
        .await
    }

    pub(super) async fn delete_with(
        &self,
        object: &ObjectRef,
        uid: &str,
        propagation: Propagation,
    ) -> Result<bool, Failure> {
        let api = self.of(object, None, REQUEST_TIMEOUT).await?;
        let policy = match propagation {
            Propagation::Background => PropagationPolicy::Background,
            Propagation::Foreground => PropagationPolicy::Foreground,
            Propagation::Orphan => PropagationPolicy::Orphan,
        };
        let settings = DeleteParams {
            propagation_policy: Some(policy),
            preconditions: Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None }),
            ..DeleteParams::default()
        };
        let request = Request::new(api.resource_url()).delete(&object.name, &settings).map_err(observer)?;
        match self.within(WRITE_TIMEOUT, self.client().request_text(request)).await {
            Err(failure) if matches!(failure.status, Some(404 | 409)) => Ok(false),
            response => response.map(|_| true),
        }
    }

    pub(super) async fn remove(
        &self,
        object: &ObjectRef,
        mark: Option<&str>,
        with_dependents: bool,
    ) -> Result<bool, Failure> {
        let is_ours = |now: &Value| mark.is_none_or(|mark| now["metadata"]["labels"][MARK] == mark);
        let Some(now) = self.read(object).await?.filter(is_ours) else { return Ok(false) };
        self.remove_found(object, &now, with_dependents).await
    }

    /// Removes an object that recoup has created, and waits until it is gone.
    pub(super) async fn remove_found(
        &self,
        object: &ObjectRef,
        now: &Value,
        with_dependents: bool,
    ) -> Result<bool, Failure> {
        let delete_pvcs = async || match (&object.namespace, created(now)) {
            (Some(namespace), Some(since)) => self.delete_pvcs(now, namespace, since).await,
            _ => Ok(Vec::new()),
        };
        // Delete the PVCs first. If this process died after deleting the StatefulSet, nothing would identify
        // its PVCs.
        let has_pvcs = !delete_pvcs().await?.is_empty();
        let uid = now["metadata"]["uid"].as_str().unwrap_or_default();
        // Use foreground deletion only for kinds that own pods. It would be slow for a new CRD, which the
        // garbage collector discovers only after 30 s.
        let has_pods = ["apps/v1", "batch/v1"].iter().any(|group| now["apiVersion"] == *group);
        let changed = !is_deleted(now) && self.delete(object, uid, with_dependents && has_pods).await?;
        if !self.is_bound_to_own_pvc(now).await? {
            self.await_gone(std::slice::from_ref(object)).await?;
        }
        // The controller may have replaced the PVC of a pending pod.
        let pvcs = if has_pvcs { delete_pvcs().await? } else { Vec::new() };
        if with_dependents {
            self.await_gone(&pvcs).await?;
        }
        Ok(changed)
    }

    pub(super) async fn recreate(&self, object: &ObjectRef, manifest: &Value) -> Result<bool, Failure> {
        let mut conflicts = 0;
        loop {
            let recreated = async {
                let api = self.of(object, version(manifest), REQUEST_TIMEOUT).await?;
                match self.settled(&api, object).await? {
                    Some(_) => Ok(false),
                    None => self.post(object, manifest).await.map(|()| true),
                }
            };
            let mut failure = match recreated.await {
                Err(failure) => failure,
                done => return done,
            };
            match failure.status {
                // The next read shows whether another client created the object first.
                Some(409) if conflicts < CONFLICTS => conflicts += 1,
                // recoup created the object, and its namespace or CRD is already deleted.
                Some(404) if is_marked(manifest) => return Ok(false),
                Some(404) => {
                    failure.message += "; recoup keeps its saved copy of the object, and can restore it \
                                        once the namespace and the kind exist";
                    return Err(failure);
                }
                _ => return Err(failure),
            }
        }
    }
}
