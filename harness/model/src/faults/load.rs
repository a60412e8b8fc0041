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

/// Time limit of the providers for creating its objects and connections (`LOAD_SETUP_TIMEOUT`).
pub(super) const SET_UP: Span = Span::seconds(90);

/// The most that its permanent objects may take: half of the quota of etcd in the built-in profiles.
const MOST_DATA: Bytes = Bytes(128 << 20);

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum LoadVerb {
    /// Lists the objects of the load's own namespace: the permanent ones, and those created and not yet deleted.
    List,
    /// Lists the same objects in pages of 20, one after the other.
    ListPaged,
    /// Reads one object.
    Get,
    /// Watches one object for a second; only the time to open the watch counts.
    Watch,
    /// Creates an object.
    Create,
    /// Changes a permanent object.
    Update,
    /// Deletes a created object, or requests the deletion of a missing one if none is left.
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
    /// Rate of the first step.
    pub from: Frequency,
    /// Rate of the last step.
    pub to: Frequency,
    /// Number of steps of equal length, at least 2.
    pub steps: u32,
    /// Searches for the limit: each rate is the same multiple of the one before, and the load ends soon after the first
    /// step that the cluster cannot serve (default false: equal differences, all steps).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub find_limit: bool,
}

/// `load:` sends requests to the API servers at a fixed rate, without waiting for responses. The time of a delayed request
/// counts from when it was due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LoadStep {
    /// Kinds of requests with their weights.
    pub mix: BTreeMap<LoadVerb, u32>,
    /// A constant rate. Give either this or `ramp`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<Frequency>,
    /// A rate that grows in steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ramp: Option<Ramp>,
    /// Number of keep-alive connections, spread over the API servers (default 12).
    #[serde(default = "number::<12>")]
    pub connections: u32,
    /// Size of each object (default 1Ki).
    #[serde(default = "object_size")]
    pub size: Bytes,
    /// Number of permanent objects (default 32).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<u32>,
    /// The user whom the requests impersonate (default: none; they are the administrator's). It needs its own RBAC roles.
    #[serde(default, rename = "as", skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The API servers must refuse some of the requests with 429. Otherwise the load was no flood, and the experiment is
    /// inconclusive (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub floods: bool,
    /// Time from the creation of its objects to its first request. The next step does not wait for it (default none).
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
    /// The highest rate; none if the settings are incomplete.
    pub fn top(&self) -> Option<Frequency> {
        self.ramp.map(|ramp| ramp.to).or(self.rate)
    }
}

impl Fault for LoadStep {
    fn duration(&self) -> Option<Span> {
        Some(self.duration)
    }

    fn set_up(&self) -> Span {
        SET_UP
    }

    fn needs_real(&self) -> Option<&'static str> {
        (self.user.is_some() || self.floods).then_some("users and their priorities")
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
                let ends = if ramp.find_limit { ", until the first that cannot be served" } else { "" };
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

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        refuse(self.mix.values().all(|weight| *weight == 0), ".mix", "no request has a weight above 0");
        match (self.rate, self.ramp) {
            (Some(rate), None) => refuse(rate.0 == 0, ".rate", "must be more than 0/s"),
            (None, Some(ramp)) => {
                let grows = ramp.from.0 > 0 && ramp.to > ramp.from;
                refuse(!grows, ".ramp", "must grow, starting above 0/s");
                refuse(ramp.steps < 2, ".ramp.steps", "must be at least 2");
                let short = u64::from(ramp.steps) > self.duration.0.as_secs().max(2);
                refuse(short, ".ramp.steps", "each step must last at least 1 s");
            }
            _ => refuse(true, "", "one of `rate` and `ramp` is needed"),
        }
        let objects = u64::from(self.objects.unwrap_or(1));
        refuse(objects == 0, ".objects", "must be at least 1");
        refuse(
            objects * self.size.0 > MOST_DATA.0,
            ".objects",
            &format!("take more than {MOST_DATA} together"),
        );
        let is_user = self.user.as_deref().is_none_or(crate::cluster::objects::is_name);
        refuse(!is_user, ".as", "is no user's name: use letters, digits and -._:@");
        refuse(self.connections == 0, ".connections", "must be at least 1");
        refuse(self.timeout.0.is_zero(), ".timeout", "must be longer than 0 s");
    }
}
