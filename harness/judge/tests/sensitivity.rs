//! Seeded properties of the judge on real records: nothing unrelated hides a failure.

use std::{collections::BTreeSet, sync::LazyLock, time::Duration};

use recoup_model::{
    action::NodeAction,
    cluster::topology::NodeRole,
    faults::Step,
    history::{HistoryEntry, Resource},
    random::SplitMix64,
    record::event::{Event, Phase},
    result::{Topic, Verdict},
    time::{Offset, Span},
    yaml,
};

use crate::{
    damage::{Damage, Sound},
    real::{Experiment, load, stored},
    track_record::WITH_BUGS,
};

/// The number of random variations of each record: `all` with `RECOUP_SWEEPS=all`, and otherwise one.
pub fn rounds(all: usize) -> usize {
    if std::env::var("RECOUP_SWEEPS").is_ok_and(|value| value == "all") { all } else { 1 }
}

/// Failing records with their failures: real bugs, and one of each type of planted damage.
pub static FAILING: LazyLock<Vec<(Experiment, BTreeSet<Topic>)>> = LazyLock::new(|| {
    let mut all = [WITH_BUGS.clone(), load(&stored("crash-under-errors"))].concat();
    all.iter_mut().for_each(|experiment| experiment.plan.state.known_issues.clear());
    let sound = Sound::new(WITH_BUGS[1].clone()).expect("a passing record");
    let mut random = SplitMix64(1);
    for damage in Damage::ALL {
        let planted = (0..20)
            .filter_map(|_| sound.plant(damage, &mut random))
            .find(|planted| !planted.is_within_impact)
            .expect("an object to damage");
        let mut experiment = planted.experiment;
        experiment.plan.id = planted.description;
        all.push(experiment);
    }
    let with_failures = all.into_iter().map(|experiment| {
        let failures = experiment.judged().failures();
        assert!(!failures.is_empty(), "{}", experiment.plan.id);
        (experiment, failures)
    });
    with_failures.collect()
});

fn interval(experiment: &Experiment, random: &mut SplitMix64) -> (Offset, Offset) {
    let (start, end) = (experiment.start_of(Phase::Fault), experiment.start_of(Phase::Cleanup));
    // Most violations begin soon after the first step.
    let from = start.plus(random.between(Duration::ZERO, end.since(start) / 4));
    (from, from.plus(random.between(Duration::ZERO, end.since(from))))
}

fn add_fault(experiment: &mut Experiment, fault: Step, target: &str, (from, to): (Offset, Offset)) {
    let key = fault.key().to_owned();
    experiment.plan.steps.push(fault);
    let step = experiment.plan.steps.len() as u32;
    let (node, action) = (|| target.to_owned(), || NodeAction::Pause.into());
    experiment
        .insert(from, Event::StepStarted { step, key, targets: vec![node()], description: String::new() });
    experiment.insert(
        from,
        Event::Injected {
            step,
            node: node(),
            action: action(),
            began: from,
            ended: from,
            report: Box::default(),
        },
    );
    experiment.insert(
        from,
        Event::Evidence { step, node: node(), check: String::new(), effective: true, seen: String::new() },
    );
    experiment.insert(to, Event::Undone { step, node: node(), action: action(), began: to, ended: to });
}

#[test]
fn an_unrelated_fault_hides_no_failure() {
    // The first faults are unrelated on any worker. The others go to a node without pods.
    const ANYWHERE: usize = 4;
    const FAULTS: [&str; 9] = [
        "cordon: {on: worker, for: 1s}",
        "unready: {on: workloadNode, for: 1s}",
        "killContainer: {on: workloadNode}",
        "limit: {process: kube-proxy, on: worker, to: {memory: 1GiB}, for: 1s}",
        "unit: {unit: kubelet, on: worker, for: 1s}",
        "unit: {unit: containerd, on: worker, for: 1s}",
        "containerDown: {process: kube-proxy, on: worker, for: 1s}",
        "stopNode: {on: worker, for: 1s}",
        "drop: {on: worker, for: 1s}",
    ];
    let mut random = SplitMix64(2);
    for ((original, failures), (index, fault)) in
        FAILING.iter().flat_map(|record| vec![record; rounds(5)]).zip(FAULTS.iter().enumerate().cycle())
    {
        let mut experiment = original.clone();
        let worker = original.cluster.with_role(NodeRole::Worker).nth(random.draw() as usize % 2).unwrap();
        let time = interval(original, &mut random);
        add_fault(
            &mut experiment,
            yaml::parse("step", fault).unwrap(),
            if index < ANYWHERE { &worker.name } else { "spare" },
            time,
        );
        // The streams do not show the added fault, which may make the result inconclusive.
        let standing = BTreeSet::from_iter(
            experiment.judged().standing_failures().into_iter().map(|reason| reason.ground.topic),
        );
        assert!(
            standing.is_superset(failures),
            "{} with {fault} at {time:?}: {standing:?}",
            original.plan.id
        );
    }
}

#[test]
fn a_gap_in_any_watch_gives_no_pass_and_an_unrelated_one_hides_no_failure() {
    use Resource::*;
    const UNRELATED: [Resource; 4] = [CronJob, PodDisruptionBudget, ResourceQuota, PersistentVolumeClaim];
    let resources =
        UNRELATED.into_iter().chain([Node, Service, EndpointSlice, Job, ReplicaSet, ConfigMap, Pod]).cycle();
    let mut random = SplitMix64(3);
    for ((original, failures), resource) in
        FAILING.iter().flat_map(|record| vec![record; rounds(5)]).zip(resources)
    {
        let mut experiment = original.clone();
        let target =
            if resource == Node { resource.in_cluster() } else { resource.in_namespace("recoup-canaries") };
        let (from, to) = interval(original, &mut random);
        experiment.record(
            from,
            HistoryEntry::Interrupted { target: target.clone(), ago: Span::default(), reason: "410".into() },
        );
        experiment.record(to, HistoryEntry::Synced(target));
        let result = experiment.judged();
        let context = format!("{} without {resource:?} from {from} to {to}", original.plan.id);
        assert_ne!(result.verdict, Verdict::Pass, "{context}");
        assert!(!UNRELATED.contains(&resource) || result.failures() == *failures, "{context}");
    }
}
