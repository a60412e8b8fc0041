//! PersistentVolumes for the PVCs of simulated pods. They have no storage, and no node mounts them.

use std::collections::BTreeSet;

use k8s_openapi::api::{
    admissionregistration::v1::ValidatingAdmissionPolicy,
    core::v1::{PersistentVolume, PersistentVolumeClaim, Pod},
};
use kube::{
    Api, Resource as _, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

/// A StorageClass whose volumes can grow. Of several default classes, the newest one is used:
/// <https://kubernetes.io/docs/concepts/storage/storage-classes/#default-storageclass>.
pub(super) fn storage_class() -> Value {
    json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": { "name": "recoup-simulated", "annotations": { "storageclass.kubernetes.io/is-default-class": "true" } },
        "provisioner": "recoup.dev/simulated",
        "allowVolumeExpansion": true,
    })
}

/// Whether the pod has a volume with this PVC.
pub(super) fn mounts(pod: &Pod, pvc: &PersistentVolumeClaim) -> bool {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    pod.namespace() == pvc.namespace()
        && volumes
            .flat_map(|volume| &volume.persistent_volume_claim)
            .any(|source| source.claim_name == pvc.name_any())
}

/// Creates a volume that is reserved for a PVC, which the controller-manager then binds:
/// <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#reserving-a-persistentvolume>.
pub(super) struct Provisioner {
    client: kube::Client,
    /// The names of the PersistentVolumes created so far.
    created: BTreeSet<String>,
}

impl Provisioner {
    pub fn new(client: kube::Client) -> Provisioner {
        Provisioner { client, created: BTreeSet::new() }
    }

    /// Creates a volume for the PVC, or completes its expansion.
    pub async fn provision(&mut self, pvc: &PersistentVolumeClaim) -> Result<(), kube::Error> {
        let name = format!("recoup-{}", pvc.uid().unwrap_or_default());
        let spec = json!(pvc.spec);
        let status = json!(pvc.status);
        let requested = &spec["resources"]["requests"];
        if spec["volumeName"] == name && status["phase"] == "Bound" && status["capacity"] != *requested {
            let pvcs: Api<PersistentVolumeClaim> =
                Api::namespaced(self.client.clone(), &pvc.namespace().unwrap_or_default());
            pvcs.patch_status(
                &pvc.name_any(),
                &PatchParams::default(),
                &Patch::Merge(json!({ "status": { "capacity": requested } })),
            )
            .await?;
        }
        if self.created.contains(&name) || spec["volumeName"].is_string() {
            return Ok(());
        }
        // The policy owns the volume, so the garbage collector deletes the volume when the setup is undone.
        let policy = Api::<ValidatingAdmissionPolicy>::all(self.client.clone()).get(super::POLICY).await?;
        let volume = json!({
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": { "name": name, "ownerReferences": [policy.owner_ref(&())] },
            "spec": {
                "accessModes": spec["accessModes"],
                "capacity": requested,
                "claimRef": pvc.object_ref(&()),
                "nfs": { "server": "simulated.invalid", "path": "/" },
                "storageClassName": spec["storageClassName"],
                "volumeMode": spec["volumeMode"],
            },
        });
        let volumes: Api<PersistentVolume> = Api::all(self.client.clone());
        volumes.patch(&name, &PatchParams::apply("recoup"), &Patch::Apply(volume)).await?;
        self.created.insert(name);
        Ok(())
    }
}
