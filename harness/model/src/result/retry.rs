//! The retry policy of `run`, `check` and `explore`.
//!
//! 1. A retry replaces a result only if recoup or its host made the result invalid ([`ExperimentResult::spoiled`]).
//! 2. Any other failure stands, even if its experiment is inconclusive
//!    ([`ExperimentResult::standing_failures`]). Later runs can confirm the failure, but cannot lead to a PASS.
//! 3. The failed conditions of a replaced result are reported with the retry ([`ExperimentResult::seen`]).

use super::{Cause, ExperimentResult, Reason, Verdict};

fn stands(reason: &Reason) -> bool {
    reason.ground.verdict == Verdict::Fail || reason.ground.cause == Some(Cause::Finding)
}

impl ExperimentResult {
    /// Whether the result is invalid because of recoup or its host, and has no finding that a retry would
    /// hide.
    pub fn spoiled(&self) -> bool {
        self.verdict == Verdict::Inconclusive && self.findings().next().is_none()
    }

    /// Whether the experiment is inconclusive because its host was busy or too small.
    #[doc(hidden)]
    pub fn blames_host(&self) -> bool {
        self.reasons.first().is_some_and(|reason| reason.kind() == super::ReasonKind::BusyMachine)
    }

    /// The reasons that the cluster or the application caused.
    #[doc(hidden)]
    pub fn standing_failures(&self) -> Vec<Reason> {
        self.reasons.iter().filter(|reason| stands(reason)).cloned().collect()
    }

    /// All findings, even if the result is invalid, so that a retry cannot hide them.
    pub fn seen(&self) -> Vec<String> {
        let conditions: Vec<Reason> = self.conditions().filter(stands).collect();
        // The reasons repeat some of these, but also cover the cluster's health.
        let mut others = self.standing_failures();
        others.retain(|reason| conditions.iter().all(|known| known.ground.topic != reason.ground.topic));
        conditions.into_iter().chain(others).map(|reason| reason.text).collect()
    }
}
