//! Translates resource names such as `statefulsets.apps` into the kind names that people use.

use recoup_model::cluster::json::text;

use crate::manifests::{Manifest, is_resource, without_group};

/// The built-in kinds that operators commonly manage, apart from those in [`IRREGULAR`].
const BUILT_IN: &[&str] = &[
    "ClusterRole",
    "ClusterRoleBinding",
    "ConfigMap",
    "ControllerRevision",
    "CronJob",
    "DaemonSet",
    "Deployment",
    "EndpointSlice",
    "Event",
    "HorizontalPodAutoscaler",
    "Ingress",
    "Job",
    "Lease",
    "MutatingWebhookConfiguration",
    "Namespace",
    "NetworkPolicy",
    "Node",
    "PersistentVolume",
    "Pod",
    "PodDisruptionBudget",
    "ReplicaSet",
    "Role",
    "RoleBinding",
    "Secret",
    "Service",
    "ServiceAccount",
    "StatefulSet",
    "StorageClass",
    "ValidatingWebhookConfiguration",
];
/// The built-in resources whose usual name is not their singular.
const IRREGULAR: [(&str, &str); 3] = [
    ("customresourcedefinitions", "CRD"),
    ("endpoints", "Endpoints object"),
    ("persistentvolumeclaims", "PVC"),
];

/// The names of the built-in kinds and of the application's custom resources.
#[derive(Debug)]
pub(super) struct KindNames {
    /// The plural and the kind of each CRD.
    custom: Vec<(String, String)>,
}

impl KindNames {
    pub fn new(manifests: &[Manifest]) -> KindNames {
        let crds = manifests.iter().filter(|manifest| manifest.is("CustomResourceDefinition"));
        let custom = crds.map(|crd| {
            let names = &crd.value["spec"]["names"];
            (text(&names["plural"]).to_owned(), text(&names["kind"]).to_owned())
        });
        KindNames { custom: custom.collect() }
    }

    /// Returns the singular name of a resource or kind, with or without its API group. An unknown resource
    /// such as `widgets` becomes `widgets object`.
    pub fn singular(&self, resource: &str) -> String {
        let resource = without_group(resource);
        if let Some((_, name)) = IRREGULAR.into_iter().find(|(plural, _)| is_resource(resource, plural)) {
            return name.to_owned();
        }
        if let Some((_, kind)) = self.custom.iter().find(|(plural, _)| plural == resource) {
            return kind.clone();
        }
        match BUILT_IN.iter().copied().find(|kind| is_resource(kind, resource)) {
            Some(kind) => kind.to_owned(),
            None if resource.starts_with(char::is_uppercase) => resource.to_owned(),
            None => format!("{resource} object").trim_start().to_owned(),
        }
    }

    /// Returns the singular name with its indefinite article, for example `a PVC` or `an MPIJob`.
    pub fn with_article(&self, resource: &str) -> String {
        let name = self.singular(resource);
        let is_acronym = name.chars().take(2).all(char::is_uppercase);
        let vowel_sounds = if is_acronym { "AEFHILMNORSX" } else { "AEIOaeio" };
        let article = if name.starts_with(|first: char| vowel_sounds.contains(first)) { "an" } else { "a" };
        format!("{article} {name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resources_are_named_by_their_kinds() {
        let names = KindNames { custom: vec![("mpijobs".to_owned(), "MPIJob".to_owned())] };
        for (resource, expected) in [
            ("persistentvolumeclaims", "a PVC"),
            ("statefulsets.apps", "a StatefulSet"),
            ("ingresses", "an Ingress"),
            ("mpijobs.kubeflow.org", "an MPIJob"),
            ("Widget.example.com", "a Widget"),
            ("widgets.example.com", "a widgets object"),
            ("", "an object"),
        ] {
            assert_eq!(names.with_article(resource), expected);
        }
    }
}
