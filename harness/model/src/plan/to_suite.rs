//! Writes a generated plan as a suite file.

use serde_json::{Value, json};

use super::Plan;
use crate::{
    cluster::json::items,
    faults::{ExerciseAction, Step},
    streams::Streams,
    suite::{API_VERSION, SetupStep},
    yaml::{entry, flow, scalar},
};

/// The lines of a file up to `spec:`.
pub fn header(kind: &str, name: &str) -> String {
    format!("apiVersion: {API_VERSION}\nkind: {kind}\nmetadata: {}\nspec:\n", flow(&json!({ "name": name })))
}

/// The suite file of an experiment with one variant. It has only the fields that a search sets.
pub fn suite_text(plan: &Plan) -> String {
    let mut text = header("Experiment", &plan.id);
    text += &format!("  hypothesis: {}\n  profile: {}\n", json!(plan.hypothesis), scalar(&plan.profile));
    text += &setup_and_streams(&plan.setup, &plan.declared);
    text += &list("clients", &json!(plan.clients));
    text += "  probes:\n";
    for (probe, rate) in json!(plan.probes).as_object().into_iter().flatten() {
        if *rate != json!({}) {
            text += &format!("    {probe}: {}\n", flow(rate));
        }
    }
    if !plan.state.canaries.is_empty() {
        text += &format!("  canaries: {}\n", flow(&json!(plan.state.canaries)));
    }
    for (key, time) in [("baseline", plan.baseline), ("stable", plan.stable), ("observe", plan.observe)] {
        text += &format!("  {key}: {}\n", time.written());
    }
    text += &list("assertions", &json!(plan.assertions));
    text += "  variants:\n    - name: default\n";
    if !plan.state.final_state.is_empty() {
        text += &format!("      finalState: {}\n", flow(&json!(plan.state.final_state)));
    }
    text += "      steps:\n";
    for step in &plan.steps {
        text += &match step {
            Step::Exercise(exercise) => format!(
                "        - exercise:\n            within: {}\n{}",
                exercise.within.written(),
                actions_text("            ", "actions", &exercise.actions)
            ),
            _ => format!("        - {}\n", entry(&json!(step))),
        };
    }
    text
}

/// Formats the actions of an exercise as YAML, with each expectation on its own line.
pub fn actions_text(indent: &str, key: &str, actions: &[ExerciseAction]) -> String {
    let mut text = format!("{indent}{key}:{}\n", if actions.is_empty() { " []" } else { "" });
    for action in actions {
        text += &format!("{indent}  - {}\n", entry(&json!(without_expectation(action))));
        if let Some(expect) = &action.expect {
            text += &format!("{indent}    expect: {}\n", flow(&json!(expect)));
        }
    }
    text
}

/// The action without its field `expect`.
pub fn without_expectation(action: &ExerciseAction) -> ExerciseAction {
    ExerciseAction { expect: None, ..action.clone() }
}

/// Formats a list field of a `spec`. An empty list is omitted.
pub fn list(key: &str, entries: &Value) -> String {
    let lines: String = items(entries).map(|value| format!("    - {}\n", entry(value))).collect();
    if lines.is_empty() { lines } else { format!("  {key}:\n{lines}") }
}

/// Removes the field `key` if it has its default value.
fn without(settings: &mut Value, key: &str, default: &Value) {
    if let Some(fields) = settings.as_object_mut().filter(|fields| fields.get(key) == Some(default)) {
        fields.remove(key);
    }
}

/// The fields `setup` and `streams` of a `spec`.
pub fn setup_and_streams(setup: &[SetupStep], streams: &Streams) -> String {
    let mut steps: Vec<Value> = setup.iter().map(|step| json!(step)).collect();
    steps
        .iter_mut()
        .filter_map(|step| step.get_mut("apply"))
        .for_each(|apply| without(apply, "within", &json!("2m")));
    let mut text = list("setup", &steps.into());
    text += if streams.is_empty() { "" } else { "  streams:\n" };
    for (name, stream) in streams {
        let mut stream = json!(stream);
        for settings in stream.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
            without(settings, "connection", &json!("new"));
            without(settings, "expect", &json!({}));
        }
        text += &format!("    {}: {}\n", scalar(name), flow(&stream));
    }
    text
}
