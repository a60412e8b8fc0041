//! The verdict of a run that did not test everything, as the exit code and every report show it.

use recoup_model::result::{ExperimentResult, ReasonKind, RunResult, Selection, StreamResult, Verdict};
use recoup_report::{brief, html, json, junit, summary, terminal};

use crate::{
    availability::{add_risk, failover},
    fixtures::{concluded, outage, stream},
};

fn selected(name: &str, run: RunResult) -> RunResult {
    concluded(RunResult {
        selection: Some(Selection { names: vec![name.into()], questions: Vec::new() }),
        ..run
    })
}

fn skipped(id: &str, kind: ReasonKind) -> ExperimentResult {
    let mut result = ExperimentResult::because(kind.skip("it needs a crane"));
    result.id = id.into();
    result
}

#[track_caller]
fn assert_inconclusive(run: &RunResult, missing: &str) {
    assert_eq!(run.verdict, Verdict::Inconclusive);
    for text in [brief(run), terminal(run), summary(run), html(run), junit(run).expect("a report")] {
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(
            text.contains("INCONCLUSIVE") && text.contains(missing) && !text.contains("Highly av"),
            "{text}"
        );
    }
    assert!(json(run).expect("a report").contains(r#""verdict":"inconclusive""#));
}

#[test]
fn an_untested_risk_prevents_a_pass_until_it_is_accepted() {
    let with_risk = |accepted| {
        let mut run = failover(&[]);
        add_risk(&mut run, "e", (false, false), accepted);
        selected("failover", run)
    };
    assert_inconclusive(&with_risk(None), "select an experiment that tests it, or accept it");
    assert_eq!(with_risk(Some("known")).verdict, Verdict::Pass);
}

#[test]
fn a_worker_alone_does_not_pass_for_all_of_failover() {
    let mut run = failover(&[]);
    run.experiments.splice(..3, [skipped("failover/control-plane", ReasonKind::Unmet)]);
    assert_inconclusive(&selected("failover", run), "failover/control-plane: it needs a crane");
}

#[test]
fn asking_for_less_passes() {
    let mut one_node = failover(&[]);
    add_risk(&mut one_node, "e", (false, false), None);
    one_node.experiments.truncate(1);
    assert_eq!(selected("failover/control-plane/1", one_node).verdict, Verdict::Pass);
    let mut without_consent = failover(&[]);
    without_consent.experiments.push(skipped("failover/overlap", ReasonKind::Consent));
    assert_eq!(selected("failover", without_consent.clone()).verdict, Verdict::Pass);
    assert_eq!(selected("failover/overlap", without_consent).verdict, Verdict::Inconclusive);
}

#[test]
fn the_summary_of_a_lost_node_has_the_outage_of_an_own_stream() {
    let mut run = failover(&[]);
    let down = stream("redis/w1", vec![outage(12.0, Some(92.0), 400, &[("timeout", 400)])]);
    run.experiments[0].streams.push(StreamResult { outage_means: Some("requests failed".into()), ..down });
    for text in [brief(&run), terminal(&run), summary(&run), html(&run)] {
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        assert!(text.contains("stream redis: requests failed for 80"), "{text}");
    }
}
