use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    AT_ONCE, Declared, Effect, EvidenceCheck, Fault, Injection, Site, all,
    manifests::{is_namespaced_by, rank, validate_manifest},
    shown,
};
use crate::{
    actions::{Action, ApiAction, Change, Found, MARK, Part},
    cluster::objects::{ObjectRef, is_name},
    defaults::seconds,
    time::Span,
};

/// `apply:` creates objects, waits until they are ready, and removes them afterwards. An object that exists is left as
/// it is if it matches its manifest, and ends the experiment otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Apply {
    /// Files of manifests, and folders whose `.yaml`, `.yml` and `.json` files are read; not their subfolders.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// Manifests, inline. They become part of the record, so keep secrets in files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objects: Vec<Value>,
    /// A folder that `kubectl kustomize` renders. It needs `--allow-programs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kustomize: Option<String>,
    /// A chart that `helm template` renders. It needs `--allow-programs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm: Option<Helm>,
    /// The namespace of manifests that name none (default `default`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Whether to wait until the objects are ready (default true).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// Time limit of that wait (default 2m).
    #[serde(default = "seconds::<120>")]
    pub within: Span,
    /// Duration of the fault, from when the objects are ready (default: to the end of the experiment).
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// What it does that recoup cannot know.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Declared>,
    /// The manifests of `files`, `kustomize` and `helm`, once they are read. No record has them.
    #[serde(skip)]
    pub loaded: Option<Vec<Value>>,
}

/// A Helm chart. Its hooks are applied like its other objects, and its tests are left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Helm {
    /// The chart: a path that begins with `.` or `/`, or a reference as `helm` takes it.
    pub chart: String,
    /// The release's name.
    pub release: String,
    /// The chart's version, for a reference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Files of values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// Single values, as in `{image.tag: dev}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
}

impl Apply {
    /// Applies these files and folders, with the defaults of a suite.
    pub fn of_files(files: Vec<String>) -> Apply {
        Apply { files, within: seconds::<120>(), ..Apply::default() }
    }

    /// The namespace of manifests that name none.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or("default")
    }

    /// Its paths.
    pub(crate) fn paths_mut(&mut self) -> Vec<&mut String> {
        let mut paths: Vec<&mut String> = self.files.iter_mut().chain(&mut self.kustomize).collect();
        if let Some(Helm { chart, values, .. }) = &mut self.helm {
            paths.extend(Some(chart).filter(|chart| chart.starts_with('.')).into_iter().chain(values));
        }
        paths
    }

    /// All manifests, in the order in which they are created.
    fn manifests(&self) -> Vec<&Value> {
        let mut all: Vec<&Value> = self.loaded.iter().flatten().chain(&self.objects).collect();
        all.sort_by_key(|manifest| rank(manifest));
        all
    }

    /// The object of each manifest, with the manifest if it is still to be created.
    fn objects<'a>(&'a self, site: &Site<'_>) -> Result<Vec<(ObjectRef, Option<&'a Value>)>, String> {
        let manifests = self.manifests();
        let mut objects: Vec<(ObjectRef, Option<&Value>)> = Vec::new();
        for (manifest, report) in manifests.iter().zip(site.found) {
            let Found { namespaced, now, after } = &report.found;
            let Some(namespaced) = namespaced.or_else(|| is_namespaced_by(manifest, &manifests)) else {
                let (object, version) = (ObjectRef::of_manifest(manifest, None), &manifest["apiVersion"]);
                return Err(format!(
                    "{object}: the cluster does not have this kind in {version}; apply its CustomResourceDefinition, too"
                ));
            };
            let object = ObjectRef::of_manifest(manifest, namespaced.then(|| self.namespace()));
            if objects.iter().any(|(other, _)| *other == object) {
                return Err(format!("{object} has two manifests; remove one"));
            }
            if now
                .as_ref()
                .zip(after.as_ref())
                .is_some_and(|(now, after)| !Change::between(now, after).is_empty())
            {
                return Err(format!(
                    "{object} exists and differs from its manifest, and recoup overwrites nothing: delete it, leave its \
                     manifest out, or change it with a `patch` step"
                ));
            }
            objects.push((object, now.is_none().then_some(*manifest)));
        }
        Ok(objects)
    }
}

/// The creation of an object with the step's mark, and its undo.
pub(super) fn create(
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
    // The pods of a set-up must be gone before the next experiment, but the end of a fault is measured.
    let undo = ApiAction::Remove {
        object: object.clone(),
        mark: Some(site.mark.to_owned()),
        with_dependents: site.is_setup,
    };
    (ApiAction::Create { object: object.clone(), manifest, within }.into(), undo.into())
}

/// Evidence that an object exists.
pub(super) fn exists(site: &Site<'_>, object: &ObjectRef) -> EvidenceCheck {
    let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
    EvidenceCheck::of_api(site.node, format!("{object} exists"), read, AT_ONCE, |seen| {
        shown(seen.found.now.is_some())
    })
}

impl Fault for Apply {
    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        Effect::Objects.with(&self.effects)
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn describe(&self, _nodes: &str) -> String {
        let inline = self.objects.iter().map(|manifest| ObjectRef::of_manifest(manifest, None).to_string());
        let chart = self.helm.iter().map(|helm| format!("the chart {}", helm.chart));
        let sources: Vec<String> =
            self.files.iter().chain(&self.kustomize).cloned().chain(chart).chain(inline).collect();
        format!("{} applied{}", sources.join(", "), super::lasting(self.duration))
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        let nothing = self.files.is_empty()
            && self.objects.is_empty()
            && self.kustomize.is_none()
            && self.helm.is_none();
        refuse(nothing, "", "one of `files`, `objects`, `kustomize` and `helm` is needed");
        refuse(self.within.0.is_zero(), ".within", "must be longer than 0 s");
        refuse(!is_name(self.namespace()), ".namespace", "is no namespace's name");
        for (n, manifest) in self.objects.iter().enumerate() {
            if let Err(why) = validate_manifest(manifest) {
                refuse(true, &format!(".objects[{n}]"), &why);
            }
        }
    }

    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        let find = |manifest: &Value| ApiAction::Find {
            manifest: manifest.clone(),
            namespace: self.namespace().to_owned(),
        };
        self.manifests().into_iter().map(find).collect()
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let objects = self.objects(site)?;
        let new: Vec<_> =
            objects.iter().filter_map(|(object, manifest)| Some((object, (*manifest)?))).collect();
        if new.is_empty() && !site.is_setup {
            return Err("all objects exist already, so applying them is no fault".to_owned());
        }
        let (mut actions, undo): (Vec<Action>, _) =
            new.iter().map(|(object, manifest)| create(site, object, manifest, self.within)).unzip();
        let checks = new.iter().filter(|_| !site.is_setup).map(|(object, _)| exists(site, object)).collect();
        if self.ready != Some(false) {
            let objects = objects.iter().map(|(object, _)| object.clone()).collect();
            actions.extend(all([ApiAction::AwaitReady { objects, within: self.within }]));
        }
        Ok(Injection { undo, actions, checks, ..Injection::default() })
    }
}
