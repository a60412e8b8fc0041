//! The files that a check writes: suites, and the Application file.

use recoup_model::{
    streams::Streams,
    suite::{API_VERSION, SetupStep},
};
use serde_json::{Value, json};

use crate::{
    Knowledge,
    trial::OUTAGE,
    yaml::{flow, list, setup_and_streams},
};

/// Thirty attempts of the fastest probe, and sixteen of a derived stream.
const BASELINE_SECONDS: u64 = 4;

/// An experiment with one variant.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suite {
    pub id: String,
    pub hypothesis: String,
    pub profile: &'static str,
    /// Empty if the application is put under it.
    pub setup: Vec<SetupStep>,
    pub streams: Streams,
    pub clients: Vec<Value>,
    /// `stable` and `observe`, in seconds.
    pub times: Vec<(&'static str, u64)>,
    pub assertions: Vec<Value>,
    pub steps: Vec<Value>,
}

fn header(kind: &str, name: &str) -> String {
    format!("apiVersion: {API_VERSION}\nkind: {kind}\nmetadata: {}\nspec:\n", flow(&json!({ "name": name })))
}

impl Suite {
    /// The text of its file.
    pub fn text(&self) -> String {
        let mut text = header("Experiment", &self.id);
        text += &format!("  hypothesis: {}\n  profile: {}\n", json!(self.hypothesis), self.profile);
        text += &setup_and_streams(&self.setup, &self.streams);
        text += &list("  ", "clients", &self.clients);
        // A stream needs several attempts before the fault.
        let slowest = self.streams.values().map(|stream| stream.rate().period.0.as_secs() * 5).max();
        let baseline = ("baseline", BASELINE_SECONDS.max(slowest.unwrap_or_default()));
        text.extend(
            [baseline].iter().chain(&self.times).map(|(key, seconds)| format!("  {key}: {seconds}s\n")),
        );
        text += &list("  ", "assertions", &self.assertions);
        text += "  variants:\n    - name: default\n      steps:\n";
        for step in &self.steps {
            let Some(settings) = step["exercise"].as_object() else {
                text += list("      ", "", std::slice::from_ref(step)).split_once('\n').unwrap_or_default().1;
                continue;
            };
            text += "        - exercise:\n";
            for (key, value) in settings.iter().rev() {
                text += &match value.as_array().filter(|_| key == "actions") {
                    Some(actions) => actions_text("            ", key, actions),
                    None => format!("            {key}: {}\n", flow(value)),
                };
            }
        }
        text
    }
}

/// The actions of an exercise, each with its expectation on a line of its own.
fn actions_text(indent: &str, key: &str, actions: &[Value]) -> String {
    let mut text = format!("{indent}{key}:{}\n", if actions.is_empty() { " []" } else { "" });
    for action in actions.iter().filter_map(Value::as_object) {
        let (expected, done): (Vec<_>, Vec<_>) = action.iter().partition(|(key, _)| *key == "expect");
        text.extend(done.iter().map(|(key, value)| format!("{indent}  - {key}: {}\n", flow(value))));
        text.extend(expected.iter().map(|(key, value)| format!("{indent}    {key}: {}\n", flow(value))));
    }
    text
}

impl Knowledge {
    /// The Application file with all that was derived. The expectations of the exercise are learned again each time.
    pub(crate) fn application_text(&self, setup: &[SetupStep]) -> String {
        let (spec, name) = (&self.file.spec, &self.file.metadata.name);
        let mut text = format!(
            "# Edit this file and check it, or put it under other experiments with --app.\n{}",
            header("Application", name)
        );
        text += &setup_and_streams(setup, &self.streams);
        let unjudged = self.served().filter(|stream| self.assertions_on(stream).next().is_none());
        let gaps = unjudged.map(|stream| json!({ "gap": { "of": stream, "max": format!("{OUTAGE}s") } }));
        text += &list(
            "  ",
            "assertions",
            &spec.assertions.iter().map(|one| json!(one)).chain(gaps).collect::<Vec<_>>(),
        );
        text += &list("  ", "pods", &spec.pods.iter().map(|pods| json!(pods)).collect::<Vec<_>>());
        let mut actions = self.exercise.clone();
        actions.iter_mut().for_each(|action| action.expect = None);
        let actions: Vec<Value> =
            spec.exercise.as_ref().unwrap_or(&actions).iter().map(|one| json!(one)).collect();
        text += &actions_text("  ", "exercise", &actions);
        text + &format!("  accepted: {}\n", flow(&json!(spec.accepted)))
    }
}
