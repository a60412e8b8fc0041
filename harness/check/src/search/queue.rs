//! The trials that wait.

use std::time::Duration;

use recoup_model::{hash::stable, plan::shard::Shard};

use crate::{Knowledge, trial::Trial, yaml::slug};

/// Trials in their order.
#[derive(Debug, Default)]
pub(super) struct Queue(Vec<Trial>);

fn is_selected_by(trial: &Trial, word: &str) -> bool {
    let word = slug(word);
    trial.name == word || slug(trial.kind.title()) == word
}

impl Queue {
    /// The trials of a shard. They are split by name alone, because each shard learns for itself and may find others. A trial
    /// goes with the first part of its fault.
    pub fn of(mut trials: Vec<Trial>, shard: Option<Shard>) -> Queue {
        if let Some(shard) = shard {
            trials.retain(|trial| {
                let name = trial.parts.first().unwrap_or(&trial.name);
                stable(0, name) % u64::from(shard.of) + 1 == u64::from(shard.number)
            });
        }
        Queue(trials)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Trial> {
        self.0.iter()
    }

    /// The first of these words that is neither the name nor the kind of a trial.
    pub fn unknown_word<'w>(&self, words: &'w [String]) -> Option<&'w String> {
        words.iter().find(|word| !self.iter().any(|trial| is_selected_by(trial, word)))
    }

    /// Keeps the trials with these names or kinds, and those with the parts of their faults. Returns the others.
    pub fn keep_only(&mut self, words: &[String]) -> Vec<Trial> {
        let is_selected =
            |trial: &Trial| words.is_empty() || words.iter().any(|word| is_selected_by(trial, word));
        let parts: Vec<String> =
            self.iter().filter(|trial| is_selected(trial)).flat_map(|trial| trial.parts.clone()).collect();
        self.0.extract_if(.., |trial| !is_selected(trial) && !parts.contains(&trial.name)).collect()
    }

    /// The first trial that fits into the time, or before it a part of its fault.
    pub fn next(&self, known: &Knowledge, left: Duration) -> Option<Trial> {
        let first = self.iter().find(|trial| trial.estimate(known) <= left)?;
        let part = first.parts.iter().find_map(|part| self.iter().find(|trial| trial.name == *part));
        Some(part.unwrap_or(first).clone())
    }

    pub fn remove(&mut self, done: &Trial) {
        self.0.retain(|trial| trial.name != done.name);
    }

    /// Puts the trials with a cause last, because it has a finding.
    pub fn postpone(&mut self, cause: &str) {
        self.0.sort_by_key(|trial| trial.cause == cause);
    }
}
