//! Empties the namespace of the canaries, which is faster than deleting the namespace.

use std::time::Duration;

use futures::future::try_join_all;
use recoup_model::{
    cluster::{
        json::text,
        objects::{ObjectRef, PodSelector},
        observation::{Failure, FailureCause},
    },
    history::Resource,
    state::canaries::{self, NAMESPACES, Operation},
};
use serde_json::Value;

use super::{
    actions::{GONE_LIMIT, deletion_blocker, is_deleted},
    api::{ObjectApi, rejection},
};
use crate::{Poll, kubernetes::workload::manifests::MANAGED_BY};

const PERIOD: Duration = Duration::from_millis(400);

/// Some controllers keep a ConfigMap or a ResourceQuota in every namespace, for example `kube-root-ca.crt`. They would
/// recreate it after every deletion.
fn belongs_to_canary(object: &Value) -> bool {
    let creates_it = |operation: &Operation| matches!(operation, Operation::Create(manifest) if manifest["metadata"]["name"] == object["metadata"]["name"]);
    !["ConfigMap", "ResourceQuota"].contains(&text(&object["kind"]))
        || canaries::all().values().flat_map(|canary| &canary.install).any(creates_it)
}

impl ObjectApi {
    /// Deletes objects until the namespace is empty, because a controller may replace a pod before it sees the deletion of
    /// the owner. Returns whether the namespace contained any objects.
    pub(super) async fn remove_canaries(&self) -> Result<bool, Failure> {
        let namespace = self.read(&ObjectRef::global("Namespace", NAMESPACES[0])).await?.unwrap_or_default();
        if namespace["metadata"]["labels"][MANAGED_BY.0] != MANAGED_BY.1 {
            return Ok(false);
        }
        let poll = Poll::new(PERIOD, GONE_LIMIT);
        let mut has_deleted = false;
        loop {
            let remaining = self.list_canaries().await?;
            let Some((name, manifest)) = remaining.first() else { return Ok(has_deleted) };
            has_deleted = true;
            let is_dependent = |object: &Value| object["metadata"]["ownerReferences"].is_array();
            let is_pod = |object: &Value| object["kind"] == "Pod";
            for dependents in [false, true] {
                let mut deletions = Vec::new();
                for (name, object) in &remaining {
                    if !is_deleted(object) && !is_pod(object) && is_dependent(object) == dependents {
                        deletions.push(self.delete(name, text(&object["metadata"]["uid"]), false));
                    }
                }
                try_join_all(deletions).await?;
            }
            // The canaries have no data, so nothing has to wait until the kubelet has stopped them.
            let pods = PodSelector { namespace: NAMESPACES[0].to_owned(), ..PodSelector::default() };
            self.delete_pods(&self.list_pods(Some(&pods)).await?, None, false).await?;
            if !poll.again().await {
                let failure =
                    rejection(423, format!("{name} was deleted, but {}", deletion_blocker(manifest)));
                return Err(Failure { cause: Some(FailureCause::Terminating), ..failure });
            }
        }
    }

    /// Custom resources are not listed, because they are deleted with their CRD.
    async fn list_canaries(&self) -> Result<Vec<(ObjectRef, Value)>, Failure> {
        let mut lists = Vec::new();
        for resource in Resource::ALL.iter().filter(|one| one.is_namespaced() && **one != Resource::Canary) {
            let kind = format!("{}.{}", resource.names().1, resource.group());
            lists.push(async move { self.list_kind(&kind, Some(NAMESPACES[0])).await });
        }
        let objects = try_join_all(lists).await?.into_iter().flatten();
        let objects = objects.filter(belongs_to_canary);
        Ok(objects.map(|object| (ObjectRef::of_manifest(&object, Some(NAMESPACES[0])), object)).collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn objects_that_controllers_add_to_every_namespace_are_not_removed() {
        let is_removed = |kind, name| belongs_to_canary(&json!({"kind": kind, "metadata": {"name": name}}));
        assert!(is_removed("ConfigMap", "dependent") && is_removed("Pod", "web-5d9c-x7k2p"));
        assert!(
            !is_removed("ConfigMap", "kube-root-ca.crt") && !is_removed("ConfigMap", "istio-ca-root-cert")
        );
    }
}
