//! Runs the first pass of a check's trial on the session's proxy, watches and installation.
//!
//! A first pass runs the steps of an experiment, but without probes, snapshots, canaries or cluster health
//! checks.

use std::time::Duration;

use jiff::Timestamp;
use recoup_clusters::{ClusterError, Fixture, Provider};
use recoup_judge::judge;
use recoup_model::{
    cluster::topology::NodeRole,
    faults::Step,
    plan::{Plan, ResolvedPlan},
    record::event::{Event, Stage},
    result::{ExperimentResult, Verdict},
    streams::streams,
};

use crate::{
    context::Context,
    error::{EngineError, ExperimentError},
    experiment::{
        checks::check_health,
        diagnostics,
        measure::{Subject, probe},
        prepare::put_setup,
        requirements::unobserved_stream,
        run::{conclude, record_start, remove_if_cancelled, unblock_removal},
    },
    interception,
    pace::Pace,
    probing::{application::Tracker, objects, panics},
    setup::{
        self, backoff,
        shared::{Reuse, SharedSetup},
    },
    signals::unless_cancelled,
};

/// During a fault of at least this duration, a client may exit by itself.
const LONG_FAULT: Duration = Duration::from_secs(20);

/// Runs and judges the first pass of a trial. Undoes every fault before returning.
#[tracing::instrument(name = "first_pass", skip_all, fields(id = plan.id))]
pub(crate) async fn run(
    context: &Context,
    plan: &Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
) -> Result<ExperimentResult, EngineError> {
    let Context { cluster, recorder, cancel, .. } = context;
    let mut plan = plan.clone();
    let fixture = remove_if_cancelled(context, prepare(context, &mut plan, provider, shared)).await?;
    if let Err(ExperimentError::Cluster(error @ ClusterError::Blocked { .. })) = fixture {
        return Err(error.into());
    }
    recorder.begin_experiment();
    let plan = resolve(context, plan, fixture.as_ref().map_or(&[], |fixture| &fixture.unrouted));
    record_start(recorder, &plan, cluster.configuration());
    let mut outcome = async { measure(context, &plan, &fixture?).await }.await;
    if let Err(ExperimentError::Unmet(reason)) = outcome {
        recorder.record(Event::RequirementUnmet { reason });
        outcome = Ok(());
    }
    let result = judge(&plan, cluster.fingerprint(), &recorder.experiment());
    let mut logs = None;
    // If a fault was injected, the confirmation run saves the logs.
    if result.faults.is_empty() && (outcome.is_err() || result.verdict >= Verdict::Inconclusive) {
        logs = cancel.run_until_cancelled(diagnostics::keep(context, &plan, &result)).await.flatten();
    }
    unblock_removal(context, &plan, &result, outcome.is_err()).await;
    let outcome = outcome.and(setup::remove(context).await);
    conclude(context, &plan, shared, outcome, logs).await
}

async fn prepare(
    context: &Context,
    plan: &mut Plan,
    provider: &dyn Provider,
    shared: &SharedSetup,
) -> Result<Fixture, ExperimentError> {
    let restarted = if ignores_backoff(plan) { Vec::new() } else { shared.take_restarted() };
    if stops_component(plan) || !restarted.is_empty() {
        backoff::clear(&context.cluster, context.changes.in_flight(), restarted).await;
    }
    put_setup(context, plan, provider, shared, Reuse::Continuous).await?;
    // Only streams need recoup's own pods.
    if plan.declared.is_empty() {
        return Ok(Fixture::default());
    }
    Ok(context.cluster.fixture(&plan.workload).await?)
}

fn resolve(context: &Context, mut plan: Plan, unrouted: &[String]) -> ResolvedPlan {
    let cluster = context.cluster.fingerprint();
    plan.unload_setup();
    plan.state.strict = false;
    let mut plan =
        ResolvedPlan::from(plan.for_control_planes(cluster.with_role(NodeRole::ControlPlane).count()));
    plan.streams.extend(streams(&plan.declared, &cluster.nodes, unrouted));
    plan
}

async fn measure(context: &Context, plan: &ResolvedPlan, fixture: &Fixture) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, cancel, .. } = context;
    if let Some(reason) = unobserved_stream(plan, &**cluster, fixture) {
        return Err(ExperimentError::Unmet(reason));
    }
    if stops_component(plan) && !unless_cancelled(cancel, check_health(context, Stage::Before)).await? {
        return Ok(());
    }
    unless_cancelled(cancel, setup::keep_fields(context, plan)).await??;
    unless_cancelled(cancel, cluster.declare(&plan.declared, &plan.streams)).await??;
    let _observing = unless_cancelled(cancel, interception::observe(context, plan)).await??;
    unless_cancelled(cancel, interception::await_clients(context, plan)).await??;
    let tracker = unless_cancelled(cancel, Tracker::fast(context, plan)).await?;
    let began = Timestamp::now();
    probe(context, plan, Subject::Application).await?;
    if let Some(tracker) = tracker {
        unless_cancelled(cancel, tracker.finish(recorder, true)).await?;
    }
    unless_cancelled(cancel, panics::record(context, plan, began)).await?;
    unless_cancelled(cancel, objects::record_after(context, plan)).await??;
    if stops_component(plan) {
        // kube-scheduler and kube-controller-manager exit during an API outage, and the restart back-off
        // would delay their return.
        unless_cancelled(cancel, backoff::clear(cluster, context.changes.in_flight(), Vec::new())).await?;
        unless_cancelled(cancel, check_health(context, Stage::After)).await?;
    }
    Ok(())
}

/// Whether the plan stops a control plane component. The cluster's health is then checked before and
/// afterwards.
fn stops_component(plan: &Plan) -> bool {
    plan.steps.iter().any(|step| matches!(step, Step::StaticPod(_)))
}

/// Whether the kubelet's restart back-off cannot affect the result.
fn ignores_backoff(plan: &Plan) -> bool {
    Pace::of(plan).hastens_restart
        && plan.declared.is_empty()
        && plan.steps.iter().filter_map(Step::duration).all(|duration| duration.0 < LONG_FAULT)
}
