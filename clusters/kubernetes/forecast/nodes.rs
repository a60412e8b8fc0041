//! A node as the scheduler sees it, and the rules that compare a pod with one node.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Node as ApiNode, NodeSelector, NodeSelectorRequirement, Taint, Toleration},
    apimachinery::pkg::api::resource::Quantity,
};
use recoup_model::cluster::topology::NodeRole;

use crate::kubernetes::{
    discovery::{
        pod::{Labels, Pod, Resources},
        pod_index::has_all,
    },
    objects::states::{ZONE, name, ready_condition, role},
};

static NO_LABELS: Labels = Labels::new();

pub(super) struct Node<'w> {
    object: &'w ApiNode,
    pub name: &'w str,
    pub zone: Option<&'w str>,
    pub labels: &'w Labels,
    pub is_plane: bool,
    /// Whether the node is Ready, and not cordoned.
    pub is_open: bool,
    pub allocatable: Resources,
    /// The sum of the requests of `pods`.
    pub requested: Resources,
    pub pods: Vec<&'w Pod>,
}

pub(super) fn amounts(list: Option<&BTreeMap<String, Quantity>>) -> Resources {
    Labels::from_iter(list.into_iter().flatten().map(|(name, amount)| (name.clone(), amount.0.clone())))
        .into()
}

/// The first toleration of a pod that matches a taint.
pub(super) fn toleration<'p>(pod: &'p Pod, taint: &Taint) -> Option<&'p Toleration> {
    let allows = |pattern: &Option<String>, value: &str| {
        pattern.as_deref().is_none_or(|pattern| pattern.is_empty() || pattern == value)
    };
    pod.spec.tolerations.iter().find(|toleration| {
        allows(&toleration.key, &taint.key)
            && allows(&toleration.effect, &taint.effect)
            && (toleration.operator.as_deref() == Some("Exists")
                || toleration.value.as_deref().unwrap_or_default()
                    == taint.value.as_deref().unwrap_or_default())
    })
}

impl<'w> Node<'w> {
    pub fn new(object: &'w ApiNode) -> Node<'w> {
        let labels: &Labels = object.metadata.labels.as_ref().unwrap_or(&NO_LABELS);
        let is_cordoned: bool = object.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
        Node {
            object,
            name: name(&object.metadata),
            zone: labels.get(ZONE).map(String::as_str),
            labels,
            is_plane: role(object) == NodeRole::ControlPlane,
            is_open: !is_cordoned && ready_condition(object).is_some_and(|ready| ready.status == "True"),
            allocatable: amounts(object.status.as_ref().and_then(|status| status.allocatable.as_ref())),
            requested: Resources::default(),
            pods: Vec::new(),
        }
    }

    pub fn free(&self, resource: &str) -> u64 {
        self.allocatable.get(resource).saturating_sub(self.requested.get(resource))
    }

    /// Whether the pod tolerates the taints that keep pods away.
    pub fn is_tolerated_by(&self, pod: &Pod) -> bool {
        let mut taints = self.object.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        taints.all(|taint| taint.effect == "PreferNoSchedule" || toleration(pod, taint).is_some())
    }

    /// Whether the node matches the pod's `nodeSelector` and its required node affinity.
    pub fn is_selected_by(&self, pod: &Pod) -> bool {
        let required = pod.spec.affinity.as_ref().and_then(|affinity| {
            affinity.node_affinity.as_ref()?.required_during_scheduling_ignored_during_execution.as_ref()
        });
        has_all(self.labels, &pod.spec.node_selector)
            && required.is_none_or(|selector| self.matches(selector))
    }

    pub fn matches(&self, selector: &NodeSelector) -> bool {
        selector.node_selector_terms.iter().any(|term| {
            let of_labels = term
                .match_expressions
                .iter()
                .flatten()
                .map(|required| holds(required, self.labels.get(&required.key).map(String::as_str)));
            // The only field is `metadata.name`.
            let of_fields =
                term.match_fields.iter().flatten().map(|required| holds(required, Some(self.name)));
            of_labels.chain(of_fields).reduce(|all, next| all && next).unwrap_or(false)
        })
    }

    /// Whether the node's status lists an image. It lists only the 50 largest.
    pub fn lists_image(&self, image: &str) -> bool {
        let images = self.object.status.iter().flat_map(|status| status.images.iter().flatten());
        let mut names = images.flat_map(|listed| listed.names.iter().flatten());
        names.any(|name| {
            let is_it = |name: &str| {
                name.strip_suffix(image).is_some_and(|host| host.is_empty() || host.ends_with('/'))
            };
            is_it(name) || name.strip_suffix(":latest").is_some_and(is_it)
        })
    }

    /// Whether a CSI driver has attached the volume with this handle to the node.
    pub fn has_attached(&self, handle: &str) -> bool {
        let mut volumes =
            self.object.status.iter().flat_map(|status| status.volumes_attached.iter().flatten());
        volumes.any(|volume| volume.name.split_once('^').is_some_and(|(_, own)| own == handle))
    }
}

fn holds(required: &NodeSelectorRequirement, value: Option<&str>) -> bool {
    let values: &[String] = required.values.as_deref().unwrap_or_default();
    let is_listed: bool = values.iter().any(|listed| Some(&**listed) == value);
    let numbers = || value?.parse::<i64>().ok().zip(values.first()?.parse::<i64>().ok());
    match &*required.operator {
        "In" => is_listed,
        "NotIn" => !is_listed,
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(own, limit)| own > limit),
        "Lt" => numbers().is_some_and(|(own, limit)| own < limit),
        _ => false,
    }
}
