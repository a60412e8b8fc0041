//! Begins a step of an experiment.

use std::time::Duration;

use futures::future::try_join_all;
use recoup_model::{
    action::Process,
    await_process::ProcessChange,
    cluster::topology::NodeRole,
    faults::{Effect, NodeEvent, Site, Step},
    plan::ResolvedPlan,
    record::event::Event,
};
use tokio::time::sleep;

use super::{
    exercise,
    inject::{AffectedNode, inject},
    load, maintain_node, power, procedure, requests, services, slow_requests, wait_for,
};
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
    signals::unless_cancelled,
};

/// The timeout for a component to restart. The kubelet's restart back-off grows to five minutes:
/// <https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>.
const RESTART_LIMIT: Duration = Duration::from_secs(330);

/// What comes after a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The next step, if there is one.
    Step,
    /// Skip the remaining steps, because the cluster is not in the state that they assume.
    Recovery,
}

/// Begins a step. The rest of the step, such as its undo, runs in the background.
#[tracing::instrument(name = "step", skip_all, fields(number = number, key = step.key()))]
pub async fn begin(
    context: &Context,
    plan: &ResolvedPlan,
    number: u32,
    step: &Step,
) -> Result<Next, ExperimentError> {
    let context = &context.for_step(&plan.steps[..number as usize]);
    match step {
        Step::Change(changes) => crate::canaries::change(context, plan, number, changes).await?,
        Step::Exercise(settings) => exercise::run(context, plan, number, settings).await?,
        Step::Load(settings) => load::run(context, number, settings).await?,
        Step::Requests(settings) => requests::run(context, plan, number, settings).await?,
        Step::Services(settings) => services::run(context, number, *settings).await?,
        Step::SlowRequests(settings) => slow_requests::run(context, number, *settings).await?,
        Step::Wait(wait) => sleep(wait.0.0).await,
        Step::WaitFor(wait) => return Ok(wait_for::wait(context, plan, number, wait).await),
        _ => return begin_fault(context, plan, number, step).await,
    }
    Ok(Next::Step)
}

async fn begin_fault(
    context: &Context,
    plan: &ResolvedPlan,
    number: u32,
    step: &Step,
) -> Result<Next, ExperimentError> {
    let fault = step.fault();
    let mut nodes = Vec::new();
    if let Some(target) = fault.on() {
        nodes = context.targets(target, fault.count()).await?;
        if step.has(Effect::takes_cluster) {
            nodes.extend(context.nodes(NodeRole::Worker));
        }
        context.protect(plan, number, &nodes).await?;
        let why =
            context.targeting.chosen(target).map_or_else(|| target.to_string(), |chosen| chosen.why.clone());
        context.begin_step(
            number,
            step.key(),
            &nodes,
            fault.describe(&format!("{} ({why})", nodes.join(", "))),
        );
    }
    let announce = |chosen: Vec<String>| {
        if fault.on().is_none() {
            let chosen = if chosen.is_empty() { String::new() } else { format!(": {}", chosen.join(", ")) };
            context.begin_step(number, step.key(), &[], format!("{}{chosen}", fault.describe("")));
        }
    };
    let running = StepContext { context: context.clone(), step: number };
    if let (Step::MaintainNode(settings), [node]) = (step, &nodes[..]) {
        return maintain_node::run(&running, plan, settings, node).await.map(|()| Next::Step);
    }
    let mark = context.changes.undo_log().mark(number);
    let site =
        Site { mark: &mark, hit: &nodes, nodes: &context.cluster.fingerprint().nodes, ..Site::default() };
    let phases = fault.procedure(&site);
    if !phases.is_empty() {
        return procedure::run(&running, fault, phases).await;
    }
    let injected = inject(&running, fault, &nodes, announce).await;
    if step.node_event() == Some(NodeEvent::PowerOff) {
        return power::verify(context, &nodes, injected.map(drop)).await.map(|()| Next::Step);
    }
    let mut affected_nodes = injected?;
    let ends = fault.effects().iter().find_map(Effect::restarts);
    let Some((process, times, every)) = ends else { return Ok(Next::Step) };
    for _ in 1..times {
        try_join_all(affected_nodes.iter().map(|hit| record_restart(&running, process, hit))).await?;
        sleep(every.0).await;
        affected_nodes = inject(&running, fault, &nodes, |_| ()).await?;
    }
    context.faults.spawn(async move {
        try_join_all(affected_nodes.iter().map(|hit| record_restart(&running, process, hit))).await.map(drop)
    });
    Ok(Next::Step)
}

/// Waits until the component runs again, and records the two polls between which it restarted.
async fn record_restart(
    step: &StepContext,
    component: Process,
    hit: &AffectedNode,
) -> Result<(), ExperimentError> {
    let context = &step.context;
    let change = ProcessChange::OtherThan(hit.processes.clone());
    let waiting = context.await_process(&hit.node, component, change, RESTART_LIMIT);
    let Ok(awaited) = unless_cancelled(&context.cancel, waiting).await else { return Ok(()) };
    let awaited = awaited?;
    let found = awaited.report.processes.into_iter().find(|process| !hit.processes.contains(&process.id));
    if let (Some(seen), Some(process)) = (awaited.seen, found) {
        let missing = awaited.missed.unwrap_or_default().max(hit.since);
        let step = step.step;
        let node = hit.node.clone();
        context.recorder.record(Event::ProcessBack { step, node, missing, seen, process });
    }
    Ok(())
}
