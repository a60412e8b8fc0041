//! Recognizes files that recoup does not translate, and suggests the steps to write instead.

use std::collections::BTreeSet;

use recoup_model::cluster::json::{items, text};
use serde_json::Value;

/// Names the tool of a document and the closest step for each of its faults. Returns `None` for an unknown tool.
pub fn explain(document: &Value) -> Option<String> {
    let (what, faults) = match text(&document["apiVersion"]).split('/').next() {
        Some("chaos-mesh.org") => ("Chaos Mesh files", chaos_mesh_faults(document)),
        Some("litmuschaos.io") => ("Litmus files", litmus_faults(document)),
        _ => ("krkn's hog scenarios", BTreeSet::from([format!("{}-hog", document["hog-type"].as_str()?)])),
    };
    let mut parts = vec![format!("recoup does not translate {what}")];
    parts.extend(faults.iter().map(|fault| match closest_step(fault) {
        Some(step) => format!("for {fault}, the closest step is {step}"),
        None => format!("no step matches {fault}"),
    }));
    Some(parts.join("; "))
}

/// The faults of an experiment, a Schedule or a Workflow, for example `PodChaos pod-kill`.
fn chaos_mesh_faults(document: &Value) -> BTreeSet<String> {
    let spec = &document["spec"];
    let templates = std::iter::once(spec).chain(items(&spec["templates"]));
    let embedded = templates.filter_map(Value::as_object).flatten().map(|(key, value)| (key.as_str(), value));
    embedded
        .chain([(text(&document["kind"]), spec)])
        .filter(|(kind, _)| kind.ends_with("Chaos"))
        .map(|(kind, settings)| format!("{kind} {}", text(&settings["action"])).trim_end().to_owned())
        .collect()
}

/// The faults of a ChaosEngine or a ChaosExperiment, for example `pod-delete`.
fn litmus_faults(document: &Value) -> BTreeSet<String> {
    let own = (document["kind"] == "ChaosExperiment").then_some(&document["metadata"]);
    items(&document["spec"]["experiments"]).chain(own).map(|one| text(&one["name"]).to_owned()).collect()
}

fn closest_step(fault: &str) -> Option<&'static str> {
    Some(match fault.to_lowercase().as_str() {
        "podchaos pod-kill" | "podchaos container-kill" | "pod-delete" | "container-kill" => "`killPods`",
        "networkchaos partition" | "pod-network-partition" => "`drop`, which acts on nodes",
        "networkchaos delay"
        | "networkchaos loss"
        | "networkchaos bandwidth"
        | "pod-network-latency"
        | "pod-network-loss" => "`slow`, which acts on nodes",
        "node-drain" => "`drain`",
        "node-restart" | "node-poweroff" => "`stopNode`",
        "kubelet-service-kill" => "`unit`",
        "pod-autoscaler" => "`scale`",
        name if name.contains("-hog") || name.contains("stress") => {
            "`limit`, which restricts a component's resources"
        }
        _ => return None,
    })
}
