//! Translates the failed conditions of an experiment into symptoms of the application. This module does not
//! filter them: every failed condition of the application is a symptom.

use recoup_model::{
    faults::{Difference, Step},
    result::{AssertionResult, ExperimentResult, ReasonKind, Verdict},
    suite::{Assertion, AtMost},
};

use super::LiveJudge;

/// A symptom that the application showed after a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symptom {
    /// The type of symptom.
    pub kind: SymptomKind,
    /// A description of the measurement that shows the symptom.
    pub evidence: String,
    /// The failed assertion, if the symptom comes from an assertion of the plan.
    pub assertion: Option<Assertion>,
}

/// The types of symptoms.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum SymptomKind {
    /// A replica wrote to the API after it had lost the leader election lock.
    TwoLeaders,
    /// The application retried a failed request without backing off.
    RetryStorm,
    /// The application had fewer ready pods at the end than before the fault.
    NotReady,
    /// Requests to the application failed for longer than allowed.
    Outage,
    /// The application did not reopen its watch of `resource`.
    LostWatch { resource: String },
    /// The application stopped sending a periodic `request`.
    StoppedRequest { request: String },
    /// A webhook did not respond, which blocked an action of the exercise.
    WebhookDown,
    /// The exercise action with the index `action` left objects in an unexpected state.
    Objects { action: usize, difference: Difference },
    /// An object changed that should have stayed unchanged.
    Untouched { difference: Difference },
    /// The application created or deleted too many objects, even if it corrected that later.
    Excess { limit: AtMost },
    /// The application panicked, even if it recovered.
    Panic,
    /// Another assertion failed. `assertion` is its name.
    Other { assertion: String },
}

impl LiveJudge {
    /// The application's symptoms that made `result` a failure. Failures of the cluster are excluded.
    pub fn symptoms(&self, result: &ExperimentResult) -> Vec<Symptom> {
        let failures = result.failures();
        let decides = |condition: &AssertionResult| {
            condition.verdict == Verdict::Fail && failures.contains(&condition.topic())
        };
        let mut symptoms = Vec::new();
        let readiness = result.application.iter().map(|application| &application.whole);
        for (index, condition) in result.assertions.iter().chain(readiness).enumerate() {
            if !decides(condition) {
                continue;
            }
            let assertion = self.timeline.plan.assertions.get(index);
            let kinds = match (assertion, condition.kind()) {
                (Some(assertion), _) => self.of_assertion(assertion, &condition.name),
                (None, ReasonKind::Exercise) => self.of_exercises(),
                (None, ReasonKind::Application) => vec![SymptomKind::NotReady],
                (None, _) => Vec::new(),
            };
            for kind in kinds {
                symptoms.push(Symptom {
                    kind,
                    evidence: condition.detail.clone(),
                    assertion: assertion.cloned(),
                });
            }
        }
        symptoms
    }

    fn of_assertion(&self, assertion: &Assertion, name: &str) -> Vec<SymptomKind> {
        match assertion {
            Assertion::NoLostWrites(_) => Vec::new(),
            Assertion::NoWritesWithoutLease(_) => vec![SymptomKind::TwoLeaders],
            Assertion::NoRetryStorm(_) => vec![SymptomKind::RetryStorm],
            Assertion::Gap(_) => vec![SymptomKind::Outage],
            Assertion::AtMost(limit) => vec![SymptomKind::Excess { limit: limit.clone() }],
            Assertion::NoPanic(_) => vec![SymptomKind::Panic],
            Assertion::Resumes(settings) => match settings.title().strip_prefix("watch ") {
                Some(resource) => vec![SymptomKind::LostWatch { resource: resource.to_owned() }],
                None => vec![SymptomKind::StoppedRequest { request: settings.title() }],
            },
            Assertion::Unchanged(settings) => {
                let differences = super::unchanged::differences(&self.timeline, settings).unwrap_or_default();
                differences.into_iter().map(|difference| SymptomKind::Untouched { difference }).collect()
            }
            _ => vec![SymptomKind::Other { assertion: name.to_owned() }],
        }
    }

    fn of_exercises(&self) -> Vec<SymptomKind> {
        let timeline = &self.timeline;
        let mut kinds = vec![SymptomKind::WebhookDown; timeline.blocked.len()];
        for (number, step) in (1..).zip(&timeline.plan.steps) {
            if let Step::Exercise(exercise) = step
                && let Some((action, _, differences)) = timeline.exercises.unmet(number, exercise)
            {
                kinds.extend(
                    differences.into_iter().map(|difference| SymptomKind::Objects { action, difference }),
                );
            }
        }
        kinds
    }
}
