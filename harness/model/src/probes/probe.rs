//! The definition of a probe, its rate and its streams.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    action::StaticPod,
    cluster::{
        observation::{Endpoint, Observation},
        topology::{Node, NodeRole, pod_role},
    },
    time::Span,
};

/// The definition of a probe.
pub(crate) struct Probe {
    /// The probe's key in YAML.
    pub key: &'static str,
    /// Whether the probe runs by default.
    pub enabled: bool,
    /// The default rate.
    pub rate: Rate,
    /// Whether a stream's name or pattern, split at `/`, belongs to this probe.
    pub has_stream: fn(&[&str]) -> bool,
    /// Builds the probe's streams for a cluster.
    pub streams: fn(&Layout, Rate) -> Vec<Stream>,
}

impl Probe {
    /// The rate with a suite's overrides, or `None` if the probe is disabled.
    pub fn rate_with(&self, spec: RateSpec) -> Option<Rate> {
        spec.enabled.unwrap_or(self.enabled).then(|| Rate {
            period: spec.period.unwrap_or(self.rate.period),
            timeout: spec.timeout.unwrap_or(self.rate.timeout),
            slow: spec.slow.or(self.rate.slow),
        })
    }
}

/// The nodes of the cluster that is probed.
pub(crate) struct Layout<'a> {
    pub nodes: &'a [Node],
    /// Workers whose route to the Service did not work before the experiment.
    pub unrouted: &'a [String],
}

impl Layout<'_> {
    pub fn all(&self) -> impl Iterator<Item = String> {
        self.nodes.iter().map(|node| node.name.clone())
    }

    pub fn control_planes(&self) -> impl Iterator<Item = String> {
        self.with_role(NodeRole::ControlPlane)
    }

    pub fn workers(&self) -> impl Iterator<Item = String> {
        self.with_role(pod_role(self.nodes))
    }

    /// The load balancer and each API server.
    pub fn endpoints(&self) -> impl Iterator<Item = Endpoint> {
        std::iter::once(Endpoint::Lb).chain(self.control_planes().map(Endpoint::Node))
    }

    fn with_role(&self, role: NodeRole) -> impl Iterator<Item = String> {
        self.nodes.iter().filter(move |node| node.role == role).map(|node| node.name.clone())
    }
}

/// Overrides for the rate of a probe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateSpec {
    /// Whether the probe runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// The interval between the starts of two attempts, for example `250ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<Span>,
    /// The timeout of each attempt, for example `1s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// A latency threshold, for example `500ms`. A slower attempt counts as an outage from its request to its
    /// response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow: Option<Span>,
}

/// The rate of a probe, with defaults filled in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Rate {
    /// See [`RateSpec::period`].
    pub period: Span,
    /// See [`RateSpec::timeout`].
    pub timeout: Span,
    /// See [`RateSpec::slow`].
    pub slow: Option<Span>,
}

impl Rate {
    pub(crate) const fn millis(period: u64, timeout: u64) -> Rate {
        Rate { period: Span::millis(period), timeout: Span::millis(timeout), slow: None }
    }

    pub(crate) const fn slow_after(self, millis: u64) -> Rate {
        Rate { slow: Some(Span::millis(millis)), ..self }
    }

    /// A stream at this rate for each observation.
    pub(super) fn streams(self, observations: impl IntoIterator<Item = Observation>) -> Vec<Stream> {
        observations.into_iter().map(|observation| Stream::new(observation, self)).collect()
    }

    /// After this long without a response, an attempt counts as an outage.
    pub fn outage_threshold(&self) -> Duration {
        self.slow.map_or(self.timeout.0, |slow| slow.0.min(self.timeout.0))
    }
}

/// An observation that is repeated at a rate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "the observation and its rate")]
pub struct Stream {
    /// [`Observation::stream`]
    pub name: String,
    pub observation: Observation,
    pub rate: Rate,
    /// The shorter period that a slowed stream uses while any stream with the same [`Stream::subject`] fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period_in_outage: Option<Span>,
}

impl Stream {
    /// The stream of an observation.
    pub fn new(observation: Observation, rate: Rate) -> Stream {
        Stream { name: observation.stream(), observation, rate, period_in_outage: None }
    }

    /// The period at the full rate.
    pub fn shortest_period(&self) -> Span {
        self.period_in_outage.unwrap_or(self.rate.period)
    }

    /// Whether the stream scrapes metrics. Failed scrapes count as missing data instead of outages.
    pub fn reads_metrics(&self) -> bool {
        matches!(self.observation, Observation::Metrics { .. })
    }

    /// A key that groups the streams to one API server or etcd member. Every other stream has a unique key.
    pub fn subject(&self) -> String {
        match &self.observation {
            Observation::ApiRead { via, .. }
            | Observation::ApiWrite { via, .. }
            | Observation::ApiReadBack { via } => {
                format!("api/{via}")
            }
            Observation::Metrics { component: StaticPod::KubeApiserver, node } => format!("api/{node}"),
            Observation::EtcdStatus { member } | Observation::EtcdPut { member } => format!("etcd/{member}"),
            _ => self.name.clone(),
        }
    }
}
