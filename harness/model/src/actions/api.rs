//! Actions through the Kubernetes API, on objects of any kind.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Awaited, Change, ChartPart, Helm, Release, Rendered};
use crate::{
    cluster::{
        digest::Collection,
        objects::{ObjectRef, PodSelector},
        observation::PodState,
    },
    state::canaries::Propagation,
    time::Span,
};

/// The label on objects that a step or the setup creates. Its value is unique to the step.
pub const MARK: &str = "recoup.dev/created-by";

/// An action through the Kubernetes API. A `uid` field protects a newer object with the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "api")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub enum ApiAction {
    /// Read-only: an object, if it exists.
    Get { object: ObjectRef, part: Part },
    /// Read-only: gets a manifest's object and dry-runs the manifest against it. `namespace` is the default
    /// namespace.
    Find { manifest: Value, namespace: String },
    /// Read-only: all objects of a kind.
    List { of: Collection },
    /// Read-only: the selected pods, or recoup's echo pods if `of` is `None`.
    Pods { of: Option<PodSelector> },
    /// Read-only: the pods of all namespaces on a node.
    PodsOn { node: String },
    /// Read-only: the current revision of the cluster's objects.
    Revision,
    /// Read-only: waits until the objects are ready. Fails early if an object cannot become ready.
    AwaitReady { objects: Vec<ObjectRef>, within: Span },
    /// Read-only: waits until objects exist and have their conditions.
    AwaitConditions { awaited: Vec<Awaited>, within: Span },
    /// Read-only: a part of a chart, through the user's `helm`.
    Render { helm: Box<Helm>, release: Release, part: ChartPart },
    /// Runs `helm install`. The release gets the label [`MARK`]; `hooks` are the objects that Helm will wait for.
    Install { helm: Box<Helm>, release: Release, mark: String, hooks: Vec<ObjectRef>, within: Span },
    /// Undoes `Install` if the release has this mark: runs `helm uninstall` and deletes any leftovers.
    /// `objects` lists the release's objects, for a host without Helm.
    Uninstall { release: Release, mark: String, objects: Vec<ObjectRef>, with_hooks: bool },
    /// Creates an object, and waits if its CRD or a webhook is not ready yet. Existing objects are not
    /// changed, except for the defaults that Kubernetes adds to a namespace that recoup created.
    Create { object: ObjectRef, manifest: Value, within: Span },
    /// Patches an object. A dry run only returns the object before and after the patch.
    Patch { object: ObjectRef, part: Part, patch: Value, kind: PatchKind, dry_run: bool },
    /// Deletes an object.
    Delete { object: ObjectRef, uid: String },
    /// Deletes an object with a propagation policy.
    DeleteWith { object: ObjectRef, uid: String, propagation: Propagation },
    /// Deletes pods with the grace period `grace`, in whole seconds. With `own_grace`, each pod's
    /// `terminationGracePeriodSeconds` applies. With neither, there is no grace period.
    DeletePods {
        pods: Vec<Pod>,
        grace: Option<Span>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        own_grace: bool,
    },
    /// Evicts pods. If a PodDisruptionBudget blocks an eviction, evicts the other pods and then fails.
    Evict { pods: Vec<Pod> },
    /// Waits until a deleted echo pod is replaced, and assigns its IP to a pod of another Service.
    ReuseAddress { pod: PodState, within: Span },
    /// Undoes `Create`: deletes the object and waits until it is gone.
    ///
    /// - If `mark` is set, the object is deleted only if its [`MARK`] label has that value.
    /// - With `with_dependents`, the action also waits until the object's pods are gone.
    /// - The PVCs that a StatefulSet created are deleted with it.
    Remove { object: ObjectRef, mark: Option<String>, with_dependents: bool },
    /// Undoes `Patch`.
    Restore { object: ObjectRef, part: Part, uid: Option<String>, change: Change },
    /// Undoes `Delete`, unless an object of that name exists.
    Recreate { object: ObjectRef, manifest: Value },
    /// Deletes all objects that the load generator created.
    RemoveLoad,
    /// Empties the namespace of the canaries if recoup created it, and waits until its objects are gone.
    RemoveCanaries,
    /// Like `RemoveCanaries`, for the copies of the canaries that `recoup explore` runs.
    RemoveTrials,
    /// Stores a note about a pending undo on the cluster.
    Note(Box<ApiNote>),
    /// Removes the note with this ID.
    ClearNote { id: String },
    /// Read-only: all notes.
    Notes,
}

/// An object, or one of its subresources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "see the enum")]
pub enum Part {
    Whole,
    Scale,
    Status,
}

/// The patch type, like `kubectl patch --type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PatchKind {
    /// A strategic merge patch, the default of `kubectl patch`. A custom resource gets a JSON merge patch
    /// instead.
    #[default]
    Strategic,
    /// A JSON merge patch (RFC 7386), which replaces entire lists.
    Merge,
    /// A JSON patch (RFC 6902): a list of operations.
    Json,
}

/// A pending undo that is stored on the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiNote {
    /// The note's ID, in the format of [`crate::action::NodeAction::DeadlineSet`].
    pub id: String,
    /// The number of the step to undo.
    pub step: u32,
    /// The undo.
    pub undo: ApiAction,
}

/// A pod of any namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pod {
    /// The namespace, or `None` for one of recoup's echo pods.
    pub namespace: Option<String>,
    /// The pod's UID, if known.
    pub uid: Option<String>,
    /// The kind of the pod's controller, or `Node` for a static pod.
    pub controller: Option<String>,
    /// The IDs of the running containers, without a runtime prefix such as `containerd://`.
    pub containers: Vec<String>,
    /// The pod's termination grace period.
    #[serde(default)]
    pub grace: Span,
    /// Whether the pod has an `emptyDir` or a generic ephemeral volume, which is deleted with the pod.
    #[serde(default)]
    pub has_empty_dir: bool,
    /// The pod's name and state.
    pub state: PodState,
}

impl From<PodState> for Pod {
    /// Converts the state of one of recoup's echo pods.
    fn from(state: PodState) -> Pod {
        Pod {
            namespace: None,
            uid: None,
            controller: None,
            containers: Vec::new(),
            grace: Span::default(),
            has_empty_dir: false,
            state,
        }
    }
}

impl Pod {
    /// Whether both are the same pod. This compares UIDs too, because a StatefulSet reuses pod names.
    pub fn is(&self, other: &Pod) -> bool {
        self.state.name == other.state.name && self.uid == other.uid
    }

    /// The names of `pods`.
    pub fn names(pods: &[Pod]) -> Vec<String> {
        pods.iter().map(|pod| pod.state.name.clone()).collect()
    }
}

/// An object that was looked up.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Whether the kind is namespaced, or `None` if the cluster does not serve the kind.
    pub namespaced: Option<bool>,
    /// The object, or `None` if it does not exist.
    pub now: Option<Value>,
    /// The object that the dry run returned.
    pub after: Option<Value>,
}

/// The result of an [`ApiAction`].
#[derive(Clone, Debug, Default)]
pub struct ApiReport {
    /// Whether the action changed anything. An undo that had nothing to undo reports `false`.
    pub changed: bool,
    /// The object that was read.
    pub found: Found,
    /// The chart that was read.
    pub rendered: Rendered,
    /// The objects that were listed.
    pub objects: Vec<Value>,
    /// The pods that were listed.
    pub pods: Vec<Pod>,
    /// The revision that was read.
    pub revision: u64,
    /// The notes with their names. A note that this version cannot parse is `None`.
    pub notes: Vec<(String, Option<ApiNote>)>,
}

impl ApiReport {
    /// The report of an action that may have changed something.
    pub fn of_change(changed: bool) -> ApiReport {
        ApiReport { changed, ..ApiReport::default() }
    }
}

impl ApiAction {
    /// A human-readable description.
    pub fn name(&self) -> String {
        let names = |pods| Pod::names(pods).join(", ");
        match self {
            ApiAction::Get { object, .. } => format!("reading {object}"),
            ApiAction::Patch { object, dry_run: true, .. } => format!("patching {object} (dry run)"),
            ApiAction::Find { manifest, .. } => {
                let [kind, name] = [&manifest["kind"], &manifest["metadata"]["name"]].map(Value::as_str);
                format!("looking for {} {}", kind.unwrap_or_default(), name.unwrap_or_default())
            }
            ApiAction::List { of } => format!("listing {of}"),
            ApiAction::Pods { of: Some(of) } => format!("listing {of}"),
            ApiAction::Pods { of: None } => "listing the echo pods".into(),
            ApiAction::PodsOn { node } => format!("listing the pods on {node}"),
            ApiAction::Revision => "reading the current revision".into(),
            ApiAction::AwaitReady { .. } => "waiting until objects are ready".into(),
            ApiAction::AwaitConditions { .. } => "waiting for the objects listed in `until`".into(),
            ApiAction::Render { helm, .. } => format!("reading the chart {}", helm.chart),
            ApiAction::Install { release, .. } => format!("installing {release}"),
            ApiAction::Uninstall { release, .. } => format!("uninstalling {release}"),
            ApiAction::Create { object, .. } => format!("creating {object}"),
            ApiAction::Patch { object, .. } => format!("patching {object}"),
            ApiAction::Delete { object, .. } | ApiAction::DeleteWith { object, .. } => {
                format!("deleting {object}")
            }
            ApiAction::DeletePods { pods, .. } => format!("deleting {}", names(pods)),
            ApiAction::Evict { pods } => format!("evicting {}", names(pods)),
            ApiAction::ReuseAddress { pod, .. } => {
                format!("assigning the IP of {} to a pod of another Service", pod.name)
            }
            ApiAction::Remove { object, .. } => format!("removing {object}"),
            ApiAction::Restore { object, .. } => format!("restoring {object}"),
            ApiAction::Recreate { object, .. } => format!("recreating {object}"),
            ApiAction::RemoveLoad => "removing the load generator's objects".into(),
            ApiAction::RemoveCanaries | ApiAction::RemoveTrials => "removing the canaries".into(),
            ApiAction::Note(note) => format!("recording a pending undo ({})", note.undo.name()),
            ApiAction::ClearNote { id } => format!("clearing pending undo {id}"),
            ApiAction::Notes => "listing pending undos".into(),
        }
    }

    /// Whether the action is read-only.
    pub fn only_reads(&self) -> bool {
        use ApiAction::{
            AwaitConditions, AwaitReady, Find, Get, List, Notes, Patch, Pods, PodsOn, Render, Revision,
        };
        matches!(
            self,
            Get { .. }
                | Find { .. }
                | List { .. }
                | Pods { .. }
                | PodsOn { .. }
                | AwaitReady { .. }
                | AwaitConditions { .. }
                | Render { .. }
                | Notes
                | Revision
                | Patch { dry_run: true, .. }
        )
    }

    /// Whether recoup uses this action as an undo. It runs no other action from an undo log or a note.
    pub fn is_undo(&self) -> bool {
        use ApiAction::{Recreate, Remove, RemoveCanaries, RemoveLoad, RemoveTrials, Restore, Uninstall};
        matches!(
            self,
            Remove { mark: Some(_), .. }
                | Restore { .. }
                | Recreate { .. }
                | RemoveLoad
                | RemoveCanaries
                | RemoveTrials
                | Uninstall { .. }
        )
    }

    /// Whether the action can only delete objects that carry recoup's own labels.
    pub fn removes_only_own(&self) -> bool {
        use ApiAction::{Remove, RemoveCanaries, RemoveLoad, RemoveTrials};
        matches!(self, Remove { mark: Some(_), .. } | RemoveLoad | RemoveCanaries | RemoveTrials)
    }

    pub(super) fn redacted(&self) -> ApiAction {
        let mut action = self.clone();
        match &mut action {
            ApiAction::Find { manifest: content, .. }
            | ApiAction::Create { manifest: content, .. }
            | ApiAction::Recreate { manifest: content, .. }
            | ApiAction::Patch { patch: content, .. } => *content = Value::Null,
            ApiAction::Install { helm, .. } | ApiAction::Render { helm, .. } => helm.hide_values(|_, _| true),
            ApiAction::Restore { change, .. } => *change = Change::default(),
            _ => {}
        }
        action
    }
}
