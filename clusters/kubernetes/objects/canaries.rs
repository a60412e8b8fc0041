//! Empties the namespace of the canaries, which is faster than deleting the namespace.

use std::{collections::BTreeSet, time::Duration};

use futures::future::try_join_all;
use recoup_model::{
    cluster::{
        json::text,
        objects::{ObjectRef, PodSelector},
        observation::{Failure, FailureCause},
    },
    history::Resource,
    state::canaries::{self, NAMESPACES},
};
use serde_json::Value;

use super::{
    actions::{GONE_LIMIT, deletion_blocker, is_deleted},
    api::{ObjectApi, rejection},
};
use crate::{Poll, kubernetes::workload::names::MANAGED_BY};

const PERIOD: Duration = Duration::from_millis(400);

fn belongs_to_canary(object: &Value) -> bool {
    !canaries::is_namespace_default(text(&object["kind"]), text(&object["metadata"]["name"]))
}

impl ObjectApi {
    pub(super) async fn remove_canaries(&self) -> Result<bool, Failure> {
        let namespace = self.read(&ObjectRef::global("Namespace", NAMESPACES[0])).await?.unwrap_or_default();
        if namespace["metadata"]["labels"][MANAGED_BY.0] != MANAGED_BY.1 {
            return Ok(false);
        }
        self.empty(Some(NAMESPACES[0])).await
    }

    pub(super) async fn remove_trials(&self) -> Result<bool, Failure> {
        self.empty(None).await
    }

    /// Deletes objects until the namespace is empty, because a controller may replace a pod before it sees the deletion of
    /// the owner. Returns whether the namespace contained any objects.
    /// `None` stands for the namespaces and PersistentVolumes of all trials.
    async fn empty(&self, namespace: Option<&str>) -> Result<bool, Failure> {
        let poll = Poll::new(PERIOD, GONE_LIMIT);
        let mut has_deleted = false;
        loop {
            let remaining = self.list_canaries(namespace).await?;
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
            for namespace in
                BTreeSet::from_iter(remaining.iter().filter_map(|(name, _)| name.namespace.clone()))
            {
                let pods = PodSelector { namespace, ..PodSelector::default() };
                self.delete_pods(&self.list_pods(Some(&pods)).await?, None, false).await?;
            }
            if !poll.again().await {
                let failure =
                    rejection(423, format!("{name} was deleted, but {}", deletion_blocker(manifest)));
                return Err(Failure { cause: Some(FailureCause::Terminating), ..failure });
            }
        }
    }

    /// Custom resources are not listed, because they are deleted with their CRD.
    async fn list_canaries(&self, namespace: Option<&str>) -> Result<Vec<(ObjectRef, Value)>, Failure> {
        let mut lists = Vec::new();
        for resource in Resource::ALL.iter().copied().filter(|resource| *resource != Resource::Canary) {
            if resource.is_namespaced() || (resource == Resource::PersistentVolume && namespace.is_none()) {
                lists.push(async move { self.list_kind(&resource.qualified_kind(), namespace).await });
            }
        }
        let objects = try_join_all(lists).await?.into_iter().flatten().filter(belongs_to_canary);
        let named = objects.map(|object| {
            (ObjectRef::of_manifest(&object, object["metadata"]["namespace"].as_str()), object)
        });
        let is_of_trial = |name: &ObjectRef| {
            canaries::split_trial_name(name.namespace.as_ref().unwrap_or(&name.name)).is_some()
        };
        Ok(named.filter(|(name, _)| namespace.is_some() || is_of_trial(name)).collect())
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
