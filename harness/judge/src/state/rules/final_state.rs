use recoup_model::cluster::json::as_text;

use super::prelude::*;

pub(super) const RULE: Rule = Rule {
    name: RuleName::FinalState,
    level: Level::Expected,
    source: "https://kubernetes.io/docs/concepts/architecture/controller/#desired-vs-current",
    statement: "After a fault has ended, the objects reach the same state as without the fault.",
    case: "a variant with `finalState`, which lists the expected fields",
    exceptions: "Objects and fields that `finalState` does not list.",
    symptoms: &["missing", "surplus", "field-differs"],
    reads: &[Resource::Pod],
    requires: Requires::Canaries,
    checks: &[Check::Converges(Convergence {
        within: 50,
        components: &[Process::KubeControllerManager, Process::KubeScheduler, Process::Kubelet],
        differences,
    })],
    #[cfg(test)]
    control,
};

fn differences<'h>(cx: &Context<'h>, now: Offset) -> Vec<Case<'h>> {
    let mut cases: Vec<Case<'h>> = Vec::new();
    for (name, fields) in cx.final_state {
        let Some(group) = cx.history.groups.get(name).and_then(|track| track.at::<GroupFields>(now)) else {
            continue;
        };
        cases.push(group.held());
        for (path, expected) in fields {
            let expected = as_text(Some(expected));
            let [actual, expected] =
                [group.get(path), &expected].map(|value| GroupFields::display(path, value));
            let (symptom, subject) = match path.as_str() {
                _ if actual == expected => continue,
                COUNT if actual.parse::<u32>().ok() < expected.parse().ok() => {
                    ("missing", "the number of objects")
                }
                COUNT => ("surplus", "the number of objects"),
                path => ("field-differs", path),
            };
            cases.push(Case {
                key: path.clone(),
                ..group.violated(symptom, format!("{subject} is {actual}, but should be {expected}"))
            });
        }
    }
    cases
}

#[cfg(test)]
fn control(cluster: &mut Control, symptom: &str) {
    cluster.timeline.plan.state.final_state =
        serde_json::from_value(json!({"Pod/a-*": {"count": 2, ".a": "b", ".c": 0}})).unwrap();
    let wrong = match symptom {
        "missing" => json!({".a": "b"}),
        "surplus" => json!({"count": "10", ".a": "b"}),
        _ => json!({"count": "2"}),
    };
    for (time, fields) in
        [(10, wrong), (if symptom.is_empty() { 40 } else { 100 }, json!({"count": "2", ".a": "b"}))]
    {
        cluster.entry(
            time,
            HistoryEntry::GroupRead {
                group: "Pod/a-*".into(),
                fields: serde_json::from_value(fields).unwrap(),
            },
        );
    }
}
