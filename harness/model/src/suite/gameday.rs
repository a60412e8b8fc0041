//! The settings that turn a variant into a game day scenario.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ExperimentSpec, Variant, When};
use crate::{faults::Step, yaml::ProblemCollector};

/// A game day scenario, in which a team finds and fixes the variant's faults. The variant's milestones select
/// the streams that represent users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GameDay {
    /// The symptom that the team is told at the start, for example `New pods stay Pending.`
    pub symptom: String,
    /// Hints, in the order in which they are given.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The root cause, which is shown in the debrief.
    pub cause: String,
    /// How to fix the fault, which is shown in the debrief.
    pub repair: String,
}

impl GameDay {
    pub(crate) fn check(
        &self,
        spec: &ExperimentSpec,
        variant: &Variant,
        at: &str,
        found: &mut ProblemCollector<'_>,
    ) {
        for (field, text) in [("symptom", &self.symptom), ("cause", &self.cause), ("repair", &self.repair)] {
            found.reject_if(text.trim().is_empty(), format!("{at}.gameday.{field}"), "must not be empty");
        }
        for (n, step) in variant.steps.iter().enumerate() {
            let message = "would reveal the fault, because recoup labels what it creates: put the objects \
                           into `setup`, and change them with `patch`";
            let is_labelled = matches!(step, Step::Apply(_) | Step::Clone(_));
            found.reject_if(is_labelled, format!("{at}.steps[{n}].{}", step.key()), message);
        }
        let at = format!("{at}.gameday");
        let lasts = variant.steps.iter().any(|step| step.is_fault() && step.duration().is_some());
        found.reject_if(!lasts, &at, "needs a fault with `for`, which is the time limit");
        let milestones: Vec<_> = spec.milestones.iter().chain(&variant.milestones).collect();
        let are_users = milestones.iter().all(|one| matches!(one.when, When::Stable(_)) && !one.decides());
        let message = "needs milestones for the streams that represent users: write every milestone as \
                       `when: {stable: STREAM}`, without a budget";
        found.reject_if(milestones.is_empty() || !are_users, &at, message);
        let asserts = !spec.assertions.is_empty() || !variant.assertions.is_empty();
        found.reject_if(asserts || spec.until_reached, &at, "cannot have `assertions` or `untilReached`");
    }
}
