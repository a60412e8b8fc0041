//! Learns the expected results of a variation.

use std::time::Duration;

use recoup_model::{
    cluster::digest::Digest,
    faults::ExerciseAction,
    result::{ReasonKind, Verdict},
};

use super::{Stop, Variation, WriteCoverage, exercise::rejected_request, failure_reason, requests::Requests};
use crate::{AppModel, ExperimentRun, TestEnvironment, manifests::is_resource};

/// The result of learning a variation that did not fail.
pub(crate) enum LearnedVariation {
    /// The model with the variation as its exercise, and the variation's writes.
    Usable(Box<AppModel>, WriteCoverage),
    /// Other exercises cause the same writes.
    Redundant,
    /// The application ignores or rejects the change, for this reason.
    Inapplicable(String),
    /// recoup could not execute the actions, for this reason.
    NotRun(String),
}

impl AppModel {
    /// Learns a variation, unless `is_needed` rejects the writes of its first run. [`Stop::Problem`] means that the
    /// variation failed without a fault.
    pub(crate) async fn learn_variation<L: TestEnvironment>(
        &mut self,
        variation: &Variation,
        is_needed: impl Fn(&WriteCoverage) -> bool,
        environment: &mut L,
    ) -> Result<LearnedVariation, Stop<L::Error>> {
        let mut varied = self.clone();
        varied.exercise.clone_from(&variation.actions);
        varied.variation = Some(variation.clone());
        varied.untouched = None;
        varied.content.clear();
        varied.races.clear();
        let plan = |name: &str| varied.exercising(&varied.learning_id(name), variation.actions.clone());
        let mut first = environment.run(plan("trying")).await?;
        let was_aborted = |ran: &ExperimentRun| ran.result.has_reason(ReasonKind::Aborted);
        if first.result.spoiled() && !was_aborted(&first) && failure_reason(&first).is_some() {
            environment.reinstall("an exercise had no result");
            first = environment.run(plan("trying-again")).await?;
        }
        if let Some(why) = failure_reason(&first) {
            environment.reinstall("an exercise failed");
            if first.result.verdict == Verdict::Skipped || (first.result.spoiled() && was_aborted(&first)) {
                return Ok(LearnedVariation::NotRun(why));
            }
            return Err(Stop::Problem(format!("without any fault, {why}")));
        }
        if let Some(why) = self.why_variation_unusable(variation, &first) {
            return Ok(LearnedVariation::Inapplicable(
                rejected_request(&first).unwrap_or_else(|| why.to_owned()),
            ));
        }
        let reach = self.reach_in(&first, &variation.actions, variation.own.clone());
        if !is_needed(&reach) {
            return Ok(LearnedVariation::Redundant);
        }
        varied.written.extend(self.written_in(&first));
        // Reuse the first run if it listed all written kinds, because it shows what differs on first use.
        let earlier = if varied.written == self.written { vec![first] } else { Vec::new() };
        let learned = varied.learn_consequences(earlier, environment).await;
        // A duplicate without a fault prevents a PASS, even if the variation turns out to be unusable.
        self.inconclusive_reasons.clone_from(&varied.inconclusive_reasons);
        let runs = learned.inspect_err(|_| environment.reinstall("an exercise failed"))?;
        varied.choose_untouched(environment).await;
        varied.except(self.untouched.iter().flat_map(|untouched| untouched.except.clone()).collect());
        varied.except_what_varies(&runs, &Requests::of(&runs));
        Ok(LearnedVariation::Usable(Box::new(varied), reach))
    }

    /// The estimated time to learn one variation.
    pub(crate) fn time_to_vary(&self) -> Duration {
        Duration::from_secs(20) + self.reaction * 8
    }

    fn why_variation_unusable(&self, variation: &Variation, ran: &ExperimentRun) -> Option<&'static str> {
        let object = variation.actions.first().and_then(ExerciseAction::object)?;
        // Many controllers record every change in the status, which alone is not a reaction.
        let writes_others = self.written.iter().any(|collection| collection.kind != object.kind);
        let requests = Requests::of([ran]);
        let mut reactions =
            self.workloads.iter().flat_map(|(workload, seen)| seen.reactions(workload, &requests));
        let has_reacted = reactions.any(|(action, exchange)| {
            let is_note = writes_others && is_resource(&object.kind, &exchange.request.resource);
            variation.own.contains(&action) && exchange.request.is_write() && !is_note
        });
        if !has_reacted {
            return Some("the application did not react to the change");
        }
        let exercises = ran.exercises();
        let stages = exercises.0.get(&1)?;
        let goal_at = |stage: usize| stages.get(stage)?.objects.get(&object).map(Digest::goal);
        let after = goal_at(variation.own.end).unwrap_or_default();
        let is_as_before =
            goal_at(variation.own.start)?.iter().all(|(path, value)| after.get(path) == Some(value));
        (!is_as_before).then_some("the object did not return to its previous phase and conditions")
    }
}
