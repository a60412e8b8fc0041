//! Lists the experiments that a run skipped or shortened, and decides which of them the user asked for.

use recoup_model::{
    acceptance::Level,
    plan::selects,
    result::{ExperimentResult, ReasonKind, RunResult, Selection, Untested, UntestedKind, Verdict},
    trials::repetition::distinct,
};

/// One entry for each experiment and reason.
pub(super) fn experiments(run: &RunResult) -> Vec<Untested> {
    let skipped = run.experiments.iter().filter(|result| result.verdict == Verdict::Skipped);
    let skipped = skipped.map(|result| {
        Untested::new(UntestedKind::Experiment, &result.id, result.explanation(), is_required(run, result))
    });
    let parts = run.experiments.iter().flat_map(|result| {
        result.untested.iter().map(|what| Untested::new(UntestedKind::Part, &result.id, what.clone(), false))
    });
    distinct(skipped.chain(parts))
}

/// Whether the experiment with this ID can affect the verdict. With questions, only those of the level `must` do.
pub(super) fn decides(run: &RunResult, id: &str) -> bool {
    let questions = run.selection.as_ref().map_or(&[][..], |selection| &selection.questions);
    questions.is_empty()
        || questions.iter().any(|question| question.level == Level::Must && question.covers(id))
}

/// Whether the run cannot pass without this skipped experiment.
fn is_required(run: &RunResult, skipped: &ExperimentResult) -> bool {
    let Some(Selection { names, questions }) = &run.selection else { return false };
    let is_applicable: bool = !skipped.has_reason(ReasonKind::Inapplicable);
    if !questions.is_empty() {
        return is_applicable && decides(run, &skipped.id);
    }
    let has_run = |name: &String| {
        run.experiments.iter().any(|result| result.verdict != Verdict::Skipped && selects(name, &result.id))
    };
    is_applicable && !skipped.has_reason(ReasonKind::Consent)
        || names.iter().any(|name| selects(name, &skipped.id) && !has_run(name))
}
