//! Trials with outages of the API, restarts and drains.

use std::time::Duration;

use recoup_model::{
    action::{Signal, StaticPod},
    faults::{Count, Drain, EmptyDir, KillPods, StaticPodFault, Step, Target, Wait},
    quantity::Percent,
    time::Span,
};

use super::{Subject, before_exercise};
use crate::{
    Knowledge, Ownership,
    manifests::Workload,
    trial::{Downtime, FaultKind, Trial},
};

/// Shorter than the time for which most leaders go on without the API.
const SHORT: Duration = Duration::from_secs(8);
/// Longer than the minute after which many clients give up.
const LONG: Duration = Duration::from_secs(65);
/// An outage around a restart is this much longer than the restart may take.
const BEYOND_RESTART: Duration = Duration::from_secs(20);
/// About how long a cluster needs after an outage.
const RECOVERY: Duration = Duration::from_secs(40);
/// The API server's restart has a back-off, then a client's requests have one of up to a minute, and the
/// controller-manager must win its Lease again.
const PATIENCE: Duration = Duration::from_secs(150);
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

/// Kills all containers of a workload.
pub(crate) fn restart_of(workload: &Workload) -> Step {
    Step::KillPods(KillPods {
        of: Some(workload.pods.clone()),
        share: Some(ALL),
        signal: Some(Signal::Kill),
        ..KillPods::default()
    })
}

pub(super) fn outages(known: &Knowledge) -> Vec<Trial> {
    let outage = |name: &str, length: Duration| {
        let fault = format!("{} s without API servers", length.as_secs());
        let steps = before_exercise(known, vec![api_down(length)], length);
        let trial = Trial::new(FaultKind::ApiOutage, name.to_owned(), "api-outage".to_owned(), fault, steps);
        Trial { lasts: length + RECOVERY, patience: PATIENCE, ..trial }
    };
    vec![outage("long-api-outage", LONG), outage("short-api-outage", SHORT)]
}

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let Subject { known, workload, .. } = subject;
    if workload.is_local {
        return Vec::new();
    }
    let restart = Trial {
        lasts: known.restart.0,
        patience: PATIENCE,
        downtime: Downtime::Restart,
        ..subject.trial(
            FaultKind::Restart,
            "restart",
            "restart",
            "a restart of its containers",
            vec![restart_of(workload)],
        )
    };
    let length = known.restart.0 + BEYOND_RESTART;
    let name = "restart-without-api";
    let fault = format!("a restart of its containers during {} s without API servers", length.as_secs());
    let steps = vec![api_down(length), Step::Wait(Wait(Span::seconds(2))), restart_of(workload)];
    let without_api = Trial {
        lasts: length + RECOVERY,
        patience: PATIENCE,
        downtime: Downtime::Restart,
        parts: vec![restart.name.clone()],
        ..subject.trial(
            FaultKind::RestartWithoutApi,
            name,
            name,
            &fault,
            before_exercise(known, steps, length),
        )
    };
    [restart, without_api].into_iter().chain(drain(subject)).collect()
}

/// None for a DaemonSet, and for pods that cannot do without what a drain deletes.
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
        patience: Duration::from_secs(90),
        downtime: Downtime::UntilReady,
        refusal: is_foreign.then_some(
            "recoup deletes none of your pods and no emptyDir on a cluster that it did not create",
        ),
        ..subject.trial(FaultKind::Drain, "drain", "drain", "a drain of its node", vec![step])
    })
}
