//! A passed run no longer passes if its record lacks an experiment, or the responses of a stream that it needs.

use recoup_judge::run::run_result;
use recoup_model::{
    record::event::{Event, Record},
    result::{Selection, Verdict},
    time::Offset,
};
use recoup_tests::offline::{TestEnvironment, plans, thoroughness};

/// The verdict on the records for which `is_dropped` is false. That function also receives the experiment's ID.
fn verdict_without(records: &[Record], is_dropped: impl Fn(&str, &Record) -> bool) -> Verdict {
    let mut id = "";
    let kept = records.iter().filter(|record| {
        match &record.event {
            Event::ExperimentStarted { plan } => id = &plan.id,
            Event::RunFinished { .. } => id = "",
            _ => {}
        }
        !is_dropped(id, record)
    });
    run_result(&Vec::from_iter(kept.cloned())).map_or(Verdict::Inconclusive, |run| run.verdict)
}

#[tokio::test(start_paused = true)]
async fn a_run_does_not_pass_without_any_one_of_its_experiments() {
    let plans = plans(&["etcd/leader-loss", "scheduler/lease-expiry/kill"]).unwrap();
    for seed in 0..u64::from(2 * thoroughness()) {
        let environment = TestEnvironment::new().unwrap();
        environment.run(&plans, seed).await.unwrap();
        let mut records = environment.records();
        // The runner records what the user has selected.
        records.insert(
            1,
            Record { at: Offset::default(), event: Event::Selected { selection: Selection::default() } },
        );
        assert_eq!(verdict_without(&records, |_, _| false), Verdict::Pass);
        for plan in &plans {
            assert_eq!(
                verdict_without(&records, |id, _| id == plan.id),
                Verdict::Inconclusive,
                "{}",
                plan.id
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_experiment_does_not_pass_without_the_responses_of_a_stream_that_it_needs() {
    let areas = [
        "etcd/",
        "apiserver/instance-loss",
        "scheduler/",
        "kubelet/",
        "kube-proxy/down",
        "workload/",
        "slo/",
    ];
    let mut passed = Vec::new();
    let mut tried = 0;
    for (seed, plan) in (1..).zip(plans(&areas).unwrap().iter().cycle()).take(24 * thoroughness() as usize) {
        let environment = TestEnvironment::new().unwrap();
        let run = environment.run(std::slice::from_ref(plan), seed).await.unwrap().run;
        let (records, result) = (environment.records(), &run.experiments[0]);
        assert_eq!(run.verdict, Verdict::Pass, "{}, seed {seed}", plan.id);
        let fault = result.faults.first().map_or(Offset::default(), |fault| fault.from);
        for (number, stream) in
            (0..).zip(&result.streams).filter(|(_, stream)| result.decisive.contains(&stream.name))
        {
            for from in [Offset::default(), fault] {
                tried += 1;
                let verdict = verdict_without(
                    &records,
                    |_, record| matches!(&record.event, Event::Sample(sample) if sample.stream == number && sample.done >= from),
                );
                passed.extend(
                    (verdict == Verdict::Pass)
                        .then(|| format!("{} {seed} {} {from:?}", plan.id, stream.name)),
                );
            }
        }
    }
    assert!(tried > 100 && passed.is_empty(), "{} of {tried}: {passed:#?}", passed.len());
}
