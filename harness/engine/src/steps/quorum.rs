//! Protects etcd's quorum on clusters that recoup did not create.

use recoup_clusters::Cluster;
use recoup_model::{
    action::Capability,
    cluster::{
        quorum::{QuorumLoss, Voters},
        topology::{Fingerprint, Node, NodeRole},
    },
    faults::{Step, Target},
    plan::{Plan, node_loss::takes_node_away},
    trials::repetition::group,
};

use crate::{context::Context, error::ExperimentError};

/// Rejects a step that takes `nodes` away if the control plane would not survive that.
pub(super) async fn protect(
    context: &Context,
    plan: &Plan,
    step: &Step,
    nodes: &[String],
) -> Result<(), ExperimentError> {
    if !is_protected(context.cluster.fingerprint(), plan, step) {
        return Ok(());
    }
    let voters = context.cluster.voters().await;
    let is_away =
        |number: u32| (1..).zip(&plan.steps).any(|(other, step)| other == number && takes_node_away(step));
    let pending = context.changes.undo_log().pending().into_iter().filter(|entry| is_away(entry.step));
    let lost: Vec<String> = pending.map(|entry| entry.node).chain(nodes.iter().cloned()).collect();
    check(context.cluster.fingerprint(), &voters, plan, step, &lost)
}

/// A fault that a run would not inject, in order to protect the control plane.
pub struct SkippedFault {
    /// The reason.
    pub why: String,
    /// Whether the cluster is known not to survive the fault, which fails the experiment.
    pub fails: bool,
}

/// Says why a run would not inject the plan's first fault, as far as that is known before recoup's pods run.
pub async fn predict(
    plan: &Plan,
    cluster: &dyn Cluster,
    capabilities: &[Capability],
) -> Option<SkippedFault> {
    let fingerprint: &Fingerprint = cluster.fingerprint();
    let step: &Step = plan.steps.iter().find(|step| step.is_fault())?;
    if capabilities.contains(&Capability::Disposable) || !is_protected(fingerprint, plan, step) {
        return None;
    }
    let voters: Voters = cluster.voters().await;
    let hosts: Vec<Node> = fingerprint.hosts();
    let lost: Vec<String> = match step.on()? {
        Target::ControlPlanes => {
            fingerprint.hosts_with_role(NodeRole::ControlPlane).map(|host| host.name.clone()).collect()
        }
        Target::ControlPlane => match plan.turns.as_ref().and_then(|turns| turns.node(&hosts)) {
            Some(node) => vec![node.name.clone()],
            None => voters.working.iter().take(step.fault().count() as usize).cloned().collect(),
        },
        _ => Vec::new(),
    };
    let error: ExperimentError = check(fingerprint, &voters, plan, step, &lost).err()?;
    Some(SkippedFault { fails: matches!(error, ExperimentError::WouldLoseQuorum(_)), why: error.to_string() })
}

fn is_protected(cluster: &Fingerprint, plan: &Plan, step: &Step) -> bool {
    // On an adopted kind cluster, a suite may stop the control plane on purpose.
    takes_node_away(step)
        && (cluster.provider.needs_context() || (cluster.profile.is_empty() && plan.tests_rejoin()))
}

/// Checks that the control plane survives without the nodes `lost`.
fn check(
    cluster: &Fingerprint,
    voters: &Voters,
    plan: &Plan,
    step: &Step,
    lost: &[String],
) -> Result<(), ExperimentError> {
    let planes: Vec<String> =
        cluster.hosts_with_role(NodeRole::ControlPlane).map(|host| host.name.clone()).collect();
    let mut loss = voters.without(lost);
    if !planes.is_empty() && planes.iter().all(|plane| lost.contains(plane)) {
        let text = format!("no control plane node would remain without {}", lost.join(", "));
        loss = Some(QuorumLoss { is_certain: true, text });
    } else if step.on() == Some(&Target::WorkloadZone) {
        // The result must not depend on which zone the seed has chosen.
        let zones =
            group(cluster.nodes.iter().filter_map(|node| Some((node.zone.as_ref()?, node.name.clone()))));
        loss = loss.or_else(|| {
            zones.iter().filter_map(|(_, nodes)| voters.without(nodes)).find(|loss| loss.is_certain)
        });
    }
    let Some(QuorumLoss { is_certain, text }) = loss else { return Ok(()) };
    // A highly available cluster must survive the loss of one node or one zone, but not more.
    let must_survive = plan.steps.iter().filter(|step| step.is_fault()).count() == 1
        && ((plan.tests_rejoin() && lost.len() == 1) || step.on() == Some(&Target::WorkloadZone));
    Err(if is_certain && must_survive {
        ExperimentError::WouldLoseQuorum(text)
    } else {
        ExperimentError::Unmet(format!("recoup does not inject the fault: {text}"))
    })
}
