//! Finds what an application needs, and a new cluster does not have.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::{json::text, objects::starts_pods},
    faults::is_custom,
    suite::SetupStep,
};

use super::input::usage;
use crate::exit::CliError;

/// Refuses a controller in the manifests beside a process, because it would mend what a fault does to that process.
pub(super) fn refuse_second_controller(setup: &[SetupStep]) -> Result<(), CliError> {
    let Some(process) = setup.iter().find_map(SetupStep::process) else { return Ok(()) };
    let own = setup.iter().filter(|step| matches!(step, SetupStep::Apply(_))).filter_map(SetupStep::applied);
    for manifest in own.flat_map(|apply| apply.manifests()) {
        let spec = &manifest["spec"];
        if !is_custom(manifest)
            && spec["replicas"] != 0
            && spec["template"]["spec"]["serviceAccountName"].is_string()
        {
            let message = format!(
                "the {} {} may be the same operator as `{}`, and would hide its mistakes",
                text(&manifest["kind"]),
                text(&manifest["metadata"]["name"]),
                process.line()
            );
            return Err(usage(
                &message,
                "name only the CRDs and the samples; name other controllers with --prerequisite",
            ));
        }
    }
    Ok(())
}

/// Refuses custom resources without a CRD, up to the first step that starts pods. Those may create CRDs themselves.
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
                "the manifests need kinds whose CRDs they do not have: {}",
                Vec::from_iter(missing).join(", ")
            );
            let help = "download what installs them, and name it with --prerequisite; or name a cluster that has them with --name";
            return Err(usage(&message, help));
        }
        if manifests.is_empty() || manifests.iter().any(|manifest| starts_pods(manifest)) {
            break;
        }
    }
    Ok(())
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
