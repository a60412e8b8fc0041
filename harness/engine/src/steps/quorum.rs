//! Protects etcd's quorum on clusters that recoup did not create.

use recoup_model::{
    cluster::{quorum::QuorumLoss, topology::NodeRole},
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
    let cluster = context.cluster.fingerprint();
    // On an adopted kind cluster, a suite may stop the control plane on purpose.
    let is_protected =
        cluster.provider.needs_context() || (cluster.profile.is_empty() && plan.tests_rejoin());
    if !is_protected || !takes_node_away(step) {
        return Ok(());
    }
    let voters = context.cluster.voters().await;
    let is_away =
        |number: u32| (1..).zip(&plan.steps).any(|(other, step)| other == number && takes_node_away(step));
    let pending = context.changes.undo_log().pending().into_iter().filter(|entry| is_away(entry.step));
    let lost: Vec<String> = pending.map(|entry| entry.node).chain(nodes.iter().cloned()).collect();
    let planes = context.nodes(NodeRole::ControlPlane);
    let mut loss = voters.without(&lost);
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
        && ((plan.tests_rejoin() && nodes.len() == 1) || step.on() == Some(&Target::WorkloadZone));
    Err(if is_certain && must_survive {
        ExperimentError::WouldLoseQuorum(text)
    } else {
        ExperimentError::Unmet(format!("recoup did not inject the fault: {text}"))
    })
}
