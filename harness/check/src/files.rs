//! The Application file that a check writes.

use recoup_model::{
    faults::ExerciseAction,
    plan::to_suite::{actions_text, header, list, setup_and_streams, without_expectation},
    suite::SetupStep,
    yaml::flow,
};
use serde_json::{Value, json};

use crate::AppModel;

const PROPOSED: &str = "  \
# recoup has not run this exercise. A copy references the same databases and other external resources as
  # its original, and the copy's finalizer may delete them. If that can happen, replace `copy` with a `create`
  # of a disposable object before you check this file.
";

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
