//! `maintainNode:` cordons a node, drains it, reboots it if requested, and uncordons it.

use recoup_clusters::cluster::DrainRequest;
use recoup_model::{
    cluster::drain::{DrainLog, Reboot},
    faults::{Cordon, MaintainNode, Target},
    plan::ResolvedPlan,
    record::event::Event,
};

use super::{inject::inject, reboot};
use crate::{context::StepContext, error::ExperimentError};

/// Returns once the node is uncordoned. After an error, the experiment's cleanup uncordons it.
pub(super) async fn run(
    running: &StepContext,
    plan: &ResolvedPlan,
    settings: &MaintainNode,
    node: &String,
) -> Result<(), ExperimentError> {
    let StepContext { context, step } = running;
    let cordon = Cordon { on: Target::Node(node.clone()), duration: None };
    inject(running, &cordon, std::slice::from_ref(node), |_| ()).await?;
    let request = DrainRequest {
        node,
        limit: settings.within.0,
        accepted: &plan.accepted_risks,
        now: &|| context.recorder.clock().now(),
        progress: &|message| context.recorder.progress(message),
    };
    let log: DrainLog = context.cluster.drain(&request).await?;
    let is_empty: bool = log.has_emptied_node();
    context.recorder.record(Event::Drained { step: *step, log });
    if settings.reboot {
        let reboot: Reboot = reboot::run(running, plan, node, is_empty).await?;
        context.recorder.record(Event::Rebooted { step: *step, reboot });
    }
    // If nothing is left to undo, an autoscaler has removed the node, which is not a failure.
    for entry in context.changes.undo_log().pending().iter().filter(|entry| entry.step == *step) {
        context.changes.end_fault(entry).await?;
    }
    Ok(())
}
