//! The events of a run. Terminal output, files and reports are derived from them.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, de::Error};

use super::{
    load_slice::Slice,
    processors::Processors,
    request::{EndedBy, Exchange, RuleMatch},
};
use crate::{
    action::{ActionReport, ProcessState, ProxyWork},
    actions::Action,
    cluster::{
        application::ApplicationState,
        configuration::Configuration,
        digest::Listing,
        drain::{DrainLog, Reboot},
        membership::{Hashes, Membership},
        objects::ObjectRef,
        observation::{ContainerState, Endpoint, Failure, Observed},
        risk::Inspection,
        topology::Fingerprint,
    },
    history::HistoryEntry,
    plan::{ResolvedPlan, shard::Shard},
    result::{
        CheckResult, Diagnostics, ExperimentResult, ExplorationResult, Reason, RemarkKind, Selection, Topic,
        coverage::{Coverage, RiskResult},
    },
    time::{Offset, Span},
};

/// The version of the record's format. A reader supports this one and all earlier ones.
pub const FORMAT: u32 = 16;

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

    /// Encodes the record as a JSON object on one line.
    pub fn to_json(&self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(self)
    }
}

/// An event in a run. `step` is a step number, counted from 1. `began` and `ended` are the times just before
/// and after an action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "event")]
#[expect(missing_docs, reason = "fields whose names say what they are")]
pub enum Event {
    /// The first line of every record.
    RunStarted {
        /// [`FORMAT`]
        format: u32,
        /// The run's name, which is also the name of its directory.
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
    /// What the user asked for.
    Selected { selection: Selection },
    /// A message about the creation or adoption of a cluster.
    ClusterProgress {
        message: String,
        #[serde(default)]
        about: Activity,
    },
    /// The cluster is healthy.
    ClusterReady {
        fingerprint: Box<Fingerprint>,
        /// False for an adopted cluster.
        created: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        configuration: Option<Box<Configuration>>,
    },
    /// The cluster's configuration was inspected.
    Inspected { inspection: Box<Inspection> },
    /// The next repetition of the experiment `id` runs once for each node, under the IDs in `turns`.
    TurnsPlanned { id: String, turns: Vec<String> },
    /// An experiment begins. The plan includes its streams.
    ExperimentStarted { plan: Box<ResolvedPlan> },
    /// An experiment was skipped.
    ExperimentSkipped {
        id: String,
        hypothesis: String,
        #[serde(alias = "reason", deserialize_with = "crate::upgrade::read_skips")]
        reasons: Vec<Reason>,
        /// See [`ExperimentResult::failover_steps`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        failover_steps: Vec<u32>,
    },
    /// A health check of the cluster. It is healthy if there are no problems.
    Health { stage: Stage, problems: Vec<String> },
    /// etcd's member list before the first fault.
    MembersListed(Membership),
    /// A problem before the baseline, for example a kube-proxy that does not follow Services, and what was done about it.
    Precondition { finding: String, remedy: String },
    /// The cluster does not meet a requirement, which recoup discovered only after deploying the echo pods.
    /// No fault is injected, and the verdict is Skipped.
    RequirementUnmet { reason: String },
    /// recoup did not take a node away, because the control plane would not survive that. The verdict is Fail.
    QuorumProtected { reason: String },
    /// A phase of the experiment begins.
    PhaseStarted { phase: Phase },
    /// An attempt of a probe.
    Sample(Sample),
    /// The request for this stream's next sample was resent, because the server had not processed it.
    Resent { stream: u32 },
    /// A step begins. The undo of a fault is in the undo log.
    StepStarted {
        step: u32,
        /// The step's key in YAML.
        key: String,
        /// The nodes that the step targets.
        targets: Vec<String>,
        /// For example `SIGKILL to kube-controller-manager on cp2 (holder of kube-controller-manager)`.
        description: String,
    },
    /// An action of a step ran, and took effect between `began` and `ended`. `node` is empty if the action
    /// does not target a node.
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
        /// The expected condition, for example `process 1234 is gone`.
        check: String,
        /// Whether the condition held.
        effective: bool,
        /// What recoup observed.
        seen: String,
    },
    /// A process that a fault terminated is running again.
    ProcessBack {
        step: u32,
        node: String,
        /// The start of the last check that did not find the process. The check runs on the node, whose clock
        /// is not comparable with recoup's, so this time may be too early but is never too late.
        missing: Offset,
        /// The end of the first check that found the process. This is no later than the arrival of its
        /// result.
        seen: Offset,
        process: ProcessState,
    },
    /// A fault was undone.
    Undone { step: u32, node: String, action: Action, began: Offset, ended: Offset },
    /// The response to a request to delete pods.
    #[serde(rename = "deletionAnswered")]
    DeletionResponse {
        step: u32,
        pods: Vec<String>,
        /// When this attempt was sent.
        sent: Offset,
        /// The error, or `None` if the API server accepted the deletion.
        refused: Option<Failure>,
    },
    /// A `waitFor` step timed out, so the remaining steps are skipped.
    WaitExpired { step: u32 },
    /// The number of ready pods is back to what it was before a step killed pods.
    PodsReplaced {
        step: u32,
        /// The start of the last check that found too few ready pods.
        missing: Offset,
        /// The end of the first check that found enough ready pods.
        seen: Offset,
    },
    /// The pods that a step evicted or deleted gracefully have terminated. The times have the same meaning as
    /// those of `PodsReplaced`.
    PodsGone { step: u32, missing: Offset, seen: Offset },
    /// The pods that a step evicted or deleted had not terminated when recoup stopped waiting.
    PodsStayed { step: u32 },
    /// A `maintainNode` step has drained its node, or has given up.
    Drained { step: u32, log: DrainLog },
    /// A `maintainNode` step has rebooted its node, or has decided against that.
    Rebooted { step: u32, reboot: Reboot },
    /// recoup has waited for a machine that a driver had powered on. It was still silent at `silent`.
    Booted { step: u32, node: String, silent: Offset, has_responded: bool },
    /// An entry of the history of objects.
    History { entry: Box<HistoryEntry> },
    /// The state of the user's application has changed, or can be read again.
    ApplicationSeen { state: ApplicationState },
    /// The application's state became unreadable. `forbidden` is true if recoup lacks the RBAC permissions.
    ApplicationUnseen { why: String, forbidden: bool },
    /// recoup finished waiting for the application after the last undo. The last recorded state is judged.
    ApplicationChecked,
    /// Logs and events of the experiment that has just finished. Bundles omit this line.
    Diagnosed { diagnostics: Box<Diagnostics> },
    /// The processes of a component that a step targeted, at the end of the experiment.
    #[serde(rename = "aftermath")]
    ProcessesAfterFault { step: u32, node: String, processes: Vec<ProcessState> },
    /// A load begins: its first request is due.
    LoadStarted { step: u32, began: Offset, ended: Offset },
    /// One second of a load. It is recorded when all of its requests have finished.
    LoadSlice(Slice),
    /// A load finished.
    LoadEnded {
        step: u32,
        /// When the last request was due.
        began: Offset,
        /// When the load's objects were removed.
        ended: Offset,
        /// The number of seconds that had started, if the load stopped early because the cluster could not
        /// sustain a step of the ramp.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        seconds: Option<usize>,
    },
    /// Every node sent requests to a new Service until the Service responded.
    ServiceTimed {
        step: u32,
        /// How many Services the step had created by then, excluding those created for this measurement.
        services: u32,
        /// The times by node. A node is omitted if its sender pod or its endpoint did not respond either.
        routes: BTreeMap<String, RouteTime>,
    },
    /// A Service stopped responding to these nodes, although its pod still responds.
    ServiceLost {
        step: u32,
        /// The Service's number, which is part of its name.
        service: u32,
        /// How many Services the step had created by then, counted in the same way as for `ServiceTimed`.
        services: u32,
        nodes: Vec<String>,
    },
    /// A client behind the proxy received the start of a response, or its request finished without a
    /// response.
    Requested(Box<Exchange>),
    /// The watch that was opened by the exchange `id` closed.
    ClientWatchEnded { id: u64, by: EndedBy },
    /// The rule of a `requests` step affected a request, a watch or a connection.
    #[serde(rename = "ruleHit")]
    RuleMatch(Box<RuleMatch>),
    /// The rule of a `requests` step was removed from the proxy.
    RuleEnded { step: u32 },
    /// The clients sent more requests than a record can hold. Later requests are not recorded.
    RequestsOverflowed,
    /// The relay on this node exited during the experiment, so the node's clients bypass the proxy.
    RelayLost { node: String },
    /// These pods started before the proxy did, so recoup closed their connections to the API server.
    ClientsInterrupted { pods: Vec<String> },
    /// A webhook blocked the next action of an exercise, from `began` until now.
    ActionBlocked { step: u32, began: Offset, why: String },
    /// The log of a pod behind the proxy was searched for panics.
    ClientLogRead(Box<super::request::ClientLog>),
    /// The objects that `unchanged` assertions compare.
    ObjectsListed { stage: Stage, objects: Listing },
    /// An exercise listed its objects, which it does at the start and after each action. Only the differences
    /// from the previous listing are recorded.
    Exercised { step: u32, began: Offset, changed: Listing, gone: Vec<ObjectRef> },
    /// The result of `recoup check`, whose trials are the experiments before this line.
    Checked { check: Box<CheckResult> },
    /// The result of `recoup explore` so far. The last such line counts.
    Explored { exploration: Box<ExplorationResult> },
    /// All requests of a `slowRequests` step completed or timed out in the ingress controller.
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
        /// Why the writes could not be read.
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
        /// By Lease: how long an old holder may continue after it resumes before it notices that it has lost
        /// the Lease.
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
    /// CPU time on the host of the cluster's nodes.
    Processors(Processors),
    /// recoup itself was stalled: it should have run at `from`, but was not scheduled until `to`. Responses
    /// that arrived in between were read late.
    Stalled { from: Offset, to: Offset },
    /// The cluster failed a phase of a maintenance procedure. `check` is the check that failed.
    OutcomeMissed { step: u32, check: String },
    /// A note, hint or status change during a game day.
    Remarked { kind: RemarkKind, text: String },
    /// Information for readers of the record.
    Note { message: String },
    /// An experiment finished and was judged. `recoup judge` computes the result again.
    ExperimentFinished { result: Box<ExperimentResult> },
    /// What the experiment that has just finished shows about the cluster's risks, functions and workloads. `recoup
    /// judge` computes it again.
    CoverageJudged { coverage: Box<Coverage>, risks: Vec<RiskResult> },
    /// recoup aborted an experiment, or an observation did not measure everything that was requested. The
    /// experiment does not pass.
    ///
    /// Outside an experiment, the event means that an error prevented the experiment `id` from starting.
    /// Every experiment that the run does not execute is then inconclusive.
    ExperimentAborted {
        id: String,
        reason: String,
        /// Set for causes that some commands handle specially.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        topic: Option<Topic>,
    },
    /// The last line of a complete record.
    RunFinished { interrupted: bool },
}

/// What a progress message is about, which decides whether a command prints it without `--verbose`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Activity {
    /// A routine step before an experiment.
    Preparation,
    /// A wait or a surprise in an experiment's setup.
    Setup,
    /// A wait for the user's application.
    Application,
    /// Anything else, such as the creation of a cluster.
    #[default]
    Other,
}

/// The time from the creation of a Service until it first responded to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteTime {
    /// The lower bound: the last request before the first successful request.
    pub low: Span,
    /// The upper bound: the first response. `None` if there was no response within
    /// [`crate::faults::ANSWER_LIMIT`].
    pub high: Option<Span>,
}

/// Requests to which the echo pods respond only after the ingress controller's timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SlowRequests {
    /// The number of requests sent.
    pub sent: u32,
    /// The number of requests for which the ingress controller returned an error.
    pub given_up: u32,
    /// The longest time until such an error.
    pub longest: Span,
    /// The number of requests that the echo pods received.
    pub begun: u64,
    /// The number of requests that the pods were still processing after the client had received all
    /// responses.
    pub under_way: u64,
}

/// An event from one of recoup's watches. Revisions are `resourceVersion` values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum WatchEvent {
    /// The watcher listed all objects, so it knows every change up to `revision`.
    Listed { revision: u64 },
    /// The watcher opened a watch that starts after the revision `after`.
    Opened { after: u64 },
    /// Objects changed, in this order.
    Changed { revisions: Vec<u64> },
    /// There are no further changes up to that revision. A new watch may continue from there.
    Bookmark { revision: u64 },
    /// The API server reported that the requested revision is too old (410 Gone).
    Expired,
    /// The watch closed, normally or with a failure.
    Closed { failure: Option<Failure> },
}

/// A write by an instance of a component with leader election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "fields of an audit event")]
pub struct ComponentWrite {
    /// The component's Lease, for example `kube-scheduler`.
    pub lease: String,
    /// The node of the instance.
    pub node: String,
    pub at: Offset,
    pub verb: String,
    /// The resource and the object, for example `pods/binding default/web-1`.
    pub object: String,
}

/// JSON keys are strings, and with `flatten` and a tag serde does not turn them back into numbers.
fn slots<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, BTreeMap<u64, u64>>, D::Error> {
    let text = BTreeMap::<String, BTreeMap<String, u64>>::deserialize(from)?;
    let number = |(slot, value): (String, u64)| Ok((slot.parse().map_err(D::Error::custom)?, value));
    text.into_iter()
        .map(|(name, map)| Ok((name, map.into_iter().map(number).collect::<Result<_, _>>()?)))
        .collect()
}

/// Whether a check runs before or after the faults.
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
    /// recoup deploys the echo pods and starts the probes.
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
    /// The result of a successful attempt. Omitted if it equals the stream's previous result.
    #[serde(default, rename = "told", skip_serializing_if = "Option::is_none")]
    pub observed: Option<Observed>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<Failure>,
}

/// The name of an endpoint in [`Event::WritesReadBack`].
pub fn read_back_name(endpoint: &Endpoint) -> String {
    format!("api/{endpoint}")
}
