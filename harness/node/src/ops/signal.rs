//! Sends signals to the processes of a component or an echo pod.

use recoup_action::action::{ActionReport, Process, ProcessId, Signal};
use recoup_node::WORKLOAD_PROGRAM;

use crate::node::Node;

/// Signals all processes of a component, or just the process `only`.
pub fn send(node: &Node, process: Process, signal: Signal, only: Option<&ProcessId>) -> ActionReport {
    let mut processes = node.find_component(process);
    processes.retain(|process| only.is_none_or(|only| process.id == *only));
    node.signal(signal, processes)
}

/// Signals the process of an echo pod, which is identified by its `POD_NAME` environment variable.
pub fn send_to_pod(node: &Node, pod: &str, signal: Signal) -> ActionReport {
    let mut processes = node.find_program(WORKLOAD_PROGRAM);
    let name = format!("POD_NAME={pod}");
    processes.retain(|process| node.list_items(process.id.pid, "environ").contains(&name));
    node.signal(signal, processes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn the_workload_is_found_by_the_whole_name_of_its_pod() {
        let fake = FakeNode::new();
        let mut first = fake.start_in_pod(WORKLOAD_PROGRAM, "test-1");
        let tenth = fake.start_in_pod(WORKLOAD_PROGRAM, "test-10");
        let killed = send_to_pod(&fake.node, "test-1", Signal::Kill);
        assert!(killed.changed && killed.processes.len() == 1, "{killed:?}");
        first.0.wait().unwrap();
        assert_eq!(send_to_pod(&fake.node, "test-1", Signal::Kill), ActionReport::default(), "no such pod");
        assert_eq!(send_to_pod(&fake.node, "test-10", Signal::Kill).processes[0].id.pid, tenth.0.id());
    }
}
