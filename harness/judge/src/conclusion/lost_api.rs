//! Explains why the API failed without a control plane node. The writes to each API server show whether the servers
//! failed, or only the way to them.

use recoup_model::{
    cluster::{
        observation::{Conn, Endpoint, Observation},
        topology::{Fingerprint, NodeRole},
    },
    result::{ExperimentResult, WindowResult},
    suite::Window,
};

const ADDRESS: &str = "If it is a virtual IP, check that its manager runs on every control plane node. If it is a load \
                       balancer, check that it has all API servers, with health checks.";
const QUORUM: &str = "Look for a stale etcd member with `etcdctl member list`.";

/// What to check. `None` if the cluster has no other API server.
pub(super) fn advice(result: &ExperimentResult, cluster: &Fingerprint, lost: &[String]) -> Option<String> {
    let others: Vec<String> = cluster
        .hosts_with_role(NodeRole::ControlPlane)
        .map(|node| node.name.clone())
        .filter(|name| !lost.contains(name))
        .collect();
    let writes: Vec<&WindowResult> =
        others.iter().filter_map(|node| writes_during_fault(result, node)).collect();
    if writes.iter().any(|window| window.answered > window.failed) {
        Some(format!(
            "Likely cause: another API server accepted writes meanwhile, so the address in the kubeconfig does not fail \
             over. {ADDRESS}"
        ))
    } else if others.is_empty() {
        None
    } else if writes.len() == others.len() {
        Some(format!(
            "Likely cause: the other API servers failed too, as they do if etcd loses its quorum. {QUORUM}"
        ))
    } else {
        Some(format!(
            "recoup cannot reach each API server, so the cause is unknown. {QUORUM} Then test the address in the \
             kubeconfig. {ADDRESS}"
        ))
    }
}

/// The writes through the API server of `node`, if recoup sent any.
fn writes_during_fault<'r>(result: &'r ExperimentResult, node: &str) -> Option<&'r WindowResult> {
    let name: String =
        Observation::ApiWrite { via: Endpoint::Node(node.to_owned()), conn: Conn::Reused }.stream();
    let windows: &[WindowResult] = &result.streams.iter().find(|stream| stream.name == name)?.windows;
    windows.iter().find(|window| window.part == Window::During && window.answered + window.failed > 0)
}
