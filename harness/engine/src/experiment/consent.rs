//! What an experiment may do to a cluster that recoup did not create. An upgrade of recoup must not make a command more
//! destructive, so each kind of fault that a release has added needs the user's consent.

use recoup_clusters::Cluster;
use recoup_model::{
    action::Capability,
    cluster::{
        risk::{Risk, boot_risk},
        topology::{Fingerprint, Node, NodeRole},
    },
    faults::{Step, Target},
    plan::{Plan, node_loss::takes_node_away, requirements::requirements},
};

/// Returns the reason if the user has not allowed the experiment.
pub(super) fn missing(plan: &Plan, cluster: &Fingerprint) -> Option<String> {
    let takes_node: bool = plan.steps.iter().any(takes_node_away);
    if takes_node && !plan.allows_node_loss && !cluster.provider.simulated() {
        return Some(
            "the experiment takes a node away; add --allow-node-loss (in tests, RECOUP_ALLOW_NODE_LOSS=1)"
                .to_owned(),
        );
    }
    let shares_nodes: bool =
        requirements(plan).workers > 0 && cluster.with_role(NodeRole::Worker).next().is_none();
    if shares_nodes && !plan.allows_no_workers && !(takes_node && plan.allows_node_loss) {
        return Some(
            "the cluster has no workers; to use its control plane nodes instead, name the experiment or add \
             --allow-no-workers (in tests, RECOUP_ALLOW_NO_WORKERS=1)"
                .to_owned(),
        );
    }
    plan.missing_failover_consent()
}

/// Whether recoup does not reboot a node, because the node may not come back and the cluster is somebody else's.
pub(crate) fn is_spared(node: &str, cluster: &dyn Cluster, risks: &[Risk]) -> bool {
    !cluster.capabilities().contains(&Capability::Disposable) && boot_risk(risks, node).is_some()
}

/// Says why recoup does not reboot a node. `None` if the inspection expects the node to come back.
pub(crate) fn reject_reboot(node: &str, risks: &[Risk]) -> Option<String> {
    let Risk { evidence, rule, object, .. } = boot_risk(risks, node)?;
    Some(format!(
        "recoup does not reboot {node}, because it may not come back: {evidence}; fix that, or accept the risk (rule \
         {rule}, object {object:?}) with --accept-risks"
    ))
}

/// Returns the reasons why recoup does not reboot some of the plan's possible targets, and whether that leaves a step
/// without a target.
pub(super) fn rejected_reboots(plan: &Plan, cluster: &Fingerprint, risks: &[Risk]) -> (Vec<String>, bool) {
    let hosts: Vec<Node> = cluster.hosts();
    let mut reasons: Vec<String> = Vec::new();
    let mut lacks_target: bool = false;
    for target in plan.steps.iter().filter(|step| matches!(step, Step::StopNode(_))).filter_map(Step::on) {
        let of_turn = plan
            .turns
            .as_ref()
            .filter(|turns| turns.target() == *target)
            .and_then(|turns| turns.node(&hosts));
        let candidates: Vec<&Node> = match (of_turn, target) {
            (Some(node), _) => vec![node],
            (None, Target::Node(name)) => hosts.iter().filter(|host| host.name == *name).collect(),
            (None, Target::ControlPlane) => cluster.hosts_with_role(NodeRole::ControlPlane).collect(),
            (None, Target::Worker | Target::WorkloadNode) => cluster.with_role(NodeRole::Worker).collect(),
            // The other targets are known only when their step begins.
            (None, _) => Vec::new(),
        };
        let rejected: Vec<String> =
            candidates.iter().filter_map(|node| reject_reboot(&node.name, risks)).collect();
        lacks_target |= !rejected.is_empty() && rejected.len() == candidates.len();
        reasons.extend(rejected);
    }
    (reasons, lacks_target)
}

#[cfg(test)]
mod tests {
    use recoup_model::{
        cluster::{function::ClusterFunction, risk::RiskTrigger},
        plan::builtin::builtin,
    };
    use serde_json::json;

    use super::*;

    fn adopted() -> Fingerprint {
        let nodes = [
            ("cp1", "controlPlane"),
            ("cp2", "controlPlane"),
            ("cp3", "controlPlane"),
            ("w1", "worker"),
            ("w2", "worker"),
        ];
        let nodes = nodes.map(|(name, role)| json!({ "name": name, "role": role, "address": "10.0.0.1" }));
        let mut fields = json!({ "provider": "kind", "cpus": 2, "nodes": nodes });
        for key in
            ["cluster", "profile", "kubernetes", "etcd", "runtime", "kind", "loadBalancer", "image", "kernel"]
        {
            fields[key] = json!("");
        }
        serde_json::from_value(fields).unwrap()
    }

    fn plan(id: &str) -> Plan {
        builtin().unwrap().into_iter().find(|plan| plan.id == id).unwrap()
    }

    #[test]
    fn on_an_adopted_cluster_every_experiment_needs_consent_to_take_nodes_away() {
        let failover = plan("failover/control-plane");
        assert!(missing(&failover, &adopted()).unwrap().contains("--allow-node-loss"));
        assert_eq!(missing(&Plan { allows_node_loss: true, ..failover }, &adopted()), None);
        assert!(missing(&plan("node/loss/stopped"), &adopted()).is_some());
    }

    #[test]
    fn a_node_that_may_not_come_back_is_rebooted_only_if_its_risk_is_accepted() {
        let risk = Risk {
            trigger: RiskTrigger::Boot,
            nodes: vec!["cp2".into(), "w1".into()],
            functions: vec![ClusterFunction::Rejoin],
            ..Risk::default()
        };
        let decide = |plan: Plan, risk: &Risk| {
            let (reasons, lacks_target) = rejected_reboots(&plan, &adopted(), std::slice::from_ref(risk));
            (reasons.len(), lacks_target)
        };
        let turn = |number| plan("failover/control-plane").turn(number).unwrap();
        assert_eq!([1, 2].map(|number| decide(turn(number), &risk)), [(0, false), (1, true)]);
        assert_eq!(decide(plan("failover/worker"), &risk), (1, false), "the other worker remains");
        assert_eq!(decide(turn(2), &Risk { accepted: Some("r".into()), ..risk.clone() }), (0, false));
        assert_eq!(decide(turn(2), &Risk { functions: vec![ClusterFunction::Dns], ..risk }), (0, false));
    }
}
