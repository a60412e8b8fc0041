//! Detects that an existing cluster runs on recoup's own host, for example because it is a kind cluster.

use std::fs;

use k8s_openapi::api::core::v1::Node;

use crate::proc_stat::{self, BOOT_ID};

/// The number of this host's CPUs, if all nodes share them with recoup.
pub(super) fn shared_cpus(nodes: &[Node]) -> Option<u32> {
    let boot_id: String = fs::read_to_string(BOOT_ID).ok()?;
    let cpus: u32 = proc_stat::total()?.count;
    have_boot_id(nodes, boot_id.trim()).then_some(cpus)
}

fn have_boot_id(nodes: &[Node], boot_id: &str) -> bool {
    let has_boot_id = |node: &Node| {
        let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
        info.is_some_and(|info| info.boot_id == boot_id)
    };
    !nodes.is_empty() && nodes.iter().all(has_boot_id)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cluster_shares_the_host_only_if_every_node_has_its_boot_id() {
        let node = |id: &str| -> Node {
            serde_json::from_value(json!({"status": {"nodeInfo": {"bootID": id}}})).unwrap()
        };
        assert!(have_boot_id(&[node("a"), node("a")], "a"));
        assert!(!have_boot_id(&[node("a"), node("b")], "a"));
        assert!(!have_boot_id(&[Node::default()], "a"));
        assert!(!have_boot_id(&[], "a"));
    }
}
