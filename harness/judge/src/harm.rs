//! What the failed conditions of an experiment mean for the application. Nothing is excused here: each is a harm.

use recoup_model::{
    faults::{Difference, Step},
    result::{AssertionResult, ExperimentResult, Kind, Verdict},
    suite::{Assertion, AtMost},
};

use super::LiveJudge;

/// Something that a fault has done to the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Harm {
    /// What it is.
    pub kind: HarmKind,
    /// What was measured.
    pub evidence: String,
    /// The plan's assertion that has failed, if it is one.
    pub assertion: Option<Assertion>,
}

/// The kinds of harm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum HarmKind {
    /// A replica has written after it had lost the lock.
    TwoLeaders,
    /// It has repeated a failed request without a pause.
    RetryStorm,
    /// It has fewer ready pods at the end.
    NotReady,
    /// Its users had an outage.
    Outage,
    /// It has not opened its watch of that resource again.
    LostWatch { resource: String },
    /// It has stopped to send that regular request.
    StoppedRequest { request: String },
    /// A webhook did not answer, so an action of the exercise was not possible.
    WebhookDown,
    /// The action with that index had other consequences than expected.
    Objects { action: usize, difference: Difference },
    /// An object that should have stayed as it was has not.
    Untouched { difference: Difference },
    /// It has created or deleted more objects than it should, whether or not it has mended that.
    Excess { limit: AtMost },
    /// It has panicked, whether or not it has recovered.
    Panic,
    /// The assertion with that name has failed.
    Other { assertion: String },
}

impl LiveJudge {
    /// The harms that have failed the experiment with this result. A failure of the cluster is none.
    pub fn harms(&self, result: &ExperimentResult) -> Vec<Harm> {
        let failures = result.failures();
        let decides = |condition: &AssertionResult| {
            condition.verdict == Verdict::Fail && failures.contains(&condition.topic())
        };
        let mut harms = Vec::new();
        let readiness = result.application.iter().map(|application| &application.whole);
        for (index, condition) in result.assertions.iter().chain(readiness).enumerate() {
            if !decides(condition) {
                continue;
            }
            let assertion = self.timeline.plan.assertions.get(index);
            let kinds = match (assertion, condition.kind()) {
                (Some(assertion), _) => self.of_assertion(assertion, &condition.name),
                (None, Kind::Exercise) => self.of_exercises(),
                (None, Kind::Application) => vec![HarmKind::NotReady],
                (None, _) => Vec::new(),
            };
            for kind in kinds {
                harms.push(Harm { kind, evidence: condition.detail.clone(), assertion: assertion.cloned() });
            }
        }
        harms
    }

    fn of_assertion(&self, assertion: &Assertion, name: &str) -> Vec<HarmKind> {
        match assertion {
            Assertion::NoLostWrites(_) => Vec::new(),
            Assertion::NoWritesWithoutLease(_) => vec![HarmKind::TwoLeaders],
            Assertion::NoRetryStorm(_) => vec![HarmKind::RetryStorm],
            Assertion::Gap(_) => vec![HarmKind::Outage],
            Assertion::AtMost(limit) => vec![HarmKind::Excess { limit: limit.clone() }],
            Assertion::NoPanic(_) => vec![HarmKind::Panic],
            Assertion::Resumes(settings) => match settings.title().strip_prefix("watch ") {
                Some(resource) => vec![HarmKind::LostWatch { resource: resource.to_owned() }],
                None => vec![HarmKind::StoppedRequest { request: settings.title() }],
            },
            Assertion::Unchanged(settings) => {
                let differences = super::unchanged::differences(&self.timeline, settings).unwrap_or_default();
                differences.into_iter().map(|difference| HarmKind::Untouched { difference }).collect()
            }
            _ => vec![HarmKind::Other { assertion: name.to_owned() }],
        }
    }

    fn of_exercises(&self) -> Vec<HarmKind> {
        let timeline = &self.timeline;
        let mut kinds = vec![HarmKind::WebhookDown; timeline.blocked.len()];
        for (number, step) in (1..).zip(&timeline.plan.steps) {
            if let Step::Exercise(exercise) = step
                && let Some((action, _, differences)) = timeline.exercises.unmet(number, exercise)
            {
                kinds.extend(
                    differences.into_iter().map(|difference| HarmKind::Objects { action, difference }),
                );
            }
        }
        kinds
    }
}
