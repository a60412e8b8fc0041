//! Takes the node's API server out of the load balancer, restarts it, and checks its readiness.

use std::time::{Duration, Instant};

use recoup_action::action::{ActionReport, Process, Signal};

use super::work::changed;
use crate::{
    error::{Error, Result},
    node::Node,
};

/// Rejects only new connections, so that in-flight requests complete. Local components are exempt, because
/// they use `lo`.
const RULE: &str = "INPUT ! -i lo -p tcp --dport 6443 --syn -m comment --comment recoup:maintenance -j REJECT \
                    --reject-with tcp-reset";
const PERIOD: Duration = Duration::from_millis(100);

fn filter(node: &Node, command: &str) -> Result<String> {
    node.run("iptables", &["--wait", command].into_iter().chain(RULE.split(' ')).collect::<Vec<_>>())
}

pub fn close(node: &Node) -> Result<ActionReport> {
    filter(node, "--check").or_else(|_| filter(node, "--insert")).map(|_| changed())
}

pub fn open(node: &Node) -> Result<ActionReport> {
    match filter(node, "--check") {
        Ok(_) => filter(node, "--delete").map(|_| changed()),
        Err(_) => Ok(ActionReport::default()),
    }
}

/// Sends SIGTERM to the API server, and SIGKILL after `grace`.
///
/// On SIGTERM, the server stops accepting requests immediately, but waits up to a minute for open watches.
/// See `ShutdownTimeout` in <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/server/config.go>.
pub fn restart(node: &Node, grace: Duration) -> Result<ActionReport> {
    let report = node.signal(Signal::Term, node.find_component(Process::KubeApiserver));
    if report.processes.is_empty() {
        return Err(Error::NotRunning { process: Process::KubeApiserver });
    }
    let is_gone = || report.processes.iter().all(|process| node.find_process(&process.id).is_none());
    let began = Instant::now();
    node.wait_until(|| is_gone() || began.elapsed() >= grace, u32::MAX, PERIOD);
    node.signal(Signal::Kill, report.processes.clone());
    node.wait_until(is_gone, 100, PERIOD);
    Ok(report)
}

/// Runs kubectl against this API server, as the cluster's administrator. kind's certificates are valid for `localhost`.
pub fn kubectl(node: &Node, arguments: &[&str]) -> Result<String> {
    let local = [
        "--kubeconfig=/etc/kubernetes/admin.conf",
        "--server=https://localhost:6443",
        "--request-timeout=5s",
    ];
    node.run("kubectl", &[&local, arguments].concat())
}

/// Checks `/readyz`. Uses curl, because this runs every second and starting kubectl is expensive.
pub fn check(node: &Node) -> Result<String> {
    let options = ["--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "5"];
    let server = ["--cacert", "/etc/kubernetes/pki/ca.crt", "https://localhost:6443/readyz"];
    node.run("curl", &[options.as_slice(), &server].concat())
        .map(|response| format!("/readyz returned {}", response.trim()))
}
