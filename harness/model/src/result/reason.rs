//! Reasons for a verdict, as data.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::verdict::{Cause, Verdict};

/// What a reason or a condition is about. An assertion has the kind of its key, and its streams or its Lease as subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "as in `Assertion` and `Change`")]
pub enum Kind {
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
    /// The milestone that the subject names.
    Milestone,
    /// The comparison of a milestone, or of the cluster, with a baseline file.
    Baseline,
    /// The evictions of a `drain`.
    Drain,
    /// The consequences of the actions of an `exercise`.
    Exercise,
    /// The end of a step: of a wait, or of the pods that it deleted.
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
    /// The cluster did not come through a maintenance procedure.
    Procedure,
    /// The repair in a game day.
    Repair,
    /// recoup stopped the experiment, or refused a step.
    Aborted,
    /// etcd's member list does not match the control planes.
    Membership,
    /// The cluster, or the stream that the subject names, was not healthy or not steady before the fault.
    Unsteady,
    /// There is no evidence that a step took effect.
    NoEffect,
    /// A node is not as it was before.
    Leftover,
    /// A node joined, left or was cordoned.
    NodeChanged,
    /// recoup lost too many attempts of a stream.
    LostAttempts,
    /// The machine had no free CPU time.
    BusyMachine,
    /// The record lacks something else that a verdict needs.
    Unrecorded,
    /// An observation has not measured all that was asked for.
    Unmeasured,
    /// The cluster lacks something that the experiment needs.
    Unmet,
    /// `--fail-fast` left the experiment out.
    LeftOut,
    /// The run did not reach the experiment.
    NotRun,
    /// A reason of an older version whose kind is not known.
    Other,
    /// A rule about the state of objects. The subject is the name of the rule.
    State,
}

impl Kind {
    /// True if such a reason puts the experiment itself in doubt, and with it all that was measured.
    pub fn is_doubt(self) -> bool {
        use Kind::*;
        matches!(
            self,
            Aborted
                | Membership
                | Unsteady
                | NoEffect
                | Leftover
                | NodeChanged
                | LostAttempts
                | BusyMachine
                | Unrecorded
        )
    }

    /// This kind with a subject, which may be empty.
    pub fn of(self, subject: impl Into<String>) -> Topic {
        Topic { kind: self, subject: subject.into() }
    }
}

/// The `name` of an assertion or an invariant in `results.json` is one of these keys, followed by its subject.
const KEYS: &[(Kind, &str)] = &[
    (Kind::Gap, "gap"),
    (Kind::Fails, "fails"),
    (Kind::Succeeds, "succeeds"),
    (Kind::SameLeader, "sameLeader"),
    (Kind::NoLostWrites, "noLostWrites"),
    (Kind::OldHolderStaysOut, "oldHolderStaysOut"),
    (Kind::OldProcessGone, "oldProcessGone"),
    (Kind::NoReplacementDuringFault, "noReplacementDuringFault"),
    (Kind::Slowdown, "slowdown"),
    (Kind::MetricMoves, "metricMoves"),
    (Kind::SameHolder, "sameHolder"),
    (Kind::HoldsUpTo, "holdsUpTo"),
    (Kind::ComesBack, "comesBack"),
    (Kind::Mesh, "mesh"),
    (Kind::Balance, "balance"),
    (Kind::Drained, "drained"),
    (Kind::Growth, "growth"),
    (Kind::NoRetries, "noRetries"),
    (Kind::WatchesReturn, "watchesReturn"),
    (Kind::NoRetryStorm, "noRetryStorm"),
    (Kind::NoWritesWithoutLease, "noWritesWithoutLease"),
    (Kind::Resumes, "resumes"),
    (Kind::Unchanged, "unchanged"),
    (Kind::AtMost, "atMost"),
    (Kind::NoPanic, "noPanic"),
    (Kind::Baseline, "baseline"),
    (Kind::Drain, "drain of"),
    (Kind::Exercise, "exercise"),
    (Kind::Step, "step"),
    (Kind::AcknowledgedWrites, "acknowledged writes"),
    (Kind::Watch, "watch"),
    (Kind::Leadership, "leadership"),
    (Kind::MembersAgree, "members agree"),
    (Kind::LinearizableReads, "linearizable reads"),
    (Kind::Application, "application"),
    (Kind::State, "state"),
];

/// A kind and a subject, without measured values: two failures are the same if their topics are equal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Topic {
    /// The kind.
    pub kind: Kind,
    /// The milestone, the streams, the Lease, the node or the key of the step; empty if the kind says it all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
}

impl Topic {
    /// Reads the name of an assertion or an invariant, as `Display` writes it.
    pub(super) fn named(name: &str) -> Topic {
        let known = KEYS.iter().find_map(|(kind, key)| match name.strip_prefix(key)? {
            "" => Some(kind.of("")),
            rest => Some(kind.of(rest.strip_prefix(' ')?)),
        });
        known.unwrap_or_else(|| Kind::Other.of(name))
    }

    /// A reason with this topic.
    pub fn reason(self, verdict: Verdict, cause: Option<Cause>, text: impl Into<String>) -> Reason {
        Reason { ground: Ground { topic: self, verdict, cause, party: None }, text: text.into() }
    }

    /// A reason for no verdict, which says nothing about the cluster.
    pub fn spoiled(self, text: impl Into<String>) -> Reason {
        self.reason(Verdict::Inconclusive, Some(Cause::Spoiled), text)
    }

    /// A reason for a Fail.
    pub fn failed(self, text: impl Into<String>) -> Reason {
        self.reason(Verdict::Fail, Some(Cause::Finding), text)
    }
}

/// The name of a condition, as in `gap api/write/lb/reused`. Other topics are named by their subject.
impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = KEYS.iter().find(|(kind, _)| *kind == self.kind).map_or("", |(_, key)| key);
        let space = if key.is_empty() || self.subject.is_empty() { "" } else { " " };
        write!(f, "{key}{space}{}", self.subject)
    }
}

/// Who gets a verdict when an application is put under an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Party {
    /// The cluster.
    Cluster,
    /// The application of `--app`.
    Application,
}

/// A reason without its words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Ground {
    /// What it is about.
    pub topic: Topic,
    /// The verdict that it leads to.
    pub verdict: Verdict,
    /// The cause of a Fail or an Inconclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The only one whose verdict it concerns; none if it concerns the whole experiment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub party: Option<Party>,
}

impl Ground {
    /// True if it counts for the verdict on that party.
    pub fn concerns(&self, party: Party) -> bool {
        self.party.is_none_or(|own| own == party)
    }
}

/// A reason for a verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// What decisions depend on.
    pub ground: Ground,
    /// The words for people.
    pub text: String,
}

impl Reason {
    /// Its kind.
    pub fn kind(&self) -> Kind {
        self.ground.topic.kind
    }

    /// Its words without the name of its condition.
    pub fn detail(&self) -> &str {
        self.text.strip_prefix(&format!("{}: ", self.ground.topic)).unwrap_or(&self.text)
    }

    /// The same reason for one party.
    pub fn against(mut self, party: Option<Party>) -> Reason {
        self.ground.party = party;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_read_as_it_was_written() {
        for topic in KEYS.iter().flat_map(|(kind, _)| ["", "a/* b"].map(|subject| kind.of(subject))) {
            assert_eq!(Topic::named(&topic.to_string()), topic);
        }
        assert_eq!(Topic::named("gaps a").kind, Kind::Other);
    }
}
