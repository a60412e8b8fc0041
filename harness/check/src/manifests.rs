//! What the manifests of an application say about its pods and its custom resources.

use recoup_model::{
    cluster::{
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
    /// It has a namespace even if its kind has none.
    pub object: ObjectRef,
    pub value: Value,
}

impl Manifest {
    /// Those of a set-up whose files have been read.
    pub fn all(setup: &[SetupStep]) -> Vec<Manifest> {
        let applies = setup.iter().filter_map(|step| match step {
            SetupStep::Apply(apply) => Some(apply),
            SetupStep::LoadImage(_) | SetupStep::Prerequisite(_) | SetupStep::ReplaceImage(_) => None,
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

/// Pods of the application that belong together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    /// One word, for the names of trials.
    pub name: String,
    /// Their controller, unless the user has selected them.
    pub object: Option<ObjectRef>,
    pub pods: PodSelector,
    /// None for a DaemonSet, and if it is not known.
    pub replicas: Option<u64>,
    /// The template of its pods.
    pub template: Value,
}

impl Workload {
    /// The Deployments, StatefulSets and DaemonSets that have pods.
    pub fn all(manifests: &[Manifest]) -> Vec<Workload> {
        let has_pods = |one: &&Manifest| {
            ["Deployment", "StatefulSet", "DaemonSet"].iter().any(|kind| one.is(kind))
                && one.value["spec"]["replicas"] != 0
        };
        let each = manifests.iter().filter(has_pods).map(|one| {
            let spec = &one.value["spec"];
            let labels = [&spec["selector"]["matchLabels"], &spec["template"]["metadata"]["labels"]];
            let mut pods = PodSelector { namespace: one.namespace().to_owned(), ..PodSelector::default() };
            match one.is("Deployment") {
                true => pods.deployment = Some(one.object.name.clone()),
                false => {
                    pods.labels = labels.iter().find_map(|all| serde_json::from_value((*all).clone()).ok())
                }
            }
            Workload {
                name: one.object.name.clone(),
                object: Some(one.object.clone()),
                pods,
                replicas: (!one.is("DaemonSet")).then(|| spec["replicas"].as_u64().unwrap_or(1)),
                template: spec["template"].clone(),
            }
        });
        each.collect()
    }

    /// The pods that an Application file selects.
    pub fn selected(number: usize, pods: &PodSelector) -> Workload {
        let name = pods.deployment.clone().unwrap_or_else(|| format!("pods-{number}"));
        let of = |name: &String| ObjectRef::namespaced(&pods.namespace, "Deployment.apps", name);
        Workload { name, object: pods.deployment.as_ref().map(of), pods: pods.clone(), ..Workload::default() }
    }

    /// True if a selector of labels in that namespace selects its pods.
    pub fn has_labels(&self, namespace: &str, selector: &Value) -> bool {
        let own = &self.template["metadata"]["labels"];
        let selects = |all: &serde_json::Map<_, _>| all.iter().all(|(key, value)| own[key] == *value);
        self.pods.namespace == namespace && selector.as_object().is_some_and(selects)
    }

    /// True if its pods lose data that their successors need.
    pub fn keeps_state_in_pods(&self) -> bool {
        self.object.as_ref().is_some_and(|object| object.kind.starts_with("StatefulSet"))
            && self.has_empty_dir()
    }

    /// True if its pods have a volume that ends with them.
    pub fn has_empty_dir(&self) -> bool {
        items(&self.template["spec"]["volumes"])
            .any(|volume| volume["emptyDir"].is_object() || volume["ephemeral"].is_object())
    }

    /// True if its pods have a ServiceAccount of their own, which is of use only to a client of the API.
    pub fn has_account(&self) -> bool {
        let spec = &self.template["spec"];
        !["", "default"].contains(&text(&spec["serviceAccountName"]))
            && spec["automountServiceAccountToken"] != false
    }

    /// True if its replicas do not fit on one node.
    pub fn needs_two_workers(&self) -> bool {
        let rules = &self.template["spec"]["affinity"]["podAntiAffinity"];
        self.replicas > Some(1) && items(&rules["requiredDuringSchedulingIgnoredDuringExecution"]).count() > 0
    }
}

/// An object with the plural by which requests name it, and with the scope of its CRD if that is among the manifests.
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

/// True for a kind of which a spare object costs next to nothing.
pub(crate) fn is_cheap(kind: &str) -> bool {
    const CHEAP: [&str; 7] =
        ["configmaps", "secrets", "controllerrevisions", "endpoints", "endpointslices", "events", "leases"];
    CHEAP.iter().any(|resource| is_resource(kind, resource))
}

/// True for a kind whose objects take data with them when they are deleted.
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

/// True if a kind, in the singular or the plural, is that resource.
pub(crate) fn is_resource(kind: &str, resource: &str) -> bool {
    without_group(kind) == resource || plural(kind) == resource
}
