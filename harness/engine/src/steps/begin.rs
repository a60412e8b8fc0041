//! Begins a step of an experiment.

use std::time::Duration;

use futures::future::try_join_all;
use recoup_model::{
    action::Process,
    await_process::ProcessChange,
    cluster::observation::{Observation, Observed, PodState},
    faults::{Effect, Step},
    record::event::Event,
};
use tokio::time::sleep;

use super::{
    delete_pods,
    inject::{Hit, inject},
    kill_pods, load, services, slow_requests,
};
use crate::{
    context::{Context, StepContext},
    error::ExperimentError,
    signals::unless_cancelled,
};

/// A static pod's restart back-off grows to five minutes.
const RESTART_LIMIT: Duration = Duration::from_secs(330);

/// Begins a step. The rest of the step, such as its undo, runs in the background.
#[tracing::instrument(name = "step", skip_all, fields(number = number, key = step.key()))]
pub async fn begin(context: &Context, number: u32, step: &Step) -> Result<(), ExperimentError> {
    match step {
        Step::DeletePods(settings) => return delete_pods::delete(context, number, settings).await,
        Step::KillPods(settings) => return kill_pods::kill(context, number, settings).await,
        Step::Load(settings) => return load::run(context, number, settings).await,
        Step::Services(settings) => return services::run(context, number, *settings).await,
        Step::SlowRequests(settings) => return slow_requests::run(context, number, *settings).await,
        Step::Wait(wait) => {
            sleep(wait.0.0).await;
            return Ok(());
        }
        _ => {}
    }
    let fault = step.fault();
    let Some(target) = fault.on() else { return Ok(()) };
    let nodes = context.targets(target, fault.count()).await?;
    let description = fault.describe(&format!("{} ({target})", nodes.join(", ")));
    let running = context.begin_step(number, step.key(), &nodes, description);
    let mut hits = inject(&running, fault, &nodes).await?;
    let ends = fault.effects().into_iter().find_map(|effect| match effect {
        Effect::Ends { process, times, every, .. } => Some((process, times, every)),
        _ => None,
    });
    let Some((process, times, every)) = ends else { return Ok(()) };
    for _ in 1..times {
        try_join_all(hits.iter().map(|hit| record_restart(&running, process, hit))).await?;
        sleep(every.0).await;
        hits = inject(&running, fault, &nodes).await?;
    }
    context.spawn(async move {
        try_join_all(hits.iter().map(|hit| record_restart(&running, process, hit))).await.map(drop)
    });
    Ok(())
}

/// Waits until the component runs again, and records the two polls between which it restarted.
async fn record_restart(step: &StepContext, component: Process, hit: &Hit) -> Result<(), ExperimentError> {
    let context = &step.context;
    let change = ProcessChange::OtherThan(hit.processes.clone());
    let waiting = context.await_process(&hit.node, component, change, RESTART_LIMIT);
    let Ok(awaited) = unless_cancelled(&context.cancel, waiting).await else { return Ok(()) };
    let awaited = awaited?;
    let found = awaited.report.processes.into_iter().find(|process| !hit.processes.contains(&process.id));
    if let (Some(seen), Some(process)) = (awaited.seen, found) {
        let missing = awaited.missed.unwrap_or_default().max(hit.since);
        let (step, node) = (step.step, hit.node.clone());
        context.recorder.record(Event::ProcessBack { step, node, missing, seen, process });
    }
    Ok(())
}

impl Context {
    /// The workload's pods, as the probes have last seen them.
    pub(super) fn pods(&self) -> Vec<PodState> {
        match self.latest.get(&Observation::Pods.stream()) {
            Some(Observed::Pods(pods)) => pods,
            _ => Vec::new(),
        }
    }
}
