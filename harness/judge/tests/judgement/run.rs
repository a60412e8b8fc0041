//! Records of entire runs: complete, truncated, and in other formats.

use super::common::{FAULT, Scenario, cluster, record};
use recoup_judge::{
    judge,
    run::{RecordError, run_result},
};
use recoup_model::{
    cluster::{
        configuration::{Certificate, Configuration},
        topology::{Fingerprint, ProviderKind},
    },
    record::event::{Event, FORMAT, Record},
    result::{Repetition, Verdict},
    trials::compare::compare,
};

fn start(format: u32) -> Record {
    let run = "r".into();
    let recoup = "0.1.0".into();
    let started = "2026-01-01T00:00:00Z".into();
    record(0.0, Event::RunStarted { format, run, recoup, started, seed: 7, experiments: Vec::new() })
}

fn ready(fingerprint: Fingerprint) -> Record {
    let fingerprint = Box::new(fingerprint);
    record(0.0, Event::ClusterReady { fingerprint, created: true, configuration: None })
}

/// The end of a run after an experiment that was skipped.
fn end(id: &str, reason: &str) -> [Record; 2] {
    let id = id.into();
    let hypothesis = "h".into();
    [
        record(
            70.0,
            Event::ExperimentSkipped {
                failover_steps: Vec::new(),
                id,
                hypothesis,
                reasons: vec![recoup_model::result::ReasonKind::Unmet.skip(reason)],
            },
        ),
        record(71.0, Event::RunFinished { interrupted: false }),
    ]
}

fn run(provider: ProviderKind) -> Vec<Record> {
    let step = "signal: {process: etcd, on: raftLeader, signal: KILL}";
    let scenario = Scenario::new(step, "  assertions:\n    - gap: {of: api/write/lb/reused, max: 1s}", "cp1");
    let mut all = vec![start(FORMAT), ready(Fingerprint { provider, ..cluster() })];
    all.extend(scenario.records());
    all.push(record(70.0, Event::ExperimentFinished { result: Box::new(scenario.judged()) }));
    all.extend(end("c/d", "no second worker"));
    all
}

#[test]
fn the_latest_reading_of_certificates_is_reported() {
    let mut all = run(ProviderKind::Kind);
    for (node, days_left) in [("cp1", 20), ("cp2", 20), ("cp1", 365)] {
        let node = node.to_owned();
        let file = "apiserver.crt".to_owned();
        let expires = "2027-01-01".to_owned();
        let certificates = vec![Certificate { node, file, expires, days_left }];
        let configuration =
            Some(Box::new(Configuration { certificates, ..Configuration::documented(33, 3) }));
        let ready = Event::ClusterReady { fingerprint: Box::new(cluster()), created: false, configuration };
        all.insert(all.len() - 1, record(70.0, ready));
    }
    let certificates = run_result(&all).expect("a record").certificates;
    let groups = Certificate::by_expiry(&certificates);
    let found: Vec<_> = groups.iter().map(|(one, nodes)| (one.days_left, nodes.as_slice())).collect();
    assert_eq!(found, [(20, &["cp2"][..]), (365, &["cp1"][..])]);
}

#[test]
fn a_complete_record_gives_every_experiment_once() {
    let mut all = run(ProviderKind::Kind);
    for (second, cpu_ms) in [(1.0, 1000), (FAULT + 1.0, 2000), (69.0, 9000)] {
        all.insert(all.len() - 1, record(second, Event::Overhead { cpu_ms, rss_kib: 4096 }));
    }
    let result = run_result(&all).expect("a record");
    assert!(!result.incomplete && !result.simulated);
    let verdicts: Vec<_> = result.experiments.iter().map(|e| (e.id.as_str(), e.verdict)).collect();
    assert_eq!(verdicts, [("a/b", Verdict::Pass), ("c/d", Verdict::Skipped)]);
    assert_eq!(result.experiments[1].reason_texts(), ["no second worker"]);
    let overhead = result.overhead.expect("overhead");
    assert_eq!(
        (overhead.cpu_permille, overhead.rss_kib),
        (100, 4096),
        "one second of ten, excluding cleanup"
    );
}

#[test]
fn a_record_that_is_cut_off_is_incomplete_and_its_last_experiment_inconclusive() {
    let mut all = run(ProviderKind::Kind);
    all.truncate(all.len() - 4);
    let result = run_result(&all).expect("a record");
    assert!(result.incomplete);
    assert_eq!(result.experiments.iter().map(|e| e.verdict).collect::<Vec<_>>(), [Verdict::Inconclusive]);
    assert!(
        result.experiments[0].reason_texts()[0].contains("stops before"),
        "{:?}",
        result.experiments[0].reason_texts()
    );
}

#[test]
fn simulated_results_say_so_everywhere() {
    let result = run_result(&run(ProviderKind::Sim)).expect("a record");
    assert!(result.simulated && result.experiments.iter().all(|experiment| experiment.simulated));
}

#[test]
fn unknown_formats_and_invalid_records_are_rejected() {
    assert_eq!(run_result(&[]), Err(RecordError::Empty));
    let other = RecordError::Format { found: FORMAT + 1, recoup: "0.1.0".into() };
    assert_eq!(run_result(&[start(FORMAT + 1)]), Err(other));
    assert_eq!(run_result(&run(ProviderKind::Kind)[1..]), Err(RecordError::NoStart));
    let mut without_cluster = run(ProviderKind::Kind);
    without_cluster.remove(1);
    assert_eq!(run_result(&without_cluster), Err(RecordError::NoCluster("a/b".into())));
}

/// A run with one repetition for each cluster identity.
fn trials_on(instances: &[&str]) -> Vec<Record> {
    let mut all = vec![start(FORMAT)];
    for (trial, instance) in (1..).zip(instances) {
        let step = "signal: {process: etcd, on: raftLeader, signal: KILL}";
        let lines = "  milestones:\n    - {name: m, when: {stable: api/write/lb/reused}, within: 30s}\n  \
                     assertions:\n    - gap: {of: api/write/lb/reused, max: 30s}";
        // Recovery takes longer on the second cluster, so pooling the repetitions would look like drift.
        let back = FAULT + f64::from(trial) * 0.1 + if *instance == "uid-2" { 9.0 } else { 1.0 };
        let mut scenario = Scenario::new(step, lines, "cp1").down("api/write/lb", FAULT + 0.2, back);
        scenario.plan.trial = trial;
        let fingerprint = Fingerprint { instance: (*instance).into(), ..cluster() };
        all.push(ready(fingerprint.clone()));
        let records = scenario.records();
        let result = judge(&scenario.plan, &fingerprint, &records);
        all.extend(records);
        all.push(record(70.0, Event::ExperimentFinished { result: Box::new(result) }));
    }
    all.extend(end("a/b", "interrupted"));
    all
}

fn of_trials(instances: &[&str]) -> Repetition {
    let result = run_result(&trials_on(instances)).expect("a record");
    let verdicts: Vec<_> = result.experiments.iter().map(|e| e.verdict).collect();
    assert!(verdicts[..instances.len()].iter().all(|v| *v == Verdict::Pass), "{verdicts:?}");
    let [repetition] = &result.repetitions[..] else { panic!("one experiment") };
    repetition.clone()
}

#[test]
fn repetitions_of_two_clusters_are_not_pooled_in_one_statistic() {
    let found = of_trials(&["uid-1", "uid-1", "uid-2", "uid-2", "uid-2", "uid-2"]);
    assert_eq!((found.trials, found.instance.as_str()), (7, "uid-2"));
    let [other] = &found.elsewhere[..] else { panic!("{:?}", found.elsewhere) };
    assert_eq!((other.instance.as_str(), &other.trials[..], other.verdicts.pass), ("uid-1", &[1, 2][..], 2));
    let milestone = &found.milestones[0];
    assert_eq!(milestone.n, 4, "{milestone:?}");
    let least = milestone.least.expect("four").span();
    assert!(least.0.as_secs() >= 8, "includes a measurement from the first cluster: {least:?}");
    let [outage] = &found.outages[..] else { panic!("{:?}", found.outages) };
    assert_eq!((outage.name.as_str(), outage.measured), ("gap api/write/lb/reused", 4));
    // A repetition that did not run belongs to no cluster.
    assert_eq!(found.omitted, [7]);
}

#[test]
fn the_later_cluster_counts_if_repetition_counts_are_equal() {
    let found = of_trials(&["uid-1", "uid-1", "uid-2", "uid-2"]);
    assert_eq!((found.instance.as_str(), found.milestones[0].n), ("uid-2", 2));
    assert_eq!(found.elsewhere[0].trials, [1, 2]);
}

#[test]
fn repetitions_without_a_cluster_identity_count_as_one_cluster() {
    let found = of_trials(&["", "", ""]);
    assert_eq!((found.instance.as_str(), found.milestones[0].n), ("", 3));
    assert!(found.elsewhere.is_empty());
    // Older versions wrote no `instance` key.
    let mut fingerprint = serde_json::to_value(cluster()).expect("serializable");
    assert_eq!(fingerprint.get("instance"), None);
    fingerprint["instance"] = "x".into();
    assert_eq!(serde_json::from_value::<Fingerprint>(fingerprint).expect("read").instance, "x");
}

#[test]
fn a_comparison_omits_the_other_clusters_repetitions_and_says_so() {
    let run = |instances: &[&str]| run_result(&trials_on(instances)).expect("a record");
    let before = run(&["uid-2", "uid-2", "uid-2"]);
    let compared = compare(&before, &run(&["uid-1", "uid-2", "uid-2", "uid-2"]));
    let [pair] = &compared.experiments[..] else { panic!("one experiment") };
    assert_eq!((pair.verdicts.after.pass, pair.milestones[0].after.n), (3, 3));
    let warned =
        compared.warnings.iter().filter(|w| w.contains("ran on a different cluster")).collect::<Vec<_>>();
    assert!(warned.len() == 1 && warned[0].contains("repetition 1 of r"), "{:?}", compared.warnings);
    assert!(!compare(&before, &before).warnings.iter().any(|w| w.contains("a different cluster")));
}
