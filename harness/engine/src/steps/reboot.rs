//! Shuts a drained node down cleanly, boots it, and waits until it is ready.

use std::time::Duration;

use recoup_clusters::Poll;
use recoup_model::{
    actions::{ApiAction, Part},
    cluster::{drain::Reboot, inventory::Inventory, objects::ObjectRef, quorum::Voters},
    faults::{CleanShutdown, Step},
    history::has_condition,
    plan::ResolvedPlan,
    schedule::{Guards, Rejection},
    time::{Offset, Span},
};
use serde_json::Value;

use super::{inject::inject, power};
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
};

/// How long a node may take to become ready once its machine responds.
const READY_LIMIT: Duration = Duration::from_secs(300);

pub(super) async fn run(
    running: &StepContext,
    plan: &ResolvedPlan,
    node: &String,
    is_empty: bool,
) -> Result<Reboot, ExperimentError> {
    let context: &Context = &running.context;
    let (shutdown, nodes) = (CleanShutdown::of(node), std::slice::from_ref(node));
    if let Some(why) = reason_to_skip(context, plan, &shutdown, nodes, is_empty).await? {
        return Ok(Reboot::Skipped { why });
    }
    context.recorder.progress(format!("rebooting {node}"));
    let began: Offset = context.recorder.clock().now();
    let injected: Result<(), ExperimentError> = inject(running, &shutdown, nodes, |_| ()).await.map(drop);
    power::verify(context, nodes, injected).await?;
    // This includes the undo, which powers the node on, and the wait for its boot.
    context.faults.join_background().await?;
    let is_ready: bool = await_ready(context, node).await;
    Ok(Reboot::Done { began, ended: context.recorder.clock().now(), is_ready })
}

async fn reason_to_skip(
    context: &Context,
    plan: &ResolvedPlan,
    shutdown: &CleanShutdown,
    nodes: &[String],
    is_empty: bool,
) -> Result<Option<String>, ExperimentError> {
    if !is_empty {
        return Ok(Some("pods remain on it".to_owned()));
    }
    let (inventory, voters): (Inventory, Voters) =
        (context.cluster.inventory().await?, context.cluster.voters().await);
    if !inventory.nodes.contains_key(&nodes[0]) {
        return Ok(Some("it has left the cluster".to_owned()));
    }
    // Unlike a `stopNode` step, maintenance never stops the control plane on purpose, not even on kind.
    let guards = Guards::new(plan, context.cluster.fingerprint(), &plan.risks, &inventory, &voters);
    let rejections: Vec<Rejection> = guards.check(&Step::StopNode(shutdown.0.clone()), nodes, &[]);
    Ok(guards.loss_without(nodes).map(|loss| loss.text).or(rejections.first().map(Rejection::to_string)))
}

/// Waits for a heartbeat, and then until the node is Ready. Without the heartbeat, its status may be from before the
/// shutdown.
async fn await_ready(context: &Context, node: &str) -> bool {
    let lease = ObjectRef::namespaced("kube-node-lease", "Lease.coordination.k8s.io", node);
    let poll = Poll::new(Duration::from_secs(1), READY_LIMIT);
    context.recorder.progress(format!("waiting up to {} for {node} to become ready", Span(READY_LIMIT)));
    let mut first: Option<Value> = None;
    loop {
        let renewed: Option<Value> =
            read(context, &lease).await.map(|lease| lease["spec"]["renewTime"].clone());
        let is_running: bool =
            renewed.is_some_and(|renewed| *first.get_or_insert_with(|| renewed.clone()) != renewed);
        if is_running
            && read(context, &ObjectRef::global("Node", node))
                .await
                .is_some_and(|node| has_condition(&node, "Ready"))
        {
            return true;
        }
        if !poll.again().await {
            return false;
        }
    }
}

/// `None` if the object cannot be read at the moment.
async fn read(context: &Context, object: &ObjectRef) -> Option<Value> {
    context
        .cluster
        .request(&ApiAction::Get { object: object.clone(), part: Part::Whole })
        .await
        .ok()?
        .found
        .now
}
