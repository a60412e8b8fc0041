//! A step that waits for a milestone.

use recoup_model::{
    plan::from_suite::load,
    record::event::Event,
    result::{ExperimentResult, Verdict},
};
use recoup_tests::offline::TestEnvironment;

/// Kills the leading scheduler, waits for its successor, and kills a pod. Also returns the seconds between
/// the two kills.
async fn run(budget: &str, limit: &str) -> (ExperimentResult, Option<f64>) {
    let suite = format!(
        "apiVersion: recoup/v1
kind: Experiment
metadata: {{name: a/b}}
spec:
  hypothesis: h
  profile: ha
  milestones:
    - {{name: takeover, when: {{newHolder: kube-scheduler}}, within: {budget}}}
  variants:
    - name: default
      steps:
        - signal: {{process: kube-scheduler, signal: KILL, on: {{leaseHolder: kube-scheduler}}}}
        - waitFor: {{milestone: takeover, within: {limit}}}
        - killPods: {{count: 1}}
"
    );
    let environment = TestEnvironment::new().unwrap();
    let mut ran = environment.run(&load("f", &suite).unwrap(), 1).await.unwrap();
    let began = |number| {
        environment.records().into_iter().find_map(|record| {
            matches!(record.event, Event::StepStarted { step, .. } if step == number).then_some(record.at)
        })
    };
    let between = began(3).map(|later| later.since(began(1).unwrap()).as_secs_f64());
    (ran.run.experiments.remove(0), between)
}

#[tokio::test(start_paused = true)]
async fn the_next_step_begins_when_the_milestone_is_reached() {
    let (result, between) = run("40s", "2m").await;
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    // The lease lasts 15 s.
    assert!((12.0..25.0).contains(&between.unwrap()), "{between:?}");
}

#[tokio::test(start_paused = true)]
async fn no_further_fault_is_injected_into_a_cluster_that_has_not_recovered_and_nothing_passes() {
    for (budget, verdict) in [("2s", Verdict::Fail), ("none", Verdict::Inconclusive)] {
        let (result, between) = run(budget, "2s").await;
        assert_eq!((result.verdict, between), (verdict, None), "{:?}", result.reason_texts());
        assert!(
            result.reason_texts().iter().any(|reason| reason.contains("later steps were skipped")),
            "{:?}",
            result.reason_texts()
        );
    }
}
