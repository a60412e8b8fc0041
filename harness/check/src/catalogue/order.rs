//! Pairs of faults, and the order of all trials.

use std::collections::BTreeMap;

use recoup_model::hash::stable;

use crate::trial::{FaultType, Trial};

/// The maximum number of fault pairs per workload.
const MAX_PAIRS: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Round {
    FirstOfItsKind,
    Quick,
    Long,
}

/// Returns trials that combine a watch disconnect with a lost response or a crash.
pub(super) fn pairs(singles: &[Trial], seed: u64) -> Vec<Trial> {
    let certain = || singles.iter().filter(|trial| trial.may_miss.is_none() && trial.pruned.is_none());
    let mut all = Vec::new();
    for write in
        certain().filter(|trial| matches!(trial.kind, FaultType::LostResponse | FaultType::CrashAfterWrite))
    {
        for watch in certain().filter(|trial| trial.kind == FaultType::BrokenWatch) {
            all.push(Trial {
                name: format!("{}-and-{}", write.name, watch.name),
                kind: FaultType::Pair,
                class: None,
                cause: format!("{}-and-{}", write.cause, watch.cause),
                fault: format!("{} together with {}", watch.fault, write.fault),
                steps: [&watch.steps[..], &write.steps[..]].concat(),
                parts: vec![watch.name.clone(), write.name.clone()],
                ..write.clone()
            });
        }
    }
    all.sort_by_cached_key(|pair| stable(seed, &pair.name));
    all.truncate(MAX_PAIRS);
    all
}

/// Sorts trials so that every fault type runs once before any type runs twice.
///
/// The remaining trials of each type are spread evenly, so that crashes reset the backoff that the client
/// built up in between. The types that most often find bugs are placed in the first quarter.
pub(super) fn in_order(trials: Vec<Trial>) -> Vec<Trial> {
    let mut by_kind: BTreeMap<FaultType, Vec<Trial>> = BTreeMap::new();
    for trial in trials {
        by_kind.entry(trial.kind).or_default().push(trial);
    }
    let mut placed = Vec::new();
    for trials in by_kind.into_values() {
        let count = trials.len();
        for (index, trial) in trials.into_iter().enumerate() {
            let round = match index {
                0 => Round::FirstOfItsKind,
                _ if trial.is_long() => Round::Long,
                _ => Round::Quick,
            };
            let is_likely = matches!(
                trial.kind,
                FaultType::SustainedErrors
                    | FaultType::LostResponse
                    | FaultType::ExpiredWatch
                    | FaultType::LateEvents
            );
            let permille = index * if is_likely { 250 } else { 1000 } / count;
            // Variations differ in their intermediate states, which a controller forgets when it restarts. So
            // their trials with a restart come first.
            let is_later = trial.variation.is_some()
                && !matches!(trial.kind, FaultType::CrashAfterWrite | FaultType::StaleCache);
            placed.push(((round, permille, is_later), trial));
        }
    }
    placed.sort_by_key(|(place, _)| *place);
    placed.into_iter().map(|(.., trial)| trial).collect()
}
