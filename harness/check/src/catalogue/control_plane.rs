//! Trials with API server outages, container restarts and node drains.

use std::time::Duration;

use recoup_model::{
    action::{Signal, StaticPod},
    cluster::request::RequestMatch,
    faults::{
        Answer, Count, Drain, EmptyDir, KillPods, RequestsStep, Sender, StaticPodFault, Step, Target, Wait,
        WatchFault,
    },
    quantity::Percent,
    time::Span,
};

use super::{
    Subject, before_exercise,
    watches::{NEXT_REQUEST, watch_rule},
};
use crate::{
    AppModel, Ownership,
    manifests::Workload,
    trial::{Downtime, FaultType, Trial},
};

/// A short outage, which most leaders survive. The usual `RenewDeadline` is 10 s:
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>
const SHORT: Duration = Duration::from_secs(8);
/// A long outage, which exceeds the minute after which many clients give up.
const LONG: Duration = Duration::from_secs(65);
/// An outage around a restart is this much longer than the restart may take.
const BEYOND_RESTART: Duration = Duration::from_secs(20);
/// The approximate time that a cluster needs to recover from an outage.
const RECOVERY: Duration = Duration::from_secs(40);
/// The recovery timeout. It covers the restart backoff of the API server, the client's backoff of up to a
/// minute, and the time until kube-controller-manager acquires its Lease again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(150);
const ALL: Percent = Percent(1_000_000);

fn api_down(length: Duration) -> Step {
    Step::StaticPod(StaticPodFault {
        pod: StaticPod::KubeApiserver,
        on: Target::ControlPlanes,
        count: Count::default(),
        duration: Span(length),
        kill: true,
    })
}

/// Returns the steps of an outage that only the application sees: the proxy disconnects its watches and
/// rejects all its requests, as a load balancer would.
///
/// Returns `None` if a workload has no watch, or if the application serves user traffic, which a real outage
/// may affect in other ways.
fn simulated_outage(known: &AppModel, length: Duration) -> Option<Vec<Step>> {
    if known.served().next().is_some() || known.behaviours().any(|seen| seen.watches.is_empty()) {
        return None;
    }
    let rules = known.workloads.iter().flat_map(|(workload, seen)| {
        let subject = Subject { known, workload, seen };
        let errors = RequestsStep {
            answer: Some(Answer::Status(503)),
            from: Some(Sender::LoadBalancer),
            duration: Some(Span(length)),
            within: Some(NEXT_REQUEST),
            ..subject.rule(RequestMatch::default())
        };
        [errors, watch_rule(subject, None, WatchFault::Cut)]
    });
    Some(rules.map(Step::Requests).collect())
}

/// Returns the simulated equivalent of `real`, if there is one, followed by `real`. Only the first trial is
/// required.
fn with_simulation(known: &AppModel, real: Trial, length: Duration) -> Vec<Trial> {
    let simulated = simulated_outage(known, length).map(|rules| Trial {
        name: format!("simulated-{}", real.name),
        fault: real.fault.replace("without API servers", "of HTTP 503 responses to all requests"),
        steps: [&rules[..], &real.steps[1..]].concat(),
        lasts: length + length.min(RECOVERY),
        ..real.clone()
    });
    simulated.into_iter().chain([real]).collect()
}

/// Kills all containers of a workload.
pub(crate) fn restart_of(workload: &Workload) -> Step {
    Step::KillPods(KillPods {
        of: Some(workload.pods.clone()),
        share: Some(ALL),
        signal: Some(Signal::Kill),
        ..KillPods::default()
    })
}

pub(super) fn outages(known: &AppModel) -> Vec<Trial> {
    let outage = |name: &str, length: Duration| {
        let fault = format!("{} s without API servers", length.as_secs());
        let steps = before_exercise(known, vec![api_down(length)], length);
        let trial = Trial::new(FaultType::ApiOutage, name.to_owned(), "api-outage".to_owned(), fault, steps);
        Trial { lasts: length + RECOVERY, recovery_timeout: RECOVERY_TIMEOUT, ..trial }
    };
    let mut long = outage("long-api-outage", LONG);
    // For a client that only watches, the sustained errors on watches and the loss of the leader cover a long outage.
    let only_watches =
        known.behaviours().all(|seen| seen.regular_work().all(|(kind, _)| known.is_resync(seen, kind)));
    long.class.take_if(|_| only_watches && simulated_outage(known, LONG).is_some());
    [with_simulation(known, long, LONG), with_simulation(known, outage("short-api-outage", SHORT), SHORT)]
        .concat()
}

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let Subject { known, workload, .. } = subject;
    if workload.is_local {
        return Vec::new();
    }
    let restart = Trial {
        lasts: known.restart.0,
        recovery_timeout: RECOVERY_TIMEOUT,
        downtime: Downtime::Restart,
        ..subject.trial(
            FaultType::Restart,
            "restart",
            "restart",
            "a container restart",
            vec![restart_of(workload)],
        )
    };
    let length = known.restart.0 + BEYOND_RESTART;
    let name = "restart-without-api";
    let fault = format!("a container restart during {} s without API servers", length.as_secs());
    let steps = vec![api_down(length), Step::Wait(Wait(Span::seconds(2))), restart_of(workload)];
    let without_api = Trial {
        lasts: length + RECOVERY,
        recovery_timeout: RECOVERY_TIMEOUT,
        downtime: Downtime::Restart,
        parts: vec![restart.name.clone()],
        ..subject.trial(
            FaultType::RestartWithoutApi,
            name,
            name,
            &fault,
            before_exercise(known, steps, length),
        )
    };
    [restart].into_iter().chain(with_simulation(known, without_api, length)).chain(drain(subject)).collect()
}

/// Returns the trial that drains the workload's node, except for a DaemonSet and for pods that would lose
/// their state.
fn drain(subject: Subject<'_>) -> Option<Trial> {
    let Subject { known, workload, .. } = subject;
    if workload.replicas.is_none() || workload.keeps_state_in_pods() {
        return None;
    }
    let is_foreign = known.ownership == Ownership::Foreign;
    let step = Step::Drain(Drain {
        on: Target::NodeOf(workload.pods.clone()),
        of: Some(workload.pods.clone()),
        within: None,
        may_block: true,
        empty_dir: Some(EmptyDir::Evict),
        duration: Some(Span::seconds(10)),
    });
    Some(Trial {
        lasts: Duration::from_secs(25),
        recovery_timeout: Duration::from_secs(90),
        downtime: Downtime::UntilReady,
        skip_reason: is_foreign.then_some(
            "recoup does not delete your pods or emptyDir volumes on a cluster that it did not create",
        ),
        ..subject.trial(FaultType::Drain, "drain", "drain", "a node drain", vec![step])
    })
}
