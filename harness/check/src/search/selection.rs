//! `--shard` and `--only`.

use std::collections::BTreeMap;

use recoup_model::{hash::stable, plan::shard::Shard, result::CheckTrial, yaml::slug};

use crate::{
    learn::Variation,
    trial::{FaultType, Trial},
};

/// The `--only` value that selects all variations.
pub(super) const VARIATIONS: &str = "variations";
pub(super) const EXCLUDED_BY_ONLY: &str = "--only excludes them";

/// Keeps only the trials of `shard`.
///
/// Equivalence classes are not split, because each shard learns separately and may choose a different trial
/// of a class. A combined fault belongs to the shard of its first part.
pub(super) fn keep_shard(trials: &mut Vec<Trial>, shard: Shard) {
    let keys: BTreeMap<String, String> = trials
        .iter()
        .map(|trial| (trial.name.clone(), trial.class.clone().unwrap_or_else(|| trial.name.clone())))
        .collect();
    trials.retain(|trial| {
        has_name(shard, trial.parts.first().and_then(|part| keys.get(part)).unwrap_or(&keys[&trial.name]))
    });
}

/// Returns the closest fault type if `word` cannot be a valid `--only` value. This catches typos early,
/// although trial names are known only after learning.
pub fn misspelled_type(word: &str) -> Option<String> {
    /// The names of trials that resemble their types.
    const TRIALS: [&str; 3] = ["restart", "drain", "restart-without-api"];
    const MAX_TYPOS: usize = 2;
    let word = slug(word);
    let names = FaultType::ALL.map(FaultType::title).into_iter().chain(TRIALS).chain([VARIATIONS]);
    // The name of a workload may come first.
    let names = names.map(|name| slug(CheckTrial::display_name(name)));
    if names.clone().any(|name| word == name || word.ends_with(&format!("-{name}"))) {
        return None;
    }
    let (typos, nearest) = names
        .map(|name| (strsim::damerau_levenshtein(&name, &word), name))
        .min_by_key(|(typos, _)| *typos)?;
    // Every other name has several words.
    (!word.contains('-') || typos <= MAX_TYPOS).then_some(nearest)
}

/// The `--only` value for a fault type.
fn selector(group: &str) -> String {
    slug(CheckTrial::display_name(group))
}

/// Whether `word` selects a fault type.
pub(super) fn is_fault_type(word: &str) -> bool {
    FaultType::ALL.iter().any(|fault| selector(fault.title()) == slug(word))
}

/// True if the trial or the variation of that name belongs to the shard.
pub(super) fn has_name(shard: Shard, name: &str) -> bool {
    stable(0, name) % u64::from(shard.of) + 1 == u64::from(shard.number)
}

pub(super) fn is_selected_by(trial: &Trial, word: &str) -> bool {
    let word = slug(word);
    let names_variation = trial.variation.as_ref().is_some_and(|name| word == *name || word == VARIATIONS);
    trial.name == word || selector(trial.kind.title()) == word || names_variation
}

/// True for the name of a variation, or of one of its trials.
pub(super) fn is_of_variation(word: &str, variation: &Variation) -> bool {
    word == VARIATIONS || slug(word).starts_with(&variation.name)
}

/// Returns the first of `words` that matches no trial, fault type or variation.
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

/// Keeps the trials that `words` select, and the trials for the parts of their faults. Returns the removed
/// trials.
pub(super) fn keep_only(trials: &mut Vec<Trial>, words: &[String]) -> Vec<Trial> {
    let is_selected =
        |trial: &Trial| words.is_empty() || words.iter().any(|word| is_selected_by(trial, word));
    let parts: Vec<String> =
        trials.iter().filter(|trial| is_selected(trial)).flat_map(|trial| trial.parts.clone()).collect();
    trials.extract_if(.., |trial| !is_selected(trial) && !parts.contains(&trial.name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected_types(word: &str) -> Vec<FaultType> {
        let trial =
            |kind: FaultType| Trial::new(kind, "a".to_owned(), String::new(), String::new(), Vec::new());
        FaultType::ALL.into_iter().filter(|kind| is_selected_by(&trial(*kind), word)).collect()
    }

    #[test]
    fn a_selector_selects_exactly_its_fault_type() {
        assert_eq!(selector(FaultType::StaleCache.title()), "stale-caches");
        for kind in FaultType::ALL {
            let word = selector(kind.title());
            assert_eq!((selected_types(&word), misspelled_type(&word)), (vec![kind], None), "{word}");
        }
        assert_eq!(misspelled_type("stale-cahces").as_deref(), Some("stale-caches"));
    }
}
