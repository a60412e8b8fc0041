//! What the manifests of an application say about its pods and its custom resources.

use recoup_model::{
    cluster::{
        client::Client,
        json::{items, text},
        objects::{ObjectRef, PodSelector},
    },
    faults::is_custom,
    suite::SetupStep,
};
use serde_json::Value;

/// A manifest with the object that it creates.
#[derive(Clone, Debug)]
pub(crate) struct Manifest {
    /// The object. Its namespace is set even if the kind is cluster-scoped.
    pub object: ObjectRef,
    pub value: Value,
}

impl Manifest {
    /// Returns the manifests of the setup steps, whose files must have been loaded.
    pub fn all(setup: &[SetupStep]) -> Vec<Manifest> {
        let applies = setup.iter().filter_map(|step| match step {
            SetupStep::Apply(apply) => Some(apply),
            _ => None,
        });
        let each = applies.flat_map(|apply| {
            apply.manifests().into_iter().map(|value| Manifest {
                object: ObjectRef::of_manifest(value, Some(apply.namespace())),
                value: value.clone(),
            })
        });
        each.collect()
    }

    pub fn is(&self, kind: &str) -> bool {
        self.object.kind.split('.').next() == Some(kind) && !is_custom(&self.value)
    }

    pub fn namespace(&self) -> &str {
        self.object.namespace.as_deref().unwrap_or_default()
    }
}

/// A group of the application's pods, such as those of one Deployment, or a local process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    /// The name used in trial names.
    pub name: String,
    /// The controller of the pods, unless the user selected them by label.
    pub object: Option<ObjectRef>,
    pub pods: PodSelector,
    /// The replica count. `None` for a DaemonSet, or if the count is unknown.
    pub replicas: Option<u64>,
    /// The pod template.
    pub template: Value,
    /// Whether the workload is a process on the host, without pods.
    pub is_local: bool,
}

impl Workload {
    /// The Deployments, StatefulSets and DaemonSets that have pods.
    pub fn all(manifests: &[Manifest]) -> Vec<Workload> {
        let has_pods = |manifest: &&Manifest| {
            ["Deployment", "StatefulSet", "DaemonSet"].iter().any(|kind| manifest.is(kind))
                && manifest.value["spec"]["replicas"] != 0
        };
        manifests.iter().filter(has_pods).map(Workload::of).collect()
    }

    fn of(manifest: &Manifest) -> Workload {
        let spec = &manifest.value["spec"];
        let mut pods = PodSelector { namespace: manifest.namespace().to_owned(), ..PodSelector::default() };
        if manifest.is("Deployment") {
            pods.deployment = Some(manifest.object.name.clone());
        } else {
            let selectors = [&spec["selector"]["matchLabels"], &spec["template"]["metadata"]["labels"]];
            pods.labels =
                selectors.into_iter().find_map(|labels| serde_json::from_value(labels.clone()).ok());
        }
        Workload {
            name: manifest.object.name.clone(),
            object: Some(manifest.object.clone()),
            pods,
            replicas: if manifest.is("DaemonSet") {
                None
            } else {
                Some(spec["replicas"].as_u64().unwrap_or(1))
            },
            template: spec["template"].clone(),
            is_local: false,
        }
    }

    /// The workload for a `process` setup step.
    pub fn local(name: &str) -> Workload {
        Workload { name: name.to_owned(), replicas: Some(1), is_local: true, ..Workload::default() }
    }

    /// The client by which proxy rules select this workload.
    pub fn client(&self) -> Client {
        if self.is_local { Client::LOCAL } else { Client::Pods(self.pods.clone()) }
    }

    /// The pods that an Application file selects.
    pub fn selected(number: usize, pods: &PodSelector) -> Workload {
        let name = pods.deployment.clone().unwrap_or_else(|| format!("pods-{number}"));
        let of = |name: &String| ObjectRef::namespaced(&pods.namespace, "Deployment.apps", name);
        Workload { name, object: pods.deployment.as_ref().map(of), pods: pods.clone(), ..Workload::default() }
    }

    /// Whether a label selector in `namespace` matches the workload's pods.
    pub fn has_labels(&self, namespace: &str, selector: &Value) -> bool {
        let own = &self.template["metadata"]["labels"];
        let selects = |all: &serde_json::Map<_, _>| all.iter().all(|(key, value)| own[key] == *value);
        self.pods.namespace == namespace && selector.as_object().is_some_and(selects)
    }

    /// Whether the workload is a StatefulSet that loses data when its pods are replaced.
    pub fn keeps_state_in_pods(&self) -> bool {
        self.object.as_ref().is_some_and(|object| object.kind.starts_with("StatefulSet"))
            && self.has_empty_dir()
    }

    /// Whether the pods have a volume that is deleted with them. See `VolumeSource` in
    /// <https://github.com/kubernetes/api/blob/v0.35.0/core/v1/types.go>.
    pub fn has_empty_dir(&self) -> bool {
        items(&self.template["spec"]["volumes"])
            .any(|volume| volume["emptyDir"].is_object() || volume["ephemeral"].is_object())
    }

    /// Whether the pods mount the token of a dedicated ServiceAccount, which suggests that they are API
    /// clients.
    pub fn has_account(&self) -> bool {
        let spec = &self.template["spec"];
        !["", "default"].contains(&text(&spec["serviceAccountName"]))
            && spec["automountServiceAccountToken"] != false
    }

    /// Whether required pod anti-affinity keeps the replicas from sharing a node.
    pub fn needs_two_workers(&self) -> bool {
        let rules = &self.template["spec"]["affinity"]["podAntiAffinity"];
        self.replicas > Some(1) && items(&rules["requiredDuringSchedulingIgnoredDuringExecution"]).count() > 0
    }
}

/// Whether creating an object of `kind` fails while an admission webhook in `manifests` is down.
///
/// `failurePolicy` defaults to `Fail`. See `ValidatingWebhook` in
/// <https://github.com/kubernetes/api/blob/v0.35.0/admissionregistration/v1/types.go>.
pub(crate) fn needs_webhook(kind: &str, manifests: &[Manifest]) -> bool {
    let webhooks = manifests.iter().flat_map(|manifest| items(&manifest.value["webhooks"]));
    let mut rules = webhooks
        .filter(|webhook| webhook["failurePolicy"] != "Ignore")
        .flat_map(|webhook| items(&webhook["rules"]));
    rules.any(|rule| {
        items(&rule["operations"]).any(|operation| operation == "CREATE" || operation == "*")
            && items(&rule["resources"]).any(|resource| is_resource(kind, text(resource)))
    })
}

/// Returns `object` as API requests refer to it: by its plural resource name, and without a namespace if
/// `manifests` define it as cluster-scoped.
pub(crate) fn as_requested(object: &ObjectRef, manifests: &[Manifest]) -> ObjectRef {
    let mut crds = manifests
        .iter()
        .filter(|manifest| manifest.is("CustomResourceDefinition"))
        .map(|crd| &crd.value["spec"]);
    let name = |crd: &Value, form: &str| format!("{}.{}", text(&crd["names"][form]), text(&crd["group"]));
    let Some(crd) = crds.find(|crd| name(crd, "kind") == object.kind) else {
        let group = object.kind.find('.').map_or("", |dot| &object.kind[dot..]);
        return ObjectRef { kind: plural(&object.kind) + group, ..object.clone() };
    };
    let namespace = if crd["scope"] == "Namespaced" { object.namespace.clone() } else { None };
    ObjectRef { namespace, kind: name(crd, "plural"), name: object.name.clone() }
}

/// The schema of a custom resource's `spec`; null if its CRD is not among the manifests.
pub(crate) fn spec_schema<'m>(resource: &Value, manifests: &'m [Manifest]) -> &'m Value {
    let crds = manifests.iter().filter(|manifest| manifest.is("CustomResourceDefinition"));
    for crd in crds.map(|crd| &crd.value["spec"]).filter(|crd| crd["names"]["kind"] == resource["kind"]) {
        for version in items(&crd["versions"]) {
            if resource["apiVersion"] == format!("{}/{}", text(&crd["group"]), text(&version["name"])) {
                return &version["schema"]["openAPIV3Schema"]["properties"]["spec"];
            }
        }
    }
    &Value::Null
}

/// Whether a duplicate object of `kind` uses almost no resources.
pub(crate) fn is_cheap(kind: &str) -> bool {
    const CHEAP: [&str; 7] =
        ["configmaps", "secrets", "controllerrevisions", "endpoints", "endpointslices", "events", "leases"];
    CHEAP.iter().any(|resource| is_resource(kind, resource))
}

/// Whether deleting an object of `kind` can lose data.
pub(crate) fn holds_data(kind: &str) -> bool {
    const STATEFUL: [&str; 4] = ["persistentvolumeclaims", "persistentvolumes", "secrets", "statefulsets"];
    STATEFUL.iter().any(|resource| is_resource(kind, resource))
}

/// A kind without its group.
pub(crate) fn without_group(kind: &str) -> &str {
    kind.split('.').next().unwrap_or_default()
}

/// The usual plural of a kind, without its group.
fn plural(kind: &str) -> String {
    let word = without_group(kind).to_lowercase();
    match word.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
        _ if ["s", "x", "ch", "sh"].iter().any(|end| word.ends_with(end)) => format!("{word}es"),
        _ => format!("{word}s"),
    }
}

/// Whether `kind`, which may be singular or plural, refers to `resource`.
pub(crate) fn is_resource(kind: &str, resource: &str) -> bool {
    without_group(kind) == resource || plural(kind) == resource
}
