//! Common cluster topologies: `kind` creates each cluster, and recoup adopts it. The echo pods must run
//! there, and recoup must report any unsupported feature.
//!
//! Needs Docker and kind. Set `KIND_NODE_IMAGE` to a node image of Kubernetes 1.33 or newer:
//! `cargo test --test providers shapes -- --ignored --nocapture --test-threads 1`

use std::{env, fs, process::Command, sync::Arc};

use recoup_clusters::{Cluster, ClusterRequest, Provider, kind::KindProvider};
use recoup_model::{
    action::Capability,
    plan::{builtin::builtin, requirements::requirements},
    suite::{Routing, WorkloadSpec},
};
use tempfile::TempDir;

/// The name of every cluster here.
const CLUSTER: &str = "recoup-shape";
const WORKLOAD: WorkloadSpec =
    WorkloadSpec { replicas: 2, toleration_seconds: Some(5), routing: Routing::Even, ingress: None };

/// Runs a command, asserts that it succeeds, and returns its stdout.
fn run(command: &mut Command) -> String {
    let output = command.output().expect("it starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn docker(arguments: &[&str]) -> String {
    run(Command::new("docker").args(arguments))
}

fn kubectl(arguments: &[&str]) -> String {
    let node = format!("{CLUSTER}-control-plane");
    let begin = ["exec", &node, "kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf"];
    docker(&[&begin[..], arguments].concat())
}

/// A cluster that recoup did not create. It is deleted when the test ends, also if it fails.
struct Shape {
    files: TempDir,
    /// Docker networks to remove together with the cluster.
    networks: Vec<&'static str>,
}

impl Shape {
    /// Creates the cluster from a kind configuration without its header. `variables` are kind's environment.
    fn create(config: &str, variables: &[(&str, &str)], networks: &[&'static str]) -> Shape {
        let image = env::var("KIND_NODE_IMAGE").expect("KIND_NODE_IMAGE names a node image");
        let shape = Shape { files: tempfile::tempdir().expect("a folder"), networks: networks.to_vec() };
        let path = shape.files.path().join("kind.yaml");
        fs::write(&path, format!("kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n{config}"))
            .expect("written");
        let mut create = shape.kind("create");
        run(create.args(["--image", &image, "--config"]).arg(path).envs(variables.iter().copied()));
        kubectl(&["wait", "--for=condition=Ready", "nodes", "--all", "--timeout=300s"]);
        shape
    }

    /// `kind VERB cluster`, with a kubeconfig that is not the user's.
    fn kind(&self, verb: &str) -> Command {
        let mut command = Command::new("kind");
        command.args([verb, "cluster", "--name", CLUSTER, "--kubeconfig"]);
        command.arg(self.files.path().join("kubeconfig"));
        command
    }

    async fn adopt(&self) -> Arc<dyn Cluster> {
        let requested = ClusterRequest::new("ha", Some(CLUSTER.to_owned())).expect("a profile");
        let requested = ClusterRequest { adopt: true, ..requested };
        let adopted = KindProvider::default().obtain(&requested, &|message| println!("… {message}")).await;
        let (cluster, created) = adopted.unwrap_or_else(|error| panic!("{error}"));
        assert!(!created);
        cluster
    }
}

impl Drop for Shape {
    fn drop(&mut self) {
        // Ignore errors: a panic here would hide the test's own failure.
        let _ = self.kind("delete").status();
        for network in &self.networks {
            let _ = Command::new("docker").args(["network", "rm", network]).status();
        }
    }
}

/// Asserts that the echo pods start, that every node reaches their Service, and that cleanup succeeds.
async fn assert_serves(cluster: &dyn Cluster) {
    let fixture = cluster.fixture(&WORKLOAD).await.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(fixture.unrouted, [""; 0], "these nodes do not reach the Service");
    assert_eq!(cluster.remove_own_objects().await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates a kind cluster: about two minutes"]
async fn one_control_plane_node_and_two_workers_run_the_experiments_that_fit() {
    let shape = Shape::create("nodes: [{role: control-plane}, {role: worker}, {role: worker}]", &[], &[]);
    let cluster = shape.adopt().await;
    let nodes = cluster.fingerprint().nodes.iter().map(|node| (node.role, node.zone.as_ref()));
    let nodes: Vec<_> = nodes.collect();
    let plans = builtin().expect("valid suites");
    let lacking = |id: &str| {
        let plan = plans.iter().find(|plan| plan.id == id).expect("an experiment");
        requirements(plan).lacking(&nodes)
    };
    assert_eq!(lacking("kubelet/down"), [""; 0]);
    assert_eq!(
        lacking("etcd/leader-loss/kill"),
        ["the experiment needs 3 control plane nodes, but the cluster has 1"]
    );
    assert_serves(&*cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates a kind cluster: about two minutes"]
async fn nodes_on_two_other_docker_networks_are_reached_as_kubernetes_reaches_them() {
    // Kubernetes does not use the network whose name sorts first.
    let unused = "recoup-shape-a";
    let used = "recoup-shape-b";
    let nodes = "nodes: [{role: control-plane}, {role: worker}]";
    let shape = Shape::create(nodes, &[("KIND_EXPERIMENTAL_DOCKER_NETWORK", used)], &[unused, used]);
    docker(&["network", "create", unused]);
    for node in ["control-plane", "worker"] {
        docker(&["network", "connect", unused, &format!("{CLUSTER}-{node}")]);
    }
    let cluster = shape.adopt().await;
    let listed = kubectl(&["get", "nodes", "--output", "wide"]);
    for node in &cluster.fingerprint().nodes {
        let line = listed.lines().find(|line| line.starts_with(&format!("{} ", node.name)));
        let line = line.expect("the node is listed");
        assert!(line.split_whitespace().any(|word| word == node.address.to_string()), "{node:?}: {line}");
    }
    assert_serves(&*cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates a kind cluster, with IPv6 in Docker: about two minutes"]
async fn on_a_dual_stack_cluster_experiments_that_drop_packets_are_skipped_with_the_reason() {
    let config = "networking: {ipFamily: dual}\nnodes: [{role: control-plane}, {role: worker}]";
    let shape = Shape::create(config, &[], &[]);
    let cluster = shape.adopt().await;
    assert!(!cluster.capabilities().contains(&Capability::PacketFilter));
    let warnings = &cluster.configuration().warnings;
    assert!(warnings.iter().any(|warning| warning.contains("also have IPv6 addresses")), "{warnings:?}");
    assert_serves(&*cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates a kind cluster: about two minutes"]
async fn the_echo_pods_run_on_workers_that_all_have_a_taint() {
    let config = "\
nodes:
- role: control-plane
- role: worker
  kubeadmConfigPatches:
  - |
    kind: JoinConfiguration
    nodeRegistration:
      taints: [{key: dedicated, value: tests, effect: NoSchedule}]
";
    let shape = Shape::create(config, &[], &[]);
    let cluster = shape.adopt().await;
    let worker = kubectl(&["describe", "node", &format!("{CLUSTER}-worker")]);
    assert!(worker.contains("dedicated=tests:NoSchedule"), "{worker}");
    assert_serves(&*cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates a kind cluster: about three minutes"]
async fn recoups_image_is_loaded_whatever_the_snapshotter() {
    let variables = [("KIND_EXPERIMENTAL_CONTAINERD_SNAPSHOTTER", "native")];
    let shape = Shape::create("nodes: [{role: control-plane}, {role: worker}]", &variables, &[]);
    let settings = docker(&["exec", &format!("{CLUSTER}-worker"), "cat", "/etc/containerd/config.toml"]);
    assert!(settings.contains("native"), "{settings}");
    assert_serves(&*shape.adopt().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "creates two kind clusters, one of which needs the kernel's ip_vs: about four minutes"]
async fn services_are_reached_in_every_mode_of_kube_proxy() {
    for mode in ["nftables", "ipvs"] {
        let config = format!(
            "networking: {{kubeProxyMode: {mode}}}\nnodes: [{{role: control-plane}}, {{role: worker}}]"
        );
        let shape = Shape::create(&config, &[], &[]);
        let cluster = shape.adopt().await;
        assert!(cluster.capabilities().contains(&Capability::KubeProxy), "{mode}");
        assert_serves(&*cluster).await;
    }
}
