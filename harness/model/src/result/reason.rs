//! Structured reasons for a verdict.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::verdict::{Cause, Verdict};

/// The type of a reason or a condition. For an assertion, the type is the assertion's key, such as `gap`, and
/// the subject is its streams or its Lease.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "documented on `Assertion` and `Change`")]
#[non_exhaustive]
pub enum ReasonKind {
    Gap,
    Fails,
    Succeeds,
    SameLeader,
    NoLostWrites,
    OldHolderStaysOut,
    OldProcessGone,
    NoReplacementDuringFault,
    Slowdown,
    MetricMoves,
    SameHolder,
    HoldsUpTo,
    ComesBack,
    Mesh,
    Balance,
    Drained,
    Growth,
    NoRetries,
    WatchesReturn,
    NoRetryStorm,
    NoWritesWithoutLease,
    Resumes,
    Unchanged,
    AtMost,
    NoPanic,
    NodeNotReady,
    LeaseMoves,
    LeaderMoves,
    ContainerRestarts,
    /// A milestone. The subject is the milestone's name.
    Milestone,
    /// The comparison of a milestone, or of the cluster, with a baseline file.
    Baseline,
    /// The evictions of a `drain`, or a finding of `maintainNode`.
    Drain,
    /// The expected results of an `exercise` step's actions.
    Exercise,
    /// The completion of a step: a wait finishes, or deleted pods terminate.
    Step,
    /// No acknowledged write is lost.
    AcknowledgedWrites,
    /// No watcher misses a change.
    Watch,
    /// No two holders of a Lease act at once.
    Leadership,
    /// etcd's members have the same data.
    MembersAgree,
    /// No read is older than an acknowledged write.
    LinearizableReads,
    /// The application is healthy at the end.
    Application,
    /// The cluster is healthy afterwards.
    Health,
    /// The cluster failed a maintenance procedure.
    Procedure,
    /// The repair in a game day.
    Repair,
    /// recoup stopped the experiment, or rejected a step.
    Aborted,
    /// etcd's member list does not match the control plane nodes.
    Membership,
    /// The cluster, or the stream in the subject, was unhealthy or unstable before the fault.
    Unsteady,
    /// There is no evidence that a step took effect.
    NoEffect,
    /// A node was not restored to its state from before the experiment.
    Leftover,
    /// A node joined, left or was cordoned.
    NodeChanged,
    /// recoup lost too many attempts of a stream.
    LostAttempts,
    /// CPU contention on the host explains other reasons.
    BusyMachine,
    /// The record lacks other data that the verdict needs.
    Unrecorded,
    /// An observation did not measure everything that was requested.
    Unmeasured,
    /// The cluster does not meet the experiment's requirements.
    Unmet,
    /// The experiment was skipped because of `--fail-fast`, or because a node had not recovered.
    LeftOut,
    /// The run did not reach the experiment.
    NotRun,
    /// A reason of unknown type, written by an older version.
    #[default]
    Other,
    /// A rule about the state of objects. The subject is the name of the rule.
    State,
    /// A function of the cluster works during the fault. The subject is the function.
    Available,
    /// A function of the cluster works after the undo. The subject is the function.
    Recovers,
    /// The control plane would not survive the fault, so recoup did not inject it.
    Quorum,
    /// The experiment was skipped, because the user has not allowed or asked for what it does to the cluster.
    Consent,
    /// The experiment was skipped, because the cluster does not have what it disrupts, such as a worker.
    Inapplicable,
}

impl ReasonKind {
    /// Whether a reason of this type invalidates the experiment, including all its measurements.
    pub fn is_doubt(self) -> bool {
        use ReasonKind::*;
        matches!(
            self,
            Aborted | Membership | Unsteady | NoEffect | Leftover | NodeChanged | LostAttempts | Unrecorded
        )
    }

    /// A reason of this type for skipping an experiment.
    pub fn skip(self, text: impl Into<String>) -> Reason {
        self.of("").reason(Verdict::Skipped, None, text)
    }

    /// Creates a topic of this type. `subject` may be empty.
    pub fn of(self, subject: impl Into<String>) -> Topic {
        Topic { kind: self, subject: subject.into() }
    }
}

/// The `name` of an assertion or an invariant in `results.json` is one of these keys, followed by its subject.
pub(crate) const KEYS: &[(ReasonKind, &str)] = &[
    (ReasonKind::Gap, "gap"),
    (ReasonKind::Fails, "fails"),
    (ReasonKind::Succeeds, "succeeds"),
    (ReasonKind::SameLeader, "sameLeader"),
    (ReasonKind::NoLostWrites, "noLostWrites"),
    (ReasonKind::OldHolderStaysOut, "oldHolderStaysOut"),
    (ReasonKind::OldProcessGone, "oldProcessGone"),
    (ReasonKind::NoReplacementDuringFault, "noReplacementDuringFault"),
    (ReasonKind::Slowdown, "slowdown"),
    (ReasonKind::MetricMoves, "metricMoves"),
    (ReasonKind::SameHolder, "sameHolder"),
    (ReasonKind::HoldsUpTo, "holdsUpTo"),
    (ReasonKind::ComesBack, "comesBack"),
    (ReasonKind::Mesh, "mesh"),
    (ReasonKind::Balance, "balance"),
    (ReasonKind::Drained, "drained"),
    (ReasonKind::Growth, "growth"),
    (ReasonKind::NoRetries, "noRetries"),
    (ReasonKind::WatchesReturn, "watchesReturn"),
    (ReasonKind::NoRetryStorm, "noRetryStorm"),
    (ReasonKind::NoWritesWithoutLease, "noWritesWithoutLease"),
    (ReasonKind::Resumes, "resumes"),
    (ReasonKind::Unchanged, "unchanged"),
    (ReasonKind::AtMost, "atMost"),
    (ReasonKind::NoPanic, "noPanic"),
    (ReasonKind::Available, "available"),
    (ReasonKind::Recovers, "recovers"),
    (ReasonKind::Baseline, "baseline"),
    (ReasonKind::Drain, "drain of"),
    (ReasonKind::Exercise, "exercise"),
    (ReasonKind::Step, "step"),
    (ReasonKind::AcknowledgedWrites, "acknowledged writes"),
    (ReasonKind::Watch, "watch"),
    (ReasonKind::Leadership, "leadership"),
    (ReasonKind::MembersAgree, "members agree"),
    (ReasonKind::LinearizableReads, "linearizable reads"),
    (ReasonKind::Application, "application"),
    (ReasonKind::State, "state"),
];

/// Identifies what a reason is about, without measured values. Two failures are the same if their topics are
/// equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Topic {
    /// The type of the reason.
    pub kind: ReasonKind,
    /// The milestone, stream pattern, Lease, node or step key. Empty if `kind` needs no subject.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
}

impl Topic {
    /// The topic of an experiment that recoup stopped, because the application was broken before the first fault.
    pub fn broken_application() -> Topic {
        ReasonKind::Aborted.of("application")
    }

    /// The topic of an experiment that recoup stopped, because one of the user's streams did not work.
    pub fn broken_stream(name: &str) -> Topic {
        ReasonKind::Aborted.of(format!("stream {name}"))
    }

    /// A reason with this topic.
    pub fn reason(self, verdict: Verdict, cause: Option<Cause>, text: impl Into<String>) -> Reason {
        Reason { ground: ReasonCode { topic: self, verdict, cause, party: None }, text: text.into() }
    }

    /// A reason for an Inconclusive verdict that recoup or its host caused, not the cluster.
    pub fn spoiled(self, text: impl Into<String>) -> Reason {
        self.reason(Verdict::Inconclusive, Some(Cause::Spoiled), text)
    }

    /// A reason for a Fail verdict.
    pub fn failed(self, text: impl Into<String>) -> Reason {
        self.reason(Verdict::Fail, Some(Cause::Finding), text)
    }
}

/// The name of a condition, for example `gap api/write/lb/reused`. Other topics are named by their subject.
impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = KEYS.iter().find(|(kind, _)| *kind == self.kind).map_or("", |(_, key)| key);
        let space = if key.is_empty() || self.subject.is_empty() { "" } else { " " };
        write!(f, "{key}{space}{}", self.subject)
    }
}

/// The subject of a verdict when an experiment runs with `--app`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Party {
    /// The cluster.
    Cluster,
    /// The application of `--app`.
    Application,
}

/// A reason code: the structured form of a reason, for scripts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReasonCode {
    /// What the reason is about.
    pub topic: Topic,
    /// The verdict that the reason leads to.
    pub verdict: Verdict,
    /// The cause of a Fail or Inconclusive verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The party whose verdict the reason affects. Absent if it affects both the cluster and the application.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub party: Option<Party>,
}

impl ReasonCode {
    /// Whether the reason affects the verdict for `party`.
    pub fn concerns(&self, party: Party) -> bool {
        self.party.is_none_or(|own| own == party)
    }
}

/// A reason for a verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Reason {
    /// The reason code. Decisions use the code, never the text.
    pub ground: ReasonCode,
    /// The human-readable explanation.
    pub text: String,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Reason {
    /// The texts of several reasons in one line.
    pub fn join(reasons: &[Reason]) -> String {
        Vec::from_iter(reasons.iter().map(|reason| &*reason.text)).join("; ")
    }

    /// The type of the reason.
    pub fn kind(&self) -> ReasonKind {
        self.ground.topic.kind
    }

    /// The text without the leading name of the condition.
    pub fn detail(&self) -> &str {
        self.text.strip_prefix(&format!("{}: ", self.ground.topic)).unwrap_or(&self.text)
    }

    /// Restricts the reason to `party`. With `None`, it applies to both parties.
    pub fn against(mut self, party: Option<Party>) -> Reason {
        self.ground.party = party;
        self
    }
}
