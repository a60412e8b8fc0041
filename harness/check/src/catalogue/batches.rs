//! Injects independent faults of one type in a single trial, so that they share the exercise and their waits overlap.
//!
//! Failed writes and crashes are not batched, because the retry after one would hide a missing retry after another.

use recoup_model::trials::repetition::group;

use super::Subject;
use crate::trial::{FaultType, Miss, Trial};

/// Whether a trial delays one response, or breaks a secondary watch before the exercise.
fn is_independent(subject: Subject<'_>, trial: &Trial) -> bool {
    let Subject { known, seen, .. } = subject;
    let is_secondary = |resource: &String| {
        known.is_watched_on_demand(resource)
            && seen.watches.get(resource).is_some_and(|watch| watch.is_standing)
    };
    match trial.kind {
        _ if trial.class.is_none() || trial.pruned.is_some() => false,
        FaultType::BrokenWatch | FaultType::WatchError | FaultType::ExpiredWatch => {
            trial.action().is_none() && trial.resource().is_some_and(is_secondary)
        }
        FaultType::LateResponse => true,
        _ => false,
    }
}

/// Returns the batches, and moves their members to the extended set.
pub(super) fn batches(subject: Subject<'_>, singles: &mut [Trial]) -> Vec<Trial> {
    let independent = singles.iter_mut().filter(|trial| is_independent(subject, trial));
    let mut all: Vec<Trial> = Vec::new();
    for ((kind, action), trials) in group(independent.map(|trial| ((trial.kind, trial.action()), trial))) {
        let members: Vec<Trial> = group(trials.iter().map(|trial| (&trial.class, trial)))
            .into_iter()
            .map(|(_, alike)| Trial { parts: Vec::new(), ..(**alike[0]).clone() })
            .collect();
        let [first, _, ..] = &members[..] else { continue };
        let others: Vec<String> =
            members[1..].iter().filter_map(Trial::request).map(|request| format!("`{request}`")).collect();
        let name = subject.name(&format!("{} batch {}", kind.title(), action.unwrap_or_default()));
        let fault = format!("{}, and the same for {}", first.fault, others.join(", "));
        let steps = members.iter().flat_map(|member| member.steps.clone()).collect();
        let batch = Trial::new(kind, name, first.cause.clone(), fault, steps);
        all.push(Trial {
            members,
            may_miss: Some(Miss::Always("the faults of these batches were split into separate trials")),
            ..batch
        });
        trials.into_iter().for_each(|trial| trial.class = None);
    }
    all
}
