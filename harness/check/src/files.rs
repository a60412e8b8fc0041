//! The files that a check writes: the replay of a finding, and the Application file.

use recoup_model::{
    cluster::json::items,
    faults::{ExerciseAction, Step},
    plan::Plan,
    streams::Streams,
    suite::{API_VERSION, SetupStep},
    yaml::{entry, flow, scalar},
};
use serde_json::{Value, json};

use crate::AppModel;

const PROPOSED: &str = "  \
# recoup has not run this exercise. A copy references the same databases and other external resources as
  # its original, and the copy's finalizer may delete them. If that can happen, replace `copy` with a `create`
  # of a disposable object before you check this file.
";

fn header(kind: &str, name: &str) -> String {
    format!("apiVersion: {API_VERSION}\nkind: {kind}\nmetadata: {}\nspec:\n", flow(&json!({ "name": name })))
}

/// The suite file of an experiment with one variant.
pub(crate) fn suite_text(plan: &Plan) -> String {
    let mut text = header("Experiment", &plan.id);
    text += &format!("  hypothesis: {}\n  profile: {}\n", json!(plan.hypothesis), plan.profile);
    text += &setup_and_streams(&plan.setup, &plan.declared);
    text += &list("clients", &json!(plan.clients));
    text += "  probes:\n";
    for (probe, rate) in json!(plan.probes).as_object().into_iter().flatten() {
        if let Some(period) = rate["period"].as_str() {
            text += &format!("    {probe}: {{period: {period}}}\n");
        }
    }
    for (key, time) in [("baseline", plan.baseline), ("stable", plan.stable), ("observe", plan.observe)] {
        text += &format!("  {key}: {}\n", time.written());
    }
    text += &list("assertions", &json!(plan.assertions));
    text += "  variants:\n    - name: default\n      steps:\n";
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
fn actions_text(indent: &str, key: &str, actions: &[ExerciseAction]) -> String {
    let mut text = format!("{indent}{key}:{}\n", if actions.is_empty() { " []" } else { "" });
    for action in actions {
        text += &format!("{indent}  - {}\n", entry(&json!(without_expectation(action))));
        if let Some(expect) = &action.expect {
            text += &format!("{indent}    expect: {}\n", flow(&json!(expect)));
        }
    }
    text
}

fn without_expectation(action: &ExerciseAction) -> ExerciseAction {
    ExerciseAction { expect: None, ..action.clone() }
}

impl AppModel {
    /// Returns the Application file with the derived settings. It omits learned expectations, which each
    /// check learns again.
    pub(crate) fn application_text(&self, setup: &[SetupStep]) -> String {
        let spec = &self.file.spec;
        let mut text =
            "# Edit this file and run the check on it, or pass it to other experiments with --app.\n"
                .to_owned();
        text += &header("Application", self.name());
        text += &setup_and_streams(setup, &self.streams);
        text += &list("assertions", &json!(self.stream_assertions()));
        text += &list("pods", &json!(spec.pods));
        let derived: Vec<ExerciseAction> = self.exercise.iter().map(without_expectation).collect();
        if let Some(written) = &spec.exercise {
            text += &actions_text("  ", "exercise", written);
        } else if !self.proposal.is_empty() {
            text += PROPOSED;
            text += &actions_text("  ", "exercise", &self.proposal);
        } else if self.inconclusive_reasons.is_empty() && !derived.is_empty() {
            // An inconclusive check writes no derived exercise, so that checking the unedited file is
            // inconclusive too.
            text += &actions_text("  ", "exercise", &derived);
        }
        text + &format!("  accepted: {}\n", flow(&Value::from(spec.accepted.clone())))
    }
}

/// Formats a list field of a `spec`. An empty list is omitted.
fn list(key: &str, entries: &Value) -> String {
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
fn setup_and_streams(setup: &[SetupStep], streams: &Streams) -> String {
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
