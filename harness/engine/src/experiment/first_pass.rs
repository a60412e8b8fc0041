//! Prepares and measures the first pass of a check's trial, on the session's proxy, watches and installation.
//!
//! A first pass runs the steps of an experiment, but without probes, snapshots, canaries or cluster health
//! checks.

use std::time::Duration;

use jiff::Timestamp;
use recoup_clusters::{Fixture, Provider};
use recoup_model::{
    faults::Step,
    plan::{Plan, ResolvedPlan},
    record::event::Stage,
};

use crate::{
    context::Context,
    error::ExperimentError,
    experiment::{
        checks::check_health,
        measure::{Subject, probe},
        ready::put_setup,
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

pub(super) async fn prepare(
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

pub(super) async fn measure(context: &Context, plan: &ResolvedPlan) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, cancel, .. } = context;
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
