//! Validates manifests, identifies their objects, and sorts them into creation order.

use serde_json::{Value, json};

use super::ManifestError;
use crate::cluster::objects::{ObjectRef, is_name};

/// The position of all other built-in kinds. They precede pods, which may need them, for example a
/// RuntimeClass.
const OTHER: &str = "*";
/// The creation order of built-in kinds, which follows Helm. See <https://helm.sh/docs/intro/using_helm/>.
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
/// The built-in API groups under `k8s.io`. Other groups there, such as the Gateway API's, come from CRDs.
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
/// Fails if a required field is missing or a name is invalid.
pub fn check_manifest(manifest: &Value) -> Result<(), ManifestError> {
    if text(manifest, "/metadata/name").is_empty() && !text(manifest, "/metadata/generateName").is_empty() {
        return Err(ManifestError::GenerateName);
    }
    for (pointer, field) in
        [("/apiVersion", "apiVersion"), ("/kind", "kind"), ("/metadata/name", "metadata.name")]
    {
        if text(manifest, pointer).is_empty() {
            return Err(ManifestError::MissingField(field));
        }
    }
    let names = ["/kind", "/metadata/name", "/metadata/namespace"].map(|pointer| text(manifest, pointer));
    match names.into_iter().chain([group(manifest)]).find(|name| !name.is_empty() && !is_name(name)) {
        Some(name) => Err(ManifestError::InvalidName(name.to_owned())),
        None => Ok(()),
    }
}

impl ObjectRef {
    /// The object of a manifest. `namespace` is the default namespace, or `None` for a cluster-scoped kind.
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

/// Reduces a manifest to its API version, kind, name and namespace.
pub(crate) fn header(manifest: &Value) -> Value {
    let metadata =
        json!({ "name": manifest["metadata"]["name"], "namespace": manifest["metadata"]["namespace"] });
    json!({ "apiVersion": manifest["apiVersion"], "kind": manifest["kind"], "metadata": metadata })
}

/// True for a custom resource.
pub fn is_custom(manifest: &Value) -> bool {
    let group = group(manifest);
    group.contains('.') && !group.strip_suffix(".k8s.io").is_some_and(|name| BUILT_IN.contains(&name))
}

/// Whether the object depends on running pods: an APIService, a webhook configuration or a custom resource.
pub(super) fn needs_back_end(manifest: &Value) -> bool {
    ORDER[..rank(manifest)].contains(&"Ingress")
}

/// Whether Kubernetes creates the object automatically in every namespace.
pub fn is_automatic(object: &ObjectRef) -> bool {
    matches!(
        (&*object.kind, &*object.name),
        ("ServiceAccount", "default") | ("ConfigMap", "kube-root-ca.crt")
    )
}

/// The object's Helm hook events, for example `pre-install`. Empty if it is not a hook. See
/// <https://helm.sh/docs/topics/charts_hooks/>.
pub fn hook_events(manifest: &Value) -> Vec<String> {
    let events = text(manifest, "/metadata/annotations/helm.sh~1hook").split(',');
    events.map(|event| event.trim().to_lowercase()).filter(|event| !event.is_empty()).collect()
}

/// Whether an installation creates the object. It does not create delete, test, upgrade or rollback hooks.
pub fn is_installed(manifest: &Value) -> bool {
    let events = hook_events(manifest);
    events.is_empty() || events.iter().any(|event| event.ends_with("-install"))
}

/// Whether the manifest's kind is namespaced, or `None` if no CRD in `all` defines the kind.
pub(super) fn is_namespaced_by(manifest: &Value, all: &[&Value]) -> Option<bool> {
    let definition = all.iter().find(|other| {
        text(other, "/kind") == "CustomResourceDefinition"
            && text(other, "/spec/group") == group(manifest)
            && text(other, "/spec/names/kind") == text(manifest, "/kind")
    });
    definition.map(|definition| text(definition, "/spec/scope") == "Namespaced")
}
