//! `--shard` and `--only`.

use std::collections::BTreeMap;

use recoup_model::{hash::stable, plan::shard::Shard, suite::yaml::slug};

use crate::{
    learn::Variation,
    trial::{FaultKind, Trial},
};

/// The word for all variations.
pub(super) const VARIATIONS: &str = "variations";
pub(super) const LEFT_OUT: &str = "--only leaves them out";

/// Keeps the shard's trials. Each shard learns for itself and may choose another trial of a class, so classes are not split.
/// A trial goes with the first part of its fault.
pub(super) fn keep_shard(trials: &mut Vec<Trial>, shard: Shard) {
    let keys: BTreeMap<String, String> = trials
        .iter()
        .map(|trial| (trial.name.clone(), trial.class.clone().unwrap_or_else(|| trial.name.clone())))
        .collect();
    trials.retain(|trial| {
        has_name(shard, trial.parts.first().and_then(|part| keys.get(part)).unwrap_or(&keys[&trial.name]))
    });
}

/// Returns the type of fault that a word of `--only` resembles, if it cannot be valid itself. The names of trials are known
/// only after learning.
pub fn misspelled_type(word: &str) -> Option<String> {
    /// The names of trials that resemble their types.
    const TRIALS: [&str; 3] = ["restart", "drain", "restart-without-api"];
    const MAX_TYPOS: usize = 2;
    let word = slug(word);
    let known: Vec<String> = FaultKind::ALL
        .map(FaultKind::title)
        .into_iter()
        .chain(TRIALS)
        .chain([VARIATIONS])
        .map(slug)
        .collect();
    // The name of a workload may come first.
    if known.iter().any(|name| word == *name || word.ends_with(&format!("-{name}"))) {
        return None;
    }
    let nearest = known.into_iter().min_by_key(|name| strsim::damerau_levenshtein(name, &word))?;
    // Every other name has several words.
    (!word.contains('-') || strsim::damerau_levenshtein(&nearest, &word) <= MAX_TYPOS).then_some(nearest)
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
