//! `--shard` and `--only`.

use recoup_model::{hash::stable, plan::shard::Shard, suite::yaml::slug};

use crate::{learn::Variation, trial::Trial};

/// The word for all variations.
pub(super) const VARIATIONS: &str = "variations";
pub(super) const LEFT_OUT: &str = "--only leaves them out";

/// Trials are split by name alone, because each shard learns for itself and may find others. A trial goes with the first
/// part of its fault.
pub(super) fn is_in_shard(trial: &Trial, shard: Shard) -> bool {
    has_name(shard, trial.parts.first().unwrap_or(&trial.name))
}

/// True if the trial or the variation of that name belongs to the shard.
pub(super) fn has_name(shard: Shard, name: &str) -> bool {
    stable(0, name) % u64::from(shard.of) + 1 == u64::from(shard.number)
}

pub(super) fn is_selected_by(trial: &Trial, word: &str) -> bool {
    let word = slug(word);
    let names_variation = trial.variation.as_ref().is_some_and(|name| word == *name || word == VARIATIONS);
    trial.name == word || slug(trial.kind.title()) == word || names_variation
}

/// True for the name of a variation, or of one of its trials.
pub(super) fn is_of_variation(word: &str, variation: &Variation) -> bool {
    word == VARIATIONS || slug(word).starts_with(&variation.name)
}

/// The first of these words that names no trial, no kind and no variation.
pub(super) fn unknown_word<'w>(
    trials: &[Trial],
    variations: &[Variation],
    words: &'w [String],
) -> Option<&'w String> {
    words.iter().find(|word| {
        !trials.iter().any(|trial| is_selected_by(trial, word))
            && !variations.iter().any(|variation| is_of_variation(word, variation))
    })
}

/// Keeps the trials with these names or kinds, and those with the parts of their faults. Returns the others.
pub(super) fn keep_only(trials: &mut Vec<Trial>, words: &[String]) -> Vec<Trial> {
    let is_selected =
        |trial: &Trial| words.is_empty() || words.iter().any(|word| is_selected_by(trial, word));
    let parts: Vec<String> =
        trials.iter().filter(|trial| is_selected(trial)).flat_map(|trial| trial.parts.clone()).collect();
    trials.extract_if(.., |trial| !is_selected(trial) && !parts.contains(&trial.name)).collect()
}
