//! Infers reason codes for reasons that are stored only as text: in results up to format 10, and in the event
//! of a skipped experiment. No other module derives a code from a reason's text.

use super::{
    conditions::SIDE_EFFECT,
    reason::{Reason, ReasonKind, Topic},
    verdict::{Cause, Verdict},
};

/// The prefix of the reason for an experiment that `--fail-fast` skipped.
pub const FAIL_FAST_PREFIX: &str = "stopped by --fail-fast";

/// The prefix that results up to format 10 use instead of [`SIDE_EFFECT`].
const FORMER_SIDE_EFFECT_PREFIX: &str = "bystander";

const PREFIXES: [(&str, ReasonKind); 6] = [
    (UNRECOVERED_PREFIX, ReasonKind::LeftOut),
    (FAIL_FAST_PREFIX, ReasonKind::LeftOut),
    // recoup 0.1 used these two reasons to skip the rest of a run that had lost its cluster.
    ("there is no usable cluster for ", ReasonKind::NotRun),
    ("the cluster for ", ReasonKind::NotRun),
    ("everything else is inconclusive: ", ReasonKind::Unrecorded),
    ("the cluster was not healthy afterwards", ReasonKind::Health),
];

fn kind(text: &str) -> Option<ReasonKind> {
    PREFIXES.iter().find(|(beginning, _)| text.starts_with(beginning)).map(|(_, kind)| *kind)
}

/// Parses the reason of an experiment that is recorded as skipped.
pub fn of_skipped(text: &str) -> Reason {
    match kind(text).unwrap_or(ReasonKind::Unmet) {
        ReasonKind::NotRun => ReasonKind::NotRun.of("").spoiled(text),
        kind => kind.of("").reason(Verdict::Skipped, None, text),
    }
}

/// Infers the code of the reason `text` from the result's verdict and conditions.
pub(super) fn read(text: &str, verdict: Verdict, is_finding: bool, conditions: &[Reason]) -> Reason {
    let own = text.strip_prefix("besides, ").unwrap_or(text);
    let (name, detail) = own.split_once(": ").unwrap_or_default();
    let current: String =
        if name == FORMER_SIDE_EFFECT_PREFIX { format!("{SIDE_EFFECT}: {detail}") } else { own.to_owned() };
    // Match by name only in a failed result. In an inconclusive result, the name may be a stream's.
    let is_missed =
        |one: &&Reason| verdict == Verdict::Fail && one.ground.topic == ReasonKind::Milestone.of(name);
    let condition =
        conditions.iter().find(|one| one.text == current).or_else(|| conditions.iter().find(is_missed));
    let topic = match (condition, Topic::named(name)) {
        (Some(condition), _) => condition.ground.topic.clone(),
        (None, gap @ Topic { kind: ReasonKind::Gap, .. }) => gap,
        (None, _) => kind(own).unwrap_or(ReasonKind::Other).of(""),
    };
    let most = if topic.kind.is_doubt() || own != text { Verdict::Inconclusive } else { verdict };
    let verdict = condition.map_or(most, |one| one.ground.verdict.min(most));
    topic.reason(verdict, is_finding.then_some(Cause::Finding), text)
}

/// The start of the reason for skipping an experiment because a node that was taken away earlier is still broken.
pub const UNRECOVERED_PREFIX: &str = "the cluster has not recovered";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_effect_with_its_former_prefix_keeps_its_topic() {
        let topic = ReasonKind::NodeNotReady.of("w2");
        let condition = topic.clone().failed(format!("{SIDE_EFFECT}: node w2 was not ready"));
        let stored = format!("{FORMER_SIDE_EFFECT_PREFIX}: node w2 was not ready");
        assert_eq!(read(&stored, Verdict::Fail, true, &[condition]).ground.topic, topic);
    }
}
