//! Verdicts, their causes, and measurements.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{humanize, time::Span};

/// The verdict on an experiment, a milestone or an assertion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The fault took effect and all conditions held.
    Pass,
    /// The experiment or condition did not run, or its subject could not be observed.
    #[default]
    Skipped,
    /// recoup cannot judge the cluster: there is no evidence of the fault, there is too little data, or
    /// recoup itself failed.
    Inconclusive,
    /// The fault took effect and a condition did not hold.
    Fail,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_uppercase())
    }
}

/// The cause of a verdict other than Pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    /// The result is invalid because of recoup or its host: there were too few samples, the fault had no
    /// effect, or there was CPU contention. The result says nothing about the cluster, and a retry may
    /// succeed.
    Spoiled,
    /// The cluster caused the result. A retry would hide the problem.
    Finding,
}

/// A measured duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "is")]
pub enum Measure {
    /// The end was observed. The samples give `value`, and the true duration is between `low` and `high`.
    Measured {
        /// From the start to the sample that showed the end.
        value: Span,
        /// The lower bound of the true length.
        low: Span,
        /// The upper bound of the true length.
        high: Span,
    },
    /// No attempt failed: there was no outage, or one shorter than `resolution`.
    NotSeen {
        /// The longest time between two successful responses.
        resolution: Span,
    },
    /// Observation stopped before the milestone was reached or the outage ended.
    Censored {
        /// From the start to the end of observation.
        more_than: Span,
    },
    /// The duration could not be measured. The result's `detail` explains why.
    Unknown,
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Measure::Measured { value, low, high } => {
                write!(f, "{} ({})", humanize::delay(value.0), humanize::range(low.0, high.0))
            }
            Measure::NotSeen { resolution } => write!(f, "not seen (shorter than {resolution})"),
            Measure::Censored { more_than } => write!(f, "more than {more_than} (not reached)"),
            Measure::Unknown => f.write_str("unknown"),
        }
    }
}
