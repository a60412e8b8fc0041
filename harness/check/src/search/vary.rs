//! Turns a variation of the exercise into trials.

use recoup_model::result::{CheckTrial, TrialOutcome, TrialSet};

use super::{
    job::CheckWorker,
    selection::{EXCLUDED_BY_ONLY, is_of_variation, is_selected_by, keep_only},
    state::{Conclusion, SearchState, variation_entry},
};
use crate::{
    AppModel, TestEnvironment,
    catalogue::trials_of_variation,
    learn::{LearnedVariation, Stop, Variation, WriteCoverage},
};

impl<L: TestEnvironment> CheckWorker<'_, L> {
    pub(super) async fn vary(&mut self, variation: &Variation) -> Result<(), L::Error> {
        self.warm_up().await?;
        self.environment.say(&format!("testing whether the application reacts to {}", variation.title));
        let previous = self.previous.take();
        let state = self.state;
        let is_needed = |reach: &WriteCoverage| {
            let state = state.borrow();
            variation.set == TrialSet::Extended
                || !state.only.is_empty()
                || state.is_required(variation, reach)
        };
        let mut learned = self.known.learn_variation(variation, is_needed, self.environment).await;
        // The variation itself may have broken the installation.
        let is_own_failure = self.environment.will_install();
        if let Err(Stop::Problem(why))
        | Ok(LearnedVariation::Inapplicable(why) | LearnedVariation::NotRun(why)) = &learned
            && let Some(previous) = previous
            && !self.still_works().await?
        {
            self.look_for_delayed_symptom(previous, why, !is_own_failure).await?;
            self.warm_up().await?;
            learned = self.known.learn_variation(variation, is_needed, self.environment).await;
        }
        let leftovers = self.known.leftovers(self.environment).await;
        match learned {
            Ok(LearnedVariation::Usable(varied, reach)) => {
                state.borrow_mut().add_variation(variation, *varied, reach)
            }
            Ok(LearnedVariation::Redundant) => {
                self.environment.say("  variation not required: it triggers no new API requests");
                state
                    .borrow_mut()
                    .schedule
                    .variations
                    .push(Variation { set: TrialSet::Extended, ..variation.clone() });
            }
            Ok(LearnedVariation::Inapplicable(why)) => self.skip_variation(variation, &why, None),
            Ok(LearnedVariation::NotRun(why)) => {
                self.skip_variation(variation, &why, Some(TrialOutcome::NotTried))
            }
            Err(Stop::Problem(why)) => self.skip_variation(variation, &why, Some(TrialOutcome::Unmeasured)),
            Err(Stop::TestEnvironment(error)) => return Err(error),
        }
        state.borrow_mut().except(leftovers);
        Ok(())
    }

    /// Reports a variation without trials. A required variation is also listed as a trial with `outcome`.
    fn skip_variation(&self, variation: &Variation, why: &str, outcome: Option<TrialOutcome>) {
        self.environment.say(&format!("  variation skipped: {why}"));
        let mut state = self.state.borrow_mut();
        state.unusable.push(format!("{} was not tested with faults, because {why}", variation.title));
        if let Some(outcome) = outcome
            && variation.set == TrialSet::Required
        {
            state.trials.push(CheckTrial { outcome, ..variation_entry(variation, why) });
        }
    }

    /// True if the installation is still in use, and the main exercise goes as expected on it.
    async fn still_works(&mut self) -> Result<bool, L::Error> {
        if self.environment.will_install() {
            return Ok(false);
        }
        let id = self.state.borrow_mut().new_id("control/exercise");
        let ran = self.environment.run(self.known.exercising(&id, self.known.exercise.clone())).await?;
        if !ran.symptoms.is_empty() {
            self.environment.reinstall("the previous trial may have broken the application");
        }
        Ok(ran.symptoms.is_empty())
    }
}

impl SearchState {
    fn is_required(&self, variation: &Variation, reach: &WriteCoverage) -> bool {
        let mut learned = self.varied.values().flat_map(|varied| &varied.variation);
        variation.set == TrialSet::Required
            && (reach.exceeds(&self.reached) || learned.all(|other| other.sort != variation.sort))
    }

    fn add_variation(&mut self, variation: &Variation, varied: AppModel, reach: WriteCoverage) {
        // An operator that writes nothing but a status must still get faults during a change.
        let has_new_writes = reach.exceeds(&self.reached) || varied.written.len() == 1;
        let mut trials = trials_of_variation(&varied, variation, has_new_writes);
        if self.is_required(variation, &reach) {
            self.required.select(&mut trials);
            self.reached.add(reach);
        }
        for word in self.only.iter().filter(|word| is_of_variation(word, variation)) {
            let is_used = trials.iter().any(|trial| is_selected_by(trial, word));
            *self.used_words.entry(word.clone()).or_default() |= is_used;
        }
        for trial in keep_only(&mut trials, &self.only) {
            self.conclude(&trial, Conclusion::new(TrialOutcome::NotTried, EXCLUDED_BY_ONLY));
        }

        self.schedule.waiting.extend(trials);
        self.varied.insert(variation.name.clone(), varied);
    }

    /// Returns an error message if an `--only` value matched a variation, but none of its trials.
    pub fn unused_word(&self) -> Option<String> {
        let (word, _) = self.used_words.iter().find(|(_, is_used)| !**is_used)?;
        Some(format!(
            "--only {word} selects no trial; see results.json for the names of the variation's trials"
        ))
    }

    /// Describes which variations were learned and which were unusable.
    pub fn sentences_on_variations(&self) -> Vec<String> {
        let learned = self.varied.values().flat_map(|varied| &varied.variation);
        let titles: Vec<&str> = learned.map(|variation| variation.title.as_str()).collect();
        let mut all = self.unusable.clone();
        if !titles.is_empty() {
            all.insert(0, format!("the application also reacts to {}", titles.join(", to ")));
        }
        all
    }
}
