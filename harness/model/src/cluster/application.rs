//! The user's application: the objects that the setup applies, and those that streams and steps refer to.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::objects::{ObjectRef, PodSelector};

/// The objects, pod selectors and Helm releases that make up a plan's application. The cluster provider
/// resolves them to pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The application's objects. An object from a manifest has a namespace here even if it is
    /// cluster-scoped.
    pub objects: BTreeSet<ObjectRef>,
    /// Selectors for the application's pods.
    pub pods: BTreeSet<PodSelector>,
    /// Helm releases, by namespace and name.
    pub releases: BTreeSet<(String, String)>,
}

/// A snapshot of the application's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationState {
    /// The parts of the application. The set does not change during an experiment.
    pub parts: Vec<ApplicationPart>,
    /// The pods of all parts.
    pub pods: Vec<ApplicationPod>,
}

/// An object whose readiness recoup tracks: a workload such as a Deployment, a pod without a controller, or a
/// custom resource with a `Ready` condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationPart {
    /// The object.
    pub object: ObjectRef,
    /// The number of ready pods. For a custom resource, 1 if the `Ready` condition is true and 0 otherwise.
    pub ready: u32,
    /// The desired number of pods. recoup reads it only after the number of ready pods has dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "wanted")]
    pub desired: Option<u32>,
    /// A problem with the object itself, as opposed to its pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A pod of the application.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationPod {
    /// The part that owns the pod. Both are in the same namespace.
    pub of: ObjectRef,
    /// The pod's name.
    pub name: String,
    /// The UID, which distinguishes the pod from an earlier pod with the same name.
    pub uid: String,
    /// The pod's node. Empty until the pod is scheduled.
    pub node: String,
    /// The pod's status.
    pub status: PodStatus,
    /// The total restart count of the pod's containers.
    pub restarts: u32,
    /// Why a container last terminated, or why the pod is not scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Whether the pod is not ready and uses an outdated revision of its StatefulSet. The StatefulSet
    /// controller does not replace such a pod: <https://github.com/kubernetes/kubernetes/issues/67250>.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
}

/// The state of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PodStatus {
    /// The pod is ready.
    Ready,
    /// The pod is being deleted.
    Terminating,
    /// A container exited, and the kubelet is waiting before it restarts the container (`CrashLoopBackOff`).
    BackOff,
    /// The pod terminated for this reason and will not restart.
    Ended(String),
    /// The pod is not ready for this reason, for example `ImagePullBackOff`.
    NotReady(String),
}

impl PodStatus {
    /// The status as shown in the STATUS column of `kubectl get pods`, or `Ready`.
    pub fn word(&self) -> &str {
        match self {
            PodStatus::Ready => "Ready",
            PodStatus::Terminating => "Terminating",
            PodStatus::BackOff => "CrashLoopBackOff",
            PodStatus::Ended(reason) | PodStatus::NotReady(reason) => reason,
        }
    }

    /// Whether the pod should be ready but is not. False for terminating and terminated pods.
    pub fn is_unready(&self) -> bool {
        matches!(self, PodStatus::BackOff | PodStatus::NotReady(_))
    }
}

impl ApplicationPod {
    /// The pod's namespace.
    pub fn namespace(&self) -> &str {
        self.of.namespace.as_deref().unwrap_or_default()
    }

    /// `NAMESPACE/NAME`
    pub fn title(&self) -> String {
        format!("{}/{}", self.namespace(), self.name)
    }
}

impl ApplicationState {
    /// Describes the first part whose number of ready pods is below both its desired number and its number in
    /// `earlier`.
    pub fn less_than(&self, earlier: &ApplicationState) -> Option<String> {
        earlier.parts.iter().find_map(|ApplicationPart { object, ready: before, .. }| {
            let now = self.parts.iter().find(|part| part.object == *object)?;
            let needed = now.desired.unwrap_or(u32::MAX).min(*before);
            (now.ready < needed).then(|| format!("{object} has {} of {needed} ready pods", now.ready))
        })
    }

    /// The parts whose nodes a fault should target.
    ///
    /// DaemonSets run on every node, and `clients` only measure the application. Both are therefore excluded,
    /// unless no other part has ready pods.
    pub fn main_parts(&self, clients: &ApplicationState) -> BTreeSet<ObjectRef> {
        let rank =
            |part: &ObjectRef| (part.kind.starts_with("DaemonSet"), clients.pods_of(part).next().is_some());
        let parts = self.pods.iter().filter(|pod| pod.status == PodStatus::Ready).map(|pod| &pod.of);
        let best = parts.clone().map(rank).min();
        parts.filter(|part| Some(rank(part)) == best).cloned().collect()
    }

    /// The pods of a part.
    pub fn pods_of(&self, part: &ObjectRef) -> impl Iterator<Item = &ApplicationPod> {
        self.pods.iter().filter(move |pod| pod.of == *part)
    }
}
