//! Chooses the cause of a disruption. A cause must fit the time of the disruption, and not only the pod's settings.

use std::time::Duration;

use recoup_model::{
    cluster::{
        discovery::Backend,
        drain::{DrainLog, DrainedPod, DrainedWorkload, Unready},
        observation::{FailureClass, Observed},
        workloads::WorkloadClass,
    },
    humanize,
    result::drain::DrainCause,
    time::Offset,
};

use crate::{
    analysis::attempt::{Attempt, AttemptStatus},
    host::Failure,
};

/// The first and the last failure of a disruption.
pub(super) type Period = (Offset, Offset);

/// recoup sees a change of a pod up to this much later than the cluster's proxies do.
const SEEN_LATE: Duration = Duration::from_secs(3);
/// A request that was sent this long before an eviction may still be in progress.
const IN_PROGRESS: Duration = Duration::from_secs(2);

/// Even on an idle host, the proxies may need this long to stop using a pod.
const PROPAGATION: Duration = Duration::from_secs(2);

pub(super) const HANDLE_SIGTERM: &str =
    "Make the server exit on SIGTERM once its requests are finished; if a shell script starts it, use `exec`";

pub(super) struct Explanation {
    pub cause: DrainCause,
    pub why: String,
    pub fix: String,
    /// Whether a slow host could have had the same effect.
    pub failure: Failure,
}

impl Explanation {
    pub fn new(cause: DrainCause, why: impl Into<String>, fix: &str) -> Explanation {
        Explanation { cause, why: why.into(), fix: fix.to_owned(), failure: Failure::WrongResult }
    }

    pub fn or_delay(self, failure: Failure) -> Explanation {
        Explanation { failure, ..self }
    }
}

/// Why a replacement is not ready.
pub(super) fn of_replacement(
    Unready { why, is_unschedulable, is_stuck }: &Unready,
    waited: Period,
) -> Explanation {
    if *is_unschedulable {
        let fix: &str = "Add a node or capacity for the pod, or relax the rule that the scheduler names";
        return Explanation::new(
            DrainCause::NoRoom,
            format!("a replacement fits on no other node: {why}"),
            fix,
        );
    }
    let fix: &str = "Supply what the pod needs to start, on every node that may get it";
    Explanation::new(DrainCause::ReplacementNotReady, format!("a replacement is not ready: {why}"), fix)
        .or_delay(if *is_stuck { Failure::WrongResult } else { Failure::unrecovered(waited) })
}

pub(super) fn killed(workload: &DrainedWorkload) -> Explanation {
    let why: String = format!(
        "the pod did not exit on SIGTERM, and got SIGKILL after its grace period of {}",
        workload.grace
    );
    let fix: String = match workload.has_pre_stop {
        true => format!("{HANDLE_SIGTERM}. The grace period must also cover the preStop hook"),
        false => HANDLE_SIGTERM.to_owned(),
    };
    Explanation::new(DrainCause::IgnoresSigterm, why, &fix)
}

/// Why a workload had no pod that was Ready.
pub(super) fn of_outage(workload: &DrainedWorkload, period: Period) -> Explanation {
    let is_alone: bool = workload.ready <= 1;
    let evicted: usize = workload.pods.iter().filter(|pod| pod.evicted.is_some()).count();
    match &workload.unready {
        _ if workload.is_unmanaged => Explanation::new(
            DrainCause::Unmanaged,
            "no controller recreates the pod",
            "Run it as a Deployment or a StatefulSet",
        ),
        Some(unready) if is_alone => of_replacement(unready, period),
        _ if is_alone => Explanation::new(
            DrainCause::SinglePod,
            "it has one ready pod",
            "Check in its documentation whether it supports several replicas. Only if it does, run two with a \
             PodDisruptionBudget",
        ),
        _ if evicted >= workload.ready => Explanation::new(
            DrainCause::AllReplicasOnNode,
            format!(
                "its {} ready replicas were all on this node, and were evicted before a replacement served",
                workload.ready
            ),
            "Add a PodDisruptionBudget with maxUnavailable: 1. Spreading is not enough, because each drain moves the replicas together",
        ),
        _ => Explanation::new(
            DrainCause::Unknown,
            "its pods on other nodes became unready too",
            "If the replicas need a majority or a leader, add replicas and a PodDisruptionBudget",
        )
        .or_delay(Failure::timeout(period)),
    }
}

/// A disruption that no pod of the workload itself explains.
pub(super) fn elsewhere(log: &DrainLog, period: Period) -> Explanation {
    let down = log.workloads.iter().filter(|workload| is_down(workload, period));
    let down: String = humanize::some(down.map(|workload| &workload.object));
    let why: String = match &*down {
        "" => "unknown; no pod of the workload was stopping or starting then".to_owned(),
        _ => format!("it probably needs {down}, which had no ready pod then"),
    };
    Explanation::new(DrainCause::Unknown, why, "Check what the workload and its traffic need on this node")
        .or_delay(Failure::timeout(period))
}

/// Why requests failed while the node rebooted. With `is_external`, only those through a load balancer did.
pub(super) fn of_reboot(is_external: bool, period: Period) -> Explanation {
    let (why, fix): (&str, &str) = match is_external {
        true => (
            "the load balancer still sent traffic to the node while it rebooted",
            "Before a reboot, give the node the label node.kubernetes.io/exclude-from-external-load-balancers",
        ),
        false => (
            "the node was rebooting, and the requests need something on it",
            "Check the DaemonSets and static pods that the workload uses",
        ),
    };
    Explanation::new(DrainCause::Reboot, why, fix).or_delay(Failure::timeout(period))
}

fn is_down(workload: &DrainedWorkload, (first, last): Period) -> bool {
    workload.outages.iter().any(|(from, to)| *from <= last.plus(SEEN_LATE) && to.is_none_or(|to| first <= to))
}

/// The pods that were terminating when a period began.
pub(super) fn stopping(workload: &DrainedWorkload, first: Offset) -> impl Iterator<Item = &DrainedPod> {
    workload.pods.iter().filter(move |pod| {
        pod.evicted.is_some_and(|evicted| evicted <= first.plus(IN_PROGRESS))
            && pod.gone.is_none_or(|gone| first <= gone.plus(SEEN_LATE))
    })
}

/// The status of a response that is a server error.
pub(super) fn server_error(attempt: &Attempt) -> Option<u16> {
    match attempt.response()? {
        Observed::ServerError { status } => Some(*status),
        _ => None,
    }
}

/// Why the requests of one period `failed`. With `is_only_external`, the Service's cluster IP worked meanwhile.
pub(super) fn of_requests(
    log: &DrainLog,
    backend: &Backend,
    failed: &[&Attempt],
    is_only_external: bool,
) -> Explanation {
    let period @ (first, last): Period = (failed[0].sent, failed[failed.len() - 1].sent);
    let Some(workload) = log.workloads.iter().find(|workload| workload.object == backend.workload) else {
        return elsewhere(log, period);
    };
    let stopping: Vec<&DrainedPod> = stopping(workload, first).collect();
    // Without a readiness probe, a pod is Ready as soon as its containers run.
    let is_premature: bool = !workload.has_readiness_probe
        && workload
            .replaced
            .iter()
            .any(|seen| (first.minus(SEEN_LATE)..=last.plus(SEEN_LATE)).contains(seen))
        && (workload.has_pre_stop || stopping.iter().all(|pod| pod.gone.is_some_and(|gone| gone < last)));
    let is_single: bool = backend.class == WorkloadClass::Single;
    let is_killed = |pod: &&DrainedPod| {
        pod.was_killed
            && pod.evicted.is_some_and(|evicted| evicted.plus(workload.grace.0) <= last.plus(SEEN_LATE))
    };
    if is_down(workload, period) || !stopping.is_empty() && workload.ready <= 1 && is_single {
        return of_outage(workload, period);
    }
    let is_server_error: bool = failed.iter().any(|attempt| server_error(attempt).is_some());
    let explanation: Explanation = if backend.publishes_unready
        && workload.pods.iter().any(|pod| pod.evicted.is_some())
    {
        Explanation::new(
            DrainCause::PublishesUnready,
            "the Service has publishNotReadyAddresses, so pods get requests while they start and stop",
            "Give clients a Service without that setting, and let the peers find each other through a headless one",
        )
    } else if let Some(name) =
        workload.early_sidecar.as_ref().filter(|_| is_server_error && !stopping.is_empty())
    {
        Explanation::new(
            DrainCause::SidecarExitsFirst,
            format!(
                "its container {name} stops at once, while the server sleeps in its preStop hook and gets requests"
            ),
            "Make that container a native sidecar: an init container with `restartPolicy: Always`",
        )
    } else if is_premature {
        let why: &str =
            "its pods have no readiness probe, so a replacement got requests before it was listening";
        Explanation::new(
            DrainCause::NoReadinessProbe,
            why,
            "Add a readinessProbe for the port of the Service",
        )
    } else if stopping.is_empty() {
        return elsewhere(log, period);
    } else if is_single {
        let why: &str = "the Service selects only one pod, so the application had to fail over";
        Explanation::new(
            DrainCause::SinglePod,
            why,
            "To shorten that, let the application switch over before the eviction",
        )
    } else if backend.is_local && is_only_external {
        Explanation::new(
            DrainCause::LocalTrafficPolicy,
            "it has externalTrafficPolicy: Local, and the load balancer kept using this node after its last pod had stopped",
            "Add a preStop sleep that outlasts the load balancer's health checks, or use externalTrafficPolicy: Cluster",
        )
    } else if stopping.iter().any(is_killed) {
        killed(workload)
    } else if workload.has_pre_stop {
        Explanation::new(
            DrainCause::ExitsEarly,
            "the server still had traffic when it stopped, in spite of its preStop hook",
            "Let the preStop hook wait longer, and let the server finish its requests before it exits",
        )
    } else {
        Explanation::new(
            DrainCause::ExitsEarly,
            "the server stops on SIGTERM, before its endpoint is removed everywhere",
            "Add `lifecycle: {preStop: {sleep: {seconds: 5}}}` to the container",
        )
    };
    // A starved pod lets requests time out. It rejects none, unless the proxies need longer than the pod's shutdown.
    let rejected = failed.iter().find(|attempt| attempt.outcome != AttemptStatus::Bad(FailureClass::Timeout));
    let evicted: Option<Offset> = stopping.iter().filter_map(|pod| pod.evicted).max();
    explanation.or_delay(match rejected.zip(evicted) {
        Some((attempt, evicted)) if attempt.done.since(evicted) < PROPAGATION => Failure::WrongResult,
        Some((attempt, evicted)) => {
            Failure::delayed_by(attempt.done.since(evicted) - PROPAGATION / 2, (evicted, attempt.done))
        }
        None => Failure::timeout(period),
    })
}
