//! Suite files, as users write them.

mod application;
mod assertion;
mod availability;
mod expects;
mod gameday;
pub(crate) mod names;
mod request_assertion;
mod setup;
mod unchanged;

pub use application::{ApplicationFile, ApplicationSpec};
pub use assertion::{
    Assertion, ComesBack, Drained, Gap, Growth, HoldsUpTo, Mesh, MeshChange, MetricMoves, Milestone, Nothing,
    Pattern, Share, Side, Since, Slowdown, When, Window, Within,
};
pub use availability::Availability;
pub(crate) use expects::check;
pub use expects::{CONTAINERS, ContainerRestarts, Expected};
pub use gameday::GameDay;
pub use names::beside;
pub use request_assertion::{AtMost, NoRetryStorm, Resumes, WatchesReturn};
pub use setup::{LocalProcess, ReplaceImage, SetupStep};
pub use unchanged::Unchanged;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    action::{KubeProxyMode, StaticPod},
    cluster::{client::Client, topology::NodeRole},
    defaults::{number, seconds},
    faults::Step,
    probes::ProbeSpecs,
    state::RuleName,
    streams::Streams,
    time::Span,
};

pub use crate::yaml::{API_VERSION, Metadata};

/// The default of [`ExperimentSpec::baseline`].
pub(crate) const DEFAULT_BASELINE: Span = Span::seconds(10);

fn default_baseline() -> Span {
    DEFAULT_BASELINE
}

/// Whether `profile` is the path of a kind configuration, and not the name of a built-in profile.
pub fn is_kind_config(profile: &str) -> bool {
    profile.contains('/') || profile.ends_with(".yaml") || profile.ends_with(".yml")
}

/// The YAML key of an enum variant.
pub(crate) fn variant_key(variant: &impl Serialize) -> String {
    match serde_json::to_value(variant).unwrap_or_default() {
        serde_json::Value::String(key) => key,
        written => written.as_object().and_then(|all| all.keys().next()).cloned().unwrap_or_default(),
    }
}

/// An Experiment file, for example suites/AREA/EXPERIMENT.yaml.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExperimentFile {
    /// `recoup/v1`.
    pub api_version: String,
    /// `Experiment`.
    pub kind: String,
    /// The name of the experiment.
    pub metadata: Metadata,
    /// The experiment.
    pub spec: ExperimentSpec,
}

/// An experiment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExperimentSpec {
    /// The expected behaviour of the cluster, in one or two sentences.
    pub hypothesis: String,
    /// The cluster to run on: a built-in profile such as `ha`, or a kind configuration file such as
    /// `./kind.yaml`. All paths in a suite are relative to the suite file.
    pub profile: String,
    /// Images and objects to install before the baseline, for example `[{apply: {files: [deploy/]}}]`. The
    /// objects are removed afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub setup: Vec<SetupStep>,
    /// The settings of recoup's echo pods, a small HTTP server that the probes call, for example
    /// `{replicas: 4}`.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub workload: WorkloadSpec,
    /// Canaries for the state rules, for example `[probes, job]`. Every rule is enforced
    /// on them.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub canaries: Vec<String>,
    /// Rules that are also enforced on your own objects, for example `[containers-keep-running]`. A violation of any other
    /// rule is only reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub rules: Vec<RuleName>,
    /// Overrides for the built-in probes, for example `{mesh: {enabled: true}}`.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub probes: ProbeSpecs,
    /// Your own named streams: requests or checks that recoup repeats at a fixed rate, for example `shop:
    /// {http: {service: shop/web}}`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub streams: Streams,
    /// API clients whose requests recoup records through its proxy, for example `[kubelet, {namespace: db}]`.
    /// The clients of `requests` steps are included automatically.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub clients: Vec<Client>,
    /// Static pod flags to override on every control plane node during the experiment, for example
    /// `kube-controller-manager: {leader-elect-lease-duration: 30s}`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub flags: Flags,
    /// How long recoup probes the undisturbed cluster before the first step (default 10s). After an experiment that
    /// has passed, 10s may end after 6s, unless there is a setup, a stream or an assertion that needs the baseline.
    #[serde(default = "default_baseline")]
    pub baseline: Span,
    /// The cluster has recovered when nothing fails for this long (default 3s).
    #[serde(default = "seconds::<3>")]
    pub stable: Span,
    /// How long to observe the cluster after the last undo (default 1m). Observation stops earlier once every
    /// milestone is reached.
    #[serde(default = "seconds::<60>")]
    pub observe: Span,
    /// If `true`, recoup undoes faults early, once every milestone that is measured from the fault is reached
    /// (default false). Each fault still lasts for at least half of its `for`.
    #[serde(default)]
    pub until_reached: bool,
    /// Events to time in every variant, for example `[{name: new leader, when: newLeader, within: 10s}]`.
    #[serde(default)]
    pub milestones: Vec<Milestone>,
    /// Conditions that must hold in every variant, for example `[noLostWrites]`.
    #[serde(default)]
    pub assertions: Vec<Assertion>,
    /// Side effects that are expected in every variant, for example `[{leaseMoves: any}]`. Any other change
    /// to an untargeted component fails the experiment.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub expects: Vec<Expected>,
    /// One or more variants, each with its own steps and verdict. If the only variant is named `default`, the
    /// experiment's ID omits that name.
    pub variants: Vec<Variant>,
}

/// recoup's echo pods: a Deployment and Service of recoup's own HTTP server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WorkloadSpec {
    /// Number of pods (default 2), spread over the workers.
    #[serde(default = "number::<2>")]
    pub replicas: u32,
    /// `tolerationSeconds` for nodes that are not ready or unreachable (default 300).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<u32>,
    /// How the Service routes a node's connections. `even` (default) uses all pods. `sessionAffinity` always
    /// uses the same pod. `local` uses the node's own pods, and requires Kubernetes 1.22. `external` connects
    /// to the next worker's NodePort, which uses that worker's pods.
    #[serde(default)]
    pub routing: Routing,
    /// Adds an Ingress for the echo pods. Normally, set this to `reload`. If recoup created the cluster and
    /// it has no ingress controller, a stand-in controller serves the Ingress. The other values make the
    /// stand-in misbehave: `restart` drops connections, and `retry` retries slow requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressMode>,
}

/// The behaviour of recoup's stand-in ingress controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ProxyMode")]
pub enum IngressMode {
    /// For each change, the proxy loads the new routes and keeps its connections.
    Reload,
    /// For each change, the proxy restarts and drops its connections.
    Restart,
    /// Like `reload`, but the proxy also retries requests that time out.
    Retry,
}

impl Default for WorkloadSpec {
    fn default() -> Self {
        WorkloadSpec {
            replicas: number::<2>(),
            toleration_seconds: None,
            routing: Routing::Even,
            ingress: None,
        }
    }
}

/// The echo pods to which the Service routes a node's connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Routing {
    /// All pods.
    #[default]
    Even,
    /// Always the same pod: `sessionAffinity: ClientIP`.
    SessionAffinity,
    /// The pods on the node: `internalTrafficPolicy: Local`.
    Local,
    /// The pods on the next worker, through that worker's NodePort: `externalTrafficPolicy: Local`.
    External,
}

/// Flag values by static pod and flag name. Names have no leading dashes.
pub type Flags = BTreeMap<StaticPod, BTreeMap<String, String>>;

/// A variant of an experiment. Variants usually differ in their faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Variant {
    /// The name of the variant, for example `kill-leader`. Use lower-case letters, digits and `-`.
    pub name: String,
    /// Includes the variant in the quick set that `--smoke` selects (default false).
    #[serde(default)]
    pub smoke: bool,
    /// Runs the variant once for each `controlPlane` node or each `worker`, in turn. A step with the same value
    /// in `on` targets the current node. Each result's ID ends with the node's number, for example `/2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_each: Option<NodeRole>,
    /// Additional setup for this variant, which runs after `spec.setup`.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub setup: Vec<SetupStep>,
    /// Replaces `spec.workload` for this variant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<WorkloadSpec>,
    /// More canaries for this variant.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub canaries: Vec<String>,
    /// Canaries that run only on kind. On other clusters, the experiment runs without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub optional_canaries: Vec<String>,
    /// More rules for this variant.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub rules: Vec<RuleName>,
    /// The fields that the canaries must have after the last step, for example
    /// `{Deployment/web: {.status.updatedReplicas: 2}, "Pod/web-*": {count: 2}}`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub final_state: crate::state::FinalState,
    /// Static pod flags for this variant. They take precedence over `spec.flags`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub flags: Flags,
    /// Set to `nftables` to switch kube-proxy to that mode during the experiment (default: keep the cluster's
    /// mode).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kube_proxy_mode: Option<KubeProxyMode>,
    /// The steps, which start in order, for example `[{pause: {on: worker, for: 30s}}]`.
    pub steps: Vec<Step>,
    /// Additional milestones for this variant. Each replaces any entry of `spec.milestones` with the same
    /// name.
    #[serde(default)]
    pub milestones: Vec<Milestone>,
    /// Additional assertions for this variant.
    #[serde(default)]
    pub assertions: Vec<Assertion>,
    /// Turns the variant into a game day scenario.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gameday: Option<GameDay>,
    /// Additional expected side effects for this variant.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub expects: Vec<Expected>,
}
