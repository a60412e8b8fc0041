//! Forecasts: what would happen to each workload if a node or a zone failed permanently.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Span;

/// What the permanent loss of a node or of a zone would do to a workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Forecast {
    /// For example `Deployment shop/web`.
    pub object: String,
    /// The worst outcome of any loss.
    pub fate: Fate,
    /// The nodes whose loss has that outcome. Empty if the workload survives, and for a zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// Set in a second forecast, if the loss of this zone is worse than that of any node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The reason. Empty if the workload survives.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// What to change. Empty if the workload survives.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub fix: String,
}

/// The outcome of a loss for a workload, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Fate {
    /// A ready pod remains.
    Survives,
    /// The workload is down until Kubernetes has replaced a pod, about this long after the loss.
    Moves(Span),
    /// A ready pod remains, but the lost pods keep their share of the requests until the node returns.
    PartlyDown,
    /// The outcome depends on something that recoup cannot read.
    Unknown,
    /// The workload is down until the node returns.
    UntilReturn,
    /// The pod is deleted, and nothing replaces it.
    NotReplaced,
}

impl Forecast {
    /// What is lost, for example `worker2` or `zone a`.
    pub fn place(&self) -> String {
        let zone: Option<String> = self.zone.as_ref().map(|zone| format!("zone {zone}"));
        zone.unwrap_or_else(|| self.nodes.first().cloned().unwrap_or_default())
    }

    /// The fate in words, for example `down until worker2 returns`.
    pub fn outcome(&self) -> String {
        let place: String = self.place();
        match self.fate {
            Fate::Survives => "survives".to_owned(),
            Fate::Moves(Span(time)) => {
                // The nodes of a zone are evacuated one after the other.
                let bound: &str = if self.zone.is_some() { "up to" } else { "about" };
                match time.as_secs() {
                    seconds @ ..120 => format!("down for {bound} {seconds} s without {place}"),
                    seconds => format!("down for {bound} {} min without {place}", (seconds + 30) / 60),
                }
            }
            Fate::PartlyDown => format!("partly down until {place} returns"),
            Fate::Unknown if place.is_empty() => "unknown".to_owned(),
            Fate::Unknown => format!("unknown without {place}"),
            Fate::UntilReturn => format!("down until {place} returns"),
            Fate::NotReplaced => format!("lost with {place}"),
        }
    }
}
