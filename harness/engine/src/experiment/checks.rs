//! The checks of a cluster before and after the faults.

use std::time::Duration;

use recoup_clusters::Poll;
use recoup_model::{
    action::ProcessId,
    await_process::ProcessChange,
    cluster::{
        configuration::Configuration,
        membership::Membership,
        observation::{Endpoint, Failure},
        topology::NodeRole,
    },
    faults::Effect,
    plan::Plan,
    record::event::{Event, Stage, read_back_name},
    suite::Assertion,
    time::Span,
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    audit, hashes,
    leftovers::{self, take_snapshots},
};
use crate::{
    context::Context,
    error::{EngineError, ExperimentError},
    probing::application::Tracker,
};

/// A lease holder that was frozen exits after it could not renew for its renew deadline (10 s by default), and may have
/// been within an attempt with a timeout of its own.
const EXIT_LIMIT: Duration = Duration::from_secs(30);
/// How often a healthy cluster is asked for its data, until it answers.
const READS: u32 = 5;
const READ_PERIOD: Duration = Duration::from_secs(1);
/// After Ctrl-C, the last node snapshots, which take 0.1 s per node, get this long.
const SNAPSHOT_LIMIT: Duration = Duration::from_secs(5);
/// A member that was killed or restarted a moment ago accepts connections within this time, including its kubelet's
/// restart back-off.
const MEMBERS_LIMIT: Duration = Duration::from_secs(90);
/// A healthy cluster lists a few pods much faster.
const CONTAINERS_LIMIT: Duration = Duration::from_secs(15);

/// Waits until the cluster is healthy, and records the problems that are left; true if there are none.
pub(crate) async fn check_health(context: &Context, stage: Stage) -> bool {
    let problems = context.wait_until_healthy().await;
    let healthy = problems.is_empty();
    context.recorder.record(Event::Health { stage, problems });
    healthy
}

/// Reads etcd's member list. Tries again while it cannot be read or the member of a node refuses connections.
pub(super) async fn list_members(context: &Context) -> Membership {
    let cluster = &context.cluster;
    let poll = Poll::new(Duration::from_secs(1), MEMBERS_LIMIT);
    let is_node = |name: &str| cluster.fingerprint().nodes.iter().any(|node| node.name == name);
    loop {
        let listed = match cluster.etcd_members().await {
            Ok(members) => Membership { members, failure: None },
            Err(failure) => Membership { members: Vec::new(), failure: Some(failure) },
        };
        let starting = listed.members.iter().any(|m| m.reachable == Some(false) && is_node(&m.name));
        if !(starting || listed.failure.is_some()) || !poll.again().await {
            return listed;
        }
    }
}

/// Records the containers: a difference shows restarts that no fault has caused. If they cannot be listed, a note says so,
/// because the verdict does not depend on them.
pub(super) async fn record_containers(context: &Context, stage: Stage) {
    let why = match timeout(CONTAINERS_LIMIT, context.cluster.containers()).await {
        Ok(Ok(containers)) => return context.recorder.record(Event::Containers { stage, containers }),
        Ok(Err(failure)) => failure.to_string(),
        Err(_) => format!("no answer within {}", Span(CONTAINERS_LIMIT)),
    };
    context.recorder.note(format!("the containers could not be listed, so restarts may go unnoticed: {why}"));
}

/// The checks after everything was undone and probing has ended.
pub(super) async fn check_afterwards(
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
            | Effect::Requests { .. }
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
async fn read_back(context: &Context, tries: u32) {
    let cluster = &context.cluster;
    let record = |through, answer: Result<_, Failure>| {
        let failure = answer.as_ref().err().cloned();
        let found = answer.unwrap_or_default();
        context.recorder.record(Event::WritesReadBack { through, found, failure });
    };
    let nodes = context.nodes(NodeRole::ControlPlane);
    for endpoint in std::iter::once(Endpoint::Lb).chain(nodes.iter().cloned().map(Endpoint::Node)) {
        let answer = Poll::retry_times(tries, READ_PERIOD, || cluster.read_back_api(&endpoint)).await;
        record(read_back_name(&endpoint), answer);
    }
    for member in nodes {
        let answer = Poll::retry_times(tries, READ_PERIOD, || cluster.read_back_etcd(&member)).await;
        record(format!("etcd/{member}"), answer);
    }
}

pub(super) async fn record_last_snapshots(
    Context { cluster, recorder, cancel, .. }: &Context,
) -> Result<(), ExperimentError> {
    tokio::select! {
        snapshots = take_snapshots(cluster) => Ok(leftovers::record(recorder, Stage::After, snapshots)?),
        () = async { cancel.cancelled().await; sleep(SNAPSHOT_LIMIT).await } => {
            Err(EngineError::Interrupted.into())
        }
    }
}
