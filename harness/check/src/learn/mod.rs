//! The learning phase: runs without faults, which show how the application behaves and what varies between
//! runs.

mod behaviour;
mod content;
mod control;
mod derivation;
mod election;
mod errors;
mod exercise;
mod expectations;
mod fields;
mod idle;
mod progress;
mod races;
mod requests;
mod rest;
mod samples;
mod streams;
mod survey;
mod untouched;
mod variations;
mod varied;
mod writes;

pub(crate) use behaviour::{Behaviour, ExercisedRequest, RequestKind};
pub(crate) use content::{Content, ContentField};
pub(crate) use control::Control;
pub(crate) use election::Election;
pub(crate) use errors::{last_errors, reports_error};
pub(crate) use races::Race;
pub(crate) use samples::{Sample, samples};
pub(crate) use survey::{Reach, verb_of};
pub(crate) use variations::Variation;
pub(crate) use writes::Writes;

use recoup_model::result::{Kind, Verdict};

use self::requests::Requests;
use crate::{Knowledge, Lab, Ran};

/// Why learning stopped early.
pub(crate) enum Stop<E> {
    /// Nothing can be measured, for this reason.
    Problem(String),
    Lab(E),
}

impl<E> From<E> for Stop<E> {
    fn from(error: E) -> Stop<E> {
        Stop::Lab(error)
    }
}

impl Knowledge {
    /// Installs the application and learns the behaviour that the trials will expect.
    pub(crate) async fn learn<L: Lab>(&mut self, lab: &mut L) -> Result<(), Stop<L::Error>> {
        let mut runs = self.observe_at_rest(lab).await?;
        let idle_failure = errors::Failing::find(&runs, &lab.logs().await);
        if idle_failure.is_some() {
            self.forget_retries();
        }
        if self.file.spec.exercise.is_none() {
            let derived = self.derive_exercise(&runs, lab).await?;
            runs.extend(derived);
        } else if !self.exercise.is_empty() {
            runs.push(self.try_written_exercise(lab).await?);
        }
        self.choose_untouched(lab).await;
        if self.exercise.is_empty() {
            runs.push(self.observe_untouched(lab).await?);
        } else {
            lab.say("repeating the exercise to learn the expected result of each action");
            runs.extend(self.learn_consequences(Vec::new(), lab).await?);
        }
        let requests = Requests::of(&runs);
        for (workload, seen) in &mut self.workloads {
            seen.confirm(workload, &requests);
            seen.election = election::find(workload, seen, &requests, lab).await;
        }
        self.except_what_varies(&runs, &requests);
        if let Some(earlier) = idle_failure
            && let Some(failure) = errors::Failing::find(&runs, &lab.logs().await)
            && failure.count != earlier.count
        {
            self.doubt(format!("without any fault, {} keeps failing: {failure}", self.name()));
        }
        self.doubt_silence(&requests);
        self.doubt_idleness();
        Ok(self.time_restart(lab).await?)
    }
}

/// Returns why a run without faults is unusable. Only problems of the application or of the run itself count.
fn objection(ran: &Ran) -> Option<String> {
    if ran.result.verdict == Verdict::Skipped {
        return Some(ran.reason());
    }
    let counts = |kind: Kind| kind.is_doubt() || matches!(kind, Kind::Exercise | Kind::Application);
    let reason = ran.result.typed_reasons().into_iter().find(|reason| counts(reason.kind()))?;
    Some(reason.detail().to_owned())
}

/// Returns `ran`, or an error that stops the check if the run is unusable.
fn usable<E>(ran: Ran) -> Result<Ran, Stop<E>> {
    match objection(&ran) {
        Some(why) => Err(Stop::Problem(format!("without any fault, {why}"))),
        None => Ok(ran),
    }
}
