//! One experiment, phase by phase: preparation, baseline, faults, recovery, undo, final checks.

use std::{sync::Arc, time::Duration};

use recoup_clusters::{ClusterError, Fixture, Observer};
use recoup_model::{
    action::{Capability, ProcessId},
    await_process::ProcessChange,
    cluster::{
        configuration::Configuration,
        membership::Membership,
        observation::{Endpoint, Failure},
        topology::NodeRole,
    },
    faults::{Effect, LONGEST_GRACE, Rebuild, Step},
    judge::{LiveJudge, judge},
    plan::{
        Plan, majority,
        predict::{predict, unpredicted},
        requirements::requirements,
        room::lack_of_room,
    },
    record::event::{Event, Phase, Stage, read_back_name},
    result::{Diagnostics, ExperimentResult, Verdict},
    streams,
    suite::Assertion,
    time::Span,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tracing::Instrument as _;

use crate::{
    EngineError,
    application::Tracker,
    audit, backoff,
    context::Context,
    diagnostics,
    error::ExperimentError,
    flags, gameday, hashes,
    leftovers::{self, Snapshots, take_snapshots},
    overhead, probes,
    requirements::unobserved_stream,
    set_up_failures::is_plain,
    setup,
    signals::unless_cancelled,
    steps::{self, Next},
    watchers::Watchers,
    writer::FLUSH_PERIOD,
};

/// A lease holder that was frozen exits after it could not renew for its renew deadline (10 s by default), and may have
/// been within an attempt with a timeout of its own.
const EXIT_LIMIT: Duration = Duration::from_secs(30);
/// How long to wait for a steady state: an etcd whose leader was killed, or a machine with other work, may take minutes.
/// Without a steady state nothing is broken, since no conclusion would be possible.
const STEADY_LIMIT: Duration = Duration::from_secs(180);
/// How often a healthy cluster's endpoint is asked for the acknowledged writes, a second apart, until it answers.
const READS: u32 = 5;
/// After Ctrl-C, the last node snapshots, which take 0.1 s per node, get this long.
const SNAPSHOT_LIMIT: Duration = Duration::from_secs(5);
/// A member that was killed or restarted a moment ago accepts connections within this time, including its kubelet's
/// restart back-off.
const MEMBERS_LIMIT: Duration = Duration::from_secs(90);
/// A healthy cluster lists a few pods much faster.
const CONTAINERS_LIMIT: Duration = Duration::from_secs(15);
const LOOK_PERIOD: Duration = Duration::from_millis(500);

/// Runs and judges one experiment. However it ends, every fault is undone and every flag restored before it returns.
///
/// # Errors
/// [`EngineError::Interrupted`], a record that cannot be written, or [`ClusterError::Blocked`].
#[tracing::instrument(name = "experiment", skip_all, fields(id = plan.id, trial = plan.trial))]
pub async fn run(context: &Context, plan: &Plan) -> Result<ExperimentResult, EngineError> {
    let Context { cluster, recorder, cancel, .. } = context;
    recorder.progress(format!("{}: preparing the workload", plan.id));
    let _deadlines = flags::extend_deadlines(context);
    let mut plan = plan.clone();
    let Prepared { backoffs, configuration, refused, ready } =
        match unless_cancelled(cancel, prepare(context, &mut plan)).await {
            Ok(prepared) => prepared,
            Err(interrupted) => {
                if let Err(error) = flags::restore(context).await {
                    recorder.note(error.to_string());
                }
                return Err(interrupted);
            }
        };
    let ready = match ready {
        Err(ExperimentError::Cluster(error @ ClusterError::Blocked { .. })) if is_plain(&plan) => {
            return Err(error.into());
        }
        ready => ready,
    };
    recorder.begin_experiment();
    let control_planes = cluster.fingerprint().with_role(NodeRole::ControlPlane).count();
    let mut plan = plan.for_control_planes(control_planes);
    let unrouted = ready.as_ref().map(|(fixture, _)| fixture.unrouted.clone()).unwrap_or_default();
    let processors = cluster.fingerprint().provider.shares_machine().then_some(cluster.fingerprint().cpus);
    plan.resolve_probes(&cluster.fingerprint().nodes, &unrouted, processors);
    plan.streams.retain(|stream| cluster.observes(&stream.observation));
    plan.streams.extend(streams::streams(&plan.declared, &cluster.fingerprint().nodes, &unrouted));
    plan.predictions = predict(&plan, &configuration);
    plan.grace = audit::grace(&configuration);
    plan.lacks.clone_from(&configuration.lacks);
    recorder.record(Event::ExperimentStarted { plan: Box::new(plan.clone()) });
    for warning in &configuration.warnings {
        recorder.note(warning.clone());
    }
    for (milestone, why) in unpredicted(&plan, &configuration) {
        recorder.note(format!("{milestone}: no interval is predicted: {why}"));
    }
    for (pod, args) in &plan.flags {
        let flags = flags::describe_flags(*pod, args);
        recorder.note(format!("on every control plane during the experiment: {flags}"));
    }
    recorder.record(Event::PhaseStarted { phase: Phase::Setup });
    for (finding, remedy) in backoffs {
        recorder.record(Event::Precondition { finding, remedy });
    }
    let mut is_surveyed = false;
    let outcome = match (refused, ready) {
        (Some(members), _) => {
            recorder.record(Event::MembersListed(members));
            Ok(())
        }
        (None, Ok((fixture, snapshots))) => {
            measure(context, &plan, &configuration, fixture, snapshots, &mut is_surveyed).await
        }
        (None, Err(error)) => Err(error),
    };
    let diagnostics = examine(context, &plan, outcome.is_err()).await;
    let mut outcome = outcome.and(flags::restore(context).await);
    if is_surveyed {
        // Last, when nothing changes any more.
        outcome = outcome.and(record_last_snapshots(context).await);
    }
    if let Err(error) = &outcome {
        let reason = error.to_string();
        recorder.record(Event::ExperimentAborted { id: plan.id.clone(), reason });
    }
    let mut result = judge(&plan, cluster.fingerprint(), &recorder.experiment());
    recorder.record(Event::ExperimentFinished { result: Box::new(result.clone()) });
    if let Some(diagnostics) = diagnostics {
        result.diagnostics = Some(diagnostics.clone());
        recorder.record(Event::Diagnosed { diagnostics: Box::new(diagnostics) });
    }
    recorder.end_experiment();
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

/// Keeps the logs of an experiment that will not pass, before its set-up is removed; and the set-up too, if the user has
/// asked for that.
async fn examine(context: &Context, plan: &Plan, is_aborted: bool) -> Option<Diagnostics> {
    let application = context.application.get().filter(|_| !context.is_game)?;
    let mut records = context.recorder.experiment();
    // The snapshots to compare them with are yet to be taken.
    records.retain(|record| !matches!(record.event, Event::SnapshotTaken { .. }));
    let result = judge(plan, context.cluster.fingerprint(), &records);
    let mut kept = None;
    if is_aborted || result.verdict >= Verdict::Inconclusive {
        kept = context.cancel.run_until_cancelled(diagnostics::keep(context, plan, &result)).await.flatten();
        if context.keeps_failed && result.suspect.is_none() && !context.cancel.is_cancelled() {
            setup::leave_in_place(context).await;
        }
    }
    application.release_logs().await;
    kept
}

async fn record_last_snapshots(
    Context { cluster, recorder, cancel, .. }: &Context,
) -> Result<(), ExperimentError> {
    tokio::select! {
        snapshots = take_snapshots(cluster) => Ok(leftovers::record(recorder, Stage::After, snapshots)?),
        () = async { cancel.cancelled().await; sleep(SNAPSHOT_LIMIT).await } => {
            Err(EngineError::Interrupted.into())
        }
    }
}

/// The outcome of everything that comes before an experiment's record.
struct Prepared {
    /// Restart back-offs that were found, and what was done about them.
    backoffs: Vec<(String, String)>,
    /// The cluster's settings during the experiment.
    configuration: Configuration,
    /// etcd's members, if they do not even allow a change of flags.
    refused: Option<Membership>,
    /// The workload; and the nodes before flags were changed, if they were.
    ready: Result<(Fixture, Option<Snapshots>), ExperimentError>,
}

async fn prepare(context: &Context, plan: &mut Plan) -> Prepared {
    let Context { cluster, .. } = context;
    // The kubelets first: their restart has settled by the time that the workload serves.
    let backoffs = backoff::clear(cluster, &context.in_flight).await;
    let mut prepared = Prepared {
        backoffs,
        configuration: cluster.configuration().clone(),
        refused: None,
        ready: Ok((Fixture::default(), None)),
    };
    if let Err(error) = async {
        setup::prepare(context, plan).await?;
        if let Some(application) = cluster.application(plan.application()) {
            context.application.get_or_init(|| application);
        }
        setup::put(context, plan).await
    }
    .await
    {
        prepared.ready = Err(error);
        return prepared;
    }
    let mut snapshots = None;
    if !plan.flags.is_empty() || plan.kube_proxy_mode.is_some() {
        // Changed flags restart etcd's members one after the other, which needs a majority.
        let members = list_members(context).await;
        if !majority::fits(&members, plan, &cluster.fingerprint().nodes) {
            prepared.refused = Some(members);
            return prepared;
        }
        snapshots = Some(take_snapshots(cluster).await);
        match flags::set(context, plan).await {
            Ok(configuration) => prepared.configuration = configuration,
            Err(error) => {
                prepared.ready = Err(error);
                return prepared;
            }
        }
        record_settings(context, &prepared.configuration);
    }
    let fixture = cluster.fixture(&plan.workload).await;
    prepared.ready = fixture.map(|fixture| (fixture, snapshots)).map_err(ExperimentError::from);
    prepared
}

fn record_settings(context: &Context, configuration: &Configuration) {
    let fingerprint = Box::new(context.cluster.fingerprint().clone());
    let configuration = Some(Box::new(configuration.clone()));
    context.recorder.record(Event::ClusterReady { fingerprint, created: false, configuration });
}

/// Everything from the first health check to the last. Sets `is_surveyed` once the nodes' first snapshots are recorded.
async fn measure(
    context: &Context,
    plan: &Plan,
    configuration: &Configuration,
    fixture: Fixture,
    snapshots: Option<Snapshots>,
    is_surveyed: &mut bool,
) -> Result<(), ExperimentError> {
    let Context { cluster, recorder, cancel, .. } = context;
    if let Some(reason) = unobserved_stream(plan, &**cluster, &fixture) {
        recorder.record(Event::RequirementUnmet { reason });
        return Ok(());
    }
    for (finding, remedy) in fixture.preconditions {
        recorder.record(Event::Precondition { finding, remedy });
    }
    if !unless_cancelled(cancel, check_health(context, Stage::Before)).await? {
        return Ok(());
    }
    if requirements(plan).workload {
        let closed = unless_cancelled(cancel, cluster.closed_workers()).await?;
        if let Some(reason) = lack_of_room(plan, &cluster.fingerprint().nodes, &closed) {
            recorder.record(Event::RequirementUnmet { reason });
            return Ok(());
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
    unless_cancelled(cancel, record_containers(context, Stage::Before)).await?;
    let tracker = unless_cancelled(cancel, Tracker::start(context)).await?;
    *is_surveyed = true;
    let watchers = Watchers::start(&plan.streams, cluster, recorder);
    let observer: Arc<dyn Observer> = cluster.clone();
    let mut probes = probes::start(&plan.streams, &observer, recorder, context.latest.clone());
    let _processors = overhead::watch_machine(cluster, recorder);
    let _background = context.stop_on_drop();
    let injected = tokio::select! {
        ended = inject_and_recover(context.clone(), plan.clone()) => ended,
        // As often as samples are written anyway: each check ends a block of the file.
        error = recorder.wait_for_write_error(FLUSH_PERIOD, || ()) => Err(error.into()),
        () = cancel.cancelled() => Err(EngineError::Interrupted.into()),
    };
    context.stop_background().await;
    let problems = context.undo_all().await;
    probes.shutdown().await;
    problems.into_iter().for_each(|problem| recorder.note(problem));
    recorder.record(Event::PhaseStarted { phase: Phase::Cleanup });
    if injected.is_ok() {
        cancel.run_until_cancelled(watchers.catch_up()).await;
    }
    watchers.stop().await;
    injected?;
    unless_cancelled(cancel, check_afterwards(context, plan, configuration, tracker)).await?
}

/// Reads etcd's member list. Tries again while it cannot be read or the member of a node refuses connections.
async fn list_members(context: &Context) -> Membership {
    let cluster = &context.cluster;
    let deadline = Instant::now() + MEMBERS_LIMIT;
    let is_node = |name: &str| cluster.fingerprint().nodes.iter().any(|node| node.name == name);
    loop {
        let listed = match cluster.etcd_members().await {
            Ok(members) => Membership { members, failure: None },
            Err(failure) => Membership { members: Vec::new(), failure: Some(failure) },
        };
        let starting = listed.members.iter().any(|m| m.reachable == Some(false) && is_node(&m.name));
        if !(starting || listed.failure.is_some()) || Instant::now() >= deadline {
            return listed;
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Records the containers: a difference shows restarts that no fault has caused. If they cannot be listed, a note says so,
/// because the verdict does not depend on them.
async fn record_containers(context: &Context, stage: Stage) {
    let why = match timeout(CONTAINERS_LIMIT, context.cluster.containers()).await {
        Ok(Ok(containers)) => return context.recorder.record(Event::Containers { stage, containers }),
        Ok(Err(failure)) => failure.to_string(),
        Err(_) => format!("no answer within {}", Span(CONTAINERS_LIMIT)),
    };
    context.recorder.note(format!("the containers could not be listed, so restarts may go unnoticed: {why}"));
}

/// Baseline, steps and recovery, in a task of their own: a panic is an error, and everything is still undone.
async fn inject_and_recover(context: Context, plan: Plan) -> Result<(), ExperimentError> {
    let mut task = JoinSet::new();
    let running = async move {
        // Without a fault, the experiment is about the disturbances.
        if !reach_steady_state(&context, &plan).await && plan.steps.iter().any(Step::is_fault) {
            return Ok(());
        }
        // Another run may use the cluster by now, if this machine was asleep.
        if let Some(lock) = &context.lock {
            lock.renew().await?;
        }
        steps::read_ahead(&context, &plan.steps).await;
        context.recorder.record(Event::PhaseStarted { phase: Phase::Fault });
        for (number, step) in (1..).zip(&plan.steps) {
            if steps::begin(&context, &plan, number, step).await? == Next::Recovery {
                break;
            }
        }
        let _remote = context.remote.as_ref().map(|remote| remote.hand_over(&context));
        recover(&context, &plan).await
    };
    task.spawn(running.in_current_span());
    let ended = task.join_next().await.unwrap_or(Ok(Ok(())));
    ended.unwrap_or_else(|error| Err(ExperimentError::Panicked(error.to_string())))
}

/// Probes without faults until a whole baseline was undisturbed; false if none was within [`STEADY_LIMIT`]. After a
/// disturbed one, baselines are twice as long: a cluster that is disturbed again and again has quiet moments, too.
async fn reach_steady_state(context: &Context, plan: &Plan) -> bool {
    let recorder = &context.recorder;
    let length = |round: u32| plan.baseline.0 * if round == 1 { 1 } else { 2 };
    let deadline = Instant::now() + STEADY_LIMIT.max(length(1) + 2 * length(2));
    let mut before = Vec::new();
    for round in 1.. {
        recorder.record(Event::PhaseStarted { phase: Phase::Baseline });
        sleep(length(round)).await;
        let mut live = LiveJudge::new(plan, context.cluster.fingerprint());
        recorder.experiment().iter().for_each(|record| live.push(record));
        let mut disturbances = live.disturbances();
        // The kubelet's event may have been delayed by an earlier experiment's fault.
        disturbances.extend(context.cluster.stopping_containers().await);
        if disturbances.is_empty() {
            if round > 1 {
                let before = before.join("; ");
                recorder.note(format!(
                    "baseline {round} was in a steady state, the previous one was not: {before}"
                ));
            }
            // What has restarted since the first list did so without the fault.
            record_containers(context, Stage::Before).await;
            return true;
        }
        if Instant::now() + length(round + 1) > deadline {
            break;
        }
        recorder.progress(format!("the baseline begins again: {}", disturbances.join("; ")));
        before = disturbances;
    }
    false
}

/// Waits for the last undo, which may come early, and then until every milestone is reached or `observe` is over.
/// `observe` does not count while pods are terminating.
async fn recover(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    // An observation is over with its last `wait`.
    if !plan.steps.iter().any(Step::is_fault) {
        return Ok(());
    }
    let recorder = &context.recorder;
    let longest = plan.steps.iter().filter_map(Step::duration).max().unwrap_or_default();
    let mut background = std::pin::pin!(context.join_background());
    let mut deadline = Instant::now() + longest.0 + plan.observed().0;
    let mut live = LiveJudge::new(plan, context.cluster.fingerprint());
    let latest = deadline + LONGEST_GRACE;
    let mut pushed = 0;
    let mut undone = false;
    loop {
        tokio::select! {
            ended = &mut background, if !undone => {
                ended?;
                undone = true;
                recorder.record(Event::PhaseStarted { phase: Phase::Recovery });
                deadline = deadline.min(Instant::now() + plan.observed().0);
            }
            () = sleep(LOOK_PERIOD) => {}
        }
        let new = recorder.experiment_from(pushed);
        pushed += new.len();
        new.iter().for_each(|record| live.push(record));
        if !undone && !context.reached.is_cancelled() && live.reached(recorder.clock().now()) {
            recorder.note("the faults end before their time, because every milestone until then was reached");
            context.reached.cancel();
        }
        if context.is_game && !undone && !context.reached.is_cancelled() {
            gameday::end_if_over(context, &live).await;
        }
        if live.has_terminating_pods() {
            deadline = deadline.max(latest.min(Instant::now() + plan.observed().0));
        }
        if (undone && live.settled(recorder.clock().now())) || Instant::now() >= deadline {
            return Ok(());
        }
    }
}

/// The checks after everything was undone and probing has ended.
async fn check_afterwards(
    context: &Context,
    plan: &Plan,
    configuration: &Configuration,
    tracker: Option<Tracker>,
) -> Result<(), ExperimentError> {
    record_processes(context, plan).await?;
    let healthy = check_health(context, Stage::After).await;
    record_containers(context, Stage::After).await;
    let tries = if healthy { READS } else { 1 };
    read_back(context, tries).await;
    hashes::record(context, tries).await;
    audit::record(&*context.cluster, configuration, &context.recorder).await;
    if let Some(tracker) = tracker {
        tracker.finish(&context.recorder, healthy).await;
    }
    Ok(())
}

/// Records which processes of the components that were hit are running now. If the plan requires that the old ones are
/// gone, waits up to [`EXIT_LIMIT`] for them to exit.
async fn record_processes(context: &Context, plan: &Plan) -> Result<(), ExperimentError> {
    let awaited = plan.assertions.iter().any(|a| matches!(a, Assertion::OldProcessGone(_)));
    let deadline = Instant::now() + if awaited { EXIT_LIMIT } else { Duration::ZERO };
    for (number, step) in (1..).zip(&plan.steps) {
        let process = step.fault().effects().into_iter().find_map(|effect| match effect {
            Effect::Ends { process, .. } | Effect::StaysDown { process, .. } | Effect::Hangs { process } => {
                Some(process)
            }
            Effect::Disconnected { .. }
            | Effect::NodeHangs
            | Effect::NodeStops
            | Effect::ContainerEnds
            | Effect::PodUnready
            | Effect::PodsEnd
            | Effect::Unreachable { .. }
            | Effect::Partitioned
            | Effect::Impaired { .. }
            | Effect::Short { .. }
            | Effect::Untrusted
            | Effect::EtcdFull
            | Effect::RequestLoad
            | Effect::Operation
            | Effect::Objects
            | Effect::Cordoned
            | Effect::Drained
            | Effect::PodsHang
            | Effect::MemoryCapped
            | Effect::Maintained { .. }
            | Effect::Declared(_) => None,
        });
        let Some(process) = process else { continue };
        let hit = context.recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::Injected { step, report, .. } if step == number => Some(report.processes),
            _ => None,
        });
        let hit: Vec<ProcessId> = hit.flatten().map(|process| process.id).collect();
        for node in context.hit(number) {
            let limit = deadline.saturating_duration_since(Instant::now());
            let gone = ProcessChange::Gone(hit.clone());
            let processes = context.await_process(&node, process, gone, limit).await?.report.processes;
            context.recorder.record(Event::ProcessesAfterFault { step: number, node, processes });
        }
    }
    Ok(())
}

/// Reads all acknowledged writes back through every API server and every etcd member.
async fn read_back(context: &Context, attempts: u32) {
    let cluster = &context.cluster;
    let record = |through, answer: Result<_, Failure>| {
        let failure = answer.as_ref().err().cloned();
        let found = answer.unwrap_or_default();
        context.recorder.record(Event::WritesReadBack { through, found, failure });
    };
    let nodes = context.nodes(NodeRole::ControlPlane);
    for endpoint in std::iter::once(Endpoint::Lb).chain(nodes.iter().cloned().map(Endpoint::Node)) {
        let answer = retry(attempts, || cluster.read_back_api(&endpoint)).await;
        record(read_back_name(&endpoint), answer);
    }
    for member in nodes {
        let answer = retry(attempts, || cluster.read_back_etcd(&member)).await;
        record(format!("etcd/{member}"), answer);
    }
}

async fn retry<T, E, F: Future<Output = Result<T, E>>>(attempts: u32, ask: impl Fn() -> F) -> Result<T, E> {
    for _ in 1..attempts {
        if let Ok(answer) = ask().await {
            return Ok(answer);
        }
        sleep(Duration::from_secs(1)).await;
    }
    ask().await
}

/// Waits until the cluster is healthy, and records the problems that are left; true if there are none.
async fn check_health(context: &Context, stage: Stage) -> bool {
    let problems = context.wait_until_healthy().await;
    let healthy = problems.is_empty();
    context.recorder.record(Event::Health { stage, problems });
    healthy
}
