//! Explains why the API failed without a control plane node. The writes to each API server show whether the servers
//! failed, or only the way to them.

use recoup_model::{
    cluster::{
        observation::{Conn, Endpoint, Observation},
        topology::{Fingerprint, NodeRole},
    },
    result::{ExperimentResult, StreamResult, WindowResult, availability::Clue},
    suite::Window,
};

/// `None` if the cluster has no other API server.
pub(super) fn clue(result: &ExperimentResult, cluster: &Fingerprint, lost: &[String]) -> Option<Clue> {
    let others: Vec<String> = cluster
        .hosts_with_role(NodeRole::ControlPlane)
        .map(|node| node.name.clone())
        .filter(|name| !lost.contains(name))
        .collect();
    let writes: Vec<&WindowResult> =
        others.iter().filter_map(|node| writes_during_fault(result, node)).collect();
    if writes.iter().any(|window| window.answered > window.failed) {
        Some(Clue::ApiAddressFailed)
    } else if others.is_empty() {
        None
    } else if writes.len() == others.len() {
        Some(Clue::ApiServersFailed)
    } else {
        Some(Clue::ApiServersUnobserved)
    }
}

/// The writes through the API server of `node`, if recoup sent any.
fn writes_during_fault<'r>(result: &'r ExperimentResult, node: &str) -> Option<&'r WindowResult> {
    let name: String =
        Observation::ApiWrite { via: Endpoint::Node(node.to_owned()), conn: Conn::Reused }.stream();
    let stream: &StreamResult = result.streams.iter().find(|stream| stream.name == name)?;
    stream.window(Window::During).filter(|window| window.answered + window.failed > 0)
}
