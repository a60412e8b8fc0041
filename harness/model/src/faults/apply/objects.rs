//! The settings of an `apply`, and the creation of its objects.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    actions::{Action, ApiAction, Awaited, Change, Found, Helm, MARK, Part, PatchKind, Release, merge_patch},
    cluster::objects::ObjectRef,
    defaults::seconds,
    faults::{
        Declared, EvidenceCheck, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site,
        manifests::{is_automatic, is_installed, is_namespaced_by, rank},
        shown,
    },
    time::Span,
};

/// `apply:` creates objects, waits until they are ready, and deletes them afterwards. An existing object is
/// left unchanged if it matches its manifest. If it differs, recoup aborts the experiment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Apply {
    /// Manifest files or directories, for example `[deploy/]`. In a directory, recoup reads the `.yaml`,
    /// `.yml` and `.json` files, but no subdirectories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// Inline manifests. The run's record has only their kinds and names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<Value>,
    /// A directory to render with `kubectl kustomize`, for example `config/default`. Requires
    /// `--allow-programs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kustomize: Option<String>,
    /// A chart to install with `helm install`, for example `{chart: ./chart, release: shop}`. Requires
    /// `--allow-programs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm: Option<Helm>,
    /// The namespace for the Helm release and for manifests without a namespace (default `default`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Whether to wait until the objects are ready (default true).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// Additional conditions or controller-created objects to wait for, for example `[{object:
    /// shop/deployment/web, condition: Available}]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub until: Vec<Awaited>,
    /// Time limit of each wait (default 2m).
    #[serde(default = "seconds::<120>")]
    pub within: Span,
    /// Duration of the fault, from when the objects are ready (default: until the experiment ends).
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Effects of the step that should not fail the experiment, for example `[writesLost, membersReplaced]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Declared>,
    /// The manifests of `files` and `kustomize`, once loaded. They are never recorded.
    #[serde(skip)]
    pub loaded: Option<Vec<Value>>,
    /// The manifests of `helm`, if the chart renders without a cluster. The installed manifests may differ.
    #[serde(skip)]
    pub previewed: Vec<Value>,
}

impl Apply {
    /// Applies these files and folders, with the defaults of a suite.
    pub fn of_files(files: Vec<String>) -> Apply {
        Apply { files, within: seconds::<120>(), ..Apply::default() }
    }

    /// The namespace for manifests that do not specify one.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or("default")
    }

    /// The step's paths on the local host.
    pub fn paths_mut(&mut self) -> Vec<&mut String> {
        let mut paths: Vec<&mut String> = self.files.iter_mut().chain(&mut self.kustomize).collect();
        if let Some(Helm { chart, values, .. }) = &mut self.helm {
            paths.extend(Some(chart).filter(|chart| chart.starts_with('.')).into_iter().chain(values));
        }
        paths
    }

    /// The Helm release, if the step has a chart.
    pub fn release(&self) -> Option<Release> {
        self.helm
            .as_ref()
            .map(|helm| Release { namespace: self.namespace().to_owned(), name: helm.release.clone() })
    }

    /// All manifests that the step installs, including [`Apply::previewed`].
    pub fn manifests(&self) -> Vec<&Value> {
        let of_chart = self.previewed.iter().filter(|manifest| is_installed(manifest));
        self.own_manifests().into_iter().chain(of_chart).collect()
    }

    /// The objects that the step skips because they are Helm hooks for events other than installation.
    pub fn left_out(&self) -> Vec<ObjectRef> {
        let hooks =
            self.loaded.iter().flatten().chain(&self.objects).filter(|manifest| !is_installed(manifest));
        hooks.map(|manifest| ObjectRef::of_manifest(manifest, None)).collect()
    }

    /// The manifests that are not part of the chart, in creation order.
    pub(super) fn own_manifests(&self) -> Vec<&Value> {
        let mut all: Vec<&Value> = self.loaded.iter().flatten().chain(&self.objects).collect();
        all.retain(|manifest| is_installed(manifest));
        all.sort_by_cached_key(|manifest| rank(manifest));
        all
    }

    /// The object of a manifest. Its kind may be defined by one of `crds`.
    pub(super) fn object(
        &self,
        (manifest, found): DesiredObject<'_>,
        crds: &[&Value],
    ) -> Result<ObjectRef, InjectionError> {
        let defined = || is_namespaced_by(manifest, crds);
        let Some(namespaced) = found.namespaced.or_else(defined) else {
            let object = ObjectRef::of_manifest(manifest, None);
            let api_version = manifest["apiVersion"].as_str().unwrap_or_default().to_owned();
            return Err(InjectionError::UnknownKind { object, api_version });
        };
        Ok(ObjectRef::of_manifest(manifest, namespaced.then(|| self.namespace())))
    }

    /// Creates the objects that do not exist yet.
    pub(super) fn creation(
        &self,
        site: &Site<'_>,
        desired: &[DesiredObject<'_>],
    ) -> Result<Injection, InjectionError> {
        let mut injection = Injection::default();
        let mut seen = BTreeMap::new();
        let crds = crds_of(desired);
        let mut ordered = desired.to_vec();
        ordered.sort_by_cached_key(|(manifest, _)| rank(manifest));
        for (manifest, found) in ordered {
            let object = self.object((manifest, found), &crds)?;
            match seen.insert(object.clone(), manifest) {
                Some(other) if other == manifest => continue,
                Some(_) => return Err(InjectionError::ConflictingManifests(object)),
                None => {}
            }
            let (action, undo) = match (&found.now, &found.after) {
                (None, _) => create(site, &object, manifest, self.within),
                (Some(now), Some(after)) if !Change::between(now, after).is_empty() => {
                    amend(&object, now, after)?
                }
                _ => continue,
            };
            injection.actions.push(action);
            injection.undo.push(undo);
            injection.checks.extend(evidence(site, &object, manifest));
        }
        Ok(injection)
    }

    /// The action that waits until the objects are ready, or `None` with `ready: false`.
    pub(super) fn readiness(&self, desired: &[DesiredObject<'_>]) -> Result<Option<Action>, InjectionError> {
        let crds = crds_of(desired);
        let objects = desired.iter().map(|one| self.object(*one, &crds)).collect::<Result<_, _>>()?;
        Ok((self.ready != Some(false)).then(|| ApiAction::AwaitReady { objects, within: self.within }.into()))
    }

    /// Creates the objects, and waits until they are ready.
    pub(super) fn application(
        &self,
        site: &Site<'_>,
        desired: &[DesiredObject<'_>],
    ) -> Result<Injection, InjectionError> {
        let mut injection = self.creation(site, desired)?;
        if injection.actions.is_empty() && !site.is_setup {
            return Err(InjectionError::AlreadyApplied);
        }
        injection.actions.extend(self.readiness(desired)?);
        Ok(injection)
    }
}

/// A manifest and the current state of its object in the cluster.
pub(super) type DesiredObject<'a> = (&'a Value, &'a Found);

/// The CustomResourceDefinitions among the manifests.
pub(super) fn crds_of<'a>(manifests: &[DesiredObject<'a>]) -> Vec<&'a Value> {
    manifests
        .iter()
        .map(|one| one.0)
        .filter(|manifest| manifest["kind"] == "CustomResourceDefinition")
        .collect()
}

/// Returns a patch and its undo for an object that differs from its manifest. Only objects that Kubernetes
/// creates automatically may be patched.
fn amend(object: &ObjectRef, now: &Value, after: &Value) -> Result<(Action, Action), InjectionError> {
    if !is_automatic(object) {
        return Err(InjectionError::DiffersFromManifest(object.clone()));
    }
    let change = Change::between(now, after);
    let part = Part::Whole;
    let patch = merge_patch(&change.before, &change.after);
    let patch =
        ApiAction::Patch { object: object.clone(), part, patch, kind: PatchKind::Merge, dry_run: false };
    let uid = now["metadata"]["uid"].as_str().map(str::to_owned);
    Ok((patch.into(), ApiAction::Restore { object: object.clone(), part, uid, change }.into()))
}

/// Evidence that a step created an object. A Job with `ttlSecondsAfterFinished: 0` is exempt, because it may
/// already be gone.
pub(super) fn evidence(site: &Site<'_>, object: &ObjectRef, manifest: &Value) -> Option<EvidenceCheck> {
    (!site.is_setup && manifest["spec"]["ttlSecondsAfterFinished"] != 0).then(|| exists(site, object))
}

/// Returns the action that creates an object with the step's [`MARK`] label, and its undo.
pub(crate) fn create(
    site: &Site<'_>,
    object: &ObjectRef,
    manifest: &Value,
    within: Span,
) -> (Action, Action) {
    let mut manifest = Change::declared(manifest);
    let metadata = &mut manifest["metadata"];
    metadata["namespace"] = object.namespace.clone().into();
    if !metadata["labels"].is_object() {
        metadata["labels"] = Value::Null;
    }
    metadata["labels"][MARK] = site.mark.into();
    // Setup pods must be gone before the next experiment. A fault's undo does not wait for pods, because
    // recovery is measured from it.
    let undo = ApiAction::Remove {
        object: object.clone(),
        mark: Some(site.mark.to_owned()),
        with_dependents: site.is_setup,
    };
    (ApiAction::Create { object: object.clone(), manifest, within }.into(), undo.into())
}

/// Evidence that an object exists.
pub(crate) fn exists(site: &Site<'_>, object: &ObjectRef) -> EvidenceCheck {
    let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
    EvidenceCheck::of_api_read(site.node, format!("{object} exists"), read, IMMEDIATE_TIMEOUT, |seen| {
        shown(seen.found.now.is_some())
    })
}
