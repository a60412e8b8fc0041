//! Signals containers and runs actions in their network namespaces. Containers are identified by the IDs in
//! the pod status.

use recoup_action::action::{ActionReport, NodeAction, ProcessState, Signal};
use recoup_node::Response;

use crate::{
    error::{Error, Result},
    node::{Node, agent_binary, to_json},
};

/// The minimum length of a container ID. Real IDs have 64 digits, and a short ID could match the cgroup paths
/// of other containers.
const SHORTEST_ID: usize = 32;

fn processes(node: &Node, containers: &[String]) -> Vec<ProcessState> {
    let ids: Vec<String> = containers.iter().filter(|id| id.len() >= SHORTEST_ID).cloned().collect();
    node.find_in_containers(&ids)
}

pub fn inspect(node: &Node, containers: &[String]) -> ActionReport {
    ActionReport { processes: processes(node, containers), ..ActionReport::default() }
}

/// Signals all processes in the containers. SIGTERM goes only to the top-level processes, as it does when the
/// kubelet stops a container.
pub fn signal(node: &Node, containers: &[String], signal: Signal) -> ActionReport {
    let all = processes(node, containers);
    let is_child = |process: &ProcessState| {
        node.stat(process.id.pid).is_some_and(|stat| all.iter().any(|other| other.id.pid == stat.parent))
    };
    let chosen = all.iter().filter(|process| signal != Signal::Term || !is_child(process));
    node.signal(signal, chosen.cloned().collect())
}

/// Runs an action in the container's network namespace.
///
/// If the container has exited, the action runs in an empty namespace. An undo then still removes its files
/// and processes, but cannot change the node's network.
pub fn act_in(node: &Node, container: &str, action: &NodeAction) -> Result<ActionReport> {
    let (enter, network) = match processes(node, &[container.to_owned()]).first() {
        Some(process) if node.is_in_node_network(process.id.pid) => {
            return Err(Error::HostNetwork);
        }
        Some(process) => ("nsenter", format!("--net=/proc/{}/ns/net", process.id.pid)),
        None => ("unshare", "--net".to_owned()),
    };
    let response = node.run(enter, &[&network, &agent_binary()?, "act", &to_json(action)?])?;
    Ok(crate::parse::<Response>(&response)?.report)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn a_short_id_matches_no_container() {
        let ids = [String::new(), "/".to_owned(), ":".to_owned()];
        assert_eq!(inspect(&Node::this(), &ids), ActionReport::default());
    }

    #[test]
    fn the_undo_for_a_container_that_has_ended_stays_out_of_the_nodes_network() {
        let fake = FakeNode::new();
        let response = to_json(&Response {
            began: Default::default(),
            ended: Default::default(),
            report: ActionReport::default(),
        })
        .unwrap();
        fake.command("unshare", &format!(r#"echo "unshare $1 $3" >> "$ROOT/calls"; echo '{response}'"#));
        act_in(&fake.node, &"a".repeat(64), &NodeAction::SlowRemove { tag: "t".into() }).unwrap();
        assert_eq!(fake.calls(), "unshare --net act\n");
    }
}
