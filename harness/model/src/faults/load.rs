use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Effect, Fault};
use crate::{
    action::Capability,
    defaults::{number, seconds},
    quantity::{Bytes, Frequency},
    time::Span,
};

/// The providers' timeout for creating the load's objects and connections (`LOAD_SETUP_TIMEOUT`).
pub(super) const SETUP_TIMEOUT: Span = Span::seconds(90);

/// The maximum total size of the permanent objects: half of the etcd quota in the built-in profiles.
const MOST_DATA: Bytes = Bytes(128 << 20);

/// A type of request that the load generator sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum LoadVerb {
    /// Lists all objects in the load generator's namespace, both permanent and temporary.
    List,
    /// Lists the objects in the load generator's namespace in pages of 20.
    ListPaged,
    /// Reads one object.
    Get,
    /// Watches one object for a second; only the time to open the watch counts.
    Watch,
    /// Creates an object.
    Create,
    /// Updates a permanent object.
    Update,
    /// Deletes an object that `create` made. If none is left, the request targets a nonexistent object.
    Delete,
}

impl fmt::Display for LoadVerb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A rate that grows in steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Ramp {
    /// The rate of the first step, for example `10/s`.
    pub from: Frequency,
    /// The rate of the last step, for example `500/s`.
    pub to: Frequency,
    /// Number of steps of equal length, at least 2.
    pub steps: u32,
    /// If `true`, searches for the saturation point: the rate grows geometrically, and the load stops soon
    /// after the first step that the cluster cannot serve. By default, the rate grows linearly and all steps
    /// run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub find_limit: bool,
}

/// `load:` sends requests to the API servers at a fixed rate, without waiting for responses. Latency is
/// measured from each request's scheduled send time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoadStep {
    /// The request types and their weights, for example `{get: 8, list: 1, update: 1}`.
    pub mix: BTreeMap<LoadVerb, u32>,
    /// A constant rate, for example `200/s`. Set either `rate` or `ramp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<Frequency>,
    /// A rate that grows in steps, for example `{from: 10/s, to: 500/s, steps: 5}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ramp: Option<Ramp>,
    /// Number of keep-alive connections, spread over the API servers (default 12).
    #[serde(default = "number::<12>")]
    pub connections: u32,
    /// Size of each object (default 1Ki).
    #[serde(default = "object_size")]
    pub size: Bytes,
    /// The number of permanent objects, which exist for the entire load (default 32).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<u32>,
    /// The user to impersonate, who needs RBAC permissions for the requests (default: send them as the
    /// administrator).
    #[serde(default, rename = "as", skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// If `true`, the experiment is inconclusive unless the API servers reject some requests with HTTP 429
    /// (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub floods: bool,
    /// The delay between creating the objects and sending the first request, for example `10s` (default: no
    /// delay). The next step does not wait for this delay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
    /// Time limit of a request (default 10s).
    #[serde(default = "seconds::<10>")]
    pub timeout: Span,
    /// Duration of the load.
    #[serde(rename = "for")]
    pub duration: Span,
}

fn object_size() -> Bytes {
    Bytes(1024)
}

impl LoadStep {
    /// The highest rate, or `None` if the settings are incomplete.
    pub fn top(&self) -> Option<Frequency> {
        self.ramp.map(|ramp| ramp.to).or(self.rate)
    }
}

impl Fault for LoadStep {
    fn duration(&self) -> Option<Span> {
        Some(self.duration)
    }

    fn set_up(&self) -> Span {
        SETUP_TIMEOUT
    }

    fn needs_real(&self) -> Option<&'static str> {
        (self.user.is_some() || self.floods).then_some("users or API Priority and Fairness")
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::RequestLoad]
    }

    fn needs(&self) -> Vec<Capability> {
        let limit = self.ramp.map(|_| Capability::RequestLimit);
        std::iter::once(Capability::RequestLoad).chain(limit).collect()
    }

    fn describe(&self, _nodes: &str) -> String {
        let rate = match (self.rate, self.ramp) {
            (Some(rate), _) => rate.to_string(),
            (None, Some(ramp)) => {
                let ends = if ramp.find_limit { ", until the cluster cannot keep up" } else { "" };
                format!("{} to {} in {} steps{ends}", ramp.from, ramp.to, ramp.steps)
            }
            (None, None) => "nothing".into(),
        };
        let mix = self.mix.iter().filter(|(_, weight)| **weight > 0);
        let mix: Vec<String> = mix.map(|(verb, weight)| format!("{verb} {weight}")).collect();
        format!(
            "requests to the API servers: {rate} ({}) over {} connections for {}{}{}",
            mix.join(", "),
            self.connections,
            self.duration,
            self.user.as_ref().map(|user| format!(", as {user}")).unwrap_or_default(),
            self.after.map(|after| format!(", after {after}")).unwrap_or_default(),
        )
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        reject_if(
            self.mix.values().all(|weight| *weight == 0),
            ".mix",
            "needs a request type with a weight above 0",
        );
        match (self.rate, self.ramp) {
            (Some(rate), None) => reject_if(rate.0 == 0, ".rate", "must be more than 0/s"),
            (None, Some(ramp)) => {
                let grows = ramp.from.0 > 0 && ramp.to > ramp.from;
                reject_if(!grows, ".ramp", "must grow: `from` must be above 0/s, and `to` above `from`");
                reject_if(ramp.steps < 2, ".ramp.steps", "must be at least 2");
                let short = u64::from(ramp.steps) > self.duration.0.as_secs().max(2);
                reject_if(short, ".ramp.steps", "each step must last at least 1 s");
            }
            _ => reject_if(true, "", "needs either `rate` or `ramp`"),
        }
        let objects = u64::from(self.objects.unwrap_or(1));
        reject_if(objects == 0, ".objects", "must be at least 1");
        reject_if(
            objects * self.size.0 > MOST_DATA.0,
            ".objects",
            &format!("the objects exceed {MOST_DATA} in total: reduce `objects` or `size`"),
        );
        let is_user = self.user.as_deref().is_none_or(crate::cluster::objects::is_name);
        reject_if(!is_user, ".as", "is not a valid user name: use letters, digits and -._:@");
        reject_if(self.connections == 0, ".connections", "must be at least 1");
        reject_if(self.timeout.0.is_zero(), ".timeout", "must be longer than 0 s");
    }
}
