//! Tests on real clusters for what the conformance tests do not cover: creating and deleting clusters,
//! clusters that recoup did not create, the cluster lock, pending undos, and cleanup.
//!
//! Needs Docker and kind. Set `RECOUP_TEST_CLUSTER` to a healthy kind cluster that recoup did not create:
//! `cargo test --test providers kind_live -- --ignored --nocapture --test-threads 1`

use std::{
    path::Path,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use recoup_clusters::{
    Cluster, ClusterAccess, ClusterError, ClusterRecovery, ClusterRequest, Discarded, Holder, LeaderElection,
    Nodes, Profile, ProfileNode, Provider,
    existing::{ExistingProvider, KubeconfigOptions},
    kind::{KindProvider, doctor},
    ownership::Role,
};
use recoup_model::{
    action::{NodeAction, Process, Unit},
    cluster::{configuration::names, topology::NodeRole},
    suite::{Routing, WorkloadSpec},
    time::Span,
};
use tokio::time::sleep;

const WORKLOAD: WorkloadSpec =
    WorkloadSpec { replicas: 2, toleration_seconds: Some(5), routing: Routing::Even, ingress: None };

/// Runs a command, asserts that it succeeds, and returns its stdout.
fn run(binary: &str, arguments: &[&str]) -> String {
    let output = Command::new(binary).args(arguments).output().expect("it starts");
    assert!(output.status.success(), "{binary} {arguments:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn shell(node: &str, script: &str) -> String {
    run("docker", &["exec", node, "sh", "-c", script])
}

fn kubectl(node: &str, arguments: &str) -> String {
    shell(node, &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf {arguments}"))
}

fn print(message: String) {
    println!("… {message}");
}

/// Requests a cluster with one control plane node and one worker.
fn requested(name: &str) -> ClusterRequest {
    let node = |role| ProfileNode { role, zone: Some("zone-a".into()) };
    let profile = Profile {
        api_server: Default::default(),
        name: "single".into(),
        nodes: vec![node(NodeRole::ControlPlane), node(NodeRole::Worker)],
        leader_election: Some(LeaderElection {
            lease_duration: Span::seconds(5),
            renew_deadline: Span::seconds(3),
            retry_period: Span::seconds(1),
        }),
        kind_config: None,
    };
    let request = ClusterRequest::new("single", Some(name.into())).expect("a profile");
    ClusterRequest { profile, seed: 1, ..request }
}

/// Adopts the cluster in `RECOUP_TEST_CLUSTER`. Also returns the name of its first control plane node.
async fn adopt() -> (Arc<dyn Cluster>, String) {
    let name = std::env::var("RECOUP_TEST_CLUSTER").expect("RECOUP_TEST_CLUSTER names a kind cluster");
    let mut requested = ClusterRequest { adopt: true, ..requested(&name) };
    requested.profile.nodes.truncate(1);
    let (cluster, _) =
        KindProvider::default().obtain(&requested, &print).await.unwrap_or_else(|e| panic!("{e}"));
    let node = cluster.fingerprint().nodes[0].name.clone();
    (cluster, node)
}

async fn act(nodes: &dyn Nodes, node: &str, action: &NodeAction) -> recoup_model::action::ActionReport {
    nodes.act(node, action).await.unwrap_or_else(|error| panic!("{error}"))
}

#[tokio::test]
#[ignore = "creates a kind cluster twice: about three minutes"]
async fn a_cluster_is_created_found_again_and_deleted() {
    let name = "recoup-provider-test";
    let provider = KindProvider::default();
    let requested = requested(name);
    let (cluster, created) = provider.obtain(&requested, &print).await.expect("created");
    assert!(created && cluster.fingerprint().nodes.len() == 2);
    assert_eq!(cluster.configuration().warnings, Vec::<String>::new());
    for name in [names::KUBELET_RESTART, names::CONTAINERD_RESTART, names::PROXY_SYNC] {
        assert!(!cluster.configuration().setting(name).source.starts_with("default"), "{name} was not read");
    }
    let node = format!("{name}-control-plane");
    let flags = shell(&node, "cat /etc/kubernetes/manifests/kube-[cs]*r.yaml");
    assert_eq!(flags.matches("--leader-elect-lease-duration=5s").count(), 2, "{flags}");
    let labels = kubectl(&node, "get nodes --show-labels");
    assert_eq!(labels.matches("topology.kubernetes.io/zone=zone-a").count(), 2, "{labels}");
    let started = kubectl(&node, "get daemonsets,deployments --namespace recoup");
    assert!(started.contains("/prober ") && started.contains("/workload "), "{started}");

    assert!(!provider.obtain(&requested, &print).await.expect("found again").1);
    let mut other = requested.clone();
    other.profile.name = "ha".into();
    let differs = provider.obtain(&other, &print).await.map(drop);
    assert!(matches!(differs, Err(ClusterError::Unusable { .. })), "{differs:?}");

    // Simulate a Docker restart that starts the containers in another order, which swaps their addresses.
    let worker = format!("{name}-worker");
    run("docker", &["stop", &node, &worker]);
    run("docker", &["start", &worker]);
    run("docker", &["start", &node]);
    let adopted =
        provider.obtain(&ClusterRequest { adopt: true, ..requested.clone() }, &print).await.map(drop);
    assert!(matches!(adopted, Err(ClusterError::Unusable { .. })), "{adopted:?}");
    let (cluster, created) = provider.obtain(&requested, &print).await.expect("created again");
    assert!(created, "a cluster is used whose nodes have exchanged their addresses");
    let problems = cluster.health().await;
    assert!(!problems.iter().any(|problem| problem.contains("certificate")), "{problems:?}");

    provider.delete(name, &print).await.expect("deleted");
    assert!(provider.list().await.expect("listed").iter().all(|cluster| cluster.name != name));
}

#[tokio::test]
#[ignore = "begins to create a kind cluster: about ten seconds"]
async fn a_cluster_whose_creation_was_interrupted_can_be_deleted_although_it_is_paused() {
    let name = "recoup-interrupted-test";
    let provider = KindProvider::default();
    let requested = requested(name);
    let prepared = tokio::sync::Notify::new();
    let progress = |message: String| {
        if message.contains("Preparing nodes") {
            prepared.notify_one();
        }
        print(message);
    };
    tokio::select! {
        obtained = provider.obtain(&requested, &progress) => panic!("the creation finished before the interruption: {:?}", obtained.map(drop)),
        () = async { prepared.notified().await; sleep(Duration::from_secs(2)).await } => {}
    }
    let listed = provider.list().await.expect("listed").into_iter().find(|cluster| cluster.name == name);
    assert_eq!(listed.expect("it has nodes").profile.as_deref(), Some("single"), "marked at once");
    run("docker", &["pause", &format!("{name}-control-plane")]);
    provider.delete(name, &print).await.expect("recoup's own, paused or not");
    assert!(provider.nodes(name).await.is_err());
}

#[tokio::test]
#[ignore = "creates a kind cluster that fails: about half a minute"]
async fn a_cluster_that_cannot_be_created_leaves_logs_and_nothing_else() {
    let name = "recoup-broken-test";
    let provider = KindProvider::default();
    // Neither is a node image. With busybox, the containers start before kind fails, so there are logs.
    for (image, has_logs) in [("recoup.invalid/no-such-image:none", false), ("busybox:latest", true)] {
        let requested = ClusterRequest { image: Some(image.into()), ..requested(name) };
        let error = provider.obtain(&requested, &print).await.map(drop).expect_err("no node").to_string();
        println!("{error}");
        assert!(error.contains("kind create cluster") && error.contains(image), "{error}");
        let kept = error.lines().find_map(|line| line.strip_prefix("configuration: ")).expect("kept");
        let folder = Path::new(kept).parent().expect("a folder");
        assert_eq!(folder.join("logs").exists(), has_logs);
        std::fs::remove_dir_all(folder).expect("removed");
        assert!(provider.nodes(name).await.is_err(), "nothing is left");
    }
}

#[tokio::test]
#[ignore = "needs a kind cluster that recoup did not create"]
async fn a_foreign_cluster_is_rejected_listed_and_never_deleted() {
    let (cluster, node) = adopt().await;
    let name = &cluster.fingerprint().cluster;
    let provider = KindProvider::default();
    let obtained = provider.obtain(&requested(name), &print).await.map(drop);
    assert!(matches!(obtained, Err(ClusterError::Foreign { .. })), "{obtained:?}");
    let deleted = provider.delete(name, &print).await;
    assert!(matches!(deleted, Err(ClusterError::Foreign { .. })), "{deleted:?}");
    for token in ["run-1", ""] {
        let discarded = provider.discard(name, token, true, &print).await;
        assert!(matches!(discarded, Ok(Discarded::Foreign)), "{discarded:?}");
    }
    let unfinished = provider.unfinished().await.expect("checked");
    assert!(unfinished.iter().all(|(cluster, _)| cluster != name));
    let listed = provider.list().await.expect("listed");
    let listed = listed.iter().find(|cluster| cluster.name == *name).expect("still there");
    assert!(listed.profile.is_none() && listed.nodes.contains(&node), "{listed:?}");
    println!("{:#?}", doctor(&requested("recoup-doctor")).await);
}

#[tokio::test]
#[ignore = "needs a kind cluster that recoup did not create"]
async fn the_lock_is_exclusive_even_with_a_paused_node_and_released_when_dropped() {
    let (cluster, node) = adopt().await;
    let name = &cluster.fingerprint().cluster;
    let provider = KindProvider::default();
    let [holder, other] = [Role::Run, Role::Heal].map(|role| Holder::this_process(role, Path::new(".")));
    let held = provider.lock(name, &holder).await.expect("free");
    assert!(held.is_held());
    run("docker", &["pause", &node]);
    let rejected = provider.lock(name, &other).await.map(drop);
    run("docker", &["unpause", &node]);
    let Err(ClusterError::InUse { by, briefly, .. }) = rejected else { panic!("{rejected:?}") };
    assert_eq!((by, briefly), (holder.to_string(), false));
    drop(held);
    // The process that holds the lock on the node exits shortly after its connection closes.
    sleep(Duration::from_secs(2)).await;
    assert!(provider.lock(name, &other).await.expect("free again").is_held());
}

#[tokio::test]
#[ignore = "needs a kind cluster that recoup did not create, and its kubeconfig"]
async fn a_cluster_has_one_lock_by_its_name_and_by_its_kubeconfig() {
    let (cluster, _) = adopt().await;
    let name = &cluster.fingerprint().cluster;
    let context = format!("kind-{name}");
    let options = KubeconfigOptions { file: None, context: Some(context.clone()) };
    let by_kubeconfig = ExistingProvider::new(options, None, false);
    let [holder, other] = [Role::Run, Role::Heal].map(|role| Holder::this_process(role, Path::new(".")));
    let is_rejected = |taken: Result<_, ClusterError>| match taken.map(drop) {
        Err(ClusterError::InUse { by, .. }) => by == holder.to_string(),
        other => panic!("{other:?}"),
    };
    let held = KindProvider::default().lock(name, &holder).await.expect("free");
    assert!(is_rejected(by_kubeconfig.lock(&context, &other).await));
    drop(held);
    sleep(Duration::from_secs(2)).await;
    let held = by_kubeconfig.lock(&context, &holder).await.expect("free again");
    assert!(held.is_held() && is_rejected(KindProvider::default().lock(name, &other).await));
    assert!(is_rejected(by_kubeconfig.lock(&context, &other).await));
    drop(held);
    sleep(Duration::from_secs(2)).await;
    assert!(by_kubeconfig.lock(&context, &other).await.expect("free once more").is_held());
    cluster.remove_own_objects().await;
}

#[tokio::test]
#[ignore = "needs a kind cluster that recoup did not create"]
async fn pending_undos_are_read_from_a_paused_node_and_keep_the_agent_there() {
    let (cluster, node) = adopt().await;
    let name = &cluster.fingerprint().cluster;
    let provider = KindProvider::default();
    let agents = || shell(&node, "ls /kind/recoup | grep recoup-node- || true");
    let id = "pending-test-3".to_owned();
    for undo in [NodeAction::Unpause, NodeAction::UnitStart { unit: Unit::Kubelet }] {
        let after = Span::seconds(3600);
        let step = 2;
        let set = NodeAction::DeadlineSet { id: id.clone(), after, undo: Box::new(undo.clone()), step };
        act(&*cluster, &node, &set).await;
        run("docker", &["pause", &node]);
        let undos = provider.noted_undos(name).await;
        run("docker", &["unpause", &node]);
        assert_ne!(agents(), "", "the deadline needs the agent");
        assert!(act(&*cluster, &node, &NodeAction::DeadlineClear { id: id.clone() }).await.changed);
        let undos = undos.expect("read");
        let [one] = &undos[..] else { panic!("{undos:?}") };
        let note = one.note.clone().expect("of this version");
        assert_eq!(
            (one.node.as_str(), one.id.ends_with("-3"), note.step, note.undo),
            (node.as_str(), true, 2, undo)
        );
        assert_eq!(agents(), "", "no undo is pending any more");
    }
    let lock = provider.lock(name, &Holder::this_process(Role::Run, Path::new("."))).await.expect("free");
    act(&*cluster, &node, &NodeAction::Inspect { process: Process::Kubelet }).await;
    assert_ne!(agents(), "", "the agent would be copied to the node for every action");
    drop(lock);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a kind cluster that recoup did not create"]
async fn everything_that_a_fixture_creates_is_removed_also_after_a_killed_run() {
    let (cluster, node) = adopt().await;
    let name = &cluster.fingerprint().cluster;
    let provider = KindProvider::default();
    let state = || {
        let images = shell(&node, "ctr --namespace=k8s.io images ls -q name~=recoup.local");
        (kubectl(&node, "get namespaces -o name"), images)
    };
    let leftover = async || provider.remove_leftover_objects(name).await.unwrap_or_else(|e| panic!("{e}"));
    let before = state();
    assert_eq!(leftover().await, None);
    cluster.fixture(&WORKLOAD).await.unwrap_or_else(|error| panic!("{error}"));
    assert!(state().0.contains("namespace/recoup\n"));
    assert_eq!(cluster.remove_own_objects().await, Vec::<String>::new());
    assert_eq!(state(), before);
    // Clean up again, this time the way `recoup heal` does.
    cluster.fixture(&WORKLOAD).await.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(leftover().await, Some(Vec::new()));
    assert_eq!((state(), leftover().await), (before, None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a kind cluster that recoup did not create"]
async fn a_foreign_namespace_and_a_quota_stop_a_fixture_with_the_reason() {
    let (cluster, node) = adopt().await;
    kubectl(&node, "create namespace recoup");
    let error =
        cluster.fixture(&WORKLOAD).await.map(drop).expect_err("the namespace is not recoup's").to_string();
    assert!(error.contains("recoup did not create"), "{error}");
    assert_eq!(cluster.remove_own_objects().await, Vec::<String>::new());
    assert!(
        kubectl(&node, "get namespaces -o name").contains("namespace/recoup\n"),
        "recoup deleted a foreign namespace"
    );

    kubectl(&node, "label namespace recoup app.kubernetes.io/managed-by=recoup");
    kubectl(&node, "--namespace recoup create quota none --hard=pods=0");
    let began = Instant::now();
    let error = cluster.fixture(&WORKLOAD).await.map(drop).expect_err("no pod is allowed").to_string();
    assert!(error.contains("exceeded quota: none"), "{error}");
    // The limit includes the time to load the image.
    assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
    assert_eq!(cluster.remove_own_objects().await, Vec::<String>::new());
    assert!(
        !kubectl(&node, "get namespaces -o name").contains("namespace/recoup\n"),
        "the namespace was left behind"
    );
}
