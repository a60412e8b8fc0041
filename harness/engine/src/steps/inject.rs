//! Injects a fault into its nodes.

use futures::future::{join_all, try_join_all};
use recoup_model::{
    action::{NodeAction, ProcessId},
    faults::{Fault, Injection, Site},
    time::Offset,
};

use super::{evidence::Expected, undo::PendingUndo};
use crate::{context::StepContext, error::ExperimentError};

/// What a fault hit on one node.
pub(super) struct Hit {
    pub node: String,
    /// Just before the injection.
    pub since: Offset,
    pub processes: Vec<ProcessId>,
}

/// An injection that is ready for one node.
struct Prepared {
    node: String,
    /// The fault's processes that were running before.
    processes: Vec<ProcessId>,
    injection: Injection,
    checks: Vec<Expected>,
    final_checks: Vec<Expected>,
}

/// Injects a fault into all of its nodes at once, and gathers the evidence.
pub(super) async fn inject(
    step: &StepContext,
    fault: &dyn Fault,
    nodes: &[String],
) -> Result<Vec<Hit>, ExperimentError> {
    let prepared = try_join_all(nodes.iter().map(|node| prepare(step, fault, node, nodes))).await?;
    let duration = fault.duration().unwrap_or_default().0;
    let deadline = duration + fault.set_up().0;
    let pending = prepared.iter().flat_map(|on| {
        on.injection.undo.iter().map(|undo| step.register_undo(&on.node, undo.clone(), deadline))
    });
    let mut pending = try_join_all(pending).await?;
    let since = step.context.recorder.clock().now();
    let injected = join_all(prepared.iter().map(|on| async {
        let mut processes = on.processes.clone();
        let mut how = None;
        for action in &on.injection.actions {
            let report = step.inject(&on.node, action.clone()).await?;
            processes.extend(report.processes.into_iter().map(|process| process.id));
            how = report.how.or(how);
        }
        processes.sort();
        processes.dedup();
        Ok::<_, ExperimentError>((Hit { node: on.node.clone(), since, processes }, how))
    }))
    .await;
    if fault.duration().is_some() && !pending.is_empty() {
        let last = prepared.iter().flat_map(|on| on.final_checks.clone()).collect();
        let over = prepared.iter().flat_map(|on| on.injection.undo_checks.clone()).collect();
        step.undo_after(duration, std::mem::take(&mut pending), last, over);
    }
    // Check for errors only now, so that undos are scheduled even if one node failed.
    let injected = injected.into_iter().collect::<Result<Vec<_>, _>>()?;
    let evidence = prepared.iter().zip(&injected).flat_map(|(on, (_, how))| {
        on.checks.iter().map(move |sign| step.gather(sign, sign.sign.within, how.as_deref()))
    });
    try_join_all(evidence).await?;
    // A fault without a duration is complete now. Its undo was only needed in case the injection failed.
    try_join_all(pending.into_iter().map(PendingUndo::settle)).await?;
    Ok(injected.into_iter().map(|(hit, _)| hit).collect())
}

/// Decides what to do to a node, and takes the readings that its evidence is compared with.
async fn prepare(
    step: &StepContext,
    fault: &dyn Fault,
    node: &str,
    nodes: &[String],
) -> Result<Prepared, ExperimentError> {
    let context = &step.context;
    let processes = match fault.component() {
        Some(process) => {
            let found = context.cluster.act(node, &NodeAction::Inspect { process }).await?;
            found.processes.into_iter().map(|process| process.id).collect()
        }
        None => Vec::new(),
    };
    let mut pods = context.pods();
    context.shuffle(&mut pods);
    let fingerprint = context.cluster.fingerprint();
    let site = Site {
        node,
        hit: nodes,
        nodes: &fingerprint.nodes,
        tag: &format!("{}-{}", fingerprint.cluster, step.step),
        seed: context.draw(),
        processes: &processes,
        pods: &pods,
    };
    let injection = fault.injection(&site).map_err(ExperimentError::NoTarget)?;
    let checks = try_join_all(injection.checks.iter().map(|sign| step.expect(sign))).await?;
    let final_checks = try_join_all(injection.final_checks.iter().map(|sign| step.expect(sign))).await?;
    Ok(Prepared { node: node.to_owned(), processes, injection, checks, final_checks })
}
