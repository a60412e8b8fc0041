//! Experiments that a run planned and did not reach.

use super::common::record;
use recoup_judge::run::run_result;
use recoup_model::{
    record::event::{Event, FORMAT},
    result::{ExperimentResult, RunResult, Verdict},
};

fn run(format: u32, planned: &[&str], events: impl IntoIterator<Item = Event>) -> RunResult {
    let run = "r".into();
    let recoup = "0.1.0".into();
    let started = "2026-01-01T00:00:00Z".into();
    let experiments = planned.iter().map(|id| (*id).to_owned()).collect();
    let start = Event::RunStarted { format, run, recoup, started, seed: 7, experiments };
    let records: Vec<_> = std::iter::once(start).chain(events).map(|event| record(1.0, event)).collect();
    run_result(&records).expect("a record")
}

fn passed(id: &str, trial: u32) -> Event {
    let mut result = ExperimentResult::default();
    result.id = id.into();
    result.trial = trial;
    result.verdict = Verdict::Pass;
    Event::ExperimentFinished { result: Box::new(result) }
}

fn skipped(id: &str, reason: &str) -> Event {
    serde_json::from_value(
        serde_json::json!({"event": "experimentSkipped", "id": id, "hypothesis": "", "reason": reason}),
    )
    .expect("an event")
}

fn inconclusive(run: &RunResult) -> Vec<String> {
    let all = run.experiments.iter().filter(|one| one.verdict == Verdict::Inconclusive);
    all.map(|one| format!("{} {}: {}", one.id, one.trial, one.explanation())).collect()
}

const END: Event = Event::RunFinished { interrupted: false };

#[test]
fn the_repetitions_after_a_cut_are_inconclusive_in_every_format() {
    for format in [6, FORMAT] {
        let cut = run(
            format,
            &["a", "b", "a", "b", "c"],
            [passed("a", 1), skipped("b", "no disk"), passed("a", 2)],
        );
        let why = "not run: the record stops before this experiment began";
        assert_eq!(inconclusive(&cut), [format!("b 2: {why}"), format!("c 1: {why}")]);
        assert_eq!(cut.verdict, Verdict::Inconclusive);
    }
    assert_eq!(
        run(FORMAT, &["a"], [passed("a", 1)]).verdict,
        Verdict::Inconclusive,
        "without its last line, it is unknown whether the run undid its faults"
    );
}

#[test]
fn an_interrupted_run_lists_a_limited_number_of_repetitions() {
    let found = inconclusive(&run(
        FORMAT,
        &["a"; 10_000],
        [passed("a", 1), Event::RunFinished { interrupted: true }],
    ));
    let last = "a 101: not run (nor were the 9899 later repetitions): the run was interrupted before this experiment began";
    assert_eq!((found.len(), &*found[99]), (100, last));
}

#[test]
fn a_run_that_an_error_ended_does_not_pass() {
    let error = Event::ExperimentAborted { id: "b".into(), reason: "no Docker".into(), topic: None };
    let ended = run(FORMAT, &["a", "b", "c"], [passed("a", 1), error, END]);
    assert_eq!(inconclusive(&ended), ["b 1: not run: no Docker", "c 1: not run: no Docker"]);
    for (format, reason) in
        [(6, "the cluster for b could not be had: x"), (8, "there is no usable cluster for b: x")]
    {
        let released = run(format, &["a", "b"], [passed("a", 1), skipped("b", reason), END]);
        assert_eq!(released.verdict, Verdict::Inconclusive, "{reason}");
    }
}

#[test]
fn what_was_skipped_on_purpose_is_not_missing() {
    // In released versions, a test run also lists the experiments that its filter excluded.
    assert_eq!(run(8, &["a", "b"], [passed("a", 1), END]).verdict, Verdict::Pass);
    let stopped = run(FORMAT, &["a", "b"], [passed("a", 1), skipped("b", "stopped by --fail-fast")]);
    assert_eq!(inconclusive(&stopped), [""; 0]);
}
