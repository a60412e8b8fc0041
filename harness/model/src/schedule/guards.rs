//! The conditions under which recoup takes nodes away from a cluster that it did not create.

use crate::{
    cluster::{
        accepted_risks::{DISRUPTION_BUDGET, ONLY_POD_WITH_VOLUME, missing_entry},
        inventory::Inventory,
        quorum::{QuorumLoss, Voters},
        risk::{Risk, boot_risk},
        topology::{Fingerprint, NodeRole},
        workloads::Workload,
    },
    faults::{NodeEvent, Step, Target},
    humanize::{count, list},
    plan::Plan,
    trials::repetition::group,
};

/// Why recoup does not take some nodes away.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// Other nodes are down already.
    #[error("recoup takes no node away while another one is not ready: repair {}, or delete the Node object", list(.0))]
    NodesDown(Vec<String>),
    /// The schedule has found no node to drain.
    #[error(
        "no schedulable node has a pod that recoup may evict; pods with an emptyDir need --delete-emptydir-data"
    )]
    NothingToDrain,
    /// This process runs on the node.
    #[error(
        "recoup runs on {0}, so nothing could bring that node back: to test it, run recoup on a host outside of the \
         cluster, or on another node"
    )]
    OwnHost(String),
    /// The user has not accepted a risk.
    #[error("recoup does not take {} away, because {harm}; {remedy}", list(nodes))]
    Risk {
        /// The nodes.
        nodes: Vec<String>,
        /// What would happen.
        harm: String,
        /// How to accept the risk.
        remedy: String,
    },
    /// The control plane would not survive, although a highly available one must. This fails the experiment.
    #[error("{0}")]
    NotHighlyAvailable(String),
    /// The control plane may not survive, or need not.
    #[error("recoup does not inject the fault: {}", .0.text)]
    Quorum(QuorumLoss),
}

/// Checks the node events of one plan against one state of the cluster.
pub struct Guards<'a> {
    plan: &'a Plan,
    cluster: &'a Fingerprint,
    risks: &'a [Risk],
    inventory: &'a Inventory,
    voters: &'a Voters,
    /// The workloads with a persistent volume.
    stateful: Vec<(&'a String, &'a Workload)>,
}

impl<'a> Guards<'a> {
    /// Prepares the checks.
    pub fn new(
        plan: &'a Plan,
        cluster: &'a Fingerprint,
        risks: &'a [Risk],
        inventory: &'a Inventory,
        voters: &'a Voters,
    ) -> Guards<'a> {
        let is_stateful =
            |(_, workload): &(&String, &Workload)| !workload.pvcs.is_empty() && !workload.is_per_node();
        let stateful = inventory.workloads.iter().filter(is_stateful).collect();
        Guards { plan, cluster, risks, inventory, voters, stateful }
    }

    /// The reasons against a step on `nodes`, while earlier steps keep the nodes `away`. Empty if the step may run.
    pub fn check(&self, step: &Step, nodes: &[String], away: &[String]) -> Vec<Rejection> {
        let Some(event) = step.node_event() else { return Vec::new() };
        let lost: Vec<String> =
            away.iter().filter(|node| !nodes.contains(node)).chain(nodes).cloned().collect();
        let down: Vec<String> = self.inventory.down().filter(|node| !away.contains(node)).cloned().collect();
        let mut all: Vec<Rejection> = Vec::new();
        all.extend(
            (event.takes_node() && protects_quorum(self.plan, self.cluster))
                .then(|| self.quorum(step, &lost))
                .flatten(),
        );
        all.extend((!down.is_empty()).then_some(Rejection::NodesDown(down)));
        all.extend(
            nodes
                .iter()
                .filter(|node| self.inventory.own_hosts.contains(*node))
                .cloned()
                .map(Rejection::OwnHost),
        );
        if event == NodeEvent::PowerOff {
            all.extend(nodes.iter().filter_map(|node| self.boot(node)));
        }
        if event.halts_node() {
            all.extend(self.workloads(&lost));
        }
        all
    }

    fn boot(&self, node: &str) -> Option<Rejection> {
        let Risk { evidence, rule, object, .. } = boot_risk(self.risks, node)?;
        let harm: String = format!("it may not come back: {evidence}");
        Some(Rejection::Risk {
            nodes: vec![node.to_owned()],
            harm,
            remedy: missing_entry(&[], rule, object)?,
        })
    }

    /// The workloads and PodDisruptionBudgets that the loss of these nodes would break.
    fn workloads<'g>(&'g self, lost: &'g [String]) -> impl Iterator<Item = Rejection> + 'g {
        let reject = |rule: &str, object: &str, harm: String| {
            let remedy: String = missing_entry(&self.plan.accepted_risks, rule, object)?;
            Some(Rejection::Risk { nodes: lost.to_vec(), harm, remedy })
        };
        let stopped = self.stateful.iter().filter(|(_, workload)| {
            // A pod that is not ready may be recovering its data, and cannot stand in for another one.
            workload.pods.iter().any(|pod| lost.contains(&pod.node))
                && workload.ready().all(|node| lost.contains(node))
        });
        let stopped = stopped.filter_map(move |(name, _)| {
            reject(
                ONLY_POD_WITH_VOLUME,
                name,
                format!("{name} has a persistent volume, and no ready pod elsewhere"),
            )
        });
        let unmet = self.inventory.budgets.iter().filter_map(move |(name, budget)| {
            let pods: usize = budget.nodes.iter().filter(|node| lost.contains(node)).count();
            let harm = || {
                format!(
                    "{name} allows {}, but would lose {}",
                    count(budget.allowed, "disruption"),
                    count(pods, "pod")
                )
            };
            (pods > budget.allowed).then(|| reject(DISRUPTION_BUDGET, name, harm()))?
        });
        stopped.chain(unmet)
    }

    fn quorum(&self, step: &Step, lost: &[String]) -> Option<Rejection> {
        let zones = || {
            group(self.cluster.nodes.iter().filter_map(|node| Some((node.zone.as_ref()?, node.name.clone()))))
        };
        let loss: QuorumLoss = match step.on() {
            // Each side of a partition may end up as the minority.
            Some(Target::Zones(sides)) => zones()
                .iter()
                .filter(|(zone, _)| sides.contains(zone))
                .find_map(|(_, nodes)| self.loss_without(nodes)),
            // The result must not depend on which zone has an echo pod.
            Some(Target::WorkloadZone) => self.loss_without(lost).or_else(|| {
                zones()
                    .iter()
                    .filter_map(|(_, nodes)| self.voters.without(nodes))
                    .find(|loss| loss.is_certain)
            }),
            _ => self.loss_without(lost),
        }?;
        // A highly available cluster must survive the loss of one node or one zone, but not more.
        let must_survive: bool = self.plan.steps.iter().filter(|step| step.is_fault()).count() == 1
            && ((self.plan.tests_rejoin() && lost.len() == 1) || step.on() == Some(&Target::WorkloadZone));
        Some(if loss.is_certain && must_survive {
            Rejection::NotHighlyAvailable(loss.text)
        } else {
            Rejection::Quorum(loss)
        })
    }

    /// Why the control plane may not survive without the `lost` nodes.
    pub fn loss_without(&self, lost: &[String]) -> Option<QuorumLoss> {
        let mut planes = self.cluster.hosts_with_role(NodeRole::ControlPlane).peekable();
        if planes.peek().is_some() && planes.all(|plane| lost.contains(&plane.name)) {
            let text: String = format!("no control plane node would remain without {}", lost.join(", "));
            return Some(QuorumLoss { is_certain: true, text });
        }
        self.voters.without(lost)
    }
}

/// Whether the guards keep the control plane working during a node event. On an adopted kind cluster, a suite may stop the control plane on purpose, if the user allows an outage of the API.
pub fn protects_quorum(plan: &Plan, cluster: &Fingerprint) -> bool {
    cluster.provider.needs_context() || plan.tests_rejoin()
}
