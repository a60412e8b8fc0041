//! Runs the trials of a batch, and the faults that they share.

use std::time::Duration;

use futures::{
    FutureExt as _, TryStreamExt as _,
    future::{join_all, try_join, try_join_all},
    stream::FuturesUnordered,
};
use recoup_clusters::{Poll, Provider};
use recoup_model::{
    action::NodeAction,
    actions::Action,
    cluster::topology::NodeRole,
    faults::Step,
    plan::{
        Plan,
        batch::{Batch, BatchOutcome, BatchSource},
    },
    record::{event::Event, request::Instance},
    result::Violation,
    state::RuleName,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{
    copy::{CanaryCopy, PERIOD},
    testbed::Testbed,
    trial::{SharedFaults, Trial, is_about_canary},
};
use crate::{
    context::{ActiveFaults, Context},
    error::ExperimentError,
    setup::{self, backoff, flags, shared::SharedSetup},
    signals::unless_cancelled,
    steps,
    sync::lock,
};

/// The shared faults continue for this long after the last change, so that the other components can react.
const AFTER_CHANGES: Duration = Duration::from_secs(5);
/// A component has started its informers when it has opened no further watch for this long.
const WATCHING: Duration = Duration::from_secs(5);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);

/// Runs all batches of `source`, and then undoes everything. See [`Testbed::start`] for `plan`.
pub(crate) async fn run_all(
    context: &Context,
    plan: &Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
    source: &dyn BatchSource,
) -> Result<(), ExperimentError> {
    let deadlines = flags::extend_deadlines(context);
    // The simulated kubelets must run until the pods are gone.
    let mut started: Option<Testbed> = None;
    let running = async {
        let testbed = started.insert(Testbed::start(context, plan, provider, shared).await?);
        while let Some(batch) = source.next_batch() {
            testbed.context.recorder.begin_experiment();
            if batch.faults.is_empty() {
                run_separately(testbed, &batch, source).await?;
            } else {
                run_together(testbed, &batch, source).await?;
            }
        }
        Ok::<(), ExperimentError>(())
    };
    let outcome = unless_cancelled(&context.cancel, Box::pin(running)).await;
    context.changes.undo_all().await.into_iter().for_each(|problem| context.recorder.note(problem));
    let removed = setup::remove(context).await;
    let _no_extension = context.changes.lock_flag_deadlines().await;
    drop((deadlines, started));
    for entry in context.changes.undo_log().pending() {
        if matches!(entry.undo, Action::Node(NodeAction::UnitStart { .. })) {
            context.changes.undo_unrecorded(&entry).await?;
        }
    }
    outcome?.and(removed)
}

/// Starts each trial as soon as there is room for it.
async fn run_separately(
    testbed: &Testbed,
    batch: &Batch,
    source: &dyn BatchSource,
) -> Result<(), ExperimentError> {
    let trials = batch.trials.iter().enumerate().map(|(index, spec)| async move {
        let copy = CanaryCopy::reserve(testbed).await?;
        if source.has_time() {
            source.record(
                index,
                Box::pin(async { Trial::install(copy, spec, &[]).await.finish(None).await }).await,
            );
        } else {
            copy.with_slot(|slot| slot.is_taken = false);
        }
        Ok(())
    });
    FuturesUnordered::from_iter(trials).try_collect().await
}

/// Installs all copies, and changes them during one occurrence of the shared faults.
async fn run_together(
    testbed: &Testbed,
    batch: &Batch,
    source: &dyn BatchSource,
) -> Result<(), ExperimentError> {
    let context = Context { faults: ActiveFaults::default(), ..testbed.context.clone() };
    let _background = context.faults.stop_on_drop();
    let restarts = batch.faults.iter().any(|step| !matches!(step, Step::Requests(_)));
    if restarts {
        clear_backoff(testbed).await;
    }
    let installations = batch.trials.iter().map(|spec| async {
        Ok::<Trial<'_>, ExperimentError>(
            Box::pin(Trial::install(CanaryCopy::reserve(testbed).await?, spec, &batch.faults)).await,
        )
    });
    let trials = try_join_all(installations).await?;
    let is_crash = batch.trials.iter().any(|trial| trial.rule.is_some());
    if !is_crash {
        begin_faults(testbed, &context, &batch.faults).await?;
    }
    let (pending, mut all_pending) = mpsc::channel(1);
    let [killed, recovered] = [(); 2].map(|()| CancellationToken::new());
    let shared = SharedFaults { pending, killed: killed.clone(), recovered: recovered.clone() };
    let finishing =
        join_all(trials.into_iter().map(move |trial| Box::pin(trial.finish(Some(shared.clone())))));
    let ending = async {
        all_pending.recv().await;
        sleep(AFTER_CHANGES).await;
        let ended = Instant::now();
        if is_crash {
            begin_faults(testbed, &context, &batch.faults).await?;
        }
        killed.cancel();
        context.faults.early_end().cancel();
        context.faults.join_background().await?;
        await_watches(testbed, ended).await?;
        recovered.cancel();
        Ok(())
    };
    let (mut outcomes, ()) = try_join(finishing.map(Ok::<_, ExperimentError>), ending).await?;
    attribute_common_violations(&mut outcomes, restarts.then(|| testbed.client.to_string()).as_deref());
    let ineffective = context.recorder.experiment().into_iter().find_map(|record| match record.event {
        Event::Evidence { effective: false, check, seen, .. } => {
            Some(format!("the fault had no effect: expected that {check}, but saw {seen}"))
        }
        _ => None,
    });
    for (index, outcome) in outcomes.into_iter().enumerate() {
        source.record(index, ineffective.clone().map_or(outcome, BatchOutcome::Unmeasured));
    }
    Ok(())
}

async fn clear_backoff(testbed: &Testbed) {
    let Context { cluster, changes, .. } = &testbed.context;
    if !testbed.placement.has_simulated_pods {
        backoff::clear(cluster, changes.in_flight(), Vec::new()).await;
        return;
    }
    // The workers' kubelets must stay down.
    for node in testbed.context.nodes(NodeRole::ControlPlane) {
        backoff::restart(cluster, changes.in_flight(), &node).await;
    }
}

async fn begin_faults(testbed: &Testbed, context: &Context, faults: &[Step]) -> Result<(), ExperimentError> {
    let mut plan = testbed.plan.clone();
    plan.steps = faults.to_vec();
    for (number, step) in (1..).zip(faults) {
        Box::pin(steps::begin(context, &plan, number, step)).await?;
        if testbed.placement.has_simulated_pods && !matches!(step, Step::Requests(_)) {
            for node in context.targeting.targets_of(number) {
                steps::free_leases(
                    context,
                    &Instance { name: testbed.client.to_string(), namespace: String::new(), node },
                )
                .await?;
            }
        }
    }
    Ok(())
}

/// Waits until the component has opened its watches after the time `since`. Every component watches Services.
async fn await_watches(testbed: &Testbed, since: Instant) -> Result<(), ExperimentError> {
    let poll = Poll::new(PERIOD, RECOVERY_TIMEOUT);
    while poll.again().await {
        let opened = &lock(&testbed.router).opened_watches;
        if opened.get("services") > Some(&since) && opened.values().all(|at| at.elapsed() > WATCHING) {
            return Ok(());
        }
    }
    Err(ExperimentError::Unmet(format!("{} did not open its watches again after a fault", testbed.client)))
}

/// Leaves a common violation only to the trials in which a known issue explains it, if there are any. The batch
/// itself causes the exit of the `restarted` component.
fn attribute_common_violations(outcomes: &mut [BatchOutcome], restarted: Option<&str>) {
    let mut lists = Vec::from_iter(outcomes.iter_mut().filter_map(|outcome| match outcome {
        BatchOutcome::Judged { violations, .. } => Some(violations),
        _ => None,
    }));
    let known = lists.iter().flat_map(|list| list.iter()).filter(|violation| violation.known_issue.is_some());
    let explained: Vec<(RuleName, String)> =
        known.map(|violation| (violation.rule, violation.object.clone())).collect();
    let is_explained = |violation: &Violation| {
        explained.contains(&(violation.rule, violation.object.clone()))
            || (violation.rule == RuleName::ComponentsKeepRunning
                && restarted.is_some_and(|name| violation.object.contains(name)))
    };
    for list in &mut lists {
        list.retain(|violation| {
            is_about_canary(violation) || violation.known_issue.is_some() || !is_explained(violation)
        });
    }
}
