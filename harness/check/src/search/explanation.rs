//! Debugging details for a finding: the application's writes with and without the fault, and its logged
//! errors.

use std::collections::BTreeSet;

use recoup_judge::SymptomKind;
use recoup_model::{
    record::{
        event::{Event, Phase},
        request::Exchange,
    },
    result::WritePair,
};

use crate::{
    AppModel, ExperimentRun,
    app_model::with_short_names,
    learn::{Writes, reports_error},
    trial::Trial,
};

/// The maximum number of rows per action.
const MAX_ROWS: usize = 10;
/// The maximum number of identical rows shown before the first difference.
const COMMON_ROWS: usize = 3;
const MAX_LINES: usize = 4;

/// The index of the action after which a symptom was seen.
pub(super) fn failed_action(symptom: &SymptomKind) -> Option<usize> {
    match symptom {
        SymptomKind::Objects { action, .. } => Some(*action),
        SymptomKind::Excess { limit } => Some(limit.in_action? as usize - 1),
        _ => None,
    }
}

/// Compares the writes of the action with the fault and of the action with the symptom. The result is empty
/// if the symptom is not tied to an action.
pub(super) fn compare_writes(
    trial: &Trial,
    symptom: &SymptomKind,
    ran: &ExperimentRun,
    known: &AppModel,
) -> Vec<WritePair> {
    let index = |number: u32| number as usize - 1;
    let failed_index = failed_action(symptom);
    // The actions of a trial's own exercise would be counted too.
    let has_own_exercise = trial.has_own_exercise() || trial.needs_reference;
    let Some(usual) = known.usual_writes.last() else { return Vec::new() };
    if failed_index.is_none() || has_own_exercise {
        return Vec::new();
    }
    let faulty = Writes::of(ran, known);
    let mut pairs = Vec::new();
    for action in BTreeSet::from_iter(failed_index.into_iter().chain(trial.action().map(index))) {
        // A trial may repeat the exercise.
        let in_exercise = action % known.exercise.len();
        let title = with_short_names(&known.exercise[in_exercise].title(), known);
        pairs.extend(side_by_side(
            &title,
            &lines(usual.in_action(in_exercise)),
            &lines(faulty.in_action(action)),
        ));
    }
    pairs
}

/// Pairs the writes of two runs, starting shortly before their first difference.
fn side_by_side(action: &str, usual: &[String], faulty: &[String]) -> Vec<WritePair> {
    let common = usual.iter().zip(faulty).take_while(|(left, right)| left == right).count();
    let pair = |row: usize| WritePair {
        action: action.to_owned(),
        without_fault: usual.get(row).cloned().unwrap_or_default(),
        with_fault: faulty.get(row).cloned().unwrap_or_default(),
    };
    (common.saturating_sub(COMMON_ROWS)..usual.len().max(faulty.len())).take(MAX_ROWS).map(pair).collect()
}

/// A line for each series of equal writes.
fn lines(writes: &[Exchange]) -> Vec<String> {
    let described: Vec<String> = writes.iter().map(describe).collect();
    let line = |series: &[String]| match series {
        [only] => only.clone(),
        _ => format!("{} ({} times)", series[0], series.len()),
    };
    described.chunk_by(String::eq).map(line).collect()
}

fn describe(write: &Exchange) -> String {
    let request = format!("{} {}", write.request.kind(), write.request.name).trim_end().to_owned();
    match write.status {
        Some(..300) => request,
        Some(status) => format!("{request}: {status}"),
        None if write.applied => format!("{request}: applied, no response"),
        None => format!("{request}: no response"),
    }
}

/// Returns the first errors and warnings that the application logged after the fault.
pub(super) fn log_lines(ran: &ExperimentRun) -> Vec<String> {
    let mut clients = BTreeSet::new();
    let mut fault = None;
    for record in &ran.records {
        match &record.event {
            Event::Requested(exchange) => drop(clients.insert(&exchange.by.name)),
            Event::PhaseStarted { phase: Phase::Fault } => fault = Some(record.at),
            _ => {}
        }
    }
    let excerpts = ran.result.diagnostics.iter().flat_map(|diagnostics| &diagnostics.excerpts);
    let of_clients = excerpts.filter(|excerpt| clients.iter().any(|pod| excerpt.of.contains(*pod)));
    of_clients
        .flat_map(|excerpt| &excerpt.lines)
        .filter(|(at, line)| Some(*at) >= fault && reports_error(line))
        .map(|(_, line)| line.clone())
        .take(MAX_LINES)
        .collect()
}
