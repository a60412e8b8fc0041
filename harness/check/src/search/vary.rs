//! Turns a variation of the exercise into trials.

use recoup_model::result::{TrialOutcome, TrialSet};

use super::{
    board::{Board, Conclusion},
    job::Job,
    selection::{LEFT_OUT, is_of_variation, is_selected_by, keep_only},
};
use crate::{
    Knowledge, Lab,
    catalogue::trials_of_variation,
    learn::{Reach, Stop, Variation},
};

impl<L: Lab> Job<'_, L> {
    pub(super) async fn vary(&mut self, variation: &Variation) -> Result<(), L::Error> {
        self.warm_up().await?;
        self.lab.say(&format!("testing whether the application reacts to {}", variation.title));
        let previous = self.previous.take();
        let board = self.board;
        let is_needed = |reach: &Reach| {
            let board = board.borrow();
            variation.set == TrialSet::Extended
                || !board.only.is_empty()
                || board.is_required(variation, reach)
        };
        let mut learned = self.known.learn_variation(variation, is_needed, self.lab).await;
        // The variation itself may have broken the installation.
        let is_own_failure = self.lab.will_install();
        if let Err(Stop::Problem(why)) = &learned
            && let Some(previous) = previous
            && !self.still_works().await?
        {
            self.look_for_late_harm(previous, why, !is_own_failure).await?;
            self.warm_up().await?;
            learned = self.known.learn_variation(variation, is_needed, self.lab).await;
        }
        let leftovers = self.known.leftovers(self.lab).await;
        match learned {
            Ok(Some((varied, reach))) => board.borrow_mut().add_variation(variation, varied, reach),
            Ok(None) => {
                self.lab.say("  variation not required: it triggers no new API requests");
                board
                    .borrow_mut()
                    .schedule
                    .variations
                    .push(Variation { set: TrialSet::Extended, ..variation.clone() });
            }
            Err(Stop::Problem(why)) => {
                self.lab.say(&format!("  variation skipped: {why}"));
                self.board
                    .borrow_mut()
                    .unfit
                    .push(format!("{} was not tested with faults, because {why}", variation.title));
            }
            Err(Stop::Lab(error)) => return Err(error),
        }
        board.borrow_mut().except(leftovers);
        Ok(())
    }

    /// True if the installation is still in use, and the main exercise goes as expected on it.
    async fn still_works(&mut self) -> Result<bool, L::Error> {
        if self.lab.will_install() {
            return Ok(false);
        }
        let id = self.board.borrow_mut().new_id("control/exercise");
        let ran = self.lab.run(self.known.exercising(&id, self.known.exercise.clone())).await?;
        if !ran.harms.is_empty() {
            self.lab.reinstall("the previous trial may have broken the application");
        }
        Ok(ran.harms.is_empty())
    }
}

impl Board {
    fn is_required(&self, variation: &Variation, reach: &Reach) -> bool {
        let mut learned = self.varied.values().flat_map(|varied| &varied.variation);
        variation.set == TrialSet::Required
            && (reach.exceeds(&self.reached) || learned.all(|other| other.sort != variation.sort))
    }

    fn add_variation(&mut self, variation: &Variation, varied: Knowledge, reach: Reach) {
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
            self.conclude(&trial, Conclusion::new(TrialOutcome::NotTried, LEFT_OUT));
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
        let mut all = self.unfit.clone();
        if !titles.is_empty() {
            all.insert(0, format!("the application also reacts to {}", titles.join(", to ")));
        }
        all
    }
}
