//! The node's API server during maintenance: taken out of the load balancer, restarted, and asked.

use std::time::{Duration, Instant};

use recoup_action::action::{ActionReport, Process, Signal};

use super::work::changed;
use crate::node::{Node, Result};

/// Only new connections, so that requests under way are answered. The node's own components connect through `lo`.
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

/// On SIGTERM, the server sends its clients away at once, but waits for a minute for watches that never end.
pub fn restart(node: &Node, grace: Duration) -> Result<ActionReport> {
    let report = node.signal(Signal::Term, node.find_component(Process::KubeApiserver));
    if report.processes.is_empty() {
        return Err("no kube-apiserver runs on this node".to_owned());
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

/// With curl, because it is asked every second and kubectl takes much CPU time to start.
pub fn check(node: &Node) -> Result<String> {
    let options = ["--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "5"];
    let server = ["--cacert", "/etc/kubernetes/pki/ca.crt", "https://localhost:6443/readyz"];
    node.run("curl", &[options.as_slice(), &server].concat())
        .map(|answer| format!("/readyz says {}", answer.trim()))
}
