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
    time::Span,
};

/// The label of the objects that steps and set-ups create. Its value is unique to the step.
pub const MARK: &str = "recoup.dev/created-by";

/// An action through the API. A `uid` keeps an action away from a later object of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "api")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub enum ApiAction {
    /// Reads only: an object, if it exists.
    Get { object: ObjectRef, part: Part },
    /// Reads only: the object of a manifest, and what applying the manifest would make of it. `namespace` is for a manifest
    /// without one.
    Find { manifest: Value, namespace: String },
    /// Reads only: all objects of a kind.
    List { of: Collection },
    /// Reads only: the selected pods, or those of the workload.
    Pods { of: Option<PodSelector> },
    /// Reads only: the pods of all namespaces on a node.
    PodsOn { node: String },
    /// Reads only: the current revision of the cluster's objects.
    Revision,
    /// Reads only: waits until objects are ready. Fails as soon as it is clear that one will not be.
    AwaitReady { objects: Vec<ObjectRef>, within: Span },
    /// Reads only: waits until objects exist and have their conditions.
    AwaitConditions { awaited: Vec<Awaited>, within: Span },
    /// Reads only: a part of a chart, through the user's `helm`.
    Render { helm: Box<Helm>, release: Release, part: ChartPart },
    /// Runs `helm install`. The release gets the label [`MARK`]; `hooks` are the objects that Helm will wait for.
    Install { helm: Box<Helm>, release: Release, mark: String, hooks: Vec<ObjectRef>, within: Span },
    /// Undoes `Install`, if the release has that mark: runs `helm uninstall`, and removes what that leaves. `objects`
    /// are those of the release, for a machine without Helm.
    Uninstall { release: Release, mark: String, objects: Vec<ObjectRef>, with_hooks: bool },
    /// Creates an object; changes none that exists, except what Kubernetes puts into a namespace that recoup has created.
    /// Waits for its kind, and for webhooks that are starting.
    Create { object: ObjectRef, manifest: Value, within: Span },
    /// Patches an object. A dry run reads only: the object before and after.
    Patch { object: ObjectRef, part: Part, patch: Value, kind: PatchKind, dry_run: bool },
    /// Deletes an object.
    Delete { object: ObjectRef, uid: String },
    /// Deletes pods. They keep responding for `grace`, in whole seconds; without it, they get no grace period, or
    /// with `own_grace` that of their manifests.
    DeletePods {
        pods: Vec<Pod>,
        grace: Option<Span>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        own_grace: bool,
    },
    /// Evicts pods. Fails if a PodDisruptionBudget keeps one of them, after the others were evicted.
    Evict { pods: Vec<Pod> },
    /// Waits until a deleted pod of the workload is replaced, and gives its address to a pod of another Service.
    ReuseAddress { pod: PodState, within: Span },
    /// Undoes `Create`: deletes the object if its label [`MARK`] has that value (with none, in any case), and waits
    /// until it is gone; `with_dependents`, also its pods. A StatefulSet takes the claims along that it has created.
    Remove { object: ObjectRef, mark: Option<String>, with_dependents: bool },
    /// Undoes `Patch`.
    Restore { object: ObjectRef, part: Part, uid: Option<String>, change: Change },
    /// Undoes `Delete`, unless an object of that name exists.
    Recreate { object: ObjectRef, manifest: Value },
    /// Removes everything that a request load created.
    RemoveLoad,
    /// Empties the namespace of the canaries if recoup created it, and waits until its objects are gone.
    RemoveCanaries,
    /// Notes on the cluster that an undo is pending.
    Note(Box<ApiNote>),
    /// Removes that note.
    ClearNote { id: String },
    /// Reads only: all notes.
    Notes,
}

/// An object, or its subresource `scale`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "see the enum")]
pub enum Part {
    Whole,
    Scale,
}

/// The kind of a patch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PatchKind {
    /// A strategic merge patch, as with `kubectl patch`; for a custom resource, a JSON merge patch.
    #[default]
    Strategic,
    /// A JSON merge patch (RFC 7386), which replaces lists as a whole.
    Merge,
    /// A JSON patch (RFC 6902): a list of operations.
    Json,
}

/// A pending undo, as it is noted on the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiNote {
    /// As that of [`crate::action::NodeAction::DeadlineSet`].
    pub id: String,
    /// The step that it undoes.
    pub step: u32,
    /// The undo.
    pub undo: ApiAction,
}

/// A pod of any namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pod {
    /// None for a pod of the workload.
    pub namespace: Option<String>,
    /// None if it is not known.
    pub uid: Option<String>,
    /// The kind of its controller; `Node` for a static pod.
    pub controller: Option<String>,
    /// The ids of its running containers, without the runtime's name.
    pub containers: Vec<String>,
    /// Its grace period.
    #[serde(default)]
    pub grace: Span,
    /// It has a volume that ends with it: an `emptyDir`, or an ephemeral claim.
    #[serde(default)]
    pub has_empty_dir: bool,
    /// Its name and state.
    pub state: PodState,
}

impl From<PodState> for Pod {
    /// A pod of the workload.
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
    /// True if both are the same pod. Those of a StatefulSet get the names of their predecessors.
    pub fn is(&self, other: &Pod) -> bool {
        self.state.name == other.state.name && self.uid == other.uid
    }

    /// The names of pods, for people.
    pub fn names(pods: &[Pod]) -> Vec<String> {
        pods.iter().map(|pod| pod.state.name.clone()).collect()
    }
}

/// An object that was looked up.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Whether its kind has namespaces; none if the cluster does not have the kind.
    pub namespaced: Option<bool>,
    /// The object; none if it does not exist.
    pub now: Option<Value>,
    /// What a dry run made of it.
    pub after: Option<Value>,
}

/// The result of an [`ApiAction`].
#[derive(Clone, Debug, Default)]
pub struct ApiReport {
    /// Something was changed; false for an undo that found nothing to undo.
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
    /// The notes by their names; none for one that this version cannot read.
    pub notes: Vec<(String, Option<ApiNote>)>,
}

impl ApiReport {
    /// The report of an action that may have changed something.
    pub fn of_change(changed: bool) -> ApiReport {
        ApiReport { changed, ..ApiReport::default() }
    }
}

impl ApiAction {
    /// A description for people.
    pub fn name(&self) -> String {
        let names = |pods| Pod::names(pods).join(", ");
        match self {
            ApiAction::Get { object, .. } => format!("reading {object}"),
            ApiAction::Patch { object, dry_run: true, .. } => format!("trying the patch of {object}"),
            ApiAction::Find { manifest, .. } => {
                let [kind, name] = [&manifest["kind"], &manifest["metadata"]["name"]].map(Value::as_str);
                format!("looking for {} {}", kind.unwrap_or_default(), name.unwrap_or_default())
            }
            ApiAction::List { of } => format!("listing {of}"),
            ApiAction::Pods { of: Some(of) } => format!("listing {of}"),
            ApiAction::Pods { of: None } => "listing the workload's pods".into(),
            ApiAction::PodsOn { node } => format!("listing the pods on {node}"),
            ApiAction::Revision => "reading the current revision".into(),
            ApiAction::AwaitReady { .. } => "waiting until objects are ready".into(),
            ApiAction::AwaitConditions { .. } => "waiting for the objects of `until`".into(),
            ApiAction::Render { helm, .. } => format!("reading the chart {}", helm.chart),
            ApiAction::Install { release, .. } => format!("installing {release}"),
            ApiAction::Uninstall { release, .. } => format!("uninstalling {release}"),
            ApiAction::Create { object, .. } => format!("creating {object}"),
            ApiAction::Patch { object, .. } => format!("patching {object}"),
            ApiAction::Delete { object, .. } => format!("deleting {object}"),
            ApiAction::DeletePods { pods, .. } => format!("deleting {}", names(pods)),
            ApiAction::Evict { pods } => format!("evicting {}", names(pods)),
            ApiAction::ReuseAddress { pod, .. } => {
                format!("giving the address of {} to a pod of another Service", pod.name)
            }
            ApiAction::Remove { object, .. } => format!("removing {object}"),
            ApiAction::Restore { object, .. } => format!("restoring {object}"),
            ApiAction::Recreate { object, .. } => format!("creating {object} again"),
            ApiAction::RemoveLoad => "removing what a request load created".into(),
            ApiAction::RemoveCanaries => "removing the canaries".into(),
            ApiAction::Note(note) => format!("noting the undo for {}", note.undo.name()),
            ApiAction::ClearNote { id } => format!("clearing note {id}"),
            ApiAction::Notes => "reading the notes of pending undos".into(),
        }
    }

    /// True if it changes nothing.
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

    /// True for the actions that recoup writes down as undos. No other is carried out for an undo log or a note.
    pub fn is_undo(&self) -> bool {
        use ApiAction::{Recreate, Remove, RemoveCanaries, RemoveLoad, Restore, Uninstall};
        matches!(
            self,
            Remove { mark: Some(_), .. }
                | Restore { .. }
                | Recreate { .. }
                | RemoveLoad
                | RemoveCanaries
                | Uninstall { .. }
        )
    }

    pub(super) fn redacted(&self) -> ApiAction {
        let mut action = self.clone();
        match &mut action {
            ApiAction::Find { manifest: content, .. }
            | ApiAction::Create { manifest: content, .. }
            | ApiAction::Recreate { manifest: content, .. }
            | ApiAction::Patch { patch: content, .. } => *content = Value::Null,
            ApiAction::Install { helm, .. } | ApiAction::Render { helm, .. } => helm.hide_values(),
            ApiAction::Restore { change, .. } => *change = Change::default(),
            _ => {}
        }
        action
    }
}
