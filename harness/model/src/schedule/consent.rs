//! What an experiment may do to a cluster that recoup did not create. Each consent stands for one kind of damage.

use super::guards::protects_quorum;
use crate::{
    action::{Process, StaticPod},
    cluster::topology::{Fingerprint, NodeRole},
    faults::{Effect, KillPods, Step, Target},
    plan::{Plan, requirements::requirements},
    suite::Routing,
};

/// Returns the reason if the user has not allowed the experiment.
pub fn missing_consent(plan: &Plan, cluster: &Fingerprint) -> Option<String> {
    let is_real: bool = !cluster.provider.simulated();
    let takes_node: bool = plan.causes(Effect::takes_node);
    let shares_nodes: bool =
        requirements(plan).workers > 0 && cluster.with_role(NodeRole::Worker).next().is_none();
    let (harm, flag): (&str, &str) = if takes_node && !plan.allows_node_loss && is_real {
        ("the experiment takes a node away;", "allow-node-loss")
    } else if plan.maintains_node() && !plan.allows_drain && is_real {
        ("the experiment evicts the pods of all namespaces from nodes;", "allow-drain")
    } else if shares_nodes && !plan.allows_no_workers && !(takes_node && plan.allows_node_loss) {
        (
            "the cluster has no workers; to use its control plane nodes instead, name the experiment or",
            "allow-no-workers",
        )
    } else if !plan.allows_api_outage && is_real && disrupts_entire_api(plan, cluster) {
        ("the experiment disrupts a majority of etcd or all API servers; name it, or", "allow-api-outage")
    } else {
        return missing_overlap_consent(plan);
    };
    Some(format!("{harm} add --{flag} (in tests, RECOUP_{}=1)", flag.to_uppercase().replace('-', "_")))
}

/// Returns the reason if the experiment takes several nodes away at once without consent. Naming it is not enough.
pub fn missing_overlap_consent(plan: &Plan) -> Option<String> {
    (plan.is_overlap() && !plan.allows_full_failover).then(|| {
        "the experiment takes two nodes away at once; on a cluster that recoup did not create, add --full-failover"
            .to_owned()
    })
}

/// Whether the experiment disrupts nothing but recoup's own echo pods.
pub fn is_gentle(plan: &Plan) -> bool {
    let is_harmless = |step: &Step| matches!(step, Step::Wait(_) | Step::KillPods(KillPods { of: None, .. }));
    plan.steps.iter().all(is_harmless)
        && plan.setup.is_empty()
        && plan.flags.is_empty()
        && plan.kube_proxy_mode.is_none()
        && plan.workload.routing == Routing::Even
}

/// Whether the steps may together disrupt a majority of etcd's members, or all API servers.
fn disrupts_entire_api(plan: &Plan, cluster: &Fingerprint) -> bool {
    let planes: usize = cluster.hosts_with_role(NodeRole::ControlPlane).count();
    let plan: Plan = plan.for_control_planes(planes);
    // The guards reject these steps, whatever the user has allowed.
    let is_guarded = |step: &Step| step.has(Effect::takes_node) && protects_quorum(&plan, cluster);
    let affected = |pod: StaticPod, disturbs: &dyn Fn(&Step) -> bool| {
        let steps = plan.steps.iter().filter(|step| disturbs(step) && !is_guarded(step));
        // Flags change on one node at a time.
        steps
            .map(|step| planes_of(step, &plan.steps, cluster))
            .sum::<usize>()
            .max(usize::from(plan.flags.contains_key(&pod)))
    };
    let members: usize = affected(StaticPod::Etcd, &|step| {
        step.properties().iter().any(|effect| effect.disturbs_etcd.includes(true))
    });
    let servers: usize = affected(StaticPod::KubeApiserver, &|step| {
        step.fault().component() == Some(Process::KubeApiserver)
            || step.properties().iter().any(|effect| effect.disturbs_api)
    });
    plan.causes(|effect| effect.properties().stops_api)
        || planes > 0 && (members * 2 >= planes || servers >= planes)
}

/// The largest number of control plane nodes among the targets of one of the `steps`.
fn planes_of(step: &Step, steps: &[Step], cluster: &Fingerprint) -> usize {
    let planes = || cluster.hosts_with_role(NodeRole::ControlPlane);
    let in_largest_zone = || {
        let zones = planes().filter(|plane| plane.zone.is_some());
        zones.map(|plane| planes().filter(|other| other.zone == plane.zone).count()).max().unwrap_or_default()
    };
    match step.on() {
        // A procedure treats one node at a time.
        None => 1,
        Some(Target::ControlPlanes) => planes().count(),
        Some(Target::SameAs(number)) => {
            let earlier: Option<&Step> = (*number as usize).checked_sub(1).and_then(|index| steps.get(index));
            earlier.map_or(0, |earlier| planes_of(earlier, &steps[..*number as usize - 1], cluster))
        }
        Some(Target::WorkloadZone | Target::Zones(_)) => in_largest_zone(),
        Some(target) if target.has_control_plane(&cluster.nodes) => step.fault().count() as usize,
        Some(_) => 0,
    }
}
