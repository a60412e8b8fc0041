//! What recoup reads from manifests: which object each is, and when it is created.

use serde_json::Value;

use crate::cluster::objects::{ObjectRef, is_name};

/// Kinds that others depend on, in the order in which they are created.
const FIRST: [&str; 2] = ["Namespace", "CustomResourceDefinition"];
/// Kinds with pods, which need all other built-in kinds.
const WITH_PODS: [&str; 7] =
    ["Pod", "ReplicaSet", "Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"];
/// Kinds that send requests to pods. Before these exist, they would refuse what creates them.
const WITH_BACK_END: [&str; 3] =
    ["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration", "APIService"];

fn text<'a>(manifest: &'a Value, pointer: &str) -> &'a str {
    manifest.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn group(manifest: &Value) -> &str {
    text(manifest, "/apiVersion").rsplit_once('/').map_or("", |(group, _)| group)
}

/// Checks that a document is the manifest of one object.
///
/// # Errors
/// What it lacks.
pub fn validate_manifest(manifest: &Value) -> Result<(), String> {
    for (pointer, field) in
        [("/apiVersion", "apiVersion"), ("/kind", "kind"), ("/metadata/name", "metadata.name")]
    {
        if text(manifest, pointer).is_empty() {
            return Err(format!("this is no manifest of an object: it has no `{field}`"));
        }
    }
    let names = ["/kind", "/metadata/name", "/metadata/namespace"].map(|pointer| text(manifest, pointer));
    match names.into_iter().chain([group(manifest)]).find(|name| !name.is_empty() && !is_name(name)) {
        Some(name) => Err(format!("{name:?} is no valid name")),
        None => Ok(()),
    }
}

impl ObjectRef {
    /// The object of a manifest. `namespace` is for one that names none; it is none for a kind without namespaces.
    pub fn of_manifest(manifest: &Value, namespace: Option<&str>) -> ObjectRef {
        let own = Some(text(manifest, "/metadata/namespace")).filter(|own| !own.is_empty());
        let kind = match group(manifest) {
            "" => text(manifest, "/kind").to_owned(),
            group => format!("{}.{group}", text(manifest, "/kind")),
        };
        let namespace = namespace.map(|default| own.unwrap_or(default).to_owned());
        ObjectRef { namespace, kind, name: text(manifest, "/metadata/name").to_owned() }
    }
}

/// The manifest's place in the order of creation. Custom resources come last, so that they are removed first, while
/// their controllers can still finalize them.
pub(super) fn rank(manifest: &Value) -> usize {
    let (kind, group) = (text(manifest, "/kind"), group(manifest));
    let is_built_in = !group.contains('.') || group.ends_with(".k8s.io");
    match FIRST.iter().position(|first| *first == kind) {
        _ if !is_built_in => 5,
        Some(place) => place,
        None if WITH_PODS.contains(&kind) => 3,
        None if WITH_BACK_END.contains(&kind) => 4,
        None => 2,
    }
}

/// Whether the manifest's kind has namespaces, if one of `all` defines it.
pub(super) fn is_namespaced_by(manifest: &Value, all: &[&Value]) -> Option<bool> {
    let definition = all.iter().find(|other| {
        text(other, "/kind") == "CustomResourceDefinition"
            && text(other, "/spec/group") == group(manifest)
            && text(other, "/spec/names/kind") == text(manifest, "/kind")
    });
    definition.map(|definition| text(definition, "/spec/scope") == "Namespaced")
}
