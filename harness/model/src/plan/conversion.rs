//! Conversion webhooks of CRDs whose operator runs as a local process.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Plan;
use crate::{
    cluster::{json::text, objects::ObjectRef},
    suite::SetupStep,
};

impl Plan {
    /// If the setup has a `process`, removes each conversion webhook whose Service the setup does not create.
    /// The CRD then serves only its storage version. The CRDs of prerequisites and of charts are not changed.
    ///
    /// The plan's manifests must already be loaded.
    pub fn remove_unserved_conversions(&mut self) {
        if !self.setup.iter().any(|step| step.process().is_some()) {
            return;
        }
        let mut objects = BTreeSet::new();
        for apply in self.setup.iter().filter_map(SetupStep::applied) {
            // A chart that renders only on a cluster may create any Service.
            if apply.helm.is_some() && apply.previewed.is_empty() {
                return;
            }
            for manifest in apply.manifests() {
                objects.insert(ObjectRef::of_manifest(manifest, Some(apply.namespace())));
            }
        }
        for step in &mut self.setup {
            let SetupStep::Apply(apply) = step else { continue };
            for manifest in apply.loaded.iter_mut().flatten().chain(&mut apply.objects) {
                if conversion_service(manifest).is_some_and(|service| !objects.contains(&service)) {
                    serve_only_storage_version(manifest);
                }
            }
        }
    }
}

/// The Service of the conversion webhook, if the manifest is a CRD that has one.
fn conversion_service(manifest: &Value) -> Option<ObjectRef> {
    let service = &manifest["spec"]["conversion"]["webhook"]["clientConfig"]["service"];
    (manifest["kind"] == "CustomResourceDefinition" && service.is_object())
        .then(|| ObjectRef::namespaced(text(&service["namespace"]), "Service", text(&service["name"])))
}

fn serve_only_storage_version(crd: &mut Value) {
    let Some(spec) = crd["spec"].as_object_mut() else { return };
    spec.remove("conversion");
    let Some(Value::Array(versions)) = spec.get_mut("versions") else { return };
    for version in versions.iter_mut().filter(|version| version.is_object()) {
        let is_stored = version["storage"] == true;
        version["served"] = Value::Bool(is_stored);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn first_object(setup: Value) -> Value {
        let mut plan = Plan { setup: from_value(setup).unwrap(), ..Plan::default() };
        plan.remove_unserved_conversions();
        plan.setup[0].applied().unwrap().objects[0].clone()
    }

    #[test]
    fn a_conversion_webhook_is_removed_only_if_a_process_replaces_its_server() {
        let name = json!({"namespace": "system", "name": "webhook"});
        let conversion = json!({"webhook": {"clientConfig": {"service": name}}});
        let versions = |served: bool| json!([{"served": true, "storage": true}, {"served": served}]);
        let spec = json!({"conversion": conversion, "versions": versions(true)});
        let crd = json!({"kind": "CustomResourceDefinition", "spec": spec});
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": name});
        let apply = json!({"apply": {"objects": [crd]}});
        let process = json!({"process": {"command": ["./manager"]}});
        assert_eq!(first_object(json!([apply, process]))["spec"], json!({"versions": versions(false)}));
        for setup in [
            json!([apply]),
            json!([apply, process, {"prerequisite": {"objects": [service]}}]),
            json!([{"prerequisite": {"objects": [crd]}}, process]),
        ] {
            assert_eq!(first_object(setup), crd);
        }
    }
}
