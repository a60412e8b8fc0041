//! The user's application: what the set-up applies, and what streams and steps name.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::objects::{ObjectRef, PodSelector};

/// What a plan says about its application. The cluster knows which pods that means.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Objects. One from a manifest has a namespace even if its kind has none.
    pub objects: BTreeSet<ObjectRef>,
    /// Pods.
    pub pods: BTreeSet<PodSelector>,
    /// Helm releases, by namespace and name.
    pub releases: BTreeSet<(String, String)>,
}

/// The application at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationState {
    /// Its parts, which are the same throughout an experiment.
    pub parts: Vec<ApplicationPart>,
    /// Their pods.
    pub pods: Vec<ApplicationPod>,
}

/// Something that can be ready: a controller with its pods, a pod without a controller, or a custom resource with a
/// `Ready` condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationPart {
    /// The object.
    pub object: ObjectRef,
    /// The number of its ready pods; 1 or 0 for a condition.
    pub ready: u32,
    /// The number of pods that it asks for. It is read only if fewer are ready than at some time before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted: Option<u32>,
    /// What is wrong with the object itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A pod of the application.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationPod {
    /// The part that it belongs to, which has the same namespace.
    pub of: ObjectRef,
    /// Its name.
    pub name: String,
    /// Tells it from an earlier pod of that name.
    pub uid: String,
    /// Its node; empty until it is scheduled.
    pub node: String,
    /// Its state.
    pub status: PodStatus,
    /// The restarts of all its containers.
    pub restarts: u32,
    /// How a container last ended, or why the pod has no node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// It is not ready, and has a template that its StatefulSet has given up. A StatefulSet does not replace such a pod.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
}

/// The state of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PodStatus {
    /// It is ready.
    Ready,
    /// It is being deleted.
    Terminating,
    /// A container has ended, and its kubelet waits before it starts it again.
    BackOff,
    /// It has ended for good, for this reason.
    Ended(String),
    /// It is not ready for this reason, as in `ImagePullBackOff`.
    NotReady(String),
}

impl PodStatus {
    /// One word, as kubectl shows it.
    pub fn word(&self) -> &str {
        match self {
            PodStatus::Ready => "Ready",
            PodStatus::Terminating => "Terminating",
            PodStatus::BackOff => "CrashLoopBackOff",
            PodStatus::Ended(reason) | PodStatus::NotReady(reason) => reason,
        }
    }

    /// True if the pod is meant to be ready, and is not.
    pub fn is_unready(&self) -> bool {
        matches!(self, PodStatus::BackOff | PodStatus::NotReady(_))
    }
}

impl ApplicationPod {
    /// Its namespace.
    pub fn namespace(&self) -> &str {
        self.of.namespace.as_deref().unwrap_or_default()
    }

    /// `NAMESPACE/NAME`
    pub fn title(&self) -> String {
        format!("{}/{}", self.namespace(), self.name)
    }
}

impl ApplicationState {
    /// Names a part that has fewer ready pods than in the earlier state, and than it asks for.
    pub fn less_than(&self, earlier: &ApplicationState) -> Option<String> {
        earlier.parts.iter().find_map(|ApplicationPart { object, ready: before, .. }| {
            let now = self.parts.iter().find(|part| part.object == *object)?;
            let needed = now.wanted.unwrap_or(u32::MAX).min(*before);
            (now.ready < needed).then(|| format!("{object} has {} of {needed} ready pods", now.ready))
        })
    }

    /// The parts whose nodes are worth a fault: neither DaemonSets, which are everywhere, nor the `clients` that measure
    /// the application, unless it has no other ready pods.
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
