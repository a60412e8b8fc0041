//! Empties the namespace of the canaries, which is faster than its deletion.

use std::time::Duration;

use futures::future::try_join_all;
use recoup_model::{
    cluster::{
        json::text,
        objects::ObjectRef,
        observation::{Failure, FailureCause},
    },
    history::Resource,
    state::canaries::NAMESPACES,
};
use serde_json::Value;

use super::{
    actions::{GONE_LIMIT, is_deleted, what_keeps},
    api::{ObjectApi, refusal},
};
use crate::{Poll, kubernetes::workload::manifests::MANAGED_BY};

const PERIOD: Duration = Duration::from_millis(400);
/// The controller-manager keeps this ConfigMap in every namespace.
const ROOT_CA: &str = "kube-root-ca.crt";

impl ObjectApi {
    /// Deletes objects until the namespace is empty, because a controller may replace a pod before it sees the deletion of
    /// the owner. Returns whether there were any.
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
            for dependents in [false, true] {
                let mut deletions = Vec::new();
                for (name, object) in &remaining {
                    if !is_deleted(object) && is_dependent(object) == dependents {
                        deletions.push(self.delete(name, text(&object["metadata"]["uid"]), false));
                    }
                }
                try_join_all(deletions).await?;
            }
            if !poll.again().await {
                let failure = refusal(423, format!("{name} is deleted, but {}", what_keeps(manifest)));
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
        let objects = objects.filter(|object| object["metadata"]["name"] != ROOT_CA);
        Ok(objects.map(|object| (ObjectRef::of_manifest(&object, Some(NAMESPACES[0])), object)).collect())
    }
}
