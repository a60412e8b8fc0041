//! Detects missing dependencies and conflicting controllers before a cluster is created.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::{json::text, objects::starts_pods},
    faults::is_custom,
    suite::SetupStep,
};

use super::input::usage;
use crate::exit::CliError;

/// Rejects a controller in the manifests if the operator runs as a local process. The second controller would
/// repair the effects of faults on that process.
pub(super) fn reject_second_controller(setup: &[SetupStep]) -> Result<(), CliError> {
    let Some(process) = setup.iter().find_map(SetupStep::process) else { return Ok(()) };
    let own = setup.iter().filter(|step| matches!(step, SetupStep::Apply(_))).filter_map(SetupStep::applied);
    for manifest in own.flat_map(|apply| apply.manifests()) {
        let spec = &manifest["spec"];
        if !is_custom(manifest)
            && spec["replicas"] != 0
            && spec["template"]["spec"]["serviceAccountName"].is_string()
        {
            let message = format!(
                "the {} {} may be the same operator as `{}`, and would hide its bugs",
                text(&manifest["kind"]),
                text(&manifest["metadata"]["name"]),
                process.line()
            );
            return Err(usage(
                &message,
                "pass only the CRDs and the samples; install other controllers with --prerequisite",
            ));
        }
    }
    Ok(())
}

/// Rejects custom resources without a CRD. Stops at the first step that starts pods, because pods may create
/// CRDs.
pub(super) fn require(setup: &[SetupStep]) -> Result<(), CliError> {
    let mut groups = BTreeSet::new();
    for apply in setup.iter().take_while(|step| step.process().is_none()).filter_map(SetupStep::applied) {
        let manifests = apply.manifests();
        let crds = manifests.iter().filter(|manifest| manifest["kind"] == "CustomResourceDefinition");
        groups.extend(crds.map(|crd| text(&crd["spec"]["group"])));
        let mut missing = BTreeSet::new();
        for manifest in manifests.iter().filter(|manifest| is_custom(manifest)) {
            let group = text(&manifest["apiVersion"]).split('/').next().unwrap_or_default();
            if !groups.contains(group) {
                missing.insert(format!("{} of {group}", text(&manifest["kind"])));
            }
        }
        if !missing.is_empty() {
            let message = format!(
                "the manifests use custom resources whose CRDs are missing: {}",
                Vec::from_iter(missing).join(", ")
            );
            let help =
                "install the CRDs with --prerequisite PATH, or use --name to select a cluster that has them";
            return Err(usage(&message, help));
        }
        if manifests.is_empty() || manifests.iter().any(|manifest| starts_pods(manifest)) {
            break;
        }
    }
    Ok(())
}

/// Warns of each namespace that the manifests use but do not create. A pod or a kept cluster may still provide it.
pub(super) fn missing_namespaces(setup: &[SetupStep]) -> Vec<String> {
    let applies = || setup.iter().filter_map(SetupStep::applied);
    let manifests = || applies().flat_map(|apply| apply.manifests());
    let mut known: BTreeSet<&str> = ["", "default", "kube-system", "kube-public", "kube-node-lease"].into();
    known.extend(applies().filter(|apply| apply.helm.is_some()).map(|apply| apply.namespace()));
    known.extend(
        manifests()
            .filter(|manifest| manifest["kind"] == "Namespace")
            .map(|manifest| text(&manifest["metadata"]["name"])),
    );
    let mut warnings: Vec<String> = Vec::new();
    for manifest in manifests() {
        let [namespace, name] = ["namespace", "name"].map(|field| text(&manifest["metadata"][field]));
        if known.insert(namespace) {
            warnings.push(format!("warning: no manifest creates the namespace {namespace} of the {} {name}; add a Namespace manifest", text(&manifest["kind"])));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_kind_needs_its_crd_or_an_earlier_pod() {
        let issuer = json!({"apply": {"objects": [{"apiVersion": "example.com/v1", "kind": "Issuer"}]}});
        let after = |earlier: Value| {
            let setup = json!([{"prerequisite": {"objects": [earlier]}}, issuer]);
            require(&serde_json::from_value::<Vec<SetupStep>>(setup).unwrap())
        };
        assert!(after(json!({"kind": "Secret"})).unwrap_err().to_string().contains("Issuer of example.com"));
        assert!(after(json!({"kind": "CustomResourceDefinition", "spec": {"group": "example.com"}})).is_ok());
        assert!(after(json!({"apiVersion": "apps/v1", "kind": "Deployment"})).is_ok());
    }
}
