//! Checks that enough workers are schedulable for an experiment's echo pods.

use super::{Plan, requirements::requirements};
use crate::{
    cluster::topology::{Node, NodeRole},
    faults::Target,
    humanize,
    suite::When,
};

/// The maximum number of unschedulable workers that a message lists.
const NAMED: usize = 3;

/// Explains why too few workers are schedulable for the experiment, or returns `None` if it can run. `closed`
/// lists the workers that cannot accept new pods, each with the reason.
pub fn missing_capacity(plan: &Plan, nodes: &[Node], closed: &[(String, String)]) -> Option<String> {
    if closed.is_empty() {
        return None;
    }
    let is_open =
        |node: &&Node| node.role == NodeRole::Worker && closed.iter().all(|(name, _)| *name != node.name);
    let open: Vec<&Node> = nodes.iter().filter(is_open).collect();
    let replaces = plan.milestones.iter().any(|one| matches!(one.when, When::Evicted | When::Replaced));
    let mut expected = requirements(plan).workers.max(1);
    let mut has_zone = true;
    for fault in plan.steps.iter().filter(|_| replaces).map(|step| step.fault()) {
        match fault.on() {
            // If the fault takes a node down, the requirements already include a worker for the replacement
            // pod.
            Some(Target::Worker | Target::WorkloadNode) if expected > 1 => {
                expected = expected.max(fault.count() as usize + 1);
            }
            Some(Target::Zones(zones)) => has_zone &= open.iter().any(|node| !node.is_in(zones)),
            Some(Target::WorkloadZone) => has_zone &= open.iter().any(|node| node.zone != open[0].zone),
            _ => {}
        }
    }
    let needs = match (open.len() >= expected, has_zone) {
        (true, true) => return None,
        (false, _) => humanize::count(expected, "schedulable worker"),
        (true, false) => "a schedulable worker outside of the zone that it disrupts".to_owned(),
    };
    let named: Vec<String> =
        closed.iter().take(NAMED).map(|(node, why)| format!("{node} cannot accept pods ({why})")).collect();
    Some(format!("the experiment needs {needs}, but {}", named.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::builtin::builtin;

    /// What the experiment lacks on workers in these zones, of which the first is cordoned.
    fn lacks(id: &str, zones: &[&str]) -> Option<String> {
        let plans = builtin().unwrap();
        let plan = plans.iter().find(|plan| plan.id.starts_with(id)).unwrap();
        let worker = |(number, zone): (u8, &&str)| Node {
            name: format!("w{number}"),
            role: NodeRole::Worker,
            zone: Some((*zone).to_owned()),
            address: [127, 0, 0, number].into(),
        };
        let nodes: Vec<Node> = (1..).zip(zones).map(worker).collect();
        missing_capacity(plan, &nodes, &[("w1".to_owned(), "it is cordoned".to_owned())])
    }

    #[test]
    fn a_replacement_needs_an_open_worker_that_the_fault_spares() {
        let expected =
            "the experiment needs 2 schedulable workers, but w1 cannot accept pods (it is cordoned)";
        assert_eq!(lacks("kubelet/down", &["a", "b"]).as_deref(), Some(expected));
        assert_eq!(lacks("kubelet/down", &["a", "b", "b"]), None);
        assert!(lacks("node/zone-loss", &["a", "b", "b"]).unwrap().contains("outside of the zone"));
        assert_eq!(lacks("node/zone-loss", &["a", "a", "b"]), None);
    }

    #[test]
    fn one_open_worker_is_enough_for_a_fault_of_the_control_plane() {
        assert_eq!(lacks("etcd/leader-loss", &["a", "b"]), None);
        assert!(lacks("workload/kill", &["a"]).is_some());
    }
}
