//! The results of assertions and invariants, and helpers that build them.

use recoup_model::result::{AssertionResult, Cause, Measure, Topic, Verdict};

use crate::{error::MissingData, host::Failure};

/// The reason for skipping a condition that depends on requests from recoup's pods on the nodes.
pub(crate) const OUT_OF_REACH: &str = "not testable: recoup could not reach its sender pods on the nodes";

/// The reason for an inconclusive result if requests were expected to fail, and did not.
pub(crate) const WEAK_FAULT: &str = "the fault was too weak to test the cluster";

/// The result of an assertion or invariant, or an error if the record lacks the data to judge it.
pub(crate) type Judged = Result<AssertionOutcome, MissingData>;

/// The result of an assertion or invariant.
pub(crate) struct AssertionOutcome {
    pub(crate) verdict: Verdict,
    pub(crate) detail: String,
    pub(crate) measure: Option<Measure>,
    /// The typical error of a function that failed.
    pub(crate) error: Option<String>,
    /// Whether the result is wrong or late. It is ignored unless the verdict is Fail or Inconclusive.
    pub(crate) failure: Failure,
    /// The cause of the result. It is ignored unless the verdict is Fail or Inconclusive.
    pub(crate) cause: Cause,
}

impl AssertionOutcome {
    /// A result that the cluster caused. A failure counts as a wrong result, unless [`AssertionOutcome::late`] follows.
    pub(crate) fn new(verdict: Verdict, detail: impl Into<String>) -> AssertionOutcome {
        let detail = detail.into();
        AssertionOutcome {
            verdict,
            detail,
            measure: None,
            error: None,
            failure: Failure::WrongResult,
            cause: Cause::Finding,
        }
    }

    /// An inconclusive result that says nothing about the cluster, so recoup may retry the experiment.
    pub(crate) fn unknown(why: String) -> AssertionOutcome {
        AssertionOutcome { cause: Cause::Spoiled, ..AssertionOutcome::new(Verdict::Inconclusive, why) }
    }

    /// States that a delay can cause this result.
    pub(crate) fn late(self, failure: Failure) -> AssertionOutcome {
        AssertionOutcome { failure, ..self }
    }

    /// Like [`AssertionOutcome::named`], for a result that the host may explain.
    pub(crate) fn with_failure(mut self, topic: Topic) -> (AssertionResult, Failure) {
        let failure: Failure = std::mem::take(&mut self.failure);
        (self.named(topic), failure)
    }

    pub(crate) fn named(self, topic: Topic) -> AssertionResult {
        let AssertionOutcome { verdict, detail, measure, cause, error, .. } = self;
        let cause = matches!(verdict, Verdict::Fail | Verdict::Inconclusive).then_some(cause);
        let mut result = AssertionResult::new(topic, verdict, detail, measure);
        (result.cause, result.error) = (cause, error);
        result
    }
}

pub(crate) fn pass(detail: impl Into<String>) -> Judged {
    Ok(AssertionOutcome::new(Verdict::Pass, detail))
}

pub(crate) fn fail(detail: impl Into<String>) -> Judged {
    Ok(AssertionOutcome::new(Verdict::Fail, detail))
}

/// An inconclusive result that the cluster caused, and that counts as a finding.
pub(crate) fn inconclusive(detail: impl Into<String>) -> Judged {
    Ok(AssertionOutcome::new(Verdict::Inconclusive, detail))
}

/// A measurement that does not decide an assertion and says nothing about the cluster. See
/// [`AssertionOutcome::unknown`].
pub(crate) fn undecided(detail: impl Into<String>) -> Judged {
    Ok(AssertionOutcome::unknown(detail.into()))
}
