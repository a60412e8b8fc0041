//! Describes a finding in steps: what the user did, what recoup injected, what the application did, and the
//! result.

use recoup_model::{faults::ExerciseAction, record::request::Exchange};

use super::{explanation::failed_action, naming::NamedSymptom};
use crate::{AppModel, ExperimentRun, app_model::with_short_names, learn::Writes, trial::Trial};

/// The maximum number of requests listed in a step.
const MAX_REQUESTS: usize = 3;

/// Returns the steps of the confirmation run `ran`, each as a sentence. `description` describes the symptom.
pub(super) fn steps(
    trial: &Trial,
    symptom: &NamedSymptom,
    description: &str,
    ran: &ExperimentRun,
    known: &AppModel,
) -> Vec<String> {
    let fault_action = trial.action().filter(|_| !trial.has_own_exercise()).map(|number| number as usize - 1);
    let failed = failed_action(&symptom.kind).filter(|_| !known.exercise.is_empty());
    let injection = format!("recoup injects {}.", trial.injected());
    let mut steps: Vec<String> = Vec::from_iter(fault_action.is_none().then(|| injection.clone()));
    if let Some(last) = fault_action.max(failed) {
        // A trial may repeat the exercise.
        for (index, action) in known
            .exercise
            .iter()
            .cycle()
            .enumerate()
            .take(last + 1)
            .skip(trial.affected_actions(known).start.min(last))
        {
            steps.push(describe_action(action));
            steps.extend((fault_action == Some(index)).then(|| injection.clone()));
        }
    }
    let reaction = failed
        .filter(|_| !trial.has_own_exercise())
        .and_then(|action| describe_reaction(trial, action, ran, known));
    steps.push(reaction.unwrap_or_else(|| format!("Then {description}.")));
    steps.push(format!("Result: {}.", symptom.evidence()));
    steps.iter().map(|step| with_short_names(step, known)).collect()
}

fn describe_action(action: &ExerciseAction) -> String {
    let object = action.object().map(String::from).unwrap_or_default();
    match (&action.patch, &action.delete) {
        (Some(patch), _) => format!("The user patches {object} with `{}`.", patch.with),
        (_, Some(_)) => format!("The user deletes {object}."),
        _ => format!("The user creates {object}."),
    }
}

/// Compares the successful writes after an action with those of the runs without faults.
fn describe_reaction(trial: &Trial, action: usize, ran: &ExperimentRun, known: &AppModel) -> Option<String> {
    let name = known.name();
    let length = known.exercise.len();
    let usual = known.usual_writes.last()?.in_action(action % length);
    let writes = Writes::of(ran, known);
    let faulty = writes.in_action(if trial.needs_reference { action + length } else { action });
    let extra = surplus(faulty, usual).map(|requests| format!("also sends {requests}"));
    let missing = surplus(usual, faulty).map(|requests| format!("does not complete {requests}"));
    let differences: Vec<String> = extra.into_iter().chain(missing).collect();
    if differences.is_empty() {
        return trial
            .needs_reference
            .then(|| format!("{name} sends its usual writes, but with different content."));
    }
    Some(format!("Compared with a run without the fault, {name} {}.", differences.join(", and ")))
}

/// Lists the writes in `run` that `other` lacks. Only creates and deletes are compared by count, because the
/// number of updates varies.
fn surplus(run: &[Exchange], other: &[Exchange]) -> Option<String> {
    let mut names: Vec<String> = Vec::new();
    for write in run.iter().filter(|write| write.applied) {
        let request = &write.request;
        let count = |writes: &[Exchange]| {
            writes.iter().filter(|one| one.applied && one.request.kind() == request.kind()).count()
        };
        let is_counted = ["create", "delete"].contains(&request.verb.as_str());
        let name = format!("`{}`", format!("{} {}", request.kind(), request.name).trim_end());
        if (count(other) == 0 || (is_counted && count(run) > count(other))) && !names.contains(&name) {
            names.push(name);
        }
    }
    names.truncate(MAX_REQUESTS);
    (!names.is_empty()).then(|| names.join(", "))
}
