//! `--shard` and `--only`.

use recoup_model::{hash::stable, plan::shard::Shard};

use crate::{trial::Trial, yaml::slug};

/// Trials are split by name alone, because each shard learns for itself and may find others. A trial goes with the first
/// part of its fault.
pub(super) fn is_in_shard(trial: &Trial, shard: Shard) -> bool {
    let name = trial.parts.first().unwrap_or(&trial.name);
    stable(0, name) % u64::from(shard.of) + 1 == u64::from(shard.number)
}

fn is_selected_by(trial: &Trial, word: &str) -> bool {
    let word = slug(word);
    trial.name == word || slug(trial.kind.title()) == word
}

/// The first of these words that is neither the name nor the kind of a trial.
pub(super) fn unknown_word<'w>(trials: &[Trial], words: &'w [String]) -> Option<&'w String> {
    words.iter().find(|word| !trials.iter().any(|trial| is_selected_by(trial, word)))
}

/// Keeps the trials with these names or kinds, and those with the parts of their faults. Returns the others.
pub(super) fn keep_only(trials: &mut Vec<Trial>, words: &[String]) -> Vec<Trial> {
    let is_selected =
        |trial: &Trial| words.is_empty() || words.iter().any(|word| is_selected_by(trial, word));
    let parts: Vec<String> =
        trials.iter().filter(|trial| is_selected(trial)).flat_map(|trial| trial.parts.clone()).collect();
    trials.extract_if(.., |trial| !is_selected(trial) && !parts.contains(&trial.name)).collect()
}
