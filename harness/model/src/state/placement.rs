//! Completes the manifests of the canaries for a cluster.

use serde_json::{Value, json};

use super::canaries::NAMESPACES;
use crate::{canary::DIRECTORY, cluster::json::items};

/// Where and how the canary pods run.
#[derive(Clone)]
pub struct Placement {
    /// The namespace. The names of cluster-scoped objects start with it too.
    pub namespace: String,
    /// The node of most canary pods, which the target `worker` selects.
    pub node: String,
    /// A second worker, or the same one if there is only one.
    pub other_node: String,
    /// A pod of recoup's `workload` Deployment, which supplies the image and the tolerations for this
    /// cluster.
    pub template: Value,
    /// Whether the nodes have the directory of the journal.
    pub has_journal: bool,
    /// Whether recoup reports the status of the pods in place of the kubelets.
    pub has_simulated_pods: bool,
    /// More than half of the node's allocatable ephemeral storage, in bytes.
    pub most_storage: u64,
}

impl Placement {
    /// Replaces the variables that do not depend on other objects.
    pub fn substitute(&self, text: &str) -> String {
        let label = self.namespace.replace("recoup-", "recoup.dev/");
        text.replace(NAMESPACES[0], &self.namespace)
            .replace("recoup.dev/canaries", &label)
            .replace("${NODE}", &self.node)
            .replace("${OTHER_NODE}", &self.other_node)
            .replace("${MOST_STORAGE}", &self.most_storage.to_string())
    }

    /// Applies [`Placement::substitute`] to all strings of a value.
    pub fn substitute_in(&self, value: &Value) -> Value {
        serde_json::from_str(&self.substitute(&value.to_string())).unwrap_or_default()
    }

    /// Adds the namespace, and completes the pod or the pod template if there is one.
    pub fn complete(&self, manifest: &mut Value) {
        set_default(&mut manifest["metadata"]["namespace"], json!(self.namespace));
        // kube-proxy ignores such a Service, which saves it the work for endpoints that do not exist.
        if self.has_simulated_pods && manifest["kind"] == "Service" {
            manifest["metadata"]["labels"]["service.kubernetes.io/service-proxy-name"] = json!("none");
        }
        for path in ["", "/template", "/spec/template", "/spec/jobTemplate/spec/template"] {
            if let Some(pod) = manifest.pointer_mut(path).filter(|pod| pod["spec"]["containers"].is_array()) {
                self.complete_pod(pod);
            }
        }
    }

    fn complete_pod(&self, pod: &mut Value) {
        for map in ["labels", "annotations"] {
            for (key, value) in self.template["metadata"][map].as_object().into_iter().flatten() {
                set_default(&mut pod["metadata"][map][key], value.clone());
            }
        }
        let (spec, template) = (&mut pod["spec"], &self.template["spec"]);
        let nodes = spec.as_object_mut().and_then(|spec| spec.remove("nodes")).unwrap_or(json!([self.node]));
        let terms = items(&nodes).map(
            |node| json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}),
        );
        spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
            json!({"nodeSelectorTerms": Value::from_iter(terms)});
        spec["automountServiceAccountToken"] = json!(false);
        spec["enableServiceLinks"] = json!(false);
        set_default(&mut spec["terminationGracePeriodSeconds"], json!(20));
        append(&mut spec["tolerations"], &template["tolerations"]);
        if self.has_journal {
            append(
                &mut spec["volumes"],
                &json!([{"name": "journal", "hostPath": {"path": DIRECTORY, "type": "Directory"}}]),
            );
        }
        for list in ["initContainers", "containers"] {
            let containers = spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
            containers.for_each(|container| self.complete_container(container, &template["containers"][0]));
        }
    }

    fn complete_container(&self, container: &mut Value, template: &Value) {
        for field in ["image", "imagePullPolicy", "terminationMessagePolicy", "resources"] {
            set_default(&mut container[field], template[field].clone());
        }
        container["command"] = json!([template["command"][0], "canary"]);
        let field =
            |name: &str, path: &str| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
        let name = json!({"name": "CANARY_CONTAINER", "value": container["name"]});
        container["env"] =
            json!([field("POD_NAME", "metadata.name"), field("POD_UID", "metadata.uid"), name]);
        if self.has_journal {
            append(&mut container["volumeMounts"], &json!([{"name": "journal", "mountPath": DIRECTORY}]));
        }
    }
}

fn set_default(field: &mut Value, default: Value) {
    if field.is_null() {
        *field = default;
    }
}

fn append(list: &mut Value, more: &Value) {
    *list = items(list).chain(items(more)).cloned().collect();
}
