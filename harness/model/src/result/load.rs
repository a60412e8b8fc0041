//! Results of request loads.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::observation::FailureClass,
    faults::LoadVerb,
    plan::load_schedule::Schedule,
    quantity::Frequency,
    time::{Offset, Span},
};

/// The result of a stage of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum StageState {
    /// All conditions held.
    Held,
    /// Unknown: an operation began in this stage and failed in a later stage, or nothing was measured.
    Unclear,
    /// A condition did not hold.
    Ceased,
    /// The load generator could not send the requests on time.
    GaveOut,
}

/// The highest load that the cluster sustains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Capacity {
    /// The highest offered rate up to which all conditions held. Null if they did not hold at the lowest
    /// rate.
    pub holds: Option<Frequency>,
    /// The lowest rate at which a condition definitely failed. Null if no condition failed.
    pub ceases: Option<Frequency>,
    /// The result as text, with the reason.
    pub words: String,
}

/// The result of a request load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoadResult {
    /// The step's number.
    pub step: u32,
    /// When the first request was due.
    pub from: Offset,
    /// When the last request was due.
    pub to: Offset,
    /// One stage per rate. A load without a ramp has a single stage.
    pub stages: Vec<LoadStage>,
    /// The results by second.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seconds: Vec<LoadSecond>,
    /// The highest sustained rate. Absent if the experiment has another fault, which could have caused the
    /// failures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Capacity>,
}

/// The part of a load with one rate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoadStage {
    /// The offered rate.
    pub rate: Frequency,
    /// The start.
    pub from: Offset,
    /// The end.
    pub to: Offset,
    /// The number of requests that were due.
    pub due: u64,
    /// The number of requests that were sent.
    pub sent: u64,
    /// The number of requests that were sent on time ([`crate::record::load_slice::ON_TIME`]).
    pub on_time: u64,
    /// The number of successful responses.
    pub answered: u64,
    /// The number of responses with status 429 (too many requests).
    pub throttled: u64,
    /// Other failures, by class.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<FailureClass, u64>,
    /// The response times of successful requests.
    pub verbs: BTreeMap<LoadVerb, VerbTimes>,
    /// The number of attempts of the convergence probe that began in this stage.
    pub converged: u64,
    /// The longest of these attempts; none if none succeeded.
    pub slowest: Option<Span>,
    /// Whether all conditions held.
    pub state: StageState,
    /// Why the conditions did not hold. Empty if they held.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub because: String,
}

/// One second of a load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoadSecond {
    /// The start.
    pub from: Offset,
    /// The end; the last second of a stage may be shorter.
    pub to: Offset,
    /// The offered rate.
    pub rate: Frequency,
    /// The number of requests that were due.
    pub due: u64,
    /// The number of successful responses.
    pub answered: u64,
    /// The number of responses with status 429 (too many requests).
    pub throttled: u64,
    /// The number of other failures.
    pub failed: u64,
    /// The response times of successful requests.
    pub verbs: BTreeMap<LoadVerb, VerbTimes>,
}

/// Response times of successful requests, counted from when the request was due. Each may be up to 3.1 % too
/// high.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct VerbTimes {
    /// The number of successful responses.
    pub answered: u64,
    /// The median.
    pub p50: Span,
    /// The 90th percentile.
    pub p90: Span,
    /// The 99th percentile.
    pub p99: Span,
    /// The longest response time.
    pub longest: Span,
}

impl LoadResult {
    /// The first finished stage of the ramp in which a condition did not hold or the generator failed.
    pub fn limit(&self, schedule: &Schedule, now: Offset) -> Option<&LoadStage> {
        let over = |stage: &&LoadStage| {
            let mut planned = schedule.stages().iter();
            planned.any(|p| {
                let from = self.from.plus(p.from);
                let to = self.from.plus(p.to);
                from <= stage.from && stage.from < to && to <= now
            })
        };
        let decided = |stage: &&LoadStage| matches!(stage.state, StageState::Ceased | StageState::GaveOut);
        self.stages.iter().filter(over).find(decided)
    }
}

impl LoadStage {
    /// Failures other than 429.
    pub fn failures(&self) -> u64 {
        self.failed.values().sum()
    }
}
