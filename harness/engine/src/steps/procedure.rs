//! Runs a maintenance procedure, phase by phase.

use futures::future::{join_all, try_join_all};
use recoup_model::{
    cluster::topology::NodeRole,
    faults::{Fault, Injection, ProcedurePhase},
    maintenance::Task,
};
use tokio::time::sleep;

use super::{Next, undo::PendingUndo};
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
};

/// Runs the phases in order. If a phase's evidence check fails, undoes all changes and skips the remaining
/// steps.
pub(super) async fn run(
    step: &StepContext,
    fault: &dyn Fault,
    phases: Vec<ProcedurePhase>,
) -> Result<Next, ExperimentError> {
    let recorder = &step.context.recorder;
    let mut pending = Vec::new();
    for ProcedurePhase { what, injections, pause } in
        phases.into_iter().filter(|one| !one.injections.is_empty())
    {
        let nodes: Vec<&str> = injections.iter().map(|(node, _)| node.as_str()).collect();
        recorder.progress(format!("{what}: {}", nodes.join(", ")));
        for (node, injection) in &injections {
            for undo in &injection.undo {
                pending.push(step.register_undo(node, undo.clone(), fault.set_up().0).await?);
            }
        }
        let done =
            join_all(injections.iter().map(|(node, injection)| carry_out(step, node, injection))).await;
        if done.into_iter().collect::<Result<Vec<bool>, _>>()?.contains(&false) {
            recorder.note(format!("recoup aborted the procedure after this phase: {what}"));
            step.context.changes.undo_all().await.into_iter().for_each(|problem| recorder.note(problem));
            return Ok(Next::Recovery);
        }
        sleep(pause).await;
    }
    try_join_all(pending.into_iter().map(PendingUndo::settle)).await?;
    Ok(Next::Step)
}

/// Runs an injection on one node. Returns true if all evidence checks pass, including any condition that an
/// action itself reports.
async fn carry_out(step: &StepContext, node: &str, injection: &Injection) -> Result<bool, ExperimentError> {
    for action in &injection.actions {
        if let Some(found) = step.inject(node, action.clone()).await?.condition {
            step.record_evidence(node, &format!("{} succeeded", action.name()), found.holds, found.seen);
            if !found.holds {
                return Ok(false);
            }
        }
    }
    for check in &injection.checks {
        if !step.gather(&step.expect(check).await?, check.within, None).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Removes the cluster's dirty mark. If that fails, the next run replaces the cluster.
pub async fn trust(context: &Context) {
    let nodes = context.nodes(NodeRole::ControlPlane);
    let trusting = nodes.iter().map(|node| context.changes.apply_setup(node, Task::MarkClean));
    if let Err(error) = try_join_all(trusting).await {
        context.recorder.progress(format!(
            "the cluster is still marked as dirty, so the next run will replace it: {error}"
        ));
    }
}
