//! A builder for experiments. It generates a suite, which is validated like a suite file.

use recoup_model::{
    faults::Step,
    plan::{Plan, from_suite::load},
    suite::API_VERSION,
};
use serde_json::json;

use super::Error;

/// The name of the suite in messages. Paths in it are relative to the current directory.
const FILE: &str = "experiment";

/// The steps of an experiment, and its measurements. Each part is YAML in the format of a suite file, and
/// [`Cluster::inject`](crate::Cluster::inject) validates it. A string or a [`Step`] converts into an
/// experiment with one step.
///
/// ```
/// let outage = recoup::Experiment::new()
///     .step("staticPod: {pod: kube-apiserver, on: controlPlanes, for: 1m}")
///     .milestone("{name: writes back, when: {stable: api/write/lb/reused}, since: undo, within: 1m}")
///     .spec("observe: 2m");
/// ```
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Experiment {
    spec: Vec<String>,
    steps: Vec<String>,
    milestones: Vec<String>,
    assertions: Vec<String>,
}

impl Experiment {
    /// An experiment without steps.
    pub fn new() -> Experiment {
        Experiment::default()
    }

    /// Adds a step. The step's `for` is the maximum duration of the fault.
    pub fn step(mut self, yaml: &str) -> Experiment {
        self.steps.push(yaml.to_owned());
        self
    }

    /// Adds a step that is given as a value.
    pub fn step_value(self, step: &Step) -> Experiment {
        self.step(&json!(step).to_string())
    }

    /// Adds a milestone.
    pub fn milestone(mut self, yaml: &str) -> Experiment {
        self.milestones.push(yaml.to_owned());
        self
    }

    /// Adds an assertion. An experiment without any milestone or assertion asserts `noLostWrites`.
    pub fn assertion(mut self, yaml: &str) -> Experiment {
        self.assertions.push(yaml.to_owned());
        self
    }

    /// Adds fields of a suite's `spec`, such as `expects` or `baseline`, except `hypothesis`, `profile` and `variants`.
    /// Paths are relative to the current directory.
    pub fn spec(mut self, yaml: &str) -> Experiment {
        self.spec.push(yaml.to_owned());
        self
    }

    /// Generates and loads the experiment's plan.
    pub(super) fn plan(&self, id: &str, hypothesis: &str, profile: &str) -> Result<Plan, Error> {
        let hypothesis = json!(hypothesis);
        let profile = json!(profile);
        let mut text = format!(
            "apiVersion: {API_VERSION}\nkind: Experiment\nmetadata: {{name: {id}}}\nspec:\n  \
             hypothesis: {hypothesis}\n  profile: {profile}\n"
        );
        text.extend(self.spec.iter().map(|fields| indented(fields, 2)));
        text += "  variants:\n    - name: default\n";
        let fallback = ["noLostWrites".to_owned()];
        let is_unjudged = self.milestones.is_empty() && self.assertions.is_empty();
        let assertions = if is_unjudged { &fallback[..] } else { &self.assertions };
        for (key, items) in
            [("steps", &*self.steps), ("milestones", &self.milestones), ("assertions", assertions)]
        {
            text += &format!("      {key}:{}\n", if items.is_empty() { " []" } else { "" });
            text.extend(items.iter().map(|item| format!("        - {}\n", indented(item, 10).trim())));
        }
        let plans = load(FILE, &text).map_err(|error| Error::Invalid(error.to_string()))?;
        let plan = plans.into_iter().next().filter(|plan| plan.steps.iter().any(Step::is_fault));
        plan.ok_or_else(|| {
            Error::Invalid("the experiment has no fault: add a step that injects one".to_owned())
        })
    }
}

impl From<&str> for Experiment {
    fn from(step: &str) -> Experiment {
        Experiment::new().step(step)
    }
}

impl From<Step> for Experiment {
    fn from(step: Step) -> Experiment {
        Experiment::new().step_value(&step)
    }
}

/// Re-indents `text` so that its least indented line starts with `spaces` spaces.
fn indented(text: &str, spaces: usize) -> String {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let least = lines.map(|line| line.len() - line.trim_start_matches(' ').len()).min().unwrap_or_default();
    text.lines().map(|line| format!("{:spaces$}{}\n", "", line.get(least..).unwrap_or_default())).collect()
}

#[cfg(test)]
mod tests {
    use recoup_model::plan::builtin::builtin;

    use super::*;

    fn plan(experiment: impl Into<Experiment>) -> Result<Plan, Error> {
        experiment.into().plan("test/a", "a \"test\"", "ha")
    }

    #[test]
    fn a_step_is_the_same_as_text_in_any_indentation_and_as_a_value() {
        let one_line = plan("pause: {on: worker, for: 5s}").unwrap();
        let block = "
            pause:
              on: worker
              for: 5s
        ";
        assert_eq!(plan(block).unwrap(), one_line);
        let value: Step = serde_json::from_value(json!(one_line.steps[0])).unwrap();
        assert_eq!(plan(value).unwrap(), one_line);
        assert_eq!(
            plan(Experiment::from(block).spec("  stable: 7s\n  observe: 9s")).unwrap().stable.0.as_secs(),
            7
        );
    }

    #[test]
    fn the_steps_of_every_built_in_experiment_can_be_given_as_values() {
        for known in builtin().unwrap().iter().filter(|known| known.steps.iter().any(Step::is_fault)) {
            let experiment = known.steps.iter().fold(Experiment::new(), Experiment::step_value);
            let experiment = experiment.spec(&format!("canaries: {}", json!(known.state.canaries)));
            let experiment = experiment.spec(&format!("workload: {}", json!(known.workload)));
            assert_eq!(plan(experiment).unwrap().steps, known.steps, "{}", known.id);
        }
    }

    #[test]
    fn a_mistake_is_reported_with_its_text_and_a_fix() {
        let mistyped = plan("pase: {on: worker, for: 5s}").unwrap_err().to_string();
        assert!(mistyped.contains("- pase: {on") && mistyped.contains("`pause`"), "{mistyped}");
        for without_fault in [Experiment::new(), "wait: 1s".into()] {
            assert!(matches!(plan(without_fault), Err(Error::Invalid(_))));
        }
    }
}
