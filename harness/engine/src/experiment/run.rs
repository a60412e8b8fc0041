//! One experiment, phase by phase: preparation, baseline, faults, recovery, undo, final checks.

use recoup_clusters::{Cluster, ClusterError, Provider};
use recoup_judge::{LiveJudge, judge};
use recoup_model::{
    cluster::{
        capacity::SharedHost,
        configuration::Configuration,
        discovery::{Discovery, GapState},
        risk::Risk,
        topology::NodeRole,
    },
    faults::Rebuild,
    plan::{
        EarlierAttempt, Plan, ResolvedPlan,
        predict::{predict, unpredicted},
    },
    record::event::{Event, Phase},
    result::{Diagnostics, ExperimentResult, Verdict},
    state::{canaries, known_issues},
    streams,
};

use super::{
    audit,
    checks::record_last_snapshots,
    diagnostics, first_pass,
    measure::measure,
    prepare::{Prepared, prepare, record_settings},
    ready::Ready,
    requirements::unobserved_stream,
    setup_failures::is_plain,
};
use crate::{
    context::Context,
    error::{EngineError, ExperimentError},
    record::recorder::Recorder,
    setup::{self, backoff, flags, shared::SharedSetup},
    signals::unless_cancelled,
    steps,
};

/// Runs and judges one experiment. Undoes every fault and restores every flag before returning, even after an
/// error.
///
/// # Errors
/// [`EngineError::Interrupted`], a record that cannot be written, or [`ClusterError::Blocked`].
#[tracing::instrument(name = "experiment", skip_all, fields(id = plan.id, trial = plan.trial))]
pub async fn run(
    context: &Context,
    plan: &Plan,
    earlier: &[EarlierAttempt],
    risks: &[Risk],
    provider: &dyn Provider,
    shared: &SharedSetup,
    admission: Result<(), ExperimentError>,
) -> Result<ExperimentResult, EngineError> {
    let Context { cluster, recorder, .. } = context;
    let is_first_pass = plan.first_pass.is_some();
    let _deadlines = flags::extend_deadlines(context);
    let mut plan = plan.clone();
    let Prepared { backoffs, configuration, unsafe_membership, ready } =
        remove_if_cancelled(context, prepare(context, &mut plan, provider, shared, admission)).await?;
    let ready = match ready {
        Err(ExperimentError::Cluster(error @ ClusterError::Blocked { .. }))
            if is_first_pass || is_plain(&plan) =>
        {
            return Err(error.into());
        }
        ready => ready,
    };
    recorder.begin_experiment();
    let unrouted = ready.as_ref().map(|ready| ready.fixture.unrouted.clone()).unwrap_or_default();
    let discovery: Discovery = ready.as_ref().map(|ready| ready.discovery.clone()).unwrap_or_default();
    let plan = ResolvedPlan {
        earlier: earlier.to_vec(),
        risks: risks.to_vec(),
        ..resolve(plan, context, &configuration, &unrouted, discovery)
    };
    record_start(recorder, &plan, &configuration);
    let restart: Option<String> = backoff::as_cause(&backoffs, &plan.discovery.gaps);
    for backoff::Cleared { finding, remedy, .. } in backoffs {
        recorder.record(Event::Precondition { finding, remedy });
    }
    let mut has_snapshots = false;
    let mut outcome = match (unsafe_membership, ready) {
        (Some(members), _) => {
            recorder.record(Event::MembersListed(members));
            Ok(())
        }

        (None, Ok(ready)) => match unobserved_stream(&plan, &**cluster, &ready.fixture) {
            Some(reason) => {
                let reason: String = Vec::from_iter([reason].into_iter().chain(restart)).join("; ");
                Err(blame_host(&plan, &ready).unwrap_or(ExperimentError::Unmet(reason)))
            }
            None if is_first_pass => Box::pin(first_pass::measure(context, &plan)).await,
            None => measure(context, &plan, &configuration, ready, &mut has_snapshots).await,
        },
        (None, Err(error)) => Err(error),
    };
    if let Err(ExperimentError::Unmet(reason)) = outcome {
        outcome = match earlier.last() {
            Some(previous) => {
                Err(ExperimentError::CannotRetry { why: reason, previous: previous.reasons.clone() })
            }
            None => {
                recorder.record(Event::RequirementUnmet { reason });
                Ok(())
            }
        };
    }
    if let Err(ExperimentError::WouldLoseQuorum(reason)) = outcome {
        recorder.record(Event::QuorumProtected { reason });
        outcome = Ok(());
    }
    let diagnostics = examine(context, &plan, outcome.is_err()).await;
    let mut outcome = outcome.and(setup::remove(context).await);
    if has_snapshots {
        // Take the snapshots last, after everything was removed.
        outcome = outcome.and(record_last_snapshots(context).await);
    }
    conclude(context, &plan, shared, outcome, diagnostics).await
}

/// The error if a function that the verdict needs seems broken, but was tried on a saturated host.
fn blame_host(plan: &ResolvedPlan, ready: &Ready) -> Option<ExperimentError> {
    let of_core = plan.discovery.gaps.iter().filter(|gap| !gap.function.is_discovered());
    let gap = of_core.chain(plan.required_gaps()).find(|gap| gap.state == GapState::Broken)?;
    ready.was_saturated.then(|| ExperimentError::Saturated { function: gap.title(), why: gap.why.clone() })
}

/// Awaits `preparation`. If the run is cancelled first, removes the partial setup.
async fn remove_if_cancelled<T>(
    context: &Context,
    preparation: impl Future<Output = T>,
) -> Result<T, EngineError> {
    let prepared = unless_cancelled(&context.cancel, preparation).await;
    if prepared.is_err()
        && let Err(error) = setup::remove(context).await
    {
        context.recorder.note(error.to_string());
    }
    prepared
}

/// Judges the experiment, and appends the result to the record.
async fn conclude(
    context: &Context,
    plan: &ResolvedPlan,
    shared: &SharedSetup,
    outcome: Result<(), ExperimentError>,
    diagnostics: Option<Diagnostics>,
) -> Result<ExperimentResult, EngineError> {
    let Context { cluster, recorder, .. } = context;
    if let Err(error) = &outcome {
        let reason = error.to_string();
        recorder.record(Event::ExperimentAborted { id: plan.id.clone(), reason, topic: error.topic() });
    }
    let mut live = LiveJudge::new(plan, cluster.fingerprint());
    recorder.experiment().iter().for_each(|record| live.push(record));
    let mut result: ExperimentResult = live.result();
    recorder.record(Event::ExperimentFinished { result: Box::new(result.clone()) });
    if let Some((coverage, risks)) = live.coverage(&result, cluster.fingerprint()) {
        recorder.record(Event::CoverageJudged { coverage: Box::new(coverage), risks });
    }
    if let Some(diagnostics) = diagnostics {
        result.diagnostics = Some(diagnostics.clone());
        recorder.record(Event::Diagnosed { diagnostics: Box::new(diagnostics) });
    }
    recorder.end_experiment();
    shared.note(plan, &result);
    if plan.rebuilds() == Some(Rebuild::Reusable) && result.verdict == Verdict::Pass {
        steps::trust(context).await;
    }
    if !plan.flags.is_empty() {
        record_settings(context, cluster.configuration());
    }
    match outcome {
        Err(ExperimentError::Run(error)) => Err(error),
        _ => recorder.sync().await.map(|()| result),
    }
}

/// Adds the streams and the predictions for this cluster to the plan.
fn resolve(
    mut plan: Plan,
    context: &Context,
    configuration: &Configuration,
    unrouted: &[String],
    discovery: Discovery,
) -> ResolvedPlan {
    let cluster: &dyn Cluster = &*context.cluster;
    let fingerprint = cluster.fingerprint();
    plan.unload_setup();
    resolve_state_checks(&mut plan, cluster);
    let control_planes = fingerprint.with_role(NodeRole::ControlPlane).count();
    let mut plan = ResolvedPlan { discovery, ..plan.for_control_planes(control_planes).into() };
    let declared = streams::streams(&plan.declared, &fingerprint.nodes, unrouted);
    if plan.first_pass.is_some() {
        return ResolvedPlan { streams: declared, ..plan };
    }
    let host: Option<SharedHost> = (fingerprint.provider.shares_host()
        || fingerprint.is_existing_on_this_host())
    .then_some(SharedHost { cpus: fingerprint.cpus, idle_permille: context.idle_permille });
    plan.resolve_probes(&fingerprint.nodes, unrouted, host);
    let of_controllers = plan.controller_streams(&fingerprint.controllers);
    plan.streams.extend(of_controllers);
    plan.streams.retain(|stream| cluster.observes(&stream.observation));
    plan.streams.extend(declared);
    plan.predictions = predict(&plan, configuration);
    plan.grace = audit::grace(configuration);
    plan.lacks.clone_from(&configuration.lacks);
    plan
}

/// Adds the optional canaries and the built-in known issues, if the experiment records a history.
fn resolve_state_checks(plan: &mut Plan, cluster: &dyn Cluster) {
    let state = &mut plan.state;
    if cluster.watches().is_none() || plan.gameday.is_some() || plan.first_pass.is_some() {
        state.strict = false;
        return;
    }
    state.known_issues.extend_from_slice(known_issues::builtin());
    if cluster.fingerprint().provider.shares_host() && cluster.configuration().minor >= canaries::OLDEST_MINOR
    {
        state.canaries.append(&mut state.optional_canaries);
    }
}

fn record_start(recorder: &Recorder, plan: &ResolvedPlan, configuration: &Configuration) {
    let mut recorded = Box::new(plan.clone());
    recorded.hide_values();
    recorder.record(Event::ExperimentStarted { plan: recorded });
    for warning in &configuration.warnings {
        recorder.note(warning.clone());
    }
    for (milestone, why) in unpredicted(plan, configuration) {
        recorder.note(format!("{milestone}: recoup cannot predict the time: {why}"));
    }
    for (pod, args) in &plan.flags {
        let flags = flags::describe_flags(*pod, args);
        recorder.note(format!("flags on every control plane node during the experiment: {flags}"));
    }
    recorder.record(Event::PhaseStarted { phase: Phase::Setup });
}

/// Saves the logs of an experiment that will not pass, before its setup is removed. With `--keep-failed`,
/// also leaves the setup in place. Otherwise, makes sure that finalizers do not block its removal.
async fn examine(context: &Context, plan: &ResolvedPlan, is_aborted: bool) -> Option<Diagnostics> {
    if plan.gameday.is_some() {
        return None;
    }
    let application = context.setup.application()?;
    let mut records = context.recorder.experiment();
    // Ignore the first snapshots, because the final ones have not been taken yet.
    records.retain(|record| !matches!(record.event, Event::SnapshotTaken { .. }));
    let result = judge(plan, context.cluster.fingerprint(), &records);
    let mut kept = None;
    if is_aborted || result.verdict >= Verdict::Inconclusive {
        // If a first pass has injected a fault, the confirmation run saves the logs.
        if plan.first_pass.is_none() || result.faults.is_empty() {
            kept =
                context.cancel.run_until_cancelled(diagnostics::keep(context, plan, &result)).await.flatten();
        }
        if context.setup.cleanup().keeps_failed && result.suspect.is_none() && !context.cancel.is_cancelled()
        {
            setup::leave_in_place(context).await;
        } else {
            unblock_removal(context, plan, &result, is_aborted).await;
        }
    }
    // First passes share their view of the application.
    if plan.first_pass.is_none() {
        application.release_logs().await;
    }
    kept
}

/// Keeps finalizers from blocking the removal of the setup, if a fault may have broken their controller.
async fn unblock_removal(
    context: &Context,
    plan: &ResolvedPlan,
    result: &ExperimentResult,
    is_aborted: bool,
) {
    if is_aborted || result.verdict == Verdict::Fail || (result.spoiled() && !is_unaffected(result)) {
        // If this fails, the removal of the setup reports the remaining objects.
        let unblocked = setup::finalizers::unblock(context, plan).await;
        tracing::debug!(?unblocked, "tried to unblock finalizers");
    }
}

/// True if no fault has taken effect, and no condition has failed.
fn is_unaffected(result: &ExperimentResult) -> bool {
    result.has_missed() && result.seen().is_empty()
}
