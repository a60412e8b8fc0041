//! Cleans up the PVCs that a StatefulSet creates from its `volumeClaimTemplates`. By default, Kubernetes
//! retains them when the StatefulSet is deleted; see `StatefulSetPersistentVolumeClaimRetentionPolicy` in
//! <https://github.com/kubernetes/api/blob/v0.35.0/apps/v1/types.go>.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, api::ListParams};
use recoup_model::cluster::{json::text, objects::ObjectRef, observation::Failure};
use serde_json::{Value, json};

use super::{
    actions::{created, is_marked},
    api::{ObjectApi, rejection},
};
use crate::kubernetes::client::api::REQUEST_TIMEOUT;

const PVC_KIND: &str = "PersistentVolumeClaim";

impl ObjectApi {
    /// Lists the PVCs whose names match a template of `set`. The result is empty if `set` is not a
    /// StatefulSet.
    async fn pvcs_of(&self, set: &Value, namespace: &str) -> Result<Vec<(ObjectRef, Value)>, Failure> {
        let templates = set["spec"]["volumeClaimTemplates"].as_array();
        let Some(templates) = templates.filter(|all| set["kind"] == "StatefulSet" && !all.is_empty()) else {
            return Ok(Vec::new());
        };
        let name = text(&set["metadata"]["name"]);
        let api = Api::<PersistentVolumeClaim>::namespaced(self.client(), namespace);
        let pvcs = match self.list_all(&api, ListParams::default(), REQUEST_TIMEOUT).await {
            Err(failure) if failure.status == Some(403) => {
                tracing::error!(
                    "recoup cannot list the PVCs of the StatefulSet {namespace}/{name}, so it will not \
                     delete them: {}",
                    failure.message
                );
                Vec::new()
            }
            listed => listed?,
        };
        let named = pvcs.iter().filter_map(|pvc| {
            let own = pvc.metadata.name.as_deref()?;
            let (stem, _) = own.rsplit_once('-').filter(|(_, ordinal)| ordinal.parse::<u32>().is_ok())?;
            let fits =
                templates.iter().any(|one| stem == format!("{}-{name}", text(&one["metadata"]["name"])));
            fits.then(|| (ObjectRef::namespaced(namespace, PVC_KIND, own), json!(pvc)))
        });
        Ok(named.collect())
    }

    /// Rejects a new StatefulSet that would adopt an existing PVC and later delete it.
    pub(super) async fn check_pvc_adoption(&self, set: &Value, namespace: &str) -> Result<(), Failure> {
        let policy = &set["spec"]["persistentVolumeClaimRetentionPolicy"];
        if policy["whenDeleted"] != "Delete" && policy["whenScaled"] != "Delete" {
            return Ok(());
        }
        let pvcs = self.pvcs_of(set, namespace).await?;
        let Some((pvc, _)) = pvcs.iter().find(|(_, now)| !is_marked(now)) else { return Ok(()) };
        Err(rejection(
            409,
            format!(
                "{pvc} exists, and the StatefulSet would adopt and later delete it: set \
             `persistentVolumeClaimRetentionPolicy` to Retain, or rename the StatefulSet"
            ),
        ))
    }

    /// Deletes the PVCs that a StatefulSet created after `since`, and returns them. A PVC disappears only
    /// after its pod.
    pub(super) async fn delete_pvcs(
        &self,
        set: &Value,
        namespace: &str,
        since: Timestamp,
    ) -> Result<Vec<ObjectRef>, Failure> {
        let is_new = |object: &Value| created(object).is_some_and(|at| at >= since);
        let mut deleted = Vec::new();
        for (pvc, now) in self.pvcs_of(set, namespace).await? {
            // The StatefulSet controller copies the labels of the selector to its PVCs.
            let mut labels = set["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
            if !is_new(&now)
                || is_marked(&now)
                || !labels.all(|(key, value)| now["metadata"]["labels"][key] == *value)
            {
                continue;
            }
            let uid = text(&now["metadata"]["uid"]);
            let volume = text(&now["spec"]["volumeName"]);
            // A dynamically provisioned volume is named after the UID of its PVC. Any other volume may hold
            // existing data, which deleting the PVC could destroy.
            let is_foreign = !volume.is_empty()
                && !volume.ends_with(uid)
                && match self.read(&ObjectRef::global("PersistentVolume", volume)).await {
                    Err(failure) if failure.status == Some(403) => true,
                    found => found?.is_some_and(|found| !is_marked(&found) && !is_new(&found)),
                };
            if is_foreign {
                tracing::error!(
                    "recoup did not delete {pvc}, because it is bound to the PersistentVolume {volume}, \
                     which recoup did not create"
                );
            } else {
                self.delete(&pvc, uid, false).await?;
                deleted.push(pvc);
            }
        }
        Ok(deleted)
    }

    /// Whether `volume` is bound to a PVC that recoup created, or whose namespace recoup created. Such a
    /// volume disappears only after a later undo deletes the PVC or the namespace.
    pub(super) async fn is_bound_to_own_pvc(&self, volume: &Value) -> Result<bool, Failure> {
        let pvc = &volume["spec"]["claimRef"];
        let Some(namespace) = pvc["namespace"].as_str().filter(|_| volume["kind"] == "PersistentVolume")
        else {
            return Ok(false);
        };
        let Some(pvc) = self.read(&ObjectRef::namespaced(namespace, PVC_KIND, text(&pvc["name"]))).await?
        else {
            return Ok(false);
        };
        Ok(is_marked(&pvc) || self.is_own_namespace(namespace).await?)
    }
}
