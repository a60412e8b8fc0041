//! Tests node snapshots, automatic undo at a deadline, and restoring changed settings.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::{Capability, DropRule, HoldMethod, NodeAction, Process, Signal, StaticPod, Unit},
    impairment::SlowRule,
    quantity::Percent,
    time::Span,
};
use tokio::time::{Instant, sleep};

use crate::{actions::NodeHandle, until};

const KUBELET: Unit = Unit::Kubelet;
const SCHEDULER: StaticPod = StaticPod::KubeScheduler;

impl NodeHandle {
    async fn snapshot(&self) -> Vec<String> {
        self.act(NodeAction::Snapshot).await.snapshot
    }

    /// Restarts the kubelet to reset its back-off, then waits for the scheduler.
    async fn scheduler_runs(&self) {
        self.act(NodeAction::UnitRestart { unit: KUBELET }).await;
        self.wait_for_process(SCHEDULER.process()).await;
    }

    async fn wait_until_restored(&self, before: &Vec<String>, what: &str) {
        let what = format!("the node to be restored after {what}");
        until(&what, || self.snapshot(), |now| now == before).await;
    }
}

pub async fn check_cleanup(plane: &NodeHandle, worker: &NodeHandle, capabilities: &[Capability]) {
    overrides(worker).await;
    restarts(worker).await;
    flags(plane).await;
    let delays = capabilities.contains(&Capability::SlowNetwork);
    snapshots(plane, worker, delays).await;
    deadlines(plane, worker, delays).await;
}

fn no_restart() -> NodeAction {
    let settings = BTreeMap::from([("Restart".to_owned(), "no".to_owned())]);
    NodeAction::UnitOverride { unit: KUBELET, settings }
}

async fn overrides(handle: &NodeHandle) {
    let process = KUBELET.process();
    let remove = NodeAction::UnitOverrideRemove { unit: KUBELET };
    let before = handle.wait_for_process(process).await;
    handle.act(no_restart()).await;
    assert_eq!(handle.ids(process).await, before, "an override restarts nothing");
    handle.act(NodeAction::Signal { process, signal: Signal::Kill, only: None }).await;
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(6) {
        assert_eq!(handle.ids(process).await, [], "the kubelet restarted despite Restart=no");
        sleep(Duration::from_millis(300)).await;
    }
    assert!(handle.act(remove.clone()).await.changed);
    handle.wait_for_process(process).await;
    assert!(!handle.act(remove).await.changed, "removed twice");
}

async fn restarts(handle: &NodeHandle) {
    let before = handle.wait_for_process(KUBELET.process()).await;
    assert!(handle.act(NodeAction::UnitRestart { unit: KUBELET }).await.changed);
    let after = handle.wait_for_process(KUBELET.process()).await;
    assert!(after.iter().all(|id| !before.contains(id)), "{before:?} {after:?}");
}

async fn flags(handle: &NodeHandle) {
    let process = SCHEDULER.process();
    handle.scheduler_runs().await;
    let another = async |before: &Vec<_>| {
        let fits = |ids: &Vec<_>| !ids.is_empty() && ids.iter().all(|id| !before.contains(id));
        until("a scheduler with the changed flags", || handle.ids(process), fits).await
    };
    let before = handle.wait_for_process(process).await;
    let snapshot = handle.snapshot().await;
    let args = BTreeMap::from([("leader-elect-lease-duration".to_owned(), "16s".to_owned())]);
    let runs_with = NodeAction::RunsWith { pod: SCHEDULER, args: args.clone() };
    assert_eq!(handle.act(runs_with.clone()).await.processes, [], "the flags are not set yet");
    assert!(handle.act(NodeAction::ManifestArgs { pod: SCHEDULER, args }).await.changed);
    let changed = another(&before).await;
    assert_eq!(handle.act(runs_with).await.processes.len(), 1, "the flags are set");
    assert_ne!(handle.snapshot().await, snapshot, "the snapshot lacks the changed flags");
    let restore = NodeAction::ManifestRestore { pod: SCHEDULER };
    assert!(handle.act(restore.clone()).await.changed);
    assert!(!handle.act(restore).await.changed, "restored twice");
    another(&changed).await;
    handle.wait_until_restored(&snapshot, "the change of flags").await;
}

/// Faults with their nodes and undos. Network delay is included only if the nodes support it.
async fn faults<'a>(
    plane: &'a NodeHandle,
    worker: &'a NodeHandle,
    delays: bool,
) -> Vec<(&'a NodeHandle, NodeAction, NodeAction)> {
    let process = Process::KubeScheduler;
    plane.scheduler_runs().await;
    let only = plane.wait_for_process(process).await.into_iter().next();
    let signal = |signal| NodeAction::Signal { process, signal, only: only.clone() };
    let rule = DropRule {
        tag: "conformance-left".into(),
        peers: vec!["192.0.2.1".into()],
        ports: vec![1],
        only: None,
    };
    let tag = rule.tag.clone();
    let slow = SlowRule {
        tag: "conformance-slow".into(),
        peers: rule.peers.clone(),
        ports: rule.ports.clone(),
        delay: Span::millis(50),
        jitter: Span::default(),
        loss: Percent::default(),
        bandwidth: None,
    };
    let mut faults = vec![
        (plane, signal(Signal::Stop), signal(Signal::Cont)),
        (worker, NodeAction::DropAdd { rule }, NodeAction::DropRemove { tag }),
        (
            worker,
            NodeAction::SlowAdd { rule: slow, life: Span::seconds(60), seed: 1, by: None },
            NodeAction::SlowRemove { tag: "conformance-slow".into() },
        ),
        (worker, NodeAction::UnitStop { unit: KUBELET }, NodeAction::UnitStart { unit: KUBELET }),
        (worker, NodeAction::Pause, NodeAction::Unpause),
        (
            plane,
            NodeAction::StaticPodHold { pod: SCHEDULER, kill: true, by: HoldMethod::Manifest },
            NodeAction::StaticPodRestore { pod: SCHEDULER },
        ),
        (
            plane,
            NodeAction::StaticPodHold { pod: SCHEDULER, kill: true, by: HoldMethod::Runtime },
            NodeAction::StaticPodRestore { pod: SCHEDULER },
        ),
    ];
    faults.retain(|(_, fault, _)| delays || !matches!(fault, NodeAction::SlowAdd { .. }));
    faults
}

async fn snapshots(plane: &NodeHandle, worker: &NodeHandle, delays: bool) {
    let mut all = faults(plane, worker, delays).await;
    all.push((worker, no_restart(), NodeAction::UnitOverrideRemove { unit: KUBELET }));
    for (handle, action, undo) in all {
        let before = handle.snapshot().await;
        assert!(!before.is_empty(), "the snapshot is empty");
        assert_eq!(handle.snapshot().await, before, "an undisturbed node");
        handle.act(action.clone()).await;
        assert_ne!(handle.snapshot().await, before, "the snapshot does not show {}", action.name());
        handle.act(undo.clone()).await;
        handle.wait_until_restored(&before, &undo.name()).await;
        plane.scheduler_runs().await;
    }
}

/// Deadlines are 8 s: a kubelet may take seconds to stop, and a restart by an earlier deadline would cancel the stop.
async fn deadlines(plane: &NodeHandle, worker: &NodeHandle, delays: bool) {
    for (number, (handle, action, undo)) in faults(plane, worker, delays).await.into_iter().enumerate() {
        let id = format!("conformance-{number}");
        let set = |seconds| NodeAction::DeadlineSet {
            id: id.clone(),
            after: Span::seconds(seconds),
            undo: Box::new(undo.clone()),
            step: 1,
        };
        let before = handle.snapshot().await;
        assert!(handle.act(set(8)).await.how.is_some(), "the report lacks the deadline's mechanism");
        handle.act(action.clone()).await;
        handle.wait_until_restored(&before, &format!("the deadline of {}", undo.name())).await;
        plane.scheduler_runs().await;

        handle.act(set(8)).await;
        handle.act(action).await;
        handle.act(NodeAction::DeadlineClear { id: id.clone() }).await;
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(10) {
            assert_ne!(handle.snapshot().await, before, "{} ran despite a cleared deadline", undo.name());
            sleep(Duration::from_millis(400)).await;
        }
        assert!(handle.act(undo.clone()).await.changed);
        // A paused node's deadline entry can only be cleared after the node resumes.
        handle.act(NodeAction::DeadlineClear { id: id.clone() }).await;
        handle.wait_until_restored(&before, &undo.name()).await;
        plane.scheduler_runs().await;
    }
}
