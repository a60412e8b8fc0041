//! What recoup reads from manifests: which object each is, and when it is created.

use serde_json::{Value, json};

use crate::cluster::objects::{ObjectRef, is_name};

/// The built-in kinds that Helm's order does not name. Pods may need them, as they do a RuntimeClass.
const OTHER: &str = "*";
/// The order in which Helm creates built-in kinds.
const ORDER: [&str; 33] = [
    "PriorityClass",
    "Namespace",
    "NetworkPolicy",
    "ResourceQuota",
    "LimitRange",
    "PodDisruptionBudget",
    "ServiceAccount",
    "Secret",
    "ConfigMap",
    "StorageClass",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "CustomResourceDefinition",
    "ClusterRole",
    "ClusterRoleBinding",
    "Role",
    "RoleBinding",
    "Service",
    OTHER,
    "DaemonSet",
    "Pod",
    "ReplicationController",
    "ReplicaSet",
    "Deployment",
    "HorizontalPodAutoscaler",
    "StatefulSet",
    "Job",
    "CronJob",
    "IngressClass",
    "Ingress",
    "APIService",
    "MutatingWebhookConfiguration",
    "ValidatingWebhookConfiguration",
];
/// The API server's own groups below `k8s.io`. Others there, such as the Gateway API's, come from CRDs.
const BUILT_IN: [&str; 16] = [
    "admissionregistration",
    "apiextensions",
    "apiregistration",
    "certificates",
    "coordination",
    "discovery",
    "events",
    "flowcontrol.apiserver",
    "internal.apiserver",
    "networking",
    "node",
    "rbac.authorization",
    "resource",
    "scheduling",
    "storage",
    "storagemigration",
];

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
    if text(manifest, "/metadata/name").is_empty() && !text(manifest, "/metadata/generateName").is_empty() {
        return Err("`generateName` is not supported, because recoup must know what to remove: write `name`"
            .to_owned());
    }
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
pub fn rank(manifest: &Value) -> usize {
    let place = |kind| ORDER.iter().position(|known| *known == kind);
    let built_in = place(text(manifest, "/kind")).or(place(OTHER));
    built_in.filter(|_| !is_custom(manifest)).unwrap_or(ORDER.len())
}

/// The part of a manifest that names its object.
pub(super) fn header(manifest: &Value) -> Value {
    let metadata =
        json!({ "name": manifest["metadata"]["name"], "namespace": manifest["metadata"]["namespace"] });
    json!({ "apiVersion": manifest["apiVersion"], "kind": manifest["kind"], "metadata": metadata })
}

/// True for a custom resource.
pub fn is_custom(manifest: &Value) -> bool {
    let group = group(manifest);
    group.contains('.') && !group.strip_suffix(".k8s.io").is_some_and(|name| BUILT_IN.contains(&name))
}

/// True for what needs pods that serve it: an APIService, a webhook or a custom resource.
pub(super) fn needs_back_end(manifest: &Value) -> bool {
    ORDER[..rank(manifest)].contains(&"Ingress")
}

/// True for what Kubernetes puts into every namespace.
pub fn is_automatic(object: &ObjectRef) -> bool {
    matches!(
        (&*object.kind, &*object.name),
        ("ServiceAccount", "default") | ("ConfigMap", "kube-root-ca.crt")
    )
}

/// The events at which Helm creates the object, as in `pre-install`; none unless it is a hook.
pub fn hook_events(manifest: &Value) -> Vec<String> {
    let events = text(manifest, "/metadata/annotations/helm.sh~1hook").split(',');
    events.map(|event| event.trim().to_lowercase()).filter(|event| !event.is_empty()).collect()
}

/// False for a hook of another event than the installation: of a deletion, test, upgrade or rollback.
pub fn is_installed(manifest: &Value) -> bool {
    let events = hook_events(manifest);
    events.is_empty() || events.iter().any(|event| event.ends_with("-install"))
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
