//! The kinds of reasons that are stored as words only: in results up to format 10, and in the event of a skipped
//! experiment. Nothing else derives a kind from the words of a reason.

use super::{
    reason::{Kind, Reason, Topic},
    verdict::{Cause, Verdict},
};

/// How the reason of an experiment begins that `--fail-fast` has left out.
pub const LEFT_OUT: &str = "stopped by --fail-fast";

const BEGINNINGS: [(&str, Kind); 5] = [
    (LEFT_OUT, Kind::LeftOut),
    // With these two, recoup 0.1 skipped the rest of a run that had lost its cluster.
    ("there is no usable cluster for ", Kind::NotRun),
    ("the cluster for ", Kind::NotRun),
    ("everything else is inconclusive: ", Kind::Unrecorded),
    ("the cluster was not healthy afterwards", Kind::Health),
];

fn kind(text: &str) -> Option<Kind> {
    BEGINNINGS.iter().find(|(beginning, _)| text.starts_with(beginning)).map(|(_, kind)| *kind)
}

/// The reason of an experiment that the record calls skipped.
pub fn of_skipped(text: &str) -> Reason {
    match kind(text).unwrap_or(Kind::Unmet) {
        Kind::NotRun => Kind::NotRun.of("").spoiled(text),
        kind => kind.of("").reason(Verdict::Skipped, None, text),
    }
}

/// A reason of a result with this verdict and these conditions.
pub(super) fn read(text: &str, verdict: Verdict, is_finding: bool, conditions: &[Reason]) -> Reason {
    let own = text.strip_prefix("besides, ").unwrap_or(text);
    let name = own.split_once(": ").map_or("", |(name, _)| name);
    // In an inconclusive result, such a name may be that of a stream.
    let is_missed = |one: &&Reason| verdict == Verdict::Fail && one.ground.topic == Kind::Milestone.of(name);
    let condition =
        conditions.iter().find(|one| one.text == own).or_else(|| conditions.iter().find(is_missed));
    let topic = match (condition, Topic::named(name)) {
        (Some(condition), _) => condition.ground.topic.clone(),
        (None, gap @ Topic { kind: Kind::Gap, .. }) => gap,
        (None, _) => kind(own).unwrap_or(Kind::Other).of(""),
    };
    let most = if topic.kind.is_doubt() || own != text { Verdict::Inconclusive } else { verdict };
    let verdict = condition.map_or(most, |one| one.ground.verdict.min(most));
    topic.reason(verdict, is_finding.then_some(Cause::Finding), text)
}
