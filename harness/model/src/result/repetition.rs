//! Statistics over several repetitions of an experiment.

use std::{fmt, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ExperimentResult, Verdict};
use crate::{
    stats::{
        ALPHA, PERCENTS, Value,
        percentile::{enough, percentile},
    },
    time::Span,
};

/// A duration that may be censored, which means that only a bound is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "is")]
pub enum Length {
    /// Shorter than `value`, because no probe detected the event.
    LessThan {
        /// The bound.
        value: Span,
    },
    /// Measured.
    Exactly {
        /// The length.
        value: Span,
    },
    /// Longer than `value`, because observation stopped before the event ended.
    MoreThan {
        /// The bound.
        value: Span,
    },
}

impl Length {
    /// The measured length, or the bound.
    pub fn span(self) -> Span {
        match self {
            Length::LessThan { value } | Length::Exactly { value } | Length::MoreThan { value } => value,
        }
    }
}

impl fmt::Display for Length {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Length::Exactly { value } => write!(f, "{value}"),
            Length::LessThan { value } => write!(f, "less than {value}"),
            Length::MoreThan { value } => write!(f, "more than {value}"),
        }
    }
}

impl From<Value> for Length {
    fn from(value: Value) -> Length {
        // Rounded to microseconds.
        let span = Span(Duration::from_micros((value.known().max(0.0) * 1e6).round() as u64));
        match value {
            Value::LessThan(_) => Length::LessThan { value: span },
            Value::Exactly(_) => Length::Exactly { value: span },
            Value::MoreThan(_) => Length::MoreThan { value: span },
        }
    }
}

/// The number of repetitions by verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Verdicts {
    /// Passed.
    pub pass: u32,
    /// Failed.
    pub fail: u32,
    /// Inconclusive.
    pub inconclusive: u32,
    /// Skipped.
    pub skipped: u32,
}

impl Verdicts {
    /// Counts the verdicts of some repetitions.
    pub fn of<'a>(trials: impl IntoIterator<Item = &'a ExperimentResult>) -> Verdicts {
        let mut counts = Verdicts::default();
        for trial in trials {
            *match trial.verdict {
                Verdict::Pass => &mut counts.pass,
                Verdict::Fail => &mut counts.fail,
                Verdict::Inconclusive => &mut counts.inconclusive,
                Verdict::Skipped => &mut counts.skipped,
            } += 1;
        }
        counts
    }
}

impl fmt::Display for Verdicts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = [
            (self.pass, "passed"),
            (self.fail, "failed"),
            (self.inconclusive, "inconclusive"),
            (self.skipped, "skipped"),
        ];
        let counted = all.iter().filter(|(count, _)| *count > 0);
        let counted: Vec<String> = counted.map(|(count, verdict)| format!("{count} {verdict}")).collect();
        f.write_str(&if counted.is_empty() { "none".to_owned() } else { counted.join(", ") })
    }
}

/// A percentile with its 95 % confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Percentile {
    /// 50, 90 or 99.
    pub percent: u8,
    /// The estimate.
    pub estimate: Length,
    /// The lower end of the interval; none if there are too few values for one.
    pub low: Option<Length>,
    /// The upper end of the interval; none if there are too few values for one.
    pub high: Option<Length>,
    /// The minimum number of values for a two-sided interval.
    pub needs: u32,
}

impl Percentile {
    /// The percentiles in reports; empty without values.
    pub fn all(values: &[Value]) -> Vec<Percentile> {
        let found = PERCENTS.iter().filter_map(|percent| {
            let p = f64::from(*percent) / 100.0;
            let found = percentile(values, p, ALPHA)?;
            Some(Percentile {
                percent: *percent,
                estimate: found.estimate.into(),
                low: found.low.map(Length::from),
                high: found.high.map(Length::from),
                needs: enough(p, ALPHA),
            })
        });
        found.collect()
    }
}

/// Whether later repetitions are slower or faster than earlier repetitions.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Drift {
    /// Kendall's S: the number of pairs of repetitions in which the later one was slower, minus those in
    /// which it was faster.
    pub score: i64,
    /// The p-value of the Mann–Kendall test.
    pub p: f64,
    /// The Theil–Sen slope in seconds per repetition; none if no pair of repetitions gives a slope.
    pub slope: Option<f64>,
    /// True if `p` is below 0.01.
    pub flagged: bool,
    /// The minimum number of repetitions needed to detect drift. Present only if there were fewer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<u32>,
}

/// The method for percentiles and their intervals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Method {
    /// Order statistics, chosen by the binomial distribution.
    OrderStatistics,
    /// Kaplan–Meier with Greenwood's variance on the log-log scale, for values that were censored before others ended.
    KaplanMeier,
}

/// The distribution of a measured time over all repetitions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Distribution {
    /// The name of the milestone or assertion.
    pub name: String,
    /// The number of values: `measured`, `notSeen` and `censored` together.
    pub n: u32,
    /// The number of repetitions with a measured time.
    pub measured: u32,
    /// The number of repetitions in which the time was shorter than the probes' resolution, or nothing
    /// failed.
    pub not_seen: u32,
    /// The number of repetitions in which the event had not happened when observation stopped.
    pub censored: u32,
    /// The number of repetitions in which the time could not be measured.
    pub unknown: u32,
    /// The 50th, 90th and 99th percentile; empty without values.
    pub percentiles: Vec<Percentile>,
    /// The method for the percentiles.
    pub method: Method,
    /// The shortest value.
    pub least: Option<Length>,
    /// The longest value.
    pub most: Option<Length>,
    /// Drift over the repetitions; none for fewer than two values.
    pub drift: Option<Drift>,
}

/// Repetitions that ran on a different cluster than the one that the statistics describe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OtherInstance {
    /// The cluster (see [`crate::cluster::topology::Fingerprint::instance`]).
    pub instance: String,
    /// The numbers of the repetitions.
    pub trials: Vec<u32>,
    /// The verdicts of these repetitions.
    pub verdicts: Verdicts,
}

/// Statistics over all repetitions of an experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Repetition {
    /// The experiment's id.
    pub id: String,
    /// Whether the experiment ran on the simulation, which proves nothing about a real cluster.
    pub simulated: bool,
    /// The number of repetitions.
    pub trials: u32,
    /// The verdicts of the repetitions.
    pub verdicts: Verdicts,
    /// The cluster that the statistics describe, which is the cluster with the most valid repetitions. Empty
    /// if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub instance: String,
    /// Repetitions on other clusters, if the cluster was replaced between repetitions. They are excluded from
    /// the statistics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elsewhere: Vec<OtherInstance>,
    /// Repetitions on the same cluster that are excluded from the statistics: they did not run, were aborted,
    /// had no evidence of the fault, or were inconclusive during CPU contention.
    #[serde(rename = "leftOut")]
    pub omitted: Vec<u32>,
    /// The milestones, in the plan's order.
    pub milestones: Vec<Distribution>,
    /// The longest outage for each `gap` assertion, or the longest operation for `converge` and `schedule`.
    /// An assertion is omitted if no repetition had an outage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Distribution>,
}

impl Repetition {
    /// The milestones, then the outages.
    pub fn times(&self) -> impl Iterator<Item = &Distribution> {
        self.milestones.iter().chain(&self.outages)
    }
}
