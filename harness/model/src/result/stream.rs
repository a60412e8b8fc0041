//! Results of probe streams: outages and response times.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Percentile;
use crate::{
    suite::Window,
    time::{Offset, Span},
};

/// The period before, during or after the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WindowSpan {
    /// Whether the period is before, during or after the fault.
    pub part: Window,
    /// The start.
    pub from: Offset,
    /// The end.
    pub to: Offset,
}

/// The response times of a stream before, during or after the fault.
///
/// Times are measured from when the attempt was due, even if it was sent later. A failed attempt has no time,
/// and ranks as slower than every response. Attempts that recoup itself lost are excluded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WindowResult {
    /// Whether the times are from before, during or after the fault.
    pub part: Window,
    /// The number of successful attempts.
    pub answered: u64,
    /// The number of failed attempts.
    pub failed: u64,
    /// The 50th, 90th and 99th percentile, with 95 % confidence intervals from order statistics. Empty if
    /// there were no attempts. The intervals may be slightly too narrow, because consecutive attempts are not
    /// fully independent.
    pub percentiles: Vec<Percentile>,
    /// The median time until the TCP connection was open, for requests between nodes and between pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect: Option<Span>,
}

impl WindowResult {
    /// The percentile with this number.
    pub fn percent(&self, percent: u8) -> Option<&Percentile> {
        self.percentiles.iter().find(|found| found.percent == percent)
    }
}

/// A period during which all attempts of a stream failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Outage {
    /// When the first failed attempt was sent.
    pub from: Offset,
    /// When the first successful response arrived. Null if the outage had not ended.
    pub to: Option<Offset>,
    /// The lower bound of the true start: the last successful attempt before the outage.
    pub start_low: Offset,
    /// The upper bound of the true start: when the first failed attempt had failed or was slow.
    pub start_high: Offset,
    /// The lower bound of the true end: when the last failed attempt was sent. The upper bound is `to`.
    pub end_low: Offset,
    /// The number of failed attempts.
    pub failed: u64,
    /// The failure reasons and their counts, most frequent first.
    pub reasons: Vec<(String, u64)>,
    /// In a stream that the suite declares: the most frequent message of the first reason, for example
    /// `404 page not found`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The estimated start, between `startLow` and `startHigh`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub likely_start: Option<Offset>,
    /// The estimated end, between `endLow` and `to`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub likely_end: Option<Offset>,
}

impl Outage {
    /// The key of late responses among its `reasons`.
    pub const SLOW: &str = "slow";

    /// Whether the outage consists only of slow responses.
    pub fn is_slow(&self) -> bool {
        matches!(&*self.reasons, [(reason, _)] if reason == Outage::SLOW)
    }

    /// The estimated start.
    pub fn start(&self) -> Offset {
        self.likely_start.unwrap_or(self.from)
    }

    /// Whether the outage had not ended before `moment`, for example the start of a fault.
    pub fn lasts_until(&self, moment: Offset) -> bool {
        self.to.is_none_or(|to| to >= moment)
    }

    /// The estimated end; none if the outage had not ended.
    pub fn end(&self) -> Option<Offset> {
        self.to.map(|to| self.likely_end.unwrap_or(to))
    }

    /// The estimated length; until `now` if the outage had not ended.
    pub fn length(&self, now: Offset) -> std::time::Duration {
        self.end().unwrap_or(now).since(self.start())
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The results of a probe stream.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StreamResult {
    /// The name of the stream.
    pub name: String,
    /// For a stream that the suite declares: what an outage means, for example `requests failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage_means: Option<String>,
    /// The time between two attempts.
    pub period: Span,
    /// The number of valid attempts.
    pub attempts: u64,
    /// The number of failed attempts.
    pub failed: u64,
    /// The number of attempts that recoup itself lost.
    pub lost: u64,
    /// The number of attempts whose request was resent, because the server had not processed it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub resent: u64,
    /// The median response time in the baseline.
    pub p50: Option<Span>,
    /// The 99th percentile of the response time in the baseline.
    pub p99: Option<Span>,
    /// All outages in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Outage>,
    /// The response times before, during and after the fault.
    #[serde(default, alias = "parts", skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<WindowResult>,
}

impl StreamResult {
    /// The attempts before, during or after the fault.
    pub fn window(&self, part: Window) -> Option<&WindowResult> {
        self.windows.iter().find(|window| window.part == part)
    }
}
