//! Decides the questions of an acceptance file.

use recoup_model::{
    acceptance::{Answer, Answered, Level, Question},
    plan::selects,
    result::{ExperimentResult, ReasonKind, RunResult, Verdict},
};

pub(super) fn answer(run: &RunResult) -> Vec<Answered> {
    let questions = run.selection.iter().flat_map(|selection| &selection.questions);
    questions
        .map(|question| Answered { question: question.clone(), answer: decide(question, &run.experiments) })
        .collect()
}

fn decide(question: &Question, all: &[ExperimentResult]) -> Answer {
    let results: Vec<&ExperimentResult> = all.iter().filter(|result| question.covers(&result.id)).collect();
    let has = |verdict: Verdict| results.iter().any(|result| result.verdict == verdict);
    let is_missing = |result: &&ExperimentResult| {
        result.verdict == Verdict::Skipped && !result.has_reason(ReasonKind::Inapplicable)
    };
    let has_no_result = |selector: &String| results.iter().all(|result| !selects(selector, &result.id));
    if has(Verdict::Fail) {
        Answer::No
    } else if has(Verdict::Inconclusive)
        || results.iter().any(|result| result.has_reason(ReasonKind::LeftOut))
    {
        Answer::Unclear
    } else if !has(Verdict::Pass) {
        Answer::NotTestable
    } else if results.iter().any(is_missing) || question.experiments.iter().any(has_no_result) {
        Answer::PartlyTested
    } else {
        Answer::Yes
    }
}

/// The verdict on the questions of the level `must`. Without any, nothing could have failed.
pub(super) fn verdict(answers: &[Answered]) -> Verdict {
    let required = answers.iter().filter(|answered| answered.question.level == Level::Must);
    let verdicts = required.map(|answered| match answered.answer {
        Answer::Yes => Verdict::Pass,
        Answer::No => Verdict::Fail,
        Answer::Unclear | Answer::PartlyTested | Answer::NotTestable => Verdict::Inconclusive,
    });
    verdicts.max().unwrap_or(Verdict::Inconclusive)
}
