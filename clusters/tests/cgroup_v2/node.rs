//! A kind node with a standalone kubelet that runs etcd. Without an API server, it also works on a very slow host.

use std::{
    env, fs,
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::Arc,
    time::{Duration, Instant},
};

use recoup_clusters::{ClusterAccess, Nodes, kind::KindProvider};
use recoup_model::action::{ActionReport, NodeAction};
use tempfile::TempDir;

pub const CLUSTER: &str = "recoup-cgroup-test";
pub const NAME: &str = "recoup-cgroup-test-control-plane";
pub const KUBELET_PORT: u16 = 10250;

/// kubeadm rejects the node's name, so kind stops after it has booted the node.
const KIND_CONFIG: &str = r#"
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
kubeadmConfigPatches: ['{"kind": "InitConfiguration", "nodeRegistration": {"name": "not valid"}}']
"#;

/// Keeps kind's `ExecStartPre`, which prepares the kubelet's cgroups.
const START_KUBELET: &str = r#"
mkdir -p /var/lib/kubelet
cat > /var/lib/kubelet/config.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: systemd
cgroupRoot: /kubelet
failSwapOn: false
staticPodPath: /etc/kubernetes/manifests
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
evictionHard: {nodefs.available: 0%}
imageGCHighThresholdPercent: 100
END
printf '[Service]\nExecStart=\nExecStart=/usr/bin/kubelet --config /var/lib/kubelet/config.yaml\n' \
    > /etc/systemd/system/kubelet.service.d/99-standalone.conf
printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: %s\n' "$(cat /kind/version)" \
    > /kind/standalone.yaml
for phase in "certs etcd-ca" "certs etcd-server" "certs etcd-peer" "etcd local"; do
    kubeadm init phase $phase --config /kind/standalone.yaml
done
systemctl daemon-reload
systemctl restart kubelet
"#;

pub fn docker(arguments: &[&str]) -> Output {
    Command::new("docker").args(arguments).output().expect("docker starts")
}

fn stdout(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Runs a script on the node, which must succeed.
pub fn shell(script: &str) -> String {
    stdout(docker(&["exec", NAME, "sh", "-ec", script]))
}

pub fn succeeds(script: &str) -> bool {
    docker(&["exec", NAME, "sh", "-ec", script]).status.success()
}

pub fn inspect(template: &str) -> String {
    stdout(docker(&["inspect", "--format", template, NAME]))
}

/// Waits for long enough for a restart back-off on a slow host.
pub fn until(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_secs(400), "timed out until {what}");
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// The time of a TCP handshake from the host to the kubelet, or `None` after a timeout or an error.
pub fn handshake() -> Option<Duration> {
    let address = inspect("{{.NetworkSettings.Networks.kind.IPAddress}}").parse().ok()?;
    let began = Instant::now();
    TcpStream::connect_timeout(&SocketAddr::new(address, KUBELET_PORT), Duration::from_secs(3)).ok()?;
    Some(began.elapsed())
}

/// The cgroup of the node's init process, as a directory of the host.
pub fn cgroup_of_init(pid: &str) -> PathBuf {
    let entry = fs::read_to_string(format!("/proc/{pid}/cgroup")).expect("the node runs on this host");
    Path::new("/sys/fs/cgroup").join(entry.trim().trim_start_matches("0::/"))
}

/// The node's root cgroup, as a directory of the host.
pub fn root_cgroup() -> PathBuf {
    let mut path = cgroup_of_init(&inspect("{{.State.Pid}}"));
    if path.ends_with("init.scope") {
        path.pop();
    }
    path
}

/// Deletes the node when the test ends, also if it fails.
pub struct TestNode {
    files: TempDir,
    nodes: Option<Arc<dyn Nodes>>,
}

impl TestNode {
    pub async fn create() -> TestNode {
        assert!(Path::new("/sys/fs/cgroup/cgroup.controllers").exists(), "this host needs cgroup v2");
        let mut node = TestNode { files: tempfile::tempdir().expect("a directory"), nodes: None };
        let config = node.files.path().join("kind.yaml");
        fs::write(&config, KIND_CONFIG).expect("written");
        let mut create = node.kind("create");
        create.args(["--retain", "--config"]).arg(config);
        create.args(env::var("KIND_NODE_IMAGE").map(|image| format!("--image={image}")));
        let output = create.output().expect("kind starts");
        assert!(String::from_utf8_lossy(&output.stderr).contains("Starting control-plane"), "{output:?}");
        shell(START_KUBELET);
        println!("{}", shell("containerd --version; kubelet --version; systemctl --version | head -n 1"));
        node.nodes = Some(KindProvider::default().nodes(CLUSTER).await.expect("the node exists"));
        until("the kubelet listens", || handshake().is_some());
        node
    }

    pub async fn act(&self, action: NodeAction) -> ActionReport {
        let acted = self.nodes.as_ref().expect("created").act(NAME, &action).await;
        acted.unwrap_or_else(|error| panic!("{}: {error}", action.name()))
    }

    fn kind(&self, verb: &str) -> Command {
        let mut command = Command::new("kind");
        command.args([verb, "cluster", "--name", CLUSTER, "--kubeconfig"]);
        command.arg(self.files.path().join("kubeconfig"));
        command
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        // Ignore errors: a panic here would hide the test's own failure.
        let _ = self.kind("delete").output();
    }
}
