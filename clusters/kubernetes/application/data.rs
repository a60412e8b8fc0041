//! Finds the data that a step would destroy, and that recoup did not create.

use std::ops::Range;

use jiff::Timestamp;
use recoup_model::{
    actions::Pod,
    cluster::{application::Scope, json::items, objects::ObjectRef, observation::Failure},
    faults::Hazard,
};
use serde_json::Value;

use super::owners::{Reader, STATEFUL_SET, is_custom, is_of_release, reference, unless_forbidden};
use crate::kubernetes::{
    objects::actions::{created, is_marked},
    workload::names::NAMESPACE,
};

const PVC_KIND: &str = "PersistentVolumeClaim";
const ALLOW: &str = "to accept the loss of this data, add `mayDestroyData: true` to the step";

/// See [`crate::application::Application::endangered`].
pub async fn endangered(
    reader: Reader<'_>,
    scope: &Scope,
    hazard: &Hazard,
) -> Result<Option<String>, Failure> {
    let mut guard = Guard { reader, scope };
    match hazard {
        Hazard::Eviction(pods) => guard.eviction(pods).await,
        Hazard::Deletion(object) => guard.deletion(object).await,
        Hazard::Change { object, before, after } => guard.change(object, before, after).await,
    }
}

struct Guard<'a> {
    reader: Reader<'a>,
    scope: &'a Scope,
}

/// Formats names as `a, b, c and 2 more`. Returns `None` if there are no names.
fn summarize_names(names: &[String]) -> Option<String> {
    let more = if names.len() > 3 { format!(" and {} more", names.len() - 3) } else { String::new() };
    (!names.is_empty()).then(|| format!("{}{more}", names[..names.len().min(3)].join(", ")))
}

/// Returns the pod ordinals of the StatefulSet `set` according to `version`, which is either a version of the
/// StatefulSet or its `scale` subresource.
fn ordinals(set: &Value, version: &Value) -> Range<u64> {
    let stateful_set = if version["kind"] == "Scale" { set } else { version };
    let start = stateful_set["spec"]["ordinals"]["start"].as_u64().unwrap_or_default();
    start..start + version["spec"]["replicas"].as_u64().unwrap_or_default()
}

/// Returns the ordinal of the pod that a PVC belongs to, or `None` if the PVC is not from a template of
/// `set`.
fn ordinal(set: &Value, pvc: &Value) -> Option<u64> {
    let (stem, number) = pvc["metadata"]["name"].as_str()?.rsplit_once('-')?;
    let template = stem.strip_suffix(set["metadata"]["name"].as_str()?)?.strip_suffix('-')?;
    items(&set["spec"]["volumeClaimTemplates"]).find(|one| one["metadata"]["name"] == template)?;
    number.parse().ok()
}

fn deletes_when_scaled(set: &Value) -> bool {
    set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
}

impl Guard<'_> {
    fn is_own(&self, object: &Value) -> bool {
        is_marked(object) || is_of_release(object, self.scope)
    }

    /// Returns when recoup created the object, one of its owners or its namespace. Returns `None` if recoup
    /// created none of them.
    async fn own_since(&mut self, object: &ObjectRef) -> Result<Option<Timestamp>, Failure> {
        let mut lineage = self.reader.lineage_of(object).await?;
        if let Some(namespace) = &object.namespace {
            lineage.extend(self.reader.lineage_of(&ObjectRef::global("Namespace", namespace)).await?);
        }
        Ok(lineage.iter().filter(|one| self.is_own(one)).filter_map(created).min())
    }

    /// Formats the names of the `dependents` that recoup did not create. Creation times are compared, because
    /// an object that recoup created may have adopted an older PVC.
    async fn foreign(
        &mut self,
        object: &ObjectRef,
        mut dependents: Vec<Value>,
    ) -> Result<Option<String>, Failure> {
        if dependents.is_empty() {
            return Ok(None);
        }
        let since = self.own_since(object).await?;
        dependents.retain(|one| !self.is_own(one) && (since.is_none() || created(one) < since));
        Ok(summarize_names(&dependents.iter().map(|one| reference(one).to_string()).collect::<Vec<_>>()))
    }

    async fn is_owned_by(&mut self, dependent: &Value, object: &Value) -> Result<bool, Failure> {
        let lineage = self.reader.lineage(dependent.clone()).await?;
        Ok(lineage.iter().any(|one| one["metadata"]["uid"] == object["metadata"]["uid"]))
    }

    /// Returns the PVCs and namespaces that `object` owns. For a custom resource, also returns the PVCs that
    /// its pods mount.
    async fn data_of(&mut self, object: &Value) -> Result<Vec<Value>, Failure> {
        let ObjectRef { namespace, kind, .. } = reference(object);
        let listed = self.reader.api.list_kind(PVC_KIND, namespace.as_deref()).await;
        let mut candidates =
            if is_custom(&kind) || kind == STATEFUL_SET { listed? } else { unless_forbidden(listed)? };
        // The PVC of an ephemeral volume is meant to be deleted with its pod.
        candidates.retain(|pvc| !items(&pvc["metadata"]["ownerReferences"]).any(|one| one["kind"] == "Pod"));
        let mut mounted = Vec::new();
        if is_custom(&kind) && !candidates.is_empty() {
            for pod in self.reader.api.list_kind("Pod", namespace.as_deref()).await? {
                let names = items(&pod["spec"]["volumes"])
                    .filter_map(|one| one["persistentVolumeClaim"]["claimName"].as_str());
                let there = pod["metadata"]["namespace"].as_str().unwrap_or_default();
                let pvcs: Vec<ObjectRef> =
                    names.map(|name| ObjectRef::namespaced(there, PVC_KIND, name)).collect();
                if !pvcs.is_empty() && self.is_owned_by(&pod, object).await? {
                    mounted.extend(pvcs);
                }
            }
        }
        if namespace.is_none() {
            candidates.extend(unless_forbidden(self.reader.api.list_kind("Namespace", None).await)?);
        }
        let mut data = Vec::new();
        for one in candidates {
            // Some operators, such as Zalando's for PostgreSQL, identify their PVCs only by a label.
            let labels = one["metadata"]["labels"].as_object();
            let is_labelled = is_custom(&kind)
                && labels.is_some_and(|all| all.values().any(|value| *value == object["metadata"]["name"]));
            if is_labelled || mounted.contains(&reference(&one)) || self.is_owned_by(&one, object).await? {
                data.push(one);
            }
        }
        Ok(data)
    }

    async fn eviction(&mut self, pods: &[Pod]) -> Result<Option<String>, Failure> {
        let mut foreign = Vec::new();
        for Pod { namespace, state, .. } in pods {
            let namespace = namespace.as_deref().unwrap_or(NAMESPACE);
            if namespace != NAMESPACE
                && self.own_since(&ObjectRef::namespaced(namespace, "Pod", &state.name)).await?.is_none()
            {
                foreign.push(format!("{namespace}/{}", state.name));
            }
        }
        Ok(summarize_names(&foreign).map(|pods| {
            format!(
                "the eviction would delete the emptyDir volumes of {pods}; add `emptyDir: evict` or \
                 `emptyDir: keep` to the step"
            )
        }))
    }

    async fn deletion(&mut self, now: &Value) -> Result<Option<String>, Failure> {
        let object = reference(now);
        let data = self.data_of(now).await?;
        if let Some(names) = self.foreign(&object, data).await? {
            return Ok(Some(format!("deleting {object} may also delete {names}; {ALLOW}")));
        }
        match now["metadata"]["finalizers"][0].as_str() {
            Some(finalizer) if is_custom(&object.kind) && self.own_since(&object).await?.is_none() => {
                Ok(Some(format!("the finalizer {finalizer} of {object} may delete data; {ALLOW}")))
            }
            _ => Ok(None),
        }
    }

    async fn change(
        &mut self,
        object: &ObjectRef,
        before: &Value,
        after: &Value,
    ) -> Result<Option<String>, Failure> {
        let owners = &after["metadata"]["ownerReferences"];
        // The garbage collector deletes an object whose owner does not exist.
        if owners.is_array()
            && *owners != before["metadata"]["ownerReferences"]
            && let Some(loss) = self.deletion(before).await?
        {
            return Ok(Some(loss));
        }
        let Some(object) = self.reader.canonical(object).await?.filter(|_| before["spec"] != after["spec"])
        else {
            return Ok(None);
        };
        match &*object.kind {
            STATEFUL_SET => {
                let set = self.reader.get(&object).await?.unwrap_or_default();
                let old = ordinals(&set, before);
                let new = ordinals(&set, after);
                // Scaling up is dangerous too, because the undo scales down again.
                let deletes = deletes_when_scaled(&set) || deletes_when_scaled(after);
                self.scaling(&set, deletes && old != new, |number| {
                    old.contains(&number) != new.contains(&number)
                })
                .await
            }
            "HorizontalPodAutoscaler.autoscaling"
                if after["spec"]["scaleTargetRef"]["kind"] == "StatefulSet" =>
            {
                let name = after["spec"]["scaleTargetRef"]["name"].as_str().unwrap_or_default().to_owned();
                let set = self
                    .reader
                    .get(&ObjectRef { kind: STATEFUL_SET.to_owned(), name, ..object })
                    .await?
                    .unwrap_or_default();
                self.scaling(&set, deletes_when_scaled(&set), |_| true).await
            }
            "PersistentVolume" if after["spec"]["persistentVolumeReclaimPolicy"] != "Retain" => {
                let names = self.foreign(&object, vec![before.clone()]).await?;
                Ok(names.map(|name| {
                    format!("{name} would be reclaimed as soon as no PVC is bound to it; {ALLOW}")
                }))
            }
            kind if is_custom(kind) => {
                let Some(now) = self.reader.get(&object).await? else { return Ok(None) };
                let data = self.data_of(&now).await?;
                let names = self.foreign(&object, data).await?;
                Ok(names.map(|names| format!("the controller of {object} may delete {names}; {ALLOW}")))
            }
            _ => Ok(None),
        }
    }

    /// Describes the PVCs that scaling `set` would delete. `deletes` is whether the StatefulSet deletes PVCs
    /// when it scales down, and `loses` selects the ordinals of the removed pods.
    async fn scaling(
        &mut self,
        set: &Value,
        deletes: bool,
        loses: impl Fn(u64) -> bool,
    ) -> Result<Option<String>, Failure> {
        if !deletes {
            return Ok(None);
        }
        let object = reference(set);
        let mut pvcs = self.reader.api.list_kind(PVC_KIND, object.namespace.as_deref()).await?;
        pvcs.retain(|pvc| ordinal(set, pvc).is_some_and(&loses));
        let names = self.foreign(&object, pvcs).await?;
        Ok(names.map(|names| format!("{object} has `whenScaled: Delete`, and would delete {names}; {ALLOW}")))
    }
}
