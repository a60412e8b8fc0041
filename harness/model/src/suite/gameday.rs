//! What makes a variant the scenario of a game day.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ExperimentSpec, Variant, When, yaml::Findings};
use crate::faults::Step;

/// A scenario: people find and fix the variant's faults. Its milestones name the streams that stand for the users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GameDay {
    /// What the team is told.
    pub symptom: String,
    /// Hints, in the order in which they are given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// What the fault was, for the debrief.
    pub cause: String,
    /// How it can be fixed, for the debrief.
    pub repair: String,
}

impl GameDay {
    pub(crate) fn check(&self, spec: &ExperimentSpec, variant: &Variant, at: &str, found: &mut Findings<'_>) {
        for (field, text) in [("symptom", &self.symptom), ("cause", &self.cause), ("repair", &self.repair)] {
            found.refuse(text.trim().is_empty(), format!("{at}.gameday.{field}"), "must not be empty");
        }
        for (n, step) in variant.steps.iter().enumerate() {
            let message = "would give the fault away, because recoup labels what it creates: put the objects \
                           into `setup`, and change them with `patch`";
            let is_labelled = matches!(step, Step::Apply(_) | Step::Clone(_));
            found.refuse(is_labelled, format!("{at}.steps[{n}].{}", step.key()), message);
        }
        let at = format!("{at}.gameday");
        let lasts = variant.steps.iter().any(|step| step.is_fault() && step.duration().is_some());
        found.refuse(!lasts, &at, "needs a fault with `for`, which is the time limit");
        let milestones: Vec<_> = spec.milestones.iter().chain(&variant.milestones).collect();
        let are_users = milestones.iter().all(|one| matches!(one.when, When::Stable(_)) && !one.decides());
        let message = "needs milestones that name the users' streams, and no others: `when: {stable: STREAM}`, without a budget";
        found.refuse(milestones.is_empty() || !are_users, &at, message);
        let asserts = !spec.assertions.is_empty() || !variant.assertions.is_empty();
        found.refuse(asserts || spec.until_reached, &at, "cannot have `assertions` or `untilReached`");
    }
}
