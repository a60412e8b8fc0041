//! Leftovers: nodes undo abandoned faults, leftovers make an experiment inconclusive and block the next one, and
//! kubelet back-off does not leak into the next trial.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use recoup_clusters::{ClusterError, Nodes};
use recoup_engine::EngineError;
use recoup_model::{
    action::{ActionReport, NodeAction, Signal, StaticPod},
    plan::Plan,
    record::event::{Event, Record, Stage},
    result::Verdict,
    time::Offset,
};
use recoup_tests::{
    faulty::{FaultyProvider, Interception, Interceptor},
    offline::{TestEnvironment, plan, plans},
};

const CLUSTER: &str = "recoup-ha";

fn held() -> Plan {
    plans(&["etcd/quorum-loss"]).unwrap().into_iter().next().unwrap()
}

fn snapshots(records: &[Record], expected: Stage) -> usize {
    let fits =
        |record: &&Record| matches!(&record.event, Event::SnapshotTaken { stage, .. } if *stage == expected);
    records.iter().filter(fits).count()
}

/// Another tool delays the packets of every node.
struct Delayed;

#[async_trait]
impl Interceptor for Delayed {
    async fn act(
        &self,
        nodes: &Arc<dyn Nodes>,
        node: &str,
        action: &NodeAction,
    ) -> Result<ActionReport, ClusterError> {
        let mut report = nodes.act(node, action).await?;
        if *action == NodeAction::Snapshot {
            report.snapshot.push("queue of eth0: qdisc netem 8001: root delay 300ms".to_owned());
        }
        Ok(report)
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_are_snapshotted_before_and_after_and_another_tools_delay_is_noted() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::with(environment.sim.clone(), Arc::new(Delayed)));
    let ran = environment.run(&[held()], 1).await.unwrap();
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Pass, "the queue is as it was: {:?}", result.reason_texts());
    let records = environment.records();
    let broken = records.iter().position(|record| matches!(record.event, Event::StepStarted { .. })).unwrap();
    let words = "did not create it: queue of eth0";
    let is_note =
        |record: &&Record| matches!(&record.event, Event::Note { message } if message.contains(words));
    assert_eq!(records[..broken].iter().filter(is_note).count(), 5, "one per node");
    assert_eq!((snapshots(&records, Stage::Before), snapshots(&records, Stage::After)), (5, 5));
    let lasted =
        result.faults.iter().flat_map(|fault| &fault.evidence).filter(|(check, ..)| check.contains("lasted"));
    assert_eq!(lasted.count(), 2, "one per node: {:?}", result.faults);
}

/// Neither the undo nor the node's own deadline is carried out: that is a leftover, not the cluster's failure.
#[tokio::test(start_paused = true)]
async fn leftovers_are_inconclusive_and_prevent_cluster_reuse() {
    let mut environment = TestEnvironment::new().unwrap();
    environment.provider = Some(FaultyProvider::new(&environment.sim, |action| match action {
        NodeAction::Signal { signal: Signal::Cont, .. } | NodeAction::DeadlineSet { .. } => {
            Interception::Swallow
        }
        _ => Interception::None,
    }));
    // Another instance takes over the frozen holder's lease, so the cluster is healthy despite the frozen process.
    let plan = plan("scheduler/lease-expiry/stop").unwrap();
    let mut session = environment.session(std::slice::from_ref(&plan), 1, |_| {}).unwrap();
    let result = session.experiment(&plan).await.unwrap();
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    let named = |part: &str| result.reason_texts().iter().any(|reason| reason.contains(part));
    assert!(
        named("left behind on") && named("stopped process: kube-scheduler"),
        "{:?}",
        result.reason_texts()
    );
    assert!(named("nothing was left to undo"), "{:?}", result.reason_texts());
    let rejected = session.experiment(&plan).await.map(|result| result.verdict).unwrap_err();
    assert!(
        matches!(&rejected, EngineError::Cluster(error) if error.to_string().contains("still has effects of an earlier experiment")),
        "{rejected}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_somebody_else_ends_early_is_inconclusive() {
    let environment = TestEnvironment::new().unwrap();
    let cluster = Arc::clone(&environment.sim);
    let meddle = move |record: &Record| {
        if let Event::Evidence { node, .. } = &record.event {
            let sim = Arc::clone(&cluster);
            let node = node.clone();
            tokio::spawn(async move {
                let restore = NodeAction::StaticPodRestore { pod: StaticPod::Etcd };
                sim.cluster(CLUSTER).unwrap().act(&node, &restore).await.map(drop)
            });
        }
    };
    let ran = environment.run_with_listener(&[held()], 1, meddle).await.unwrap();
    let result = &ran.run.experiments[0];
    assert_eq!(result.verdict, Verdict::Inconclusive, "{:?}", result.reason_texts());
    assert!(
        result.reason_texts().iter().any(|reason| reason.contains("lasted until it was undone")),
        "{:?}",
        result.reason_texts()
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_rolls_back_a_killed_runs_fault_by_itself() {
    for id in ["controller-manager/lease-expiry/stop", "etcd/quorum-loss", "kubelet/down"] {
        let environment = TestEnvironment::new().unwrap();
        let plan = plans(&[id]).unwrap().into_iter().next().unwrap();
        let duration = plan.steps.iter().filter_map(recoup_model::faults::Step::duration).max().unwrap().0;
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let mut session = environment
            .session(std::slice::from_ref(&plan), 1, move |record| {
                if matches!(record.event, Event::Evidence { .. }) {
                    let _ = sender.send(());
                }
            })
            .unwrap();
        let dying = tokio::spawn(async move { session.experiment(&plan).await.map(drop) });
        receiver.recv().await.unwrap();
        dying.abort();
        assert!(dying.await.unwrap_err().is_cancelled());
        let cluster = environment.sim.cluster(CLUSTER).unwrap();
        let left = async || {
            let mut lines = Vec::new();
            for node in &recoup_clusters::Observer::fingerprint(&*cluster).nodes {
                lines.extend(cluster.act(&node.name, &NodeAction::Snapshot).await.unwrap().snapshot);
            }
            let is_leftover = |line: &String| {
                ["stopped", "recoup's", "inactive", "packet filter", "paused"]
                    .iter()
                    .any(|word| line.contains(word))
            };
            lines.retain(is_leftover);
            lines
        };
        assert!(!left().await.is_empty(), "{id}: nothing was broken");
        tokio::time::sleep(duration + Duration::from_secs(16)).await;
        assert_eq!(left().await, [""; 0], "{id}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_kubelets_back_off_does_not_leak_into_the_next_experiment() {
    let environment = TestEnvironment::new().unwrap();
    let plan = plan("apiserver/instance-loss/kill").unwrap();
    // Kill the same instance each time: its back-off would be 0, 10 and 20 s.
    let node = format!("{CLUSTER}-control-plane");
    let mut plan = plan;
    for step in &mut plan.steps {
        if let recoup_model::faults::Step::Signal(fault) = step {
            assert_eq!(fault.signal, Signal::Kill);
            fault.on = recoup_model::faults::Target::Node(node.clone());
        }
    }
    let trials: Vec<Plan> = (1..=3).map(|trial| Plan { trial, ..plan.clone() }).collect();
    let ran = environment.run(&trials, 1).await.unwrap();
    let records = environment.records();
    let away: Vec<Duration> = records
        .iter()
        .filter_map(|record| match &record.event {
            Event::ProcessBack { missing, seen, .. } => Some((*missing, *seen)),
            _ => None,
        })
        .zip(killed(&records))
        .map(|((_, seen), killed)| seen.since(killed))
        .collect();
    assert_eq!(away.len(), 3, "{:?}", ran.run.experiments);
    assert!(away.iter().all(|away| *away < Duration::from_secs(4)), "{away:?}");
    let findings = records.iter().filter(|record| {
        matches!(&record.event, Event::Precondition { finding, remedy }
            if finding.contains("would delay the next restart") && remedy.contains("which recovered after"))
    });
    assert_eq!(findings.count(), 2, "before the second and the third");
    for result in &ran.run.experiments {
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reason_texts());
    }
}

fn killed(records: &[Record]) -> Vec<Offset> {
    let kills = records.iter().filter_map(|record| match &record.event {
        Event::Injected { began, .. } => Some(*began),
        _ => None,
    });
    kills.collect()
}
