//! Changes of the components' metrics.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{action::StaticPod, cluster::metrics::Unit};

/// The statistic of a metric that is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Statistic {
    /// The largest value of a gauge.
    Maximum,
    /// The number of events.
    Count,
    /// Events per second.
    Rate,
    /// The mean of a histogram.
    Mean,
    /// The 99th percentile of a histogram, with the precision of its buckets.
    P99,
}

impl fmt::Display for Statistic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A metric of one instance before, during and after the fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MetricMove {
    /// The component.
    pub component: StaticPod,
    /// The node.
    pub node: String,
    /// The name of the metric.
    pub metric: String,
    /// The statistic.
    pub statistic: Statistic,
    /// The unit of the values.
    pub unit: Unit,
    /// The value in the baseline; none if unknown. For histograms with too few observations, the value since the process
    /// started.
    pub before: Option<f64>,
    /// The value during the fault, computed from the readings that enclose the fault.
    pub during: Option<f64>,
    /// The value after the fault.
    pub after: Option<f64>,
    /// `during` divided by `before`. Null if `before` is zero.
    pub ratio: Option<f64>,
    /// Whether the increase exceeds both the variation in the baseline and the metric's minimum threshold.
    pub beyond: bool,
    /// Whether `beyond` is true and the value at least doubled, so that someone monitoring the cluster would
    /// notice.
    pub moved: bool,
}

impl MetricMove {
    /// True if the metric grew at least by this factor, and by more than it varies in the baseline.
    pub fn grew(&self, times: f64) -> bool {
        self.beyond && self.ratio.is_none_or(|ratio| ratio >= times)
    }
}
