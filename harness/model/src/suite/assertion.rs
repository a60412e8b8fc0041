//! Milestones with their budgets, and assertions.

use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

use super::{
    Availability,
    request_assertion::{AtMost, NoRetryStorm, Resumes, WatchesReturn},
    unchanged::Unchanged,
};
use crate::{
    action::StaticPod,
    quantity::{Factor, Frequency},
    streams::is_declared,
    time::Span,
};

/// Selects streams by name, for example `api/write/@others/*`. Names consist of segments separated by `/`.
/// `*` matches any segment, `@target` matches a fault's target node, and `@others` matches any other node.
/// For a stream that you declare, `NAME` and `NAME/*` both select all of its instances.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Pattern(pub String);

impl Pattern {
    /// Whether `stream` matches. `targets` are the faults' target nodes, and `nodes` are all nodes of the
    /// cluster.
    pub fn fits(&self, stream: &str, targets: &[String], nodes: &[String]) -> bool {
        if self.names_all_of(stream) {
            return true;
        }
        let mut expected = self.0.split('/');
        let mut given = stream.split('/');
        loop {
            match (expected.next(), given.next()) {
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

    /// Whether `stream` is a declared stream that this pattern selects as `NAME` or `NAME/*`.
    pub(crate) fn names_all_of(&self, stream: &str) -> bool {
        stream.split('/').next() == Some(self.0.strip_suffix("/*").unwrap_or(&self.0)) && is_declared(stream)
    }

    /// The stream that reads a Lease of the control plane, or the declared stream of that name.
    fn of_lease(lease: &str) -> Pattern {
        Pattern(if is_declared(lease) { lease.to_owned() } else { format!("lease/{lease}") })
    }

    /// Whether the pattern selects requests that recoup's sender pods send.
    pub fn is_from_nodes(&self) -> bool {
        if let Some(function) = self.function() {
            return function.needs_sender_pods();
        }
        ["workload/", "ingress/", "health/", "mesh/", "podmesh/"]
            .iter()
            .any(|begin| self.0.starts_with(begin))
    }
}

/// An event whose time recoup measures, by default from the injection of the first fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Milestone {
    /// The name to show in reports, for example `new leader`.
    pub name: String,
    /// The event, for example `newLeader` or `{stable: api/write/lb/reused}`.
    pub when: When,
    /// The start of the measurement: `fault` (default), `undo` or `{step: N}`.
    #[serde(default)]
    pub since: Since,
    /// The budget, for example `30s`. The experiment fails if the event happens later. The default is
    /// `predicted` if recoup can compute a budget from the cluster's settings, and `none` otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Within>,
    /// A lower bound, for example `10s`. The experiment fails if the event happens earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<Span>,
    /// If `true`, the event must happen while the fault is still in effect (default false). Set this for a
    /// failover, because a recovery after the undo does not show one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub before_undo: bool,
    /// If `true`, the milestone is omitted on a cluster whose etcd members or individual API servers recoup
    /// cannot reach, and the result says so (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

impl Milestone {
    /// Whether the milestone has a budget. Other milestones are only informational.
    pub fn decides(&self) -> bool {
        matches!(self.within, Some(Within::Predicted | Within::Span(_)))
            || self.at_least.is_some()
            || self.before_undo
    }

    /// The streams in which the event is detected.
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
    /// The interval computed from the cluster's settings. A later event fails, and an earlier event is
    /// inconclusive.
    Predicted,
    /// No budget. The time is only reported.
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
                .parse::<Span>()
                .map(Within::Span)
                .map_err(|error| D::Error::custom(format!("{error}; or write predicted, or none"))),
        }
    }
}

impl JsonSchema for Within {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Within".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A milestone's budget: a duration such as `30s`, `predicted` to compute it from the \
                            cluster's settings, or `none` to only report the time.",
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
    /// The injection of a step, counted from 1, for example `{step: 3}`. The milestone's target nodes are
    /// then the targets of this step and later steps.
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
    /// The first failed attempt in any of the selected streams, for example `{fails: etcd/put/*}`.
    Fails(Pattern),
    /// Every selected stream has had a successful attempt after its failure.
    Succeeds(Pattern),
    /// Every selected stream has recovered, for example `{stable: etcd/put/*}`. A stream recovers at the
    /// start of its first failure-free period that lasts for the experiment's `stable` duration.
    Stable(Pattern),
    /// The last response, in any selected stream, from a pod that does not belong to the Service but reuses a
    /// deleted pod's IP.
    LastWrongAnswer(Pattern),
    /// A Lease has a different holder than before the fault. The value is `kube-controller-manager`,
    /// `kube-scheduler` or the name of a `lease` stream.
    NewHolder(String),
    /// A majority of etcd members follows a leader in a later term than before the fault. The old leader may
    /// be re-elected if it restarts quickly.
    NewLeader,
    /// None of the responding etcd members has a leader.
    NoLeader,
    /// The API server reports a target node as NotReady.
    NotReady,
    /// The API server reports every target node as Ready again.
    Ready,
    /// A target node has a NoExecute taint because it is not ready or unreachable.
    Tainted,
    /// An echo pod (`workload`) on a target node is marked for deletion.
    Evicted,
    /// A new echo pod (`workload`) is ready, and as many pods are ready as before the fault.
    Replaced,
    /// The replaced pods on target nodes no longer respond.
    StaleGone,
    /// The etcd member on a target node has applied all entries that the others had applied.
    CaughtUp,
    /// The API accepted the deletion of a `deletePods` step, or the last eviction of a `drain`.
    Deleted,
    /// The pods that `drain` evicted, or that `killPods` deleted with a grace period, have terminated.
    Gone,
}

/// A condition that must hold for the experiment to pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Assertion {
    /// No outage of the selected streams exceeds a maximum, for example `{of: shop, max: 3s}`.
    Gap(Gap),
    /// Attempts of the selected streams fail during the fault, for example `{of: etcd/put/*}`.
    Fails(Share),
    /// A minimum fraction of attempts succeeds during the fault, for example `{of: shop, share: 0.99}`. If no
    /// fault has a duration, attempts count until observation ends.
    Succeeds(Share),
    /// etcd's raft leader does not change.
    SameLeader(Nothing),
    /// Every acknowledged write can be read at the end, through each API server and each etcd member.
    NoLostWrites(Nothing),
    /// After the named Lease gets a new holder, the old holder never acquires it again.
    OldHolderStaysOut(String),
    /// The targeted processes have exited by the end of the experiment. Use `comesBack` to check that they
    /// were restarted.
    OldProcessGone(Nothing),
    /// No echo pod (`workload`) is replaced during the fault.
    NoReplacementDuringFault(Nothing),
    /// Latency grows by at most a factor over the baseline, for example `{of: shop, p99: 3x}`.
    Slowdown(Slowdown),
    /// A component's metric increases, so that monitoring could detect the fault.
    MetricMoves(MetricMoves),
    /// The holder of the named Lease does not change, for example `sameHolder: kube-scheduler`.
    SameHolder(String),
    /// The cluster keeps up with a `load` step up to a given rate.
    HoldsUpTo(HoldsUpTo),
    /// Every component that receives KILL or TERM restarts in time after each signal, and is running at the
    /// end.
    ComesBack(ComesBack),
    /// The fault affects only the expected connections between nodes. Set `expect` to `onlyZones` (default),
    /// `onlyTarget` or `unchanged`. Requires the `mesh` probe.
    Mesh(Mesh),
    /// The Service spreads new connections evenly over the pods that `workload.routing` selects. The value
    /// selects the streams to check, for example `workload/service/*`.
    Balance(Pattern),
    /// The Service stops sending new connections to unready or terminating pods within a time limit.
    Drained(Drained),
    /// A new Service responds in time from every node while all Services of a `services` step exist. If
    /// `workload.ingress` is set, the requests go through the ingress controller.
    Growth(Growth),
    /// The ingress controller does not retry any request of a `slowRequests` step.
    NoRetries(Nothing),
    /// The clients behind recoup's proxy reopen every watch that a fault closed. A watch from a replacement
    /// pod or a new leader also counts.
    WatchesReturn(WatchesReturn),
    /// No client behind recoup's proxy retries a failed request faster than a maximum rate, for example
    /// `{max: 10/s}`.
    NoRetryStorm(NoRetryStorm),
    /// A client behind recoup's proxy stops writing after another instance acquires its Lease. Writes to
    /// Leases and Events are allowed. The value is `NAMESPACE/NAME`, the name of a `lease` stream,
    /// `kube-controller-manager` or `kube-scheduler`. For a lock that is not a Lease, write
    /// `NAMESPACE/RESOURCE/NAME`.
    NoWritesWithoutLease(String),
    /// After the faults, the clients behind recoup's proxy have a matching watch open, or succeed with a
    /// periodic request. The cause of the interruption does not matter.
    Resumes(Resumes),
    /// The objects that exist before the first step have the same content at the end.
    Unchanged(Unchanged),
    /// The API server executes at most `count` matching requests from the clients behind recoup's proxy. This
    /// detects temporary failures, such as surplus pods that are deleted later.
    AtMost(AtMost),
    /// No pod behind recoup's proxy logs a Go runtime panic, such as a nil pointer dereference. Recovered
    /// panics count too.
    NoPanic(Nothing),
    /// Functions of the cluster work while the fault is still in effect, for example `{of: [dns], within: 1m}`.
    /// The budget counts from the fault. If a fault takes a node away, only the other nodes are tested.
    Available(Availability),
    /// Functions of the cluster work after the last undo, on all nodes, for example `{of: [rejoin], within:
    /// 2m}`. For a fault without an undo, the budget counts from its injection.
    Recovers(Availability),
}

/// This entry has no settings. Write `{}` or only the keyword, for example `- noLostWrites`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Nothing {}

impl<'de> Deserialize<'de> for Nothing {
    /// Also accepts a null value, for example `- noLostWrites:`.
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
    /// The connections that the fault may affect (default `onlyZones`).
    #[serde(default)]
    pub expect: MeshChange,
}

/// The connections between nodes, and between their pods, that a fault may affect. A connection is affected
/// if it fails or takes at least three times as long.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum MeshChange {
    /// During a `drop` step with `between`, the nodes of the two zones cannot reach each other. All other
    /// connections work.
    #[default]
    OnlyZones,
    /// Only connections from or to a target node may be affected.
    OnlyTarget,
    /// No connection may be affected.
    Unchanged,
}

/// The settings of `gap`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Gap {
    /// The streams to check, for example `api/write/*/reused`.
    pub of: Pattern,
    /// The longest allowed outage, for example `3s`. With `0s`, only requests without any response count. For
    /// `converge` and `schedule`, an outage lasts as long as the operation took.
    pub max: Span,
    /// The longest allowed outage during which a pod of the application restarts or is replaced (default `max`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<Span>,
    /// The longest allowed period in which a tenth or more of the requests fail, although others succeed
    /// (default: `max` or `restart`, but at least 15s).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partial: Option<Span>,
    /// Count only the time in which all of the streams fail at once (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub together: bool,
}

impl Gap {
    /// The same limit for every outage of each of the streams.
    pub fn at_most(of: &str, max: Span) -> Gap {
        Gap { of: Pattern(of.to_owned()), max, restart: None, partial: None, together: false }
    }
}

/// The settings of `fails` and `succeeds`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Share {
    /// The streams to check, for example `workload/service/*`.
    pub of: Pattern,
    /// The delay after the last fault injection before attempts count, for example `2s` (default 0s).
    /// Counting stops at the first undo.
    #[serde(default)]
    pub after: Span,
    /// The minimum fraction of the counted attempts, from 0 to 1 (default 1).
    #[serde(default = "all")]
    pub share: f64,
}

/// The settings of `slowdown`. Latency is measured from each attempt's scheduled start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Slowdown {
    /// The streams to check, for example `etcd/put/*`. Each stream is checked separately.
    pub of: Pattern,
    /// The part of the experiment that is compared with the baseline (default `during`).
    #[serde(default)]
    pub during: Window,
    /// The maximum growth of the median latency, for example `2x`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50: Option<Factor>,
    /// The maximum growth of the 90th percentile, for example `3x`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p90: Option<Factor>,
    /// The maximum growth of the 99th percentile, for example `5x`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99: Option<Factor>,
}

/// A time window of an experiment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Window {
    /// The baseline, before the first step.
    Before,
    /// From the last injection to the first undo.
    #[default]
    During,
    /// The rest of the experiment, after the first stable period that follows the last undo.
    After,
}

/// The settings of `metricMoves`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MetricMoves {
    /// The component that exposes the metric, for example `etcd`.
    pub component: StaticPod,
    /// A name from the reference's table of metrics, for example `leaderChanges`.
    pub metric: String,
    /// The instances to check: `target` (default), `others` or `any`.
    #[serde(default)]
    pub on: Side,
    /// The minimum growth during the fault compared with the baseline, for example `3x`.
    pub at_least: Factor,
}

/// Selects component instances by their nodes. One matching instance is enough.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Side {
    /// Instances on a fault's target nodes.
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
    /// The cluster must serve every rate of the ramp up to this one, for example `100/s`.
    pub rate: Frequency,
    /// Time limit for a changed Deployment to converge (needs the probe `convergence`).
    pub convergence: Span,
}

/// The settings of `drained`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Drained {
    /// The streams to check, for example `workload/service/*`.
    pub of: Pattern,
    /// How long a pod may still receive new connections after the API server reports it as unready or
    /// terminating, for example `3s`.
    pub within: Span,
}

/// The settings of `growth`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Growth {
    /// The maximum median time from the creation of a Service to its first response, for example `5s`.
    pub within: Span,
}

/// The settings of `comesBack`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ComesBack {
    /// Time limit for the restart after each signal, for example `30s`.
    pub within: Span,
}

impl Eq for Share {}

fn all() -> f64 {
    1.0
}

impl Assertion {
    /// The streams that the assertion evaluates.
    pub fn patterns(&self) -> Vec<Pattern> {
        let pattern = |name: &str| Pattern(name.to_owned());
        match self {
            Assertion::Gap(gap) => vec![gap.of.clone()],
            Assertion::Available(settings) | Assertion::Recovers(settings) => settings.patterns(),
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
    /// Whether the event is a failure instead of a recovery. Such a milestone is missed if the failure never
    /// happens, and a later failure is not a regression.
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
        assert!(!fits("api/*/@others/*", "api/read/lb/new"), "the load balancer is not a node");
        assert!(!fits("etcd/put", "etcd/put/cp1"), "a pattern must match the entire name");
    }
}
