//! The events of a run. Terminal output, files and reports are made from them.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, de::Error};

use super::{
    load_slice::Slice,
    processors::Processors,
    request::{EndedBy, Exchange, RuleHit},
};
use crate::{
    action::{ActionReport, ProcessState, ProxyWork},
    actions::Action,
    cluster::{
        application::ApplicationState,
        configuration::Configuration,
        digest::Listing,
        membership::{Hashes, Membership},
        objects::ObjectRef,
        observation::{ContainerState, Endpoint, Failure, Observed},
        topology::Fingerprint,
    },
    history::HistoryEntry,
    plan::{ResolvedPlan, shard::Shard},
    result::{CheckResult, Diagnostics, ExperimentResult, ExplorationResult, RemarkKind},
    time::{Offset, Span},
};

/// The version of the record's format. A reader supports this one and all earlier ones.
pub const FORMAT: u32 = 13;

/// A line of a run's record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the event and its time")]
pub struct Record {
    pub at: Offset,
    #[serde(flatten)]
    pub event: Event,
}

// Not generic, so that the large code that serde derives for events is compiled only once.
impl Record {
    /// Parses a JSON object.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Record> {
        serde_json::from_slice(json)
    }

    /// Encodes it as a JSON object on one line.
    pub fn to_json(&self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(self)
    }
}

/// An event. `step` is the number of a step, from 1; `began` and `ended` are the times just before and after an action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "event")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub enum Event {
    /// The first line of every record.
    RunStarted {
        /// [`FORMAT`]
        format: u32,
        /// The run's name, which is also that of its directory.
        run: String,
        /// recoup's version.
        recoup: String,
        /// Wall time (RFC 3339) of offset 0.
        started: String,
        seed: u64,
        /// The experiments' ids, in order.
        experiments: Vec<String>,
    },
    /// The run's experiments are one shard of a selection.
    Sharded { shard: Shard },
    /// A message about the creation or adoption of a cluster, or a line that an observed command printed.
    ClusterProgress { message: String },
    /// The cluster is healthy.
    ClusterReady {
        fingerprint: Box<Fingerprint>,
        /// False for an adopted cluster.
        created: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        configuration: Option<Box<Configuration>>,
    },
    /// An experiment begins. The plan includes its streams.
    ExperimentStarted { plan: Box<ResolvedPlan> },
    /// An experiment was skipped.
    ExperimentSkipped { id: String, hypothesis: String, reason: String },
    /// A health check of the cluster. It is healthy if there are no problems.
    Health { stage: Stage, problems: Vec<String> },
    /// etcd's member list before the first fault.
    MembersListed(Membership),
    /// A problem before the baseline, for example a kube-proxy that does not follow Services, and what was done about it.
    Precondition { finding: String, remedy: String },
    /// The cluster lacks something that the experiment needs, which showed only with the workload in place. Nothing is
    /// injected, and the verdict is Skipped.
    RequirementUnmet { reason: String },
    /// A phase of the experiment begins.
    PhaseStarted { phase: Phase },
    /// An attempt of a probe.
    Sample(Sample),
    /// The next sample of this stream had a request that was sent once more, because the server had not processed it.
    Resent { stream: u32 },
    /// A step begins. The undo of a fault is in the undo log.
    StepStarted {
        step: u32,
        /// The step's key in YAML.
        key: String,
        /// The nodes that it hits.
        targets: Vec<String>,
        /// As in `SIGKILL to kube-controller-manager on cp2 (holder of kube-controller-manager)`.
        description: String,
    },
    /// An action of a step was carried out. It took effect between `began` and `ended`. `node` is empty if the action
    /// concerns none.
    Injected {
        step: u32,
        node: String,
        action: Action,
        began: Offset,
        ended: Offset,
        report: Box<ActionReport>,
    },
    /// Evidence from the node that a fault took effect, or did not.
    Evidence {
        step: u32,
        node: String,
        /// The expected condition, as in `process 1234 is gone`.
        check: String,
        /// Whether it was true.
        effective: bool,
        /// Details.
        seen: String,
    },
    /// A process that a fault ended runs again.
    ProcessBack {
        step: u32,
        node: String,
        /// When the last check began that did not find it. The node itself checks, and its clock cannot be compared with the
        /// harness's, so this may be too early, but never too late.
        missing: Offset,
        /// When the first check that found it was over, at the latest when its result arrived.
        seen: Offset,
        process: ProcessState,
    },
    /// An undo was carried out.
    Undone { step: u32, node: String, action: Action, began: Offset, ended: Offset },
    /// The response to a requested deletion of pods.
    DeletionAnswered {
        step: u32,
        pods: Vec<String>,
        /// When this attempt was sent.
        sent: Offset,
        /// None if the API accepted it.
        refused: Option<Failure>,
    },
    /// A `waitFor` step has reached its time limit, so the later steps are left out.
    WaitExpired { step: u32 },
    /// As many pods are ready again as before a step killed some of them.
    PodsReplaced {
        step: u32,
        /// When the last check began that did not show this.
        missing: Offset,
        /// When the check that showed it was over.
        seen: Offset,
    },
    /// The pods that a step has evicted, or deleted with a grace period, have ended. The times are as in `PodsReplaced`.
    PodsGone { step: u32, missing: Offset, seen: Offset },
    /// These pods had not ended when recoup gave up waiting for them.
    PodsStayed { step: u32 },
    /// An entry of the history of objects.
    History { entry: Box<HistoryEntry> },
    /// The state of the user's application has changed, or can be read again.
    ApplicationSeen { state: ApplicationState },
    /// That state cannot be read from now on. `forbidden` if recoup lacks the right.
    ApplicationUnseen { why: String, forbidden: bool },
    /// The wait for the application after all undos is over, so its last state counts.
    ApplicationChecked,
    /// Logs and events of the experiment that has just finished. Bundles leave this line out.
    Diagnosed { diagnostics: Box<Diagnostics> },
    /// The processes of a component that a step hit, at the end of the experiment.
    #[serde(rename = "aftermath")]
    ProcessesAfterFault { step: u32, node: String, processes: Vec<ProcessState> },
    /// A load begins: its first request is due.
    LoadStarted { step: u32, began: Offset, ended: Offset },
    /// A second of a load. It is recorded when all of its requests have ended.
    LoadSlice(Slice),
    /// A load has ended.
    LoadEnded {
        step: u32,
        /// When the last request was due.
        began: Offset,
        /// When its objects were removed.
        ended: Offset,
        /// The number of started seconds, if it ended early because the cluster could not serve a step of the ramp.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        seconds: Option<usize>,
    },
    /// Every node requested a new Service until it answered.
    ServiceTimed {
        step: u32,
        /// How many Services the step had created by then, except for those that were measured with this number.
        services: u32,
        /// By node, without those whose prober or whose endpoint did not answer either.
        routes: BTreeMap<String, RouteTime>,
    },
    /// A Service that had answered these nodes no longer does, although its pod does.
    ServiceLost {
        step: u32,
        /// Its number, which is part of its name.
        service: u32,
        /// How many Services the step had created by then, as in `ServiceTimed`.
        services: u32,
        nodes: Vec<String>,
    },
    /// A client behind the proxy has got the beginning of an answer, or its request has ended without one.
    Requested(Box<Exchange>),
    /// The watch that the exchange with this number has opened is over.
    ClientWatchEnded { id: u64, by: EndedBy },
    /// The rule of a `requests` step has hit something.
    RuleHit(Box<RuleHit>),
    /// That rule is out of the proxy.
    RuleEnded { step: u32 },
    /// The clients have sent more requests than a record takes. Later ones are left out.
    RequestsOverflowed,
    /// The relay on this node has ended before the experiment, so the clients there connect directly.
    RelayLost { node: String },
    /// These pods were running before the proxy, so recoup has closed their connections to the API.
    ClientsInterrupted { pods: Vec<String> },
    /// A webhook has kept an exercise from its next action, from `began` until now.
    ActionBlocked { step: u32, began: Offset, why: String },
    /// The log of a pod behind the proxy was searched for panics.
    ClientLogRead(Box<super::request::ClientLog>),
    /// The objects of the assertions `unchanged`.
    ObjectsListed { stage: Stage, objects: Listing },
    /// An exercise has listed its objects: first when it began, and then after each action. Only the differences from
    /// its last listing are recorded.
    Exercised { step: u32, began: Offset, changed: Listing, gone: Vec<ObjectRef> },
    /// The result of `recoup check`, whose trials are the experiments before this line.
    Checked { check: Box<CheckResult> },
    /// The result of `recoup explore` so far. The last such line counts.
    Explored { exploration: Box<ExplorationResult> },
    /// The ingress controller has given up on requests, or has answered them.
    SlowRequestsSent { step: u32, requests: SlowRequests },
    /// kube-proxy's work so far on each node that reported it. It is read before the first Service, and after the
    /// measurements with each number of Services.
    ProxiesRead { step: u32, services: u32, proxies: BTreeMap<String, ProxyWork> },
    /// Acknowledged writes that were read after recovery.
    WritesReadBack {
        /// The API server or member, as a stream's name.
        through: String,
        /// Highest number found, by writing stream and slot.
        #[serde(deserialize_with = "slots")]
        found: BTreeMap<String, BTreeMap<u64, u64>>,
        /// Why they could not be read.
        failure: Option<Failure>,
    },
    /// The hash of each etcd member's data, after recovery.
    MembersHashed { hashes: Hashes },
    /// An event of a watcher of the objects that write probes change.
    Watched {
        /// The API server, as named by [`read_back_name`].
        through: String,
        news: WatchEvent,
    },
    /// Writes of components with leader election since the baseline, from the API servers' audit logs.
    Acted {
        acts: Vec<ComponentWrite>,
        /// By Lease: how long an old holder may continue after a thaw before it notices that it has lost the Lease.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        grace: BTreeMap<String, Span>,
        /// Why some logs could not be read.
        failure: Option<Failure>,
    },
    /// A snapshot of a node: the lines of [`crate::action::NodeAction::Snapshot`].
    #[serde(rename = "surveyed")]
    SnapshotTaken { stage: Stage, node: String, lines: Vec<String> },
    /// The containers of the control plane and of the workload, which show restarts.
    Containers { stage: Stage, containers: Vec<ContainerState> },
    /// CPU time and resident memory of recoup itself since the run's start.
    Overhead { cpu_ms: u64, rss_kib: u64 },
    /// CPU time on the machine of the cluster's nodes.
    Processors(Processors),
    /// recoup itself was not scheduled: it was to run at `from` and ran at `to`. Responses in between were read late.
    Stalled { from: Offset, to: Offset },
    /// The cluster has not come through a phase of a procedure, by the evidence of this check.
    OutcomeMissed { step: u32, check: String },
    /// Something that was said or found during a game day.
    Remarked { kind: RemarkKind, text: String },
    /// Information for readers of the record.
    Note { message: String },
    /// An experiment ended and was judged. `recoup judge` computes the result again.
    ExperimentFinished { result: Box<ExperimentResult> },
    /// An experiment was aborted by recoup, or an observation fell short of what was asked for: it does not pass. Outside
    /// of an experiment: an error kept this one from beginning, and all that the run does not carry out are inconclusive.
    ExperimentAborted { id: String, reason: String },
    /// The last line of a complete record.
    RunFinished { interrupted: bool },
}

/// How long a new Service took to answer a node, counted from its creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteTime {
    /// The lower bound: the last request before the first one that was answered.
    pub low: Span,
    /// The upper bound: the first answer; none if there was none within [`crate::faults::ANSWER_LIMIT`].
    pub high: Option<Span>,
}

/// Requests that the workload answers later than the ingress controller waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SlowRequests {
    /// The number that was sent.
    pub sent: u32,
    /// The number that the controller answered with an error.
    pub given_up: u32,
    /// The longest time until such an error.
    pub longest: Span,
    /// The number that the workload's pods got.
    pub begun: u64,
    /// The number that they still worked on when all had been answered.
    pub under_way: u64,
}

/// An event of a watcher. Revisions are those of the objects (`resourceVersion`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum WatchEvent {
    /// It listed all objects: everything up to that revision is known.
    Listed { revision: u64 },
    /// A watch of everything after that revision was opened.
    Opened { after: u64 },
    /// Objects changed, in this order.
    Changed { revisions: Vec<u64> },
    /// There are no further changes up to that revision. A new watch may continue from there.
    Bookmark { revision: u64 },
    /// The server no longer knows the changes after the requested revision, and said so.
    Expired,
    /// The watch ended, with a failure or normally.
    Closed { failure: Option<Failure> },
}

/// A write by an instance of a component with leader election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "fields of an audit event")]
pub struct ComponentWrite {
    /// The component's Lease, as in `kube-scheduler`.
    pub lease: String,
    /// The node of the instance.
    pub node: String,
    pub at: Offset,
    pub verb: String,
    /// As in `pods/binding default/web-1`.
    pub object: String,
}

/// Keys in JSON are text, and with `flatten` and a tag serde does not turn them back into numbers.
fn slots<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, BTreeMap<u64, u64>>, D::Error> {
    let text = BTreeMap::<String, BTreeMap<String, u64>>::deserialize(from)?;
    let number = |(slot, value): (String, u64)| Ok((slot.parse().map_err(D::Error::custom)?, value));
    text.into_iter()
        .map(|(name, map)| Ok((name, map.into_iter().map(number).collect::<Result<_, _>>()?)))
        .collect()
}

/// The time of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// Before the baseline.
    Before,
    /// After all undos.
    After,
}

/// A phase of an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// Workload and probes are set up.
    Setup,
    /// Probing before the first fault.
    Baseline,
    /// From the first step to the last undo.
    Fault,
    /// From the last undo to the end of observation.
    Recovery,
    /// Final reads and cleanup.
    Cleanup,
}

/// An attempt of a probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub struct Sample {
    /// Index into the plan's streams.
    pub stream: u32,
    pub due: Offset,
    pub sent: Offset,
    pub done: Offset,
    /// The result of a success; left out if it equals the stream's last one.
    #[serde(default, rename = "told", skip_serializing_if = "Option::is_none")]
    pub observed: Option<Observed>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

/// The name of an endpoint in [`Event::WritesReadBack`].
pub fn read_back_name(endpoint: &Endpoint) -> String {
    format!("api/{endpoint}")
}
