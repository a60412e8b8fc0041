//! The state of an object at one moment.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Budget, ContainerRole, Controller, CronJob, Endpoints, GroupFields, Job, Node, Ownership, Pod, Quota,
    Resource, Service,
};
use crate::{
    cluster::{
        json::{items, text},
        observation::{NodeState, PodState},
    },
    hash,
    state::canaries::NAMESPACES,
};

/// The fields of an object that rules read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "named after the Kubernetes API")]
pub struct ObjectState {
    pub resource: Resource,
    /// Empty for a cluster-scoped object.
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub labels: Labels,
    pub owners: Vec<Owner>,
    /// The grace period in seconds, if the object is being deleted.
    pub deletion: Option<u64>,
    pub fields: Fields,
}

/// An owner reference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The owner's resource, or `None` if the history cannot contain it.
    pub resource: Option<Resource>,
    /// The owner's UID.
    pub uid: String,
}

/// Labels or an equality-based selector, as one hash for each key and value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labels(pub Vec<u64>);

impl Labels {
    /// Reads a map of strings.
    pub fn parse(map: &Value) -> Labels {
        Labels(
            map.as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| Labels::hash(key, text(value)))
                .collect(),
        )
    }

    /// The hash has 53 bits, so that every JSON parser reads it exactly.
    fn hash(key: &str, value: &str) -> u64 {
        hash::stable(hash::stable(hash::stable(0, key), "="), value) >> 11
    }

    /// Whether the labels contain this key with this value.
    pub fn has(&self, key: &str, value: &str) -> bool {
        self.0.contains(&Labels::hash(key, value))
    }

    /// Whether the labels match a selector.
    pub fn matches(&self, selector: &Labels) -> bool {
        selector.0.iter().all(|label| self.0.contains(label))
    }
}

/// A type in [`Fields`].
pub trait HasFields {
    /// The fields of an object, if they have this type.
    fn of(object: &ObjectState) -> Option<&Self>;
}

macro_rules! fields {
    ($($name:ident),*) => {
        /// The fields that depend on the resource.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase")]
        #[expect(missing_docs, reason = "see the types")]
        pub enum Fields {
            /// Rules read only the metadata.
            #[default]
            None,
            $($name(Box<$name>),)*
        }

        $(impl HasFields for $name {
            fn of(object: &ObjectState) -> Option<&$name> {
                if let Fields::$name(fields) = &object.fields { Some(fields) } else { None }
            }
        })*
    };
}

fields!(Pod, Node, Service, Endpoints, Controller, Job, CronJob, Budget, Quota, GroupFields);

impl HasFields for () {
    fn of(_: &ObjectState) -> Option<&()> {
        Some(&())
    }
}

impl ObjectState {
    /// Extracts the state from an object that the API server has sent.
    pub fn parse(resource: Resource, object: &Value) -> ObjectState {
        let metadata = &object["metadata"];
        let owner = |owner: &Value| Owner {
            resource: Resource::find(text(&owner["apiVersion"]), text(&owner["kind"])),
            uid: text(&owner["uid"]).to_owned(),
        };
        let grace = metadata["deletionGracePeriodSeconds"].as_u64().unwrap_or_default();
        let fields = match resource {
            Resource::Pod => Fields::Pod(Pod::parse(object).into()),
            Resource::Node => Fields::Node(Node::parse(object).into()),
            Resource::Service => Fields::Service(Service::parse(object).into()),
            Resource::Endpoints => Fields::Endpoints(Endpoints::parse(object).into()),
            Resource::EndpointSlice => Fields::Endpoints(Endpoints::parse_slice(object).into()),
            Resource::Deployment | Resource::ReplicaSet | Resource::StatefulSet | Resource::DaemonSet => {
                Fields::Controller(Controller::parse(object).into())
            }
            Resource::Job => Fields::Job(Job::parse(object).into()),
            Resource::CronJob => Fields::CronJob(CronJob::parse(object).into()),
            Resource::PodDisruptionBudget => Fields::Budget(Budget::parse(object).into()),
            Resource::ResourceQuota => Fields::Quota(Quota::parse(object).into()),
            Resource::Namespace
            | Resource::PersistentVolumeClaim
            | Resource::ConfigMap
            | Resource::PodTemplate
            | Resource::PersistentVolume
            | Resource::ControllerRevision
            | Resource::ServiceAccount
            | Resource::Secret
            | Resource::Canary => Fields::None,
        };
        ObjectState {
            resource,
            namespace: text(&metadata["namespace"]).to_owned(),
            name: text(&metadata["name"]).to_owned(),
            uid: text(&metadata["uid"]).to_owned(),
            labels: Labels::parse(&metadata["labels"]),
            owners: items(&metadata["ownerReferences"]).map(owner).collect(),
            deletion: metadata["deletionTimestamp"].is_string().then_some(grace),
            fields,
        }
    }

    /// The kind and the name, for example `Pod shop/web-0`.
    pub fn title(&self) -> String {
        let separator = if self.namespace.is_empty() { "" } else { "/" };
        format!("{:?} {}{separator}{}", self.resource, self.namespace, self.name)
    }

    /// The object as the stream `nodes` reports it, if it is a node.
    pub fn as_node_state(&self) -> Option<NodeState> {
        let Node { ready, taints, kubelet_version, .. } = Node::of(self)?.clone();
        Some(NodeState { name: self.name.clone(), ready, taints, version: kubelet_version, address: None })
    }

    /// The object as the stream `pods` reports it, if it is a pod.
    pub fn as_pod_state(&self) -> Option<PodState> {
        let pod = Pod::of(self)?;
        let unless_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        Some(PodState {
            name: self.name.clone(),
            node: unless_empty(&pod.node),
            ip: unless_empty(&pod.ip),
            ready: pod.ready,
            deleting: self.deletion.is_some(),
            restarts: pod.with_role(ContainerRole::App).map(|container| container.restarts).sum(),
        })
    }

    /// Who controls the object.
    pub fn ownership(&self) -> Ownership {
        match self.namespace.as_str() {
            "" | "kube-system" => Ownership::Cluster,
            namespace if NAMESPACES.contains(&namespace) => Ownership::Canary,
            _ => Ownership::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_infeasible_resize_does_not_count() {
        let requests = |reason: &str| {
            let containers = |cpu: &str| json!([{"resources": {"requests": {"cpu": cpu}}}]);
            let conditions = json!([{"type": "PodResizePending", "status": "True", "reason": reason}]);
            let status = json!({"conditions": conditions, "containerStatuses": containers("1")});
            Pod::parse(&json!({"spec": {"containers": containers("64")}, "status": status})).requests.0[0]
        };
        assert_eq!(["Infeasible", "Deferred"].map(requests), [1000, 64_000]);
    }

    #[test]
    fn the_state_contains_no_labels_annotations_variables_or_data() {
        let object = json!({
            "metadata": {"name": "a", "labels": {"private": "private"}, "annotations": {"a": "private"}},
            "data": {"password": "private"},
            "spec": {"selector": {"a": "private"}, "containers": [{"name": "c", "env": [{"value": "private"}]}]},
            "status": {"message": "private"},
        });
        for resource in Resource::ALL {
            let state = ObjectState::parse(*resource, &object);
            assert!(state.labels.has("private", "private"));
            assert!(!json!(state).to_string().contains("private"), "{state:?}");
        }
    }
}
