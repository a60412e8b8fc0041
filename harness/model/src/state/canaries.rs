//! Canaries: small workloads whose correct state is known, and the changes that experiments make to them.
//!
//! suites/canaries/canaries.yaml defines them.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{time::Span, yaml};

/// The namespace of the canaries, and a second one that a change may delete.
pub const NAMESPACES: [&str; 2] = ["recoup-canaries", "recoup-canaries-2"];
/// The start of the namespaces in which `recoup explore` runs copies of the canaries. Three digits follow.
pub const TRIAL_PREFIX: &str = "recoup-trial-";
/// The namespace of recoup's sender pods and of its `workload` Deployment.
pub const WORKLOAD_NAMESPACE: &str = "recoup";
/// The label of a canary namespace that is reused across experiments. Its value is `true`.
pub const REUSED: &str = "recoup.dev/reused";
/// The label of a canary pod that is allowed to stay Pending. Its value is `true`.
pub const MAY_STAY_PENDING: &str = "recoup.dev/may-stay-pending";
/// The label of a canary pod that has a probe which never passes. Its value is `true`.
pub const NEVER_READY: &str = "recoup.dev/never-ready";
/// The oldest minor version of Kubernetes that can run the canaries. They need `SidecarContainers`, which is
/// enabled by default from 1.29. See
/// <https://kubernetes.io/docs/reference/command-line-tools-reference/feature-gates/>.
pub const OLDEST_MINOR: u32 = 29;

/// A canary.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Canary {
    /// A description for the manual.
    pub description: String,
    /// Cluster-scoped objects. They are created before the namespace, and deleted after it.
    pub cluster_objects: Vec<Value>,
    /// Labels that the canaries' node has during the experiment.
    pub node_labels: BTreeMap<String, String>,
    /// The operations that install the canary.
    pub install: Vec<Operation>,
    /// The operations of each change, by the name of the change.
    pub changes: BTreeMap<String, Vec<Operation>>,
}

/// An operation on a canary. An object is written as `KIND/NAME`, and pods are selected by the value of their label `app`.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Operation {
    /// Creates an object.
    Create(Value),
    /// Tries to create an object that a quota may reject.
    TryCreate(Value),
    /// Applies a JSON merge patch to an object.
    Patch(String, Value),
    /// Deletes an object, and does not wait until it is gone.
    Delete(String),
    /// Like `Delete`, with another propagation policy than `Background`.
    DeleteWith(String, Propagation),
    /// Applies a JSON merge patch to the status of an object.
    PatchStatus(String, Value),
    /// Deletes an object, waits until it is gone, and creates this manifest under the same name.
    Recreate(Value),
    /// Applies a JSON merge patch to one running pod.
    PatchPod(String, Value),
    /// Tries to evict each pod. A PodDisruptionBudget may reject the eviction.
    Evict(String),
    /// Kills the app containers of pods, without the API server or the kubelet.
    Crash(String),
    /// Kills the sidecar containers of pods in the same way.
    CrashSidecars(String),
    /// Writes the manifest of the static pod, or removes it.
    StaticPod(Option<Value>),
    /// Waits until the history shows a pod that is ready or has succeeded.
    AwaitPod(String),
    /// Pauses.
    Wait(Span),
}

/// What the deletion of an owner does to its dependents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub enum Propagation {
    Background,
    Foreground,
    Orphan,
}

impl Canary {
    /// The manifests that the installation and the changes create.
    pub fn manifests(&self) -> impl Iterator<Item = &Value> {
        self.install.iter().chain(self.changes.values().flatten()).filter_map(|operation| match operation {
            Operation::Create(manifest) | Operation::TryCreate(manifest) | Operation::Recreate(manifest) => {
                Some(manifest)
            }
            _ => None,
        })
    }
}

impl Operation {
    /// Whether the operation needs the node agent.
    pub fn needs_node_access(&self) -> bool {
        matches!(self, Operation::Crash(_) | Operation::CrashSidecars(_) | Operation::StaticPod(_))
    }
}

/// Splits a name such as `recoup-trial-007-2` into its number and the rest.
pub fn split_trial_name(name: &str) -> Option<(u16, &str)> {
    let (number, rest) = name.strip_prefix(TRIAL_PREFIX)?.split_at_checked(3)?;
    (rest.is_empty() || rest.starts_with('-')).then_some((number.parse().ok()?, rest))
}

/// All canaries by name. A test validates the file.
pub fn all() -> &'static BTreeMap<String, Canary> {
    static ALL: LazyLock<BTreeMap<String, Canary>> =
        LazyLock::new(|| yaml::parse("canaries.yaml", recoup_suites::CANARIES).unwrap_or_default());
    &ALL
}

/// Whether a controller keeps this object in every namespace, like the ConfigMap `kube-root-ca.crt`. It would recreate the
/// object after every deletion.
pub fn is_namespace_default(kind: &str, name: &str) -> bool {
    ["ConfigMap", "ResourceQuota", "ServiceAccount", "Secret"].contains(&kind)
        && all().values().flat_map(Canary::manifests).all(|manifest| manifest["metadata"]["name"] != name)
}

/// The canaries with these names.
pub fn named(names: &[String]) -> impl Iterator<Item = &'static Canary> + Clone {
    all().iter().filter(|(name, _)| names.contains(name)).map(|(_, canary)| canary)
}

/// The operations of a change, which is written as `CANARY/CHANGE`.
pub fn change(name: &str) -> Option<&'static [Operation]> {
    let (canary, change) = name.split_once('/')?;
    all().get(canary)?.changes.get(change).map(Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_canaries_are_valid() {
        let parsed: BTreeMap<String, Canary> =
            yaml::parse("canaries.yaml", recoup_suites::CANARIES).unwrap_or_else(|error| panic!("{error}"));
        assert!(parsed.values().all(|canary| !canary.description.is_empty() && !canary.install.is_empty()));
    }
}
