//! Suite files, as users write them.

mod application;
mod assertion;
mod expects;
mod gameday;
pub(crate) mod names;
mod request_assertion;
mod setup;
mod unchanged;
pub mod yaml;

pub use application::{ApplicationFile, ApplicationSpec};
pub use assertion::{
    Assertion, ComesBack, Drained, Gap, Growth, HoldsUpTo, Mesh, MeshChange, MetricMoves, Milestone, Nothing,
    Pattern, Share, Side, Since, Slowdown, When, Window, Within,
};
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
    cluster::client::Client,
    defaults::{number, seconds},
    faults::Step,
    probes::ProbeSpecs,
    state::RuleName,
    streams::Streams,
    time::Span,
};

/// The value of `apiVersion` that this version reads.
pub const API_VERSION: &str = "recoup/v1";

/// True if `profile` is the path of a kind configuration, and not the name of a built-in profile.
pub fn is_kind_config(profile: &str) -> bool {
    profile.contains('/') || profile.ends_with(".yaml") || profile.ends_with(".yml")
}

/// The key in YAML of an enum's variant.
pub(crate) fn variant_key(variant: &impl Serialize) -> String {
    match serde_json::to_value(variant).unwrap_or_default() {
        serde_json::Value::String(key) => key,
        written => written.as_object().and_then(|all| all.keys().next()).cloned().unwrap_or_default(),
    }
}

/// The file of an experiment: suites/AREA/EXPERIMENT.yaml.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExperimentFile {
    /// `recoup/v1`.
    pub api_version: String,
    /// `Experiment`.
    pub kind: String,
    /// Its name.
    pub metadata: Metadata,
    /// The experiment.
    pub spec: ExperimentSpec,
}

/// The name of an experiment or an application.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Metadata {
    /// `area/experiment`, as in the file's path; one word for an application.
    pub name: String,
    /// Labels, for other tools; recoup ignores them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, for other tools; recoup ignores them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

/// An experiment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExperimentSpec {
    /// The expected behaviour of the cluster, in one or two sentences.
    pub hypothesis: String,
    /// The cluster: a profile of clusters/profiles, as in `ha`, or a kind configuration, as in `./kind.yaml`. Paths in a
    /// suite are relative to its file.
    pub profile: String,
    /// Images and objects that are put in place before the baseline. The objects are removed afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub setup: Vec<SetupStep>,
    /// The workload.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub workload: WorkloadSpec,
    /// Canaries that run during the experiment, for example `[probes, job]`. Every rule is enforced on them.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub canaries: Vec<String>,
    /// Rules that are also enforced on your own objects, for example `[containers-keep-running]`. A violation of any other
    /// rule is only reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub rules: Vec<RuleName>,
    /// Changes to the default probes.
    #[serde(default, deserialize_with = "crate::defaults::if_empty")]
    pub probes: ProbeSpecs,
    /// Streams of your own, by their names, as in `shop: {http: {service: shop/web}}`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub streams: Streams,
    /// Clients of the API whose requests are recorded, as in `[kubelet, {namespace: db}]`. Those of `requests` steps need
    /// no entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub clients: Vec<Client>,
    /// Flags of static pods that are changed on every control plane during the experiment, as in
    /// `kube-controller-manager: {leader-elect-lease-duration: 30s}`.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub flags: Flags,
    /// Duration of the baseline: probing before the first step (default 10s).
    #[serde(default = "seconds::<10>")]
    pub baseline: Span,
    /// The cluster has recovered when nothing fails for this long (default 3s).
    #[serde(default = "seconds::<3>")]
    pub stable: Span,
    /// Maximum observation after the last undo (default 1m). It ends earlier when every milestone was reached.
    #[serde(default = "seconds::<60>")]
    pub observe: Span,
    /// Undo faults once every milestone that counts from the fault was reached (default false). They last for at least half of
    /// their `for`.
    #[serde(default)]
    pub until_reached: bool,
    /// Milestones of every variant.
    #[serde(default)]
    pub milestones: Vec<Milestone>,
    /// Assertions of every variant.
    #[serde(default)]
    pub assertions: Vec<Assertion>,
    /// Expected changes of bystanders in every variant. Any other change of something that no fault hits fails the
    /// experiment.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub expects: Vec<Expected>,
    /// At least one variant. The name `default` of a single one is not part of the id.
    pub variants: Vec<Variant>,
}

/// The workload of an experiment: recoup's own HTTP server, as a Deployment with a Service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WorkloadSpec {
    /// Number of pods (default 2), spread over the workers.
    #[serde(default = "number::<2>")]
    pub replicas: u32,
    /// `tolerationSeconds` for nodes that are not ready or unreachable (default 300).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub toleration_seconds: Option<u32>,
    /// The pods to which the Service leads a node's connections: all of them (`even`, the default), always the same one
    /// (`sessionAffinity`), those on the node (`local`, from Kubernetes 1.22 on), or, with connections to the node port
    /// of the next worker, those on that worker (`external`).
    #[serde(default)]
    pub routing: Routing,
    /// The workload also has an Ingress. On clusters that recoup created and that have no ingress controller, a
    /// stand-in serves it: use `reload`. The other values make the stand-in do what a good controller avoids: `restart`
    /// drops connections, and `retry` repeats slow requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressMode>,
}

/// What recoup's stand-in for an ingress controller does with its proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ProxyMode")]
pub enum IngressMode {
    /// For each change, the proxy loads the new routes and keeps its connections.
    Reload,
    /// For each change, the proxy ends and starts again.
    Restart,
    /// As `reload`, and the proxy sends requests again that take too long.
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

/// The pods to which the workload's Service leads a node's connections.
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
    /// The pods on the next worker, whose node port is requested: `externalTrafficPolicy: Local`.
    External,
}

/// Values of flags, by static pod and by flag without dashes.
pub type Flags = BTreeMap<StaticPod, BTreeMap<String, String>>;

/// A variant of an experiment, usually another fault.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Variant {
    /// Its name: lower-case letters, digits and `-`.
    pub name: String,
    /// Belongs to the quick set.
    #[serde(default)]
    pub smoke: bool,
    /// Its own set-up, after the common one.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub setup: Vec<SetupStep>,
    /// Its own workload, in place of the common one.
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
    /// Its own flags, which have precedence over the common ones.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "crate::defaults::if_empty"
    )]
    pub flags: Flags,
    /// The mode of kube-proxy during the experiment: `nftables` (default: as the cluster has it).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kube_proxy_mode: Option<KubeProxyMode>,
    /// The steps.
    pub steps: Vec<Step>,
    /// Its own milestones. They replace common ones with the same name.
    #[serde(default)]
    pub milestones: Vec<Milestone>,
    /// Its own assertions.
    #[serde(default)]
    pub assertions: Vec<Assertion>,
    /// Makes it the scenario of a game day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gameday: Option<GameDay>,
    /// Its own expected changes of bystanders.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "crate::defaults::if_empty")]
    pub expects: Vec<Expected>,
}
