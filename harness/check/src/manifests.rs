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
    /// It has a namespace even if its kind has none.
    pub object: ObjectRef,
    pub value: Value,
}

impl Manifest {
    /// Those of a set-up whose files have been read.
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
    /// It is a process on this machine, and has no pods.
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

    /// The `process` of a set-up.
    pub fn local(name: &str) -> Workload {
        Workload { name: name.to_owned(), replicas: Some(1), is_local: true, ..Workload::default() }
    }

    /// As rules name it.
    pub fn client(&self) -> Client {
        if self.is_local { Client::LOCAL } else { Client::Pods(self.pods.clone()) }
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

/// True if no object of this kind can be created while an admission webhook of the manifests is down.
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
