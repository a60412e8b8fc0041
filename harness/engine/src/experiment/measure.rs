//! The measured part of an experiment: baseline, faults and recovery.

use std::{sync::Arc, time::Duration};

use futures::future::join;
use jiff::Timestamp;
use recoup_clusters::Observer;
use recoup_judge::LiveJudge;
use recoup_model::{
    action::Capability,
    cluster::{
        configuration::Configuration,
        discovery::{FunctionGap, GapState},
    },
    faults::{Effect, LONGEST_GRACE, Step},
    plan::{ResolvedPlan, majority, requirements::requirements, room::missing_capacity},
    record::event::{Event, Phase, Record, Stage},
    schedule::protects_quorum,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tracing::Instrument as _;

use super::{
    checks::{check_afterwards, check_health, list_members, record_containers},
    gameday,
    leftovers::{self, take_snapshots},
    ready::Ready,
};
use crate::{
    canaries,
    context::Context,
    error::{EngineError, ExperimentError},
    interception,
    pace::Pace,
    probing::{
        application::Tracker, following::RecordFollower, history, objects, panics, watchers::Watchers,
    },
    record::writer::FLUSH_PERIOD,
    setup,
    signals::unless_cancelled,
    steps::{self, Next},
};

/// How long to wait for a steady state. This can take minutes after etcd's leader was killed, or on a busy
/// host. Without a steady state, no fault is injected, because the result would be inconclusive.
const STEADY_LIMIT: Duration = Duration::from_secs(180);
/// How often the baseline is repeated for a stream that matters only if its node becomes a target. After that,
/// the fault is injected, because its target may be another node.
const REPEATS_FOR_POSSIBLE_TARGETS: u32 = 2;

/// Runs an experiment from the first health check to the last. Sets `has_snapshots` once the nodes' first
/// snapshots are recorded.
pub(super) async fn measure(
    context: &Context,
    plan: &ResolvedPlan,
    configuration: &Configuration,
    Ready { fixture, snapshots, is_healthy, .. }: Ready,
    has_snapshots: &mut bool,
) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, cancel, .. } = context;
    for (finding, remedy) in
        fixture.preconditions.into_iter().chain(plan.discovery.gaps.iter().filter_map(describe_gap))
    {
        recorder.record(Event::Precondition { finding, remedy });
    }
    if is_healthy {
        recorder.record(Event::Health { stage: Stage::Before, problems: Vec::new() });
    } else if !unless_cancelled(cancel, check_health(context, Stage::Before)).await? {
        return Ok(());
    }
    if requirements(plan).workload {
        let closed = unless_cancelled(cancel, cluster.closed_workers()).await?;
        if let Some(reason) = missing_capacity(plan, &cluster.fingerprint().nodes, &closed) {
            return Err(ExperimentError::Unmet(reason));
        }
    }
    if cluster.capabilities().contains(&Capability::EtcdAccess) {
        let members = unless_cancelled(cancel, list_members(context)).await?;
        let has_majority = majority::fits(&members, plan, &cluster.fingerprint().nodes);
        recorder.record(Event::MembersListed(members));
        if !has_majority {
            return Ok(());
        }
    }
    unless_cancelled(cancel, setup::keep_fields(context, plan)).await??;
    unless_cancelled(cancel, cluster.declare(&plan.declared, &plan.streams)).await??;
    let snapshots = match snapshots {
        Some(snapshots) => snapshots,
        None => unless_cancelled(cancel, take_snapshots(cluster)).await?,
    };
    leftovers::record(recorder, Stage::Before, snapshots)?;
    *has_snapshots = true;
    let history = unless_cancelled(cancel, history::record_experiment(context, plan)).await?;
    let canaries = unless_cancelled(cancel, canaries::install(context, plan)).await??;
    let _observing = unless_cancelled(cancel, interception::observe(context, plan)).await??;
    unless_cancelled(cancel, interception::await_clients(context, plan)).await??;
    unless_cancelled(cancel, record_containers(context, Stage::Before)).await?;
    let tracker = unless_cancelled(cancel, Tracker::with_logs(context, plan)).await?;
    let began = Timestamp::now();
    if let Err(error) = probe(context, plan, Subject::Cluster).await {
        // A step may have failed because an earlier fault had broken the cluster.
        let is_fault = |record: &Record| matches!(record.event, Event::Evidence { effective: true, .. });
        if !matches!(error, ExperimentError::Run(_)) && recorder.experiment().iter().any(is_fault) {
            let problems = unless_cancelled(cancel, context.wait_until_healthy()).await?;
            if !problems.is_empty() {
                recorder.record(Event::Health { stage: Stage::After, problems });
            }
        }
        return Err(error);
    }
    drop((history, canaries));
    let checks = check_afterwards(context, plan, configuration, tracker);
    unless_cancelled(cancel, join(checks, canaries::remove_early(context))).await?.0?;
    unless_cancelled(cancel, panics::record(context, plan, began)).await?;
    unless_cancelled(cancel, objects::record_after(context, plan)).await??;
    interception::stop_unless_kept(context).await
}

/// What must be in a steady state before the faults begin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    /// The streams, and the containers of the cluster's components.
    Cluster,
    /// Only the streams.
    Application,
}

/// Runs the baseline, the steps and the recovery while probing the streams, then undoes all faults.
pub(crate) async fn probe(
    context: &Context,
    plan: &ResolvedPlan,
    subject: Subject,
) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, cancel, .. } = context;
    let watchers = Watchers::start(&plan.streams, cluster, recorder);
    let observer: Arc<dyn Observer> = cluster.clone();
    let mut probes = context.monitoring.start_probes(&plan.streams, &observer, recorder);
    let _processors = context.monitoring.watch_cpu(cluster, recorder);
    let _background = context.faults.stop_on_drop();
    let injected = tokio::select! {
        ended = inject_and_recover(context.clone(), plan.clone(), subject) => ended,
        // Check only as often as samples are flushed anyway, because each check closes a zstd block.
        error = recorder.wait_for_write_error(FLUSH_PERIOD, || ()) => Err(error.into()),
        () = cancel.cancelled() => Err(EngineError::Interrupted.into()),
    };
    context.faults.stop_background().await;
    let problems = context.changes.undo_all().await;
    probes.shutdown().await;
    problems.into_iter().for_each(|problem| recorder.note(problem));
    recorder.record(Event::PhaseStarted { phase: Phase::Cleanup });
    if injected.is_ok() {
        cancel.run_until_cancelled(watchers.catch_up()).await;
    }
    watchers.stop().await;
    injected
}

/// Runs the baseline, the steps and the recovery in a separate task, so that a panic becomes an error and the
/// caller still undoes all faults.
async fn inject_and_recover(
    context: Context,
    plan: ResolvedPlan,
    subject: Subject,
) -> Result<(), ExperimentError> {
    let mut task = JoinSet::new();
    let running = async move {
        // An experiment without faults continues, because its purpose is to report the disturbances.
        if !reach_steady_state(&context, &plan, subject).await && plan.steps.iter().any(Step::is_fault) {
            return Ok(());
        }
        // If this host was suspended, another run may have locked the cluster.
        context.changes.renew_lock().await?;
        objects::record_before(&context, &plan).await?;
        steps::read_ahead(&context, &plan.steps).await;
        context.recorder.record(Event::PhaseStarted { phase: Phase::Fault });
        for (number, step) in (1..).zip(&plan.steps) {
            if steps::begin(&context, &plan, number, step).await? == Next::Recovery {
                break;
            }
        }
        let _remote = context.faults.hand_over(&context.recorder);
        recover(&context, &plan).await?;
        history::await_convergence(&context, &plan).await;
        Ok(())
    };
    task.spawn(running.in_current_span());
    let ended = task.join_next().await.unwrap_or(Ok(Ok(())));
    ended.unwrap_or_else(|error| Err(ExperimentError::Panicked(error.to_string())))
}

/// Repeats the baseline until one has no disturbances. Returns false if that does not happen within
/// [`STEADY_LIMIT`].
///
/// Repeated baselines are twice as long as the first, so that a short quiet period of an unstable cluster
/// does not pass as a steady state.
async fn reach_steady_state(context: &Context, plan: &ResolvedPlan, subject: Subject) -> bool {
    let recorder = &context.recorder;
    let length = |round: u32| plan.baseline.0 * if round == 1 { 1 } else { 2 };
    let deadline = Instant::now() + STEADY_LIMIT.max(length(1) + 2 * length(2));
    let mut before = Vec::new();
    let mut repeats_left: u32 = REPEATS_FOR_POSSIBLE_TARGETS;
    for round in 1.. {
        recorder.record(Event::PhaseStarted { phase: Phase::Baseline });
        let end: Instant = Instant::now() + length(round);
        if round > 1 || !ends_early(context, plan).await {
            sleep_until(end).await;
        }
        let mut follower: RecordFollower = RecordFollower::new(context, plan);
        let live: &LiveJudge = follower.judge();
        let mut disturbances: Vec<String> = live.disturbances();
        let can_repeat: bool = Instant::now() + length(round + 1) <= deadline;
        if disturbances.is_empty() && can_repeat && repeats_left > 0 {
            disturbances = live.disturbances_of_possible_targets();
            repeats_left -= 1;
        }
        // The kubelet's event may have been delayed by an earlier experiment's fault.
        if subject == Subject::Cluster {
            disturbances.extend(context.cluster.stopping_containers().await);
        }
        if disturbances.is_empty() {
            if round > 1 {
                let before = before.join("; ");
                recorder.note(format!(
                    "the cluster reached a steady state in baseline {round}; the previous baseline was \
                     disturbed: {before}"
                ));
            }
            // List the containers again, so that restarts during the baseline are not attributed to the
            // fault.
            if subject == Subject::Cluster {
                record_containers(context, Stage::Before).await;
            }
            return true;
        }
        if !can_repeat {
            break;
        }
        recorder.progress(format!("restarting the baseline: {}", disturbances.join("; ")));
        before = disturbances;
    }
    false
}

/// Waits for the [short baseline](ResolvedPlan::short_baseline), if there is one. Returns whether it was steady.
async fn ends_early(context: &Context, plan: &ResolvedPlan) -> bool {
    let Some(short) = plan.short_baseline().filter(|_| context.follows_pass) else { return false };
    sleep(short.0).await;
    let mut follower: RecordFollower = RecordFollower::new(context, plan);
    let live: &LiveJudge = follower.judge();
    live.disturbances().is_empty() && live.disturbances_of_possible_targets().is_empty()
}

/// Waits for the last undo, and then until every milestone is reached or `observe` has elapsed. Ends the
/// faults early if their milestones are reached. The deadline is extended while pods are terminating.
async fn recover(context: &Context, plan: &ResolvedPlan) -> Result<(), ExperimentError> {
    // An experiment without faults is complete after its last `wait`.
    if !plan.steps.iter().any(Step::is_fault) {
        return Ok(());
    }
    let recorder = &context.recorder;
    let longest: Duration =
        plan.steps.iter().map(|step| step.longest().0 + step.fault().clean_up().0).max().unwrap_or_default();
    let mut background = std::pin::pin!(context.faults.join_background());
    let boot: Option<Duration> =
        context.cluster.boot_timeout().filter(|_| plan.causes(|effect| *effect == Effect::NodeStops));
    let mut deadline = Instant::now() + longest + boot.unwrap_or_default() + plan.observed().0;
    let mut following = RecordFollower::new(context, plan);
    let latest = deadline + LONGEST_GRACE;
    let period = Pace::of(plan).recovery_period;
    let keeps_api: bool =
        plan.causes(Effect::takes_node) && protects_quorum(plan, context.cluster.fingerprint());
    let mut undone = false;
    loop {
        tokio::select! {
            ended = &mut background, if !undone => {
                ended?;
                undone = true;
                recorder.record(Event::PhaseStarted { phase: Phase::Recovery });
                // Every node has lost its part of the lock.
                if plan.causes(Effect::takes_cluster) {
                    context.changes.renew_lock().await?;
                }
                deadline = deadline.min(Instant::now() + plan.observed().0);
            }
            () = sleep(period) => {}
        }
        let live = following.judge();
        if !undone && !context.faults.early_end().is_cancelled() && live.reached(recorder.clock().now()) {
            recorder.note(
                "ending the faults early, because all milestones expected during the faults were reached",
            );
            context.faults.early_end().cancel();
        }
        if !undone
            && keeps_api
            && let Some(protection) = &context.protection
            && !context.faults.early_end().is_cancelled()
            && live.has_lost_api(recorder.clock().now())
        {
            recorder.note("ending the faults early, because the API is still down after its budget");
            protection.note_api_loss(&plan.id);
            context.faults.early_end().cancel();
        }
        if let Some(repair) = context.faults.manual_repair()
            && !undone
            && !context.faults.early_end().is_cancelled()
        {
            gameday::end_if_over(context, repair, live).await;
        }
        if live.has_terminating_pods() {
            deadline = deadline.max(latest.min(Instant::now() + plan.observed().0));
        }
        if (undone && live.settled(recorder.clock().now())) || Instant::now() >= deadline {
            return Ok(());
        }
    }
}

/// The finding and its reason, for a function that is not tested although the cluster has it.
fn describe_gap(gap: &FunctionGap) -> Option<(String, String)> {
    let finding: String = match gap.state {
        GapState::Absent => return None,
        GapState::Broken => format!("{} is already broken, so it is not tested", gap.title()),
        GapState::Unmeasurable | GapState::Unread => format!("recoup cannot measure {}", gap.title()),
    };
    Some((finding, gap.why.clone()))
}
