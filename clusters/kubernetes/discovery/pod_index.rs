//! Finds pods by their labels, without testing each pod of a large namespace.

use std::collections::HashMap;

use k8s_openapi::{api::core::v1::Service, apimachinery::pkg::apis::meta::v1::LabelSelector};
use kube::core::{Selector, SelectorExt as _};

use super::pod::{Labels, Pod};

/// The pods that have not terminated.
pub struct PodIndex<'p> {
    /// The pods by their namespace and one of their labels. Every pod also has the label `None`.
    by_label: HashMap<(&'p str, Option<Label<'p>>), Vec<&'p Pod>>,
}

type Label<'p> = (&'p String, &'p String);

/// Whether the labels include all that are `required`.
pub fn has_all(labels: &Labels, required: &Labels) -> bool {
    required.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// Whether the selector of a Service is for a workload, and not for one particular pod of a StatefulSet.
fn is_shared(selector: &Labels) -> bool {
    !selector.is_empty()
        && ["statefulset.kubernetes.io/pod-name", "apps.kubernetes.io/pod-index"]
            .iter()
            .all(|key| !selector.contains_key(*key))
}

/// A selector that does not exist, or is invalid, selects nothing.
pub fn parse(selector: Option<&LabelSelector>) -> Option<Selector> {
    selector?.clone().try_into().ok()
}

impl<'p> PodIndex<'p> {
    pub fn new(pods: &'p [Pod]) -> PodIndex<'p> {
        let mut by_label: HashMap<_, Vec<&Pod>> = HashMap::new();
        for pod in pods.iter().filter(|pod| !pod.has_terminated()) {
            for label in pod.metadata.labels.iter().map(Some).chain([None]) {
                by_label.entry((pod.namespace(), label)).or_default().push(pod);
            }
        }
        PodIndex { by_label }
    }

    /// The pods of a namespace that have all of the `labels`.
    fn with_labels(&self, namespace: &str, labels: &Labels) -> Vec<&'p Pod> {
        let lists = labels
            .iter()
            .map(Some)
            .chain([None])
            .map(|label| self.by_label.get(&(namespace, label)).map_or(&[][..], Vec::as_slice));
        let shortest: &[&Pod] = lists.min_by_key(|pods| pods.len()).unwrap_or_default();
        shortest.iter().copied().filter(|pod| has_all(&pod.metadata.labels, labels)).collect()
    }

    /// The ready pods of a Service, unless the Service is for one particular pod.
    pub fn behind(&self, service: &Service) -> Vec<&'p Pod> {
        let selector: Option<&Labels> = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
        let Some(selector) = selector.filter(|selector| is_shared(selector)) else { return Vec::new() };
        let mut pods: Vec<&Pod> =
            self.with_labels(service.metadata.namespace.as_deref().unwrap_or_default(), selector);
        pods.retain(|pod| pod.is_ready());
        pods
    }

    /// The pods of a namespace that a selector matches.
    pub fn select(&self, namespace: &str, selector: Option<&LabelSelector>) -> Vec<&'p Pod> {
        let Some((written, parsed)) = selector.zip(parse(selector)) else { return Vec::new() };
        let mut pods: Vec<&Pod> =
            self.with_labels(namespace, written.match_labels.as_ref().unwrap_or(&Labels::new()));
        pods.retain(|pod| parsed.matches(&pod.metadata.labels));
        pods
    }
}
