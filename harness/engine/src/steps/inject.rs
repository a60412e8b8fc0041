//! Injects a fault on each of its target nodes, or once if it targets no node.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use recoup_model::{
    action::{NodeAction, ProcessId},
    actions::{Action, ApiAction},
    faults::{Fault, Injection, KillPods, Site, Step},
    time::Offset,
};

use super::{deletion, evidence::PreparedCheck, undo::PendingUndo};
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
    perform::{SHORT_RETRY_TIMEOUT, lacks_response, perform, request_with_retries},
    undo::undo_log::SETUP,
};

/// The processes that a fault affected on one node.
pub(super) struct AffectedNode {
    pub node: String,
    /// The time just before the injection.
    pub since: Offset,
    pub processes: Vec<ProcessId>,
}

/// An injection that is ready for one node.
struct Prepared {
    node: String,
    /// The processes of the targeted component that were running before the injection.
    processes: Vec<ProcessId>,
    injection: Injection,
    checks: Vec<PreparedCheck>,
    final_checks: Vec<PreparedCheck>,
}

/// Applies a change as part of the setup. The change is not recorded, and is undone when the experiment
/// finishes.
pub async fn apply_change(context: &Context, change: &dyn Fault) -> Result<(), ExperimentError> {
    inject(&StepContext { context: context.clone(), step: SETUP }, change, &[], |_| ()).await.map(drop)
}

/// Lists the pods that later steps will signal. Sending a signal does not need the API, but listing does, and
/// an earlier step may stop the API servers.
pub async fn read_ahead(context: &Context, steps: &[Step]) {
    let signals =
        steps.iter().skip(1).filter(|step| matches!(step, Step::KillPods(KillPods { signal: Some(_), .. })));
    for read in signals.flat_map(|step| step.fault().reads(&Site::default())).collect::<Vec<_>>() {
        if let Ok(response) = context.cluster.request(&read).await {
            context.targeting.add_prefetched(read, response);
        }
    }
}

/// Injects a fault phase by phase, on all of its nodes in parallel, and gathers the evidence. Before changing
/// anything, calls `announce` with the pods that the fault chose.
pub(super) async fn inject(
    step: &StepContext,
    fault: &dyn Fault,
    nodes: &[String],
    announce: impl FnOnce(Vec<String>),
) -> Result<Vec<AffectedNode>, ExperimentError> {
    let duration = fault.duration().unwrap_or_default().0;
    let mark = step.context.changes.undo_log().mark(step.step);
    let sites = if nodes.is_empty() { &[String::new()] } else { nodes };
    let mut announce = Some(announce);
    let mut pending = Vec::new();
    let mut affected_nodes = Vec::new();
    let mut last = Vec::new();
    let mut over = Vec::new();
    for phase in 0..fault.phases() {
        let prepared =
            try_join_all(sites.iter().map(|node| prepare(step, fault, node, nodes, phase, &mark))).await?;
        let prepared: Vec<Prepared> = prepared.into_iter().flatten().collect();
        if let Some(announce) = announce.take() {
            announce(prepared.iter().flat_map(|on| on.injection.chosen.clone()).collect());
        }
        let registering = prepared.iter().map(|on| register(step, on, duration + fault.set_up().0));
        pending.extend(try_join_all(registering).await?.into_iter().flatten());
        let since = step.context.recorder.clock().now();
        let injected = join_all(prepared.iter().map(|on| act(step, on, since))).await;
        last.extend(prepared.iter().flat_map(|on| on.final_checks.clone()));
        over.extend(prepared.iter().flat_map(|on| on.injection.undo_checks.clone()));
        if phase + 1 == fault.phases() && fault.duration().is_some() && !pending.is_empty() {
            let pending = pending.split_off(0);
            let last = last.split_off(0);
            let over = over.split_off(0);
            step.undo_after(duration, pending, last, over);
        }
        // Check for errors only now, so that undos are scheduled even if one node failed.
        let injected = injected.into_iter().collect::<Result<Vec<_>, _>>()?;
        let evidence = prepared.iter().zip(&injected).flat_map(|(on, (_, how))| {
            on.checks.iter().map(move |sign| step.gather(sign, sign.sign.within, how.as_deref()))
        });
        try_join_all(evidence).await?;
        for check in prepared.into_iter().filter_map(|on| on.injection.replacement) {
            deletion::await_replacement(step, check, since);
        }
        affected_nodes.extend(injected.into_iter().map(|(hit, _)| hit));
    }
    // A fault without a duration is complete now.
    try_join_all(pending.into_iter().map(PendingUndo::settle)).await?;
    Ok(affected_nodes)
}

/// Registers the undos of an injection sequentially, because the undo log's order determines the order in
/// which they run.
async fn register(
    step: &StepContext,
    on: &Prepared,
    lasts: Duration,
) -> Result<Vec<PendingUndo>, ExperimentError> {
    let mut pending = Vec::new();
    for undo in &on.injection.undo {
        pending.push(step.register_undo(&on.node, undo.clone(), lasts).await?);
    }
    Ok(pending)
}

/// Runs the actions of an injection. Also returns the mechanism that the node used.
async fn act(
    step: &StepContext,
    on: &Prepared,
    since: Offset,
) -> Result<(AffectedNode, Option<String>), ExperimentError> {
    let mut processes = on.processes.clone();
    let mut how = None;
    for action in &on.injection.actions {
        let report = match action {
            // `InFlight` does not track a read, so that Ctrl-C cancels it.
            Action::Api(read) if read.only_reads() => {
                perform(&step.context.cluster, &on.node, action).await?.report
            }
            // Not tracked either, so that Ctrl-C kills Helm, which may wait for a hook for minutes.
            Action::Api(ApiAction::Install { .. }) if step.step == SETUP => {
                perform(&step.context.cluster, &on.node, action).await?.report
            }
            _ => step.inject(&on.node, action.clone()).await?,
        };
        processes.extend(report.processes.into_iter().map(|process| process.id));
        how = report.how.or(how);
    }
    if let Some(requested) = &on.injection.deletion {
        deletion::request(step, requested.clone()).await?;
    }
    processes.sort();
    processes.dedup();
    Ok((AffectedNode { node: on.node.clone(), since, processes }, how))
}

/// Builds the injections for one node, and takes the readings that their evidence checks compare with.
async fn prepare(
    step: &StepContext,
    fault: &dyn Fault,
    node: &str,
    nodes: &[String],
    phase: u32,
    mark: &str,
) -> Result<Vec<Prepared>, ExperimentError> {
    let context = &step.context;
    let processes = match fault.component() {
        Some(process) => {
            let found = context.cluster.act(node, &NodeAction::Inspect { process }).await?;
            found.processes.into_iter().map(|process| process.id).collect()
        }
        None => Vec::new(),
    };
    let mut pods = context.monitoring.pods();
    context.targeting.shuffle(&mut pods);
    let fingerprint = context.cluster.fingerprint();
    let site = Site {
        node,
        phase,
        found: &[],
        mark,
        is_setup: step.step == SETUP,
        hit_earlier: &context.targeting.all_targets(),
        hit: nodes,
        nodes: &fingerprint.nodes,
        tag: &format!("{}-{}", fingerprint.cluster, step.step),
        seed: context.targeting.draw(),
        processes: &processes,
        pods: &pods,
    };
    let mut found = Vec::new();
    for read in fault.reads(&site) {
        let earlier = context.targeting.prefetched(&read);
        let limit = if earlier.is_some() { Duration::ZERO } else { SHORT_RETRY_TIMEOUT };
        let mut response = match (request_with_retries(&*context.cluster, &read, limit).await, earlier) {
            (Err(error), Some(earlier)) if lacks_response(&error) => earlier,
            (response, _) => response?,
        };
        context.targeting.shuffle(&mut response.pods);
        found.push(response);
    }
    let mut prepared = Vec::new();
    for (node, injection) in fault
        .build_injections(&Site { found: &found, ..site })
        .map_err(|error| ExperimentError::NoTarget(error.full_message()))?
    {
        if let Some((hazard, application)) = injection.hazard.as_ref().zip(context.setup.application()) {
            let loss = application.endangered(hazard).await.unwrap_or_else(|failure| {
                Some(format!("could not determine whether the step would destroy data: {}", failure.message))
            });
            loss.map_or(Ok(()), |why| Err(ExperimentError::WouldDestroyData(step.step, why)))?;
        }
        let checks = try_join_all(injection.checks.iter().map(|sign| step.expect(sign))).await?;
        let final_checks = try_join_all(injection.final_checks.iter().map(|sign| step.expect(sign))).await?;
        prepared.push(Prepared { node, processes: processes.clone(), injection, checks, final_checks });
    }
    Ok(prepared)
}
