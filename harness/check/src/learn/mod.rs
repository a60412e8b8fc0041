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
mod idle_run;
mod progress;
mod races;
mod requests;
mod samples;
mod streams;
mod survey;
mod untouched;
mod variations;
mod varied;
mod writes;

pub(crate) use behaviour::{Behaviour, ExercisedRequest, RequestType};
pub(crate) use content::{Content, ContentField};
pub(crate) use control::Control;
pub(crate) use election::Election;
pub(crate) use errors::{last_errors, reports_error};
pub(crate) use races::Race;
pub(crate) use samples::{Sample, samples};
pub(crate) use survey::{WriteCoverage, verb_of};
pub(crate) use variations::Variation;
pub(crate) use varied::LearnedVariation;
pub(crate) use writes::Writes;

use recoup_model::result::{ReasonKind, Verdict};

use self::requests::Requests;
use crate::{AppModel, ExperimentRun, TestEnvironment};

/// Why learning stopped early.
pub(crate) enum Stop<E> {
    /// Nothing can be measured, for this reason.
    Problem(String),
    TestEnvironment(E),
}

impl<E> From<E> for Stop<E> {
    fn from(error: E) -> Stop<E> {
        Stop::TestEnvironment(error)
    }
}

impl AppModel {
    /// Installs the application and learns the behaviour that the trials will expect.
    pub(crate) async fn learn<L: TestEnvironment>(
        &mut self,
        environment: &mut L,
    ) -> Result<(), Stop<L::Error>> {
        let mut runs = self.observe_idle(environment).await?;
        let idle_failure = errors::Failing::find(&runs, &environment.logs().await);
        if idle_failure.is_some() {
            self.forget_retries();
        }
        if self.file.spec.exercise.is_none() {
            let derived = self.derive_exercise(&runs, environment).await?;
            runs.extend(derived);
        } else if !self.exercise.is_empty() {
            runs.push(self.try_written_exercise(environment).await?);
        }
        self.choose_untouched(environment).await;
        if self.exercise.is_empty() {
            runs.push(self.observe_untouched(environment).await?);
        } else {
            environment.say("repeating the exercise to learn the expected result of each action");
            runs.extend(self.learn_consequences(Vec::new(), environment).await?);
        }
        let requests = Requests::of(&runs);
        for (workload, seen) in &mut self.workloads {
            seen.confirm(workload, &requests);
            seen.election = election::find(workload, seen, &requests, environment).await;
        }
        self.except_what_varies(&runs, &requests);
        if let Some(earlier) = idle_failure
            && let Some(failure) = errors::Failing::find(&runs, &environment.logs().await)
            && failure.count != earlier.count
        {
            self.mark_inconclusive(format!("without any fault, {} keeps failing: {failure}", self.name()));
        }
        self.flag_missing_requests(&requests);
        self.flag_inactive_controller();
        Ok(self.time_restart(environment).await?)
    }
}

/// Returns why a run without faults is unusable. Only problems of the application or of the run itself count.
fn failure_reason(ran: &ExperimentRun) -> Option<String> {
    if ran.result.verdict == Verdict::Skipped {
        return Some(ran.reason());
    }
    let counts =
        |kind: ReasonKind| kind.is_doubt() || matches!(kind, ReasonKind::Exercise | ReasonKind::Application);
    let reason = ran.result.reasons.iter().find(|reason| counts(reason.kind())).cloned()?;
    Some(reason.detail().to_owned())
}

/// Returns `ran`, or an error that stops the check if the run is unusable.
fn usable<E>(ran: ExperimentRun) -> Result<ExperimentRun, Stop<E>> {
    match failure_reason(&ran) {
        Some(why) => Err(Stop::Problem(format!("without any fault, {why}"))),
        None => Ok(ran),
    }
}
