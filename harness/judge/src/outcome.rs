//! The results of assertions and invariants, and helpers that build them.

use recoup_model::{
    result::{AssertionResult, Cause, Measure, Topic, Verdict},
    time::{Offset, Span},
};

use crate::error::MissingData;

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
    /// The start and end of the measured period, if the result is about one.
    pub(crate) lasted: Option<(Offset, Offset)>,
    /// The time limit that applied, if it is not the assertion's usual one.
    pub(crate) limit: Option<Span>,
    /// Whether the cluster or the application behaved incorrectly rather than slowly, so that CPU contention
    /// cannot explain the result.
    pub(crate) is_wrong: bool,
    /// The cause of the result. It is ignored unless the verdict is Fail or Inconclusive.
    pub(crate) cause: Cause,
}

impl AssertionOutcome {
    /// A result that the cluster caused.
    pub(crate) fn new(verdict: Verdict, detail: impl Into<String>) -> AssertionOutcome {
        let detail = detail.into();
        AssertionOutcome {
            verdict,
            detail,
            measure: None,
            lasted: None,
            limit: None,
            is_wrong: false,
            cause: Cause::Finding,
        }
    }

    /// An inconclusive result that says nothing about the cluster, so recoup may retry the experiment.
    pub(crate) fn unknown(why: String) -> AssertionOutcome {
        AssertionOutcome { cause: Cause::Spoiled, ..AssertionOutcome::new(Verdict::Inconclusive, why) }
    }

    /// Sets the period in which the cause of the result lies.
    pub(crate) fn about(self, from: Offset, to: Offset) -> AssertionOutcome {
        AssertionOutcome { lasted: Some((from, to)), ..self }
    }

    pub(crate) fn named(self, topic: Topic) -> AssertionResult {
        let AssertionOutcome { verdict, detail, measure, cause, .. } = self;
        let cause = matches!(verdict, Verdict::Fail | Verdict::Inconclusive).then_some(cause);
        AssertionResult { name: topic.to_string(), verdict, cause, detail, measure }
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
