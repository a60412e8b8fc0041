//! Decides the verdict of a run from the results of its experiments. The exit code and all reports show this verdict.
//!
//! A run passes only if everything that the user asked for was tested and held. Asking for less is allowed: an
//! experiment that was not selected, or that lacks a consent, is not missing.

mod availability;
mod causes;
mod lost_api;
mod questions;
mod row;
mod untested;

use recoup_model::result::{RunResult, Verdict};

/// Sets `verdict`, `untested`, `availability` and `answers`. Call this again after a change to the other fields.
pub fn conclude(run: &mut RunResult) {
    let is_search: bool = run.check.is_some() || run.exploration.is_some();
    run.untested = if is_search { Vec::new() } else { untested::experiments(run) };
    run.answers = questions::answer(run);
    let (availability, open) = availability::judge(run);
    run.availability = availability;
    run.untested.extend(open);
    let verdict: Verdict = match run.answers.is_empty() {
        true => run.worst_verdict(),
        false => questions::verdict(&run.answers),
    };
    let is_complete: bool = !run.incomplete && run.untested.iter().all(|untested| !untested.required);
    run.verdict = if verdict == Verdict::Pass && !is_complete { Verdict::Inconclusive } else { verdict };
}
