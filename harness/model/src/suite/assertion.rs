//! Milestones with their budgets, and assertions.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use super::{
    request_assertion::{AtMost, NoRetryStorm, Resumes, WatchesReturn},
    unchanged::Unchanged,
};
use crate::{
    action::StaticPod,
    quantity::{Factor, Frequency},
    streams::is_declared,
    time::Span,
};

/// Selects streams by name. Names have segments separated by `/`; `*` matches any segment, `@target` a node that a fault hits,
/// and `@others` a node that none hits. `NAME` and `NAME/*` both select all of a declared stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Pattern(pub String);

impl Pattern {
    /// True if `stream` matches. `targets` are the nodes that faults hit, `nodes` all nodes of the cluster.
    pub fn fits(&self, stream: &str, targets: &[String], nodes: &[String]) -> bool {
        if self.names_all_of(stream) {
            return true;
        }
        let mut wanted = self.0.split('/');
        let mut given = stream.split('/');
        loop {
            match (wanted.next(), given.next()) {
                (None, None) => return true,
                (Some("*"), Some(_)) => {}
                (Some("@target"), Some(node)) if targets.iter().any(|t| t == node) => {}
                (Some("@others"), Some(node))
                    if nodes.iter().any(|n| n == node) && !targets.iter().any(|t| t == node) => {}
                (Some(want), Some(have)) if want == have => {}
                _ => return false,
            }
        }
    }

    /// True if the stream is a declared one, and this is `NAME` or `NAME/*` with its name.
    pub(crate) fn names_all_of(&self, stream: &str) -> bool {
        stream.split('/').next() == Some(self.0.strip_suffix("/*").unwrap_or(&self.0)) && is_declared(stream)
    }

    /// The stream that reads a Lease of the control plane, or the declared stream of that name.
    fn of_lease(lease: &str) -> Pattern {
        Pattern(if is_declared(lease) { lease.to_owned() } else { format!("lease/{lease}") })
    }

    /// True if it selects requests that recoup's pods on the nodes send.
    pub fn is_from_nodes(&self) -> bool {
        ["workload/", "ingress/", "health/", "mesh/", "podmesh/"]
            .iter()
            .any(|begin| self.0.starts_with(begin))
    }
}

/// An event whose time is measured: from the injection of the first fault, or from what `since` names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Milestone {
    /// Its name in reports, as in `new leader`.
    pub name: String,
    /// The event.
    pub when: When,
    /// The start of the measurement: `fault` (default), `undo` or `{step: N}`.
    #[serde(default)]
    pub since: Since,
    /// The budget: a later event fails the experiment. The default is `predicted` if there is a formula for this milestone,
    /// otherwise `none`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Within>,
    /// An earlier event fails the experiment as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<Span>,
}

impl Milestone {
    /// True if it has a budget. Other milestones are for information.
    pub fn decides(&self) -> bool {
        matches!(self.within, Some(Within::Predicted | Within::Span(_))) || self.at_least.is_some()
    }

    /// The streams that it is read from.
    pub fn pattern(&self) -> Option<Pattern> {
        let stream: &str = match &self.when {
            When::Fails(pattern)
            | When::Succeeds(pattern)
            | When::Stable(pattern)
            | When::LastWrongAnswer(pattern) => return Some(pattern.clone()),
            When::NewHolder(lease) => return Some(Pattern::of_lease(lease)),
            When::NewLeader | When::NoLeader | When::CaughtUp => "etcd/status/*",
            When::NotReady | When::Ready | When::Tainted => "nodes",
            When::Evicted | When::Replaced => "pods",
            When::StaleGone => "workload/pod/@target",
            When::Deleted | When::Gone => return None,
        };
        Some(Pattern(stream.to_owned()))
    }
}

/// The budget of a milestone: `predicted`, `none`, or a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Within {
    /// The interval computed from the cluster's settings: a later event fails, an earlier one is inconclusive.
    Predicted,
    /// No budget, for information.
    Unlimited,
    /// A time limit.
    Span(Span),
}

impl fmt::Display for Within {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Within::Predicted => f.write_str("predicted"),
            Within::Unlimited => f.write_str("none"),
            Within::Span(span) => span.fmt(f),
        }
    }
}

impl Serialize for Within {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Within::Span(span) => span.serialize(serializer),
            Within::Predicted | Within::Unlimited => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Within {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Within, D::Error> {
        let text = String::deserialize(deserializer)?;
        match text.as_str() {
            "predicted" => Ok(Within::Predicted),
            "none" => Ok(Within::Unlimited),
            span => span
                .parse()
                .map(Within::Span)
                .map_err(|error: String| D::Error::custom(format!("{error}; or write predicted, or none"))),
        }
    }
}

impl JsonSchema for Within {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Within".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A milestone's budget: a duration; `predicted`, the interval computed from the cluster's settings; or `none`, for information.",
            "anyOf": [{"enum": ["predicted", "none"]}, generator.subschema_for::<Span>()]
        })
    }
}

/// The start of a measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Since {
    /// The injection of the first fault.
    #[default]
    Fault,
    /// The undo of the last fault, or its injection if it needs no undo.
    Undo,
    /// The injection of that step of the variant, counted from 1, as in `{step: 3}`. The milestone's target nodes are those
    /// that this step and later ones hit.
    Step(u32),
}

/// `the fault`, `the undo`, `step 3`
impl fmt::Display for Since {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Since::Fault => f.write_str("the fault"),
            Since::Undo => f.write_str("the undo"),
            Since::Step(number) => write!(f, "step {number}"),
        }
    }
}

/// The event of a milestone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum When {
    /// The first failed attempt in any of the streams.
    Fails(Pattern),
    /// The first successful attempt after a failure, in the slowest of the streams.
    Succeeds(Pattern),
    /// The start of the first period without failures that lasts as long as the experiment's `stable`, in the slowest of the
    /// streams.
    Stable(Pattern),
    /// The last response of a pod that does not belong to the Service, in any of the streams. It has the address of a
    /// deleted pod.
    LastWrongAnswer(Pattern),
    /// That Lease has another holder than before the fault: `kube-controller-manager`, `kube-scheduler`, or the name of a
    /// `lease` stream.
    NewHolder(String),
    /// A majority of the etcd members follows a leader of a later term than before the fault. This may be the old leader, if it
    /// has returned soon.
    NewLeader,
    /// No etcd member that responds knows a leader.
    NoLeader,
    /// A target node is not ready, according to the API.
    NotReady,
    /// Every target node is ready again, according to the API.
    Ready,
    /// A target node has a NoExecute taint because it is not ready or unreachable.
    Tainted,
    /// A pod of the workload on a target node is marked for deletion.
    Evicted,
    /// A new pod of the workload is ready, and as many are ready as before the fault.
    Replaced,
    /// The replaced pods on target nodes no longer respond.
    StaleGone,
    /// The etcd member on a target node has applied all entries that the others had applied.
    CaughtUp,
    /// The API accepted the deletion of a `deletePods` step, or the last eviction of a `drain`.
    Deleted,
    /// The pods that a `drain` has evicted, or that `killPods` has deleted with a grace period, have ended.
    Gone,
}

/// A condition for the whole experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Assertion {
    /// No outage in any of the streams is longer than a maximum.
    Gap(Gap),
    /// Attempts fail during the fault.
    Fails(Share),
    /// A share of the attempts succeeds during the fault or, if no fault has a duration, until observation ends.
    Succeeds(Share),
    /// The raft leader does not change.
    SameLeader(Nothing),
    /// Every acknowledged write can be read at the end, through each API server and each etcd member.
    NoLostWrites(Nothing),
    /// After that Lease has got a new holder, the old one never holds it again.
    OldHolderStaysOut(String),
    /// The processes that the fault hit no longer run at the end. (`comesBack` checks whether others run instead.)
    OldProcessGone(Nothing),
    /// None of the workload's pods was replaced during the fault.
    NoReplacementDuringFault(Nothing),
    /// Response times grow at most by these factors, compared with those before the fault.
    Slowdown(Slowdown),
    /// A component's metric has increased, so that an operator could have noticed the fault.
    MetricMoves(MetricMoves),
    /// The holder of that Lease does not change.
    SameHolder(String),
    /// The cluster serves a `load` step at least up to that rate.
    HoldsUpTo(HoldsUpTo),
    /// Every component that was ended by KILL or TERM runs again in time after each signal, and at the end.
    ComesBack(ComesBack),
    /// Connections between nodes change during the fault only as `expect` says: `onlyZones` (default), those between
    /// the two zones of a `drop` step; `onlyTarget`, those of nodes that a fault hits; `unchanged`, none. Needs the
    /// probe `mesh`.
    Mesh(Mesh),
    /// The Service leads new connections to the pods that the workload's `routing` names, and spreads them evenly if there are
    /// several, in each of these streams (`workload/service/*`).
    Balance(Pattern),
    /// The Service soon stops sending new connections to pods that are not ready or are being deleted.
    Drained(Drained),
    /// From every node, a new Service answers in time while all Services of a `services` step exist; through the
    /// ingress controller if the workload has an Ingress.
    Growth(Growth),
    /// The ingress controller sends no request of a `slowRequests` step to the workload again.
    NoRetries(Nothing),
    /// The clients behind the proxy open every watch again that a fault has ended. A replacement pod or a new leader may
    /// do that in their place.
    WatchesReturn(WatchesReturn),
    /// No client behind the proxy repeats a failed request faster than a maximum.
    NoRetryStorm(NoRetryStorm),
    /// A client behind the proxy sends no write after another one has taken this Lease from it, except for Leases and
    /// Events. The Lease is `NAMESPACE/NAME`, the name of a `lease` stream, `kube-controller-manager` or `kube-scheduler`.
    /// Another lock is `NAMESPACE/RESOURCE/NAME`.
    NoWritesWithoutLease(String),
    /// After the faults, the clients behind the proxy have a watch open, or send a regular request with success. It does not
    /// matter what has interrupted them.
    Resumes(Resumes),
    /// The objects that exist before the first step have the same content at the end.
    Unchanged(Unchanged),
    /// The clients behind the proxy have at most so many requests carried out. This shows harm that heals, such as surplus pods.
    AtMost(AtMost),
    /// No pod behind the proxy logs a panic of Go's runtime, such as a nil pointer dereference, even if it recovers from that.
    NoPanic(Nothing),
}

/// No settings: `{}`, or the word by itself, as in `- noLostWrites`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Nothing {}

impl<'de> Deserialize<'de> for Nothing {
    /// Also takes no value, as in `- noLostWrites:`.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Nothing, D::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct NoFields {}
        Option::<NoFields>::deserialize(deserializer).map(|_| Nothing {})
    }
}

/// The settings of `mesh`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Mesh {
    /// What may change (default `onlyZones`).
    #[serde(default)]
    pub expect: MeshChange,
}

/// Which connections between nodes, and between pods on them, may change during a fault: fail, or take at least three
/// times as long.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum MeshChange {
    /// While a `drop` step with `between` lasts, the nodes of its two zones cannot reach each other, and all other nodes
    /// can.
    #[default]
    OnlyZones,
    /// Only connections from or to a node that a fault hits.
    OnlyTarget,
    /// None.
    Unchanged,
}

/// The settings of `gap`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Gap {
    /// Which streams.
    pub of: Pattern,
    /// The longest allowed outage. With `0s`, only requests without any response count. For `converge` and `schedule`, an
    /// outage is as long as the operation took.
    pub max: Span,
    /// The longest allowed outage during which a pod of the application restarts or is replaced (default `max`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<Span>,
    /// Count only the time in which all of the streams fail at once (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub together: bool,
}

impl Gap {
    /// The same limit for every outage of each of the streams.
    pub fn at_most(of: &str, max: Span) -> Gap {
        Gap { of: Pattern(of.to_owned()), max, restart: None, together: false }
    }
}

/// The settings of `fails` and `succeeds`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Share {
    /// Which streams.
    pub of: Pattern,
    /// Attempts are counted from this long after the injection of the last fault until the first undo.
    #[serde(default)]
    pub after: Span,
    /// Minimum share of these attempts, from 0 to 1.
    #[serde(default = "all")]
    pub share: f64,
}

/// The settings of `slowdown`. Response times count from when the attempt was due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Slowdown {
    /// The streams, each of which is checked by itself.
    pub of: Pattern,
    /// The part of the experiment that is compared with the baseline (default `during`).
    #[serde(default)]
    pub during: Window,
    /// Maximum for the median.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50: Option<Factor>,
    /// Maximum for the 90th percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p90: Option<Factor>,
    /// Maximum for the 99th percentile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99: Option<Factor>,
}

/// A part of an experiment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Window {
    /// The baseline.
    Before,
    /// From the last injection to the first undo.
    #[default]
    During,
    /// From the end of the first stable period after the last undo to the end.
    After,
}

/// The settings of `metricMoves`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MetricMoves {
    /// The component.
    pub component: StaticPod,
    /// The metric's name, from the table of metrics in the reference.
    pub metric: String,
    /// The side: `target` (default), `others` or `any`.
    #[serde(default)]
    pub on: Side,
    /// Minimum increase from before the fault to during the fault.
    pub at_least: Factor,
}

/// Selects instances by their nodes; one of them is enough.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Side {
    /// Instances on nodes that a fault hits.
    #[default]
    Target,
    /// Instances on other nodes.
    Others,
    /// All instances.
    Any,
}

/// The settings of `holdsUpTo`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HoldsUpTo {
    /// The cluster must serve this rate and every lower one of the ramp.
    pub rate: Frequency,
    /// Time limit for a changed Deployment to converge (needs the probe `convergence`).
    pub convergence: Span,
}

/// The settings of `drained`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Drained {
    /// Which streams (`workload/service/*`).
    pub of: Pattern,
    /// Maximum time from when the API shows it to the last new connection.
    pub within: Span,
}

/// The settings of `growth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Growth {
    /// Maximum of the median time from the creation of a Service to its first answer.
    pub within: Span,
}

/// The settings of `comesBack`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ComesBack {
    /// Time limit after each signal.
    pub within: Span,
}

impl Eq for Share {}

fn all() -> f64 {
    1.0
}

impl Assertion {
    /// The streams that it is read from.
    pub fn patterns(&self) -> Vec<Pattern> {
        let pattern = |name: &str| Pattern(name.to_owned());
        match self {
            Assertion::Gap(gap) => vec![gap.of.clone()],
            Assertion::Fails(share) | Assertion::Succeeds(share) => vec![share.of.clone()],
            Assertion::SameLeader(_) => vec![pattern("etcd/status/*")],
            Assertion::NoLostWrites(_) => vec![pattern("api/write/*/*"), pattern("etcd/put/*")],
            Assertion::SameHolder(lease) | Assertion::OldHolderStaysOut(lease) => {
                vec![Pattern::of_lease(lease)]
            }
            Assertion::NoReplacementDuringFault(_) => vec![pattern("pods")],
            Assertion::Slowdown(settings) => vec![settings.of.clone()],
            Assertion::Mesh(mesh) => match mesh.expect {
                MeshChange::OnlyZones => vec![pattern("mesh/*/*")],
                MeshChange::OnlyTarget => {
                    vec![pattern("mesh/@others/@others"), pattern("podmesh/@others/@others")]
                }
                MeshChange::Unchanged => vec![pattern("mesh/*/*"), pattern("podmesh/*/*")],
            },
            Assertion::Balance(streams) => vec![streams.clone()],
            Assertion::Drained(settings) => vec![settings.of.clone(), pattern("pods")],
            Assertion::MetricMoves(settings) => {
                vec![pattern(&format!("metrics/{}/*", settings.component.process()))]
            }
            Assertion::HoldsUpTo(_) => vec![pattern("converge")],
            Assertion::OldProcessGone(_)
            | Assertion::ComesBack(_)
            | Assertion::Growth(_)
            | Assertion::WatchesReturn(_)
            | Assertion::NoRetryStorm(_)
            | Assertion::Resumes(_)
            | Assertion::Unchanged(_)
            | Assertion::AtMost(_)
            | Assertion::NoPanic(_)
            | Assertion::NoWritesWithoutLease(_)
            | Assertion::NoRetries(_) => Vec::new(),
        }
    }
}

impl When {
    /// True if it is a failure. Such a milestone is missed if it is not seen, unlike a recovery, and a later one is no worse.
    pub fn is_failure(&self) -> bool {
        matches!(self, When::Fails(_) | When::NoLeader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_distinguish_targets_from_others() {
        let nodes = ["cp1".to_owned(), "cp2".to_owned()];
        let targets = [nodes[0].clone()];
        let fits = |pattern: &str, stream: &str| Pattern(pattern.into()).fits(stream, &targets, &nodes);
        assert!(fits("api/write/@target/reused", "api/write/cp1/reused"));
        assert!(!fits("api/write/@target/reused", "api/write/cp2/reused"));
        assert!(fits("api/*/@others/*", "api/read/cp2/new"));
        assert!(!fits("api/*/@others/*", "api/read/lb/new"), "the load balancer is no node");
        assert!(!fits("etcd/put", "etcd/put/cp1"), "a pattern fits whole names only");
    }
}
