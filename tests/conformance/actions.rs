//! Every action takes effect, its undo reverts it, and a repeated undo changes nothing.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{Attempt, Cluster, ClusterError, Nodes, Provider};
use recoup_model::{
    action::{
        ActionReport, Capability, DropRule, HoldMethod, NodeAction, Process, ProcessId, Signal, StaticPod,
        Unit,
    },
    actions::ApiAction,
    await_process::{ProcessChange, ProcessWait},
    cluster::{
        observation::{Observation, Observed},
        topology::NodeRole,
    },
    time::Span,
};
use tokio::time::Instant;

use crate::{WAIT_TIMEOUT, healthy, leftovers, limits, slow, until};

pub struct NodeHandle {
    nodes: Arc<dyn Nodes>,
    pub node: String,
}

impl NodeHandle {
    pub async fn act(&self, action: NodeAction) -> ActionReport {
        self.nodes.act(&self.node, &action).await.unwrap_or_else(|error| panic!("{}: {error}", action.name()))
    }

    /// Runs an action that may fail.
    pub async fn try_act(&self, action: NodeAction) -> Result<ActionReport, ClusterError> {
        self.nodes.act(&self.node, &action).await
    }

    pub async fn ids(&self, process: Process) -> Vec<ProcessId> {
        self.act(NodeAction::Inspect { process }).await.processes.into_iter().map(|one| one.id).collect()
    }

    pub async fn wait_for_process(&self, process: Process) -> Vec<ProcessId> {
        until(process.program(), || self.ids(process), |ids| !ids.is_empty()).await
    }
}

/// Uses the same node access as `recoup heal`, which does not need the Kubernetes API.
pub async fn check_actions_and_undos(provider: &Arc<dyn Provider>, cluster: Arc<dyn Cluster>) {
    let fingerprint = cluster.fingerprint().clone();
    let nodes = provider.nodes(&fingerprint.cluster).await.unwrap();
    let of = |role| {
        let node = fingerprint.with_role(role).last().expect("a node of each role").name.clone();
        NodeHandle { nodes: Arc::clone(&nodes), node }
    };
    let plane = of(NodeRole::ControlPlane);
    let worker = of(NodeRole::Worker);
    let unknown_node = nodes.act("nobody", &NodeAction::InspectNode).await;
    assert!(matches!(unknown_node, Err(ClusterError::NoSuchNode(_))), "{unknown_node:?}");

    signals(&plane).await;
    waits(&plane).await;
    static_pods(&plane).await;
    held_container(&worker).await;
    units(&worker).await;
    healthy(&*cluster).await;
    pause(&worker).await;
    healthy(&*cluster).await;
    drops(&worker).await;
    healthy(&*cluster).await;
    let server = fingerprint.with_role(NodeRole::ControlPlane).next().expect("one").address.to_string();
    slow::networks(&*cluster, &worker, &server).await;
    healthy(&*cluster).await;
    let capabilities = cluster.capabilities();
    if capabilities.contains(&Capability::CpuLimit) || capabilities.contains(&Capability::IoLimit) {
        limits::limits(&plane, capabilities).await;
        healthy(&*cluster).await;
    }
    // On a real cluster this waits for a dozen deadlines and restarts, five minutes in total.
    if fingerprint.provider.simulated() || std::env::var("RECOUP_CONFORMANCE").as_deref() == Ok("all") {
        leftovers::check_cleanup(&plane, &worker, capabilities).await;
        healthy(&*cluster).await;
        if capabilities.contains(&Capability::Certificates) {
            certificates(&plane).await;
            healthy(&*cluster).await;
        }
        if capabilities.contains(&Capability::EtcdQuota) {
            limits::a_full_etcd(&plane, &*cluster).await;
            healthy(&*cluster).await;
        }
    }
    pods(&*cluster, &nodes).await;
}

async fn signals(handle: &NodeHandle) {
    let process = Process::KubeScheduler;
    let signal = |signal, only| NodeAction::Signal { process, signal, only };
    let before = handle.wait_for_process(process).await;
    let only = Some(before[0].clone());
    let stopped = handle.act(signal(Signal::Stop, only.clone())).await;
    assert_eq!(stopped.processes.len(), 1, "{stopped:?}");
    let seen = handle.act(NodeAction::Inspect { process }).await;
    assert_eq!(
        seen.processes.iter().map(|one| (&one.id, one.state)).collect::<Vec<_>>(),
        [(&before[0], 'T')]
    );
    for _ in 0..2 {
        handle.act(signal(Signal::Cont, only.clone())).await;
        let seen = handle.act(NodeAction::Inspect { process }).await;
        assert_ne!(seen.processes[0].state, 'T');
    }
    let killed = handle.act(signal(Signal::Kill, None)).await;
    assert!(killed.changed && killed.processes[0].id == before[0], "{killed:?}");
    let after =
        until("another scheduler", || handle.ids(process), |ids| ids.iter().any(|id| !before.contains(id)))
            .await;
    assert!(!after.contains(&before[0]), "the killed process is still there");
    // A signal for a process that has exited must not reach its replacement.
    let missed = handle.act(signal(Signal::Stop, only)).await;
    assert!(!missed.changed && missed.processes.is_empty(), "{missed:?}");
    let seen = handle.act(NodeAction::Inspect { process }).await;
    assert!(seen.processes.iter().all(|one| one.state != 'T'), "the replacement was stopped: {seen:?}");
}

/// A single action waits on the node until a process starts or exits. The engine relies on the reported bounds.
///
/// Avoids the scheduler, which [`signals`] has just killed: the kubelet doubles its back-off with every exit.
/// See <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>.
async fn waits(handle: &NodeHandle) {
    let process = Process::KubeControllerManager;
    let wait = async |change, within| {
        let wait = ProcessWait { process, change, within: Span::millis(within) };
        let report = handle.act(NodeAction::AwaitProcess(wait)).await;
        let waited = report.waited.expect("a wait reports its timing");
        (report.processes.into_iter().map(|one| one.id).collect::<Vec<_>>(), waited)
    };
    let before = handle.wait_for_process(process).await;
    let (seen, waited) = wait(ProcessChange::OtherThan(before.clone()), 400).await;
    assert!(!waited.happened() && seen == before, "nothing has changed: {seen:?} {waited:?}");
    assert!(waited.missed_after.is_some_and(|after| after >= Span::millis(300)), "{waited:?}");
    let (_, waited) = wait(ProcessChange::Gone(before.clone()), 0).await;
    assert!(!waited.happened(), "{waited:?}");

    let killed = handle.act(NodeAction::Signal { process, signal: Signal::Kill, only: None }).await;
    assert!(killed.changed);
    assert!(wait(ProcessChange::Gone(before.clone()), 5_000).await.1.happened());
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let (after, waited) = loop {
        let (after, waited) = wait(ProcessChange::OtherThan(before.clone()), 20_000).await;
        if waited.happened() || Instant::now() > deadline {
            break (after, waited);
        }
    };
    assert!(waited.happened() && after.iter().all(|id| !before.contains(id)), "{after:?} {waited:?}");
    // If the change has already happened, the wait returns at its first poll.
    let (_, waited) = wait(ProcessChange::OtherThan(before), 20_000).await;
    assert!(waited.happened() && waited.missed_after.is_none(), "{waited:?}");
}

async fn static_pods(handle: &NodeHandle) {
    static_pod(handle, StaticPod::KubeScheduler, HoldMethod::Runtime).await;
    static_pod(handle, StaticPod::KubeControllerManager, HoldMethod::Manifest).await;
}

async fn static_pod(handle: &NodeHandle, pod: StaticPod, by: HoldMethod) {
    let before = handle.wait_for_process(pod.process()).await;
    for kill in [true, true] {
        handle.act(NodeAction::StaticPodHold { pod, kill, by }).await;
    }
    let change = ProcessChange::NoneLeft;
    let within = Span::seconds(20);
    let wait = ProcessWait { process: pod.process(), change, within };
    let held = handle.act(NodeAction::AwaitProcess(wait)).await;
    assert!(held.waited.is_some_and(|waited| waited.happened()) && held.processes.is_empty(), "{held:?}");
    assert!(handle.act(NodeAction::StaticPodRestore { pod }).await.changed);
    let again = handle.act(NodeAction::StaticPodRestore { pod }).await;
    assert!(!again.changed, "restored twice: {again:?}");
    let after = handle.wait_for_process(pod.process()).await;
    assert!(after.iter().all(|id| !before.contains(id)));
}

async fn held_container(handle: &NodeHandle) {
    let process = Process::KubeProxy;
    let before = handle.wait_for_process(process).await;
    handle.act(NodeAction::ContainerHold { process }).await;
    let wait = ProcessWait { process, change: ProcessChange::NoneLeft, within: Span::seconds(20) };
    let held = handle.act(NodeAction::AwaitProcess(wait)).await;
    assert!(held.processes.is_empty(), "{held:?}");
    assert!(handle.act(NodeAction::ContainerRelease { process }).await.changed);
    assert!(!handle.act(NodeAction::ContainerRelease { process }).await.changed, "released twice");
    let after = handle.wait_for_process(process).await;
    assert!(after.iter().all(|id| !before.contains(id)));
}

async fn units(handle: &NodeHandle) {
    let unit = Unit::Kubelet;
    let before = handle.wait_for_process(unit.process()).await;
    handle.act(NodeAction::UnitStop { unit }).await;
    handle.act(NodeAction::UnitStop { unit }).await;
    assert_eq!(handle.ids(unit.process()).await, []);
    assert!(handle.act(NodeAction::UnitStart { unit }).await.changed);
    let after = handle.wait_for_process(unit.process()).await;
    assert!(!before.iter().any(|id| after.contains(id)), "{before:?} {after:?}");
    assert!(!handle.act(NodeAction::UnitStart { unit }).await.changed, "started twice");
    assert_eq!(handle.ids(unit.process()).await, after);
}

async fn pause(handle: &NodeHandle) {
    let poll = || handle.act(NodeAction::InspectNode);
    assert!(!poll().await.paused);
    handle.act(NodeAction::Pause).await;
    assert!(poll().await.paused);
    assert!(handle.act(NodeAction::Unpause).await.changed);
    assert!(!poll().await.paused);
    assert!(!handle.act(NodeAction::Unpause).await.changed, "unpaused twice");
}

async fn drops(handle: &NodeHandle) {
    let rule = |tag: &str| DropRule { tag: tag.into(), peers: Vec::new(), ports: vec![6443], only: None };
    let count = |tag: &str| handle.act(NodeAction::DropCount { tag: tag.into() });
    for _ in 0..2 {
        handle.act(NodeAction::DropAdd { rule: rule("conformance-1") }).await;
    }
    handle.act(NodeAction::DropAdd { rule: rule("conformance-11") }).await;
    // The node sends packets to the API server, because the kubelet renews its Lease every 10 s:
    // <https://kubernetes.io/docs/reference/node/node-status/#heartbeats>
    let total = || async { count("conformance-1").await.packets + count("conformance-11").await.packets };
    until("dropped packets", total, |packets| *packets > 0).await;
    let remove = |tag: &str| handle.act(NodeAction::DropRemove { tag: tag.into() });
    assert!(remove("conformance-1").await.changed);
    assert!(!remove("conformance-1").await.changed, "removed twice");
    assert!(remove("conformance-11").await.changed, "removing one tag removed another");
    let process = Process::KubeProxy;
    let tag = "conformance-2".to_owned();
    handle.act(NodeAction::Disconnect { process, tag }).await;
    assert!(remove("conformance-2").await.changed, "nothing was disconnected");
    assert_eq!(count("conformance-1").await.packets, 0);
}

/// Expires and restores certificates. Older API servers take up to a minute to reload a certificate.
async fn certificates(handle: &NodeHandle) {
    let snapshot = || async { handle.act(NodeAction::Snapshot).await.snapshot };
    let before = snapshot().await;
    for process in [Process::KubeApiserver, Process::Etcd, Process::Kubelet] {
        assert!(handle.act(NodeAction::CertificateExpire { process }).await.changed);
        assert_ne!(snapshot().await, before, "the snapshot lacks the certificate's backup");
        let check = || handle.act(NodeAction::CertificateCheck { process });
        if process != Process::Kubelet {
            until("an expired certificate", check, |seen| seen.expired == Some(true)).await;
        }
        assert!(handle.act(NodeAction::CertificateRestore { process }).await.changed);
        assert!(!handle.act(NodeAction::CertificateRestore { process }).await.changed, "restored twice");
        until("a valid certificate", check, |seen| seen.expired == Some(false)).await;
        assert_eq!(snapshot().await, before);
    }
}

async fn pods(cluster: &dyn Cluster, nodes: &Arc<dyn Nodes>) {
    let attempt = Attempt { number: 0, timeout: Duration::from_secs(5) };
    let poll = || cluster.observe(&Observation::Pods, attempt);
    let all_ready = |response: &Result<Observed, _>| matches!(response, Ok(Observed::Pods(pods)) if pods.len() == 2 && pods.iter().all(|pod| pod.serves()));
    let Ok(Observed::Pods(before)) = until("two ready pods", poll, all_ready).await else {
        panic!("no pods")
    };
    let pod = &before[0];
    let node = pod.node.clone().expect("a ready pod has a node");
    let handle = NodeHandle { nodes: Arc::clone(nodes), node };
    let kill = NodeAction::SignalPod { pod: pod.name.clone(), signal: Signal::Kill };
    assert_eq!(handle.act(kill).await.processes.len(), 1);
    let restarted = |response: &Result<Observed, _>| matches!(response, Ok(Observed::Pods(pods)) if pods.iter().any(|now| now.name == pod.name && now.ready && now.restarts > pod.restarts));
    drop(until("a restarted container", poll, restarted).await);
    let gone = [before[1].name.clone()];
    let deletion = ApiAction::DeletePods {
        pods: vec![before[1].clone().into()],
        grace: Some(Span::seconds(1)),
        own_grace: false,
    };
    cluster.request(&deletion).await.unwrap();
    let replaced = |response: &Result<Observed, _>| matches!(response, Ok(Observed::Pods(pods)) if pods.iter().all(|now| now.name != gone[0]) && pods.iter().filter(|now| now.serves()).count() == 2);
    drop(until("a replaced pod", poll, replaced).await);
    if cluster.capabilities().contains(&Capability::PodAddresses) {
        cluster
            .request(&ApiAction::ReuseAddress { pod: before[1].clone(), within: Span::seconds(30) })
            .await
            .unwrap();
    }
}
