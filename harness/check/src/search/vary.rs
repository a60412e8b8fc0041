//! Turns a variation of the exercise into trials.

use recoup_model::result::{CheckTrial, TrialOutcome};

use super::{
    board::{Board, Conclusion},
    job::Job,
    selection::{LEFT_OUT, VARIATIONS, keep_only},
};
use crate::{
    Knowledge, Lab,
    catalogue::trials_of_variation,
    learn::{Stop, Variation},
};

pub(super) const UNRELIABLE: &str =
    "their exercise has other consequences from time to time, even without a fault";

impl<L: Lab> Job<'_, L> {
    pub(super) async fn vary(&mut self, variation: &Variation) -> Result<(), L::Error> {
        self.warm_up().await?;
        self.lab.say(&format!("trying whether it reacts to {}", variation.title));
        let learned = self.known.learn_variation(variation, self.lab).await;
        match learned {
            Ok(varied) => self.board.borrow_mut().add_variation(variation, varied),
            Err(Stop::Problem(why)) => {
                self.lab.say(&format!("  that gives no trials: {why}"));
                self.board
                    .borrow_mut()
                    .unfit
                    .push(format!("{} gives no trials, because {why}", variation.title));
            }
            Err(Stop::Lab(error)) => return Err(error),
        }
        Ok(())
    }
}

impl Board {
    fn add_variation(&mut self, variation: &Variation, varied: Knowledge) {
        let mut trials = trials_of_variation(&varied, variation);
        for trial in keep_only(&mut trials, &self.only) {
            self.conclude(&trial, Conclusion::new(TrialOutcome::NotTried, LEFT_OUT));
        }
        self.planned += trials.len();
        self.schedule.waiting.extend(trials);
        self.varied.insert(variation.name.clone(), varied);
    }

    /// What came of the variations that were tried, in sentences.
    pub fn sentences_on_variations(&self) -> Vec<String> {
        let learned = self.varied.values().flat_map(|varied| &varied.variation);
        let titles: Vec<&str> = learned.map(|variation| variation.title.as_str()).collect();
        let mut all = self.unfit.clone();
        if !titles.is_empty() {
            all.insert(0, format!("it also reacts to {}", titles.join(", to ")));
        }
        all
    }
}

/// A variation that was not learned, as the result lists it. `why` is empty if there was no time for it.
pub(super) fn entry(variation: &Variation, why: &str) -> CheckTrial {
    CheckTrial {
        id: format!("check/{}", variation.name),
        group: VARIATIONS.to_owned(),
        fault: format!("faults when {}", variation.title),
        request: String::new(),
        outcome: TrialOutcome::NotTried,
        detail: why.to_owned(),
    }
}
