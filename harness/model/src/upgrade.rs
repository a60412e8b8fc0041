//! Upgrades what earlier releases have stored. They kept some facts only as text, so this module derives
//! them from recoup's own messages.

use serde::{Deserialize, Deserializer, de::Error as _};
use serde_json::Value;

use crate::{
    acceptance::Answer,
    cluster::function::ClusterFunction,
    faults::{ManifestFault, Step},
    plan::ResolvedPlan,
    result::{Cause, ExperimentResult, KEYS, Reason, ReasonKind, RunResult, SIDE_EFFECT, Topic, Verdict},
    state::known_issues,
    suite::Assertion,
};

/// The last format in which `results.json` has no verdict of the run.
pub const LAST_WITHOUT_VERDICT: u32 = 15;

/// The beginnings of reasons that were stored without a code.
const PREFIXES: [(&str, ReasonKind); 6] = [
    ("the cluster has not recovered", ReasonKind::LeftOut),
    ("stopped by --fail-fast", ReasonKind::LeftOut),
    // Release 0.1 used these two reasons to skip the rest of a run that had lost its cluster.
    ("there is no usable cluster for ", ReasonKind::NotRun),
    ("the cluster for ", ReasonKind::NotRun),
    ("everything else is inconclusive: ", ReasonKind::Unrecorded),
    ("the cluster was not healthy afterwards", ReasonKind::Health),
];

/// The former spelling of [`SIDE_EFFECT`].
const FORMER_SIDE_EFFECT: &str = "bystander";

/// Converts a plan from a record of that format.
pub fn plan(plan: &ResolvedPlan, format: u32) -> ResolvedPlan {
    let mut plan: ResolvedPlan = plan.clone();
    // The built-in known issues of format 13 have no limits, so they would hide other violations.
    if format == 13 {
        known_issues::refresh_builtin(&mut plan.state.known_issues);
    }
    // Up to format 6, `staticPod` moved the manifest aside.
    for step in plan.steps.iter_mut().filter(|_| format <= 6) {
        if let Step::StaticPod(fault) = step {
            *step = Step::ManifestRemoved(ManifestFault(fault.clone()));
        }
    }
    // Up to format 15, the built-in suites listed `workloads` as optional to make it advisory.
    for assertion in plan.assertions.iter_mut().filter(|_| format <= 15) {
        if let Assertion::Available(settings) | Assertion::Recovers(settings) = assertion {
            settings.advisory |= settings.optional && settings.function() == ClusterFunction::Workloads;
        }
    }
    plan
}

/// Adds the topics, errors and reason codes that a stored result lacks.
pub fn result(result: &mut ExperimentResult) {
    let application = result.application.iter_mut().map(|application| &mut application.whole);
    for assertion in result.assertions.iter_mut().chain(&mut result.invariants).chain(application) {
        if assertion.topic == Topic::default() {
            assertion.topic = topic(&assertion.name);
            let has_failed: bool = assertion.verdict == Verdict::Fail && assertion.function().is_some();
            let parts = assertion.detail.split_once(" failed: ").filter(|_| has_failed);
            assertion.error = parts.map(|(_, error)| error.to_owned());
        }
    }
    if result.reasons.iter().all(|reason| reason.ground.topic == Topic::default()) {
        let conditions: Vec<Reason> = result.conditions().collect();
        for reason in &mut result.reasons {
            *reason = with_code(reason, result.verdict, &conditions);
        }
    }
    if result.failover_steps.is_empty() {
        result.failover_steps = failover_steps(result);
    }
    if result.untested.is_empty() {
        let omitted =
            result.notes.iter().filter_map(|note| note.strip_prefix("not tested on this cluster: "));
        result.untested = omitted.map(str::to_owned).collect();
    }
}

/// Up to format 15, only the keys of the faults showed that nodes were stopped. Without faults, only the ID did.
fn failover_steps(result: &ExperimentResult) -> Vec<u32> {
    if result.faults.is_empty() {
        return Vec::from_iter(result.id.starts_with("failover/").then_some(1));
    }
    let rejoin: Topic = ReasonKind::Recovers.of(ClusterFunction::Rejoin.key());
    let tests_rejoin: bool = result.assertions.iter().any(|assertion| assertion.topic == rejoin);
    let is_stop = |key: &str| tests_rejoin && ["stopNode", "pause", "isolate", "powerCut"].contains(&key);
    result.faults.iter().filter(|fault| is_stop(&fault.key)).map(|fault| fault.step).collect()
}

/// Restores the conclusion that a release up to [`LAST_WITHOUT_VERDICT`] drew from the same results, which is what the
/// files of its bundles show. Such a release ignored skipped experiments.
pub fn restore_former_verdict(run: &mut RunResult) {
    run.format = LAST_WITHOUT_VERDICT;
    run.untested.clear();
    run.verdict = run.worst_verdict();
    for answered in run.answers.iter_mut().filter(|answered| answered.answer == Answer::PartlyTested) {
        answered.answer = Answer::Yes;
    }
}

/// Parses the name of an assertion or an invariant, for example `gap api/write/lb/reused`.
pub fn topic(name: &str) -> Topic {
    let known = KEYS.iter().find_map(|(kind, key)| match name.strip_prefix(key)? {
        "" => Some(kind.of("")),
        rest => Some(kind.of(rest.strip_prefix(' ')?)),
    });
    known.unwrap_or_else(|| ReasonKind::Other.of(name))
}

fn kind(text: &str) -> Option<ReasonKind> {
    PREFIXES.iter().find(|(beginning, _)| text.starts_with(beginning)).map(|(_, kind)| *kind)
}

/// Infers the code of a reason from the verdict and the conditions of a result up to format 10.
fn with_code(Reason { text, ground }: &Reason, verdict: Verdict, conditions: &[Reason]) -> Reason {
    let own: &str = text.strip_prefix("besides, ").unwrap_or(text);
    let (name, detail) = own.split_once(": ").unwrap_or_default();
    let current: String =
        if name == FORMER_SIDE_EFFECT { format!("{SIDE_EFFECT}: {detail}") } else { own.to_owned() };
    // Match by name only in a failed result. In an inconclusive result, the name may be a stream's.
    let is_missed = |condition: &&Reason| {
        verdict == Verdict::Fail && condition.ground.topic == ReasonKind::Milestone.of(name)
    };
    let condition: Option<&Reason> = conditions
        .iter()
        .find(|condition| condition.text == current)
        .or_else(|| conditions.iter().find(is_missed));
    let topic: Topic = match (condition, topic(name)) {
        (Some(condition), _) => condition.ground.topic.clone(),
        (None, gap @ Topic { kind: ReasonKind::Gap, .. }) => gap,
        (None, _) => kind(own).unwrap_or(ReasonKind::Other).of(""),
    };
    let most: Verdict = if topic.kind.is_doubt() || own != text { Verdict::Inconclusive } else { verdict };
    topic.reason(condition.map_or(most, |condition| condition.ground.verdict.min(most)), ground.cause, text)
}

/// Reads the reasons for skipping an experiment, which were one text up to format 15.
pub(crate) fn read_skips<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Reason>, D::Error> {
    match Value::deserialize(from)? {
        Value::String(text) => Ok(vec![match kind(&text).unwrap_or(ReasonKind::Unmet) {
            ReasonKind::NotRun => {
                ReasonKind::NotRun.of("").reason(Verdict::Inconclusive, Some(Cause::Spoiled), text)
            }
            kind => kind.skip(text),
        }]),
        reasons => serde_json::from_value(reasons).map_err(D::Error::custom),
    }
}

/// Reads the experiments of a `results.json`. Releases up to 0.7 wrote some keys in two spellings.
pub(crate) fn read_experiments<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Vec<ExperimentResult>, D::Error> {
    const KEYS: [(&str, &str); 6] = [
        ("faults", "bands"),
        ("milestones", "intervals"),
        ("invariants", "oracles"),
        ("windows", "parts"),
        ("contended", "crowded"),
        ("contentionPermille", "crowdPermille"),
    ];
    fn remove_copies(value: &mut Value) {
        let Some(object) = value.as_object_mut() else { return };
        for (current, former) in KEYS {
            if object.get(former) == object.get(current) {
                object.remove(former);
            }
        }
    }
    let read = |mut stored: Value| {
        remove_copies(&mut stored);
        stored.get_mut("machine").into_iter().for_each(remove_copies);
        stored.get_mut("streams").and_then(Value::as_array_mut).into_iter().flatten().for_each(remove_copies);
        let mut experiment: ExperimentResult = serde_json::from_value(stored).map_err(D::Error::custom)?;
        result(&mut experiment);
        Ok(experiment)
    };
    Vec::<Value>::deserialize(from)?.into_iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_read_as_it_was_written() {
        for written in KEYS.iter().flat_map(|(kind, _)| ["", "a/* b"].map(|subject| kind.of(subject))) {
            assert_eq!(topic(&written.to_string()), written);
        }
        assert_eq!(topic("gaps a").kind, ReasonKind::Other);
    }

    #[test]
    fn a_side_effect_with_its_former_prefix_keeps_its_topic() {
        let expected = ReasonKind::NodeNotReady.of("w2");
        let condition = expected.clone().failed(format!("{SIDE_EFFECT}: node w2 was not ready"));
        let stored = Topic::default().failed(format!("{FORMER_SIDE_EFFECT}: node w2 was not ready"));
        assert_eq!(with_code(&stored, Verdict::Fail, &[condition]).ground.topic, expected);
    }
}
