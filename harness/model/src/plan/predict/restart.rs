//! Predictions for restarts of containers and static pods by the kubelet, and of units by systemd.

use std::time::Duration;

use super::{
    allowance::{
        ACT, Allowance, BACK_OFF, CONTAINER_START, KUBELET_START, MIRROR_POD, NOTICE, RESUME,
        STATIC_POD_GRACE,
    },
    context::{Disruption, FaultImpact, NoPrediction, PredictionContext},
    sum::Sum,
};
use crate::{
    action::Process,
    cluster::configuration::{Configuration, names},
    faults::{Effect, Step},
    suite::When,
};

/// The first Kubernetes minor version in which kubeadm points the kubelet of a control plane node at the
/// local API server.
const LOCAL_KUBELETS: u32 = 33;

/// The shortest freeze after which the kubelet may restart a static pod. The eighth liveness probe starts after at least
/// 70 s, and can still fail while the process resumes.
const FAILS_LIVENESS: Duration = Duration::from_secs(70).saturating_sub(RESUME.value);

/// Adds the time for a container's first restart, which has no back-off.
fn container(sum: Sum) -> Sum {
    sum.allow(&NOTICE).allow(&CONTAINER_START)
}

/// Adds the time to start a static pod after its manifest is restored. A kubelet that uses the local API
/// server first tries to delete the mirror pod through that server, which is down until the static pod runs.
fn manifest(sum: Sum, config: &Configuration) -> Sum {
    let check = config.setting(names::FILE_CHECK);
    let sum = sum
        .high_setting(&check, "interval of the kubelet's file check, if it misses the change")
        .allow(&BACK_OFF)
        .allow(&CONTAINER_START);
    if config.minor < LOCAL_KUBELETS { sum } else { sum.allow(&MIRROR_POD) }
}

/// The time until an API server or etcd member recovers from a process fault. `ends` is the allowance for
/// graceful shutdown, and `starts` for startup.
pub(super) fn static_pod(
    context: &PredictionContext<'_>,
    impact: &FaultImpact<'_>,
    ends: &Allowance,
    starts: &Allowance,
) -> Sum {
    match impact.disruption {
        Disruption::Kill => container(Sum::new()).allow(starts),
        Disruption::Term => container(Sum::new().allow(ends)).allow(starts),
        Disruption::Stop(duration) if duration >= FAILS_LIVENESS => {
            let resumed = context.undone(duration).without_lower_bound().allow(&RESUME);
            let stopped = "grace period, if the frozen container has failed its liveness probe";
            container(resumed.high(STATIC_POD_GRACE.value, stopped, STATIC_POD_GRACE.source)).allow(starts)
        }
        Disruption::Stop(duration) => context.undone(duration).allow(&RESUME),
        Disruption::Held(duration) => container(context.undone(duration)).allow(starts),
        Disruption::Removed(duration) => manifest(context.undone(duration), context.config).allow(starts),
    }
}

/// The prediction for the kubelet's unit and for a killed container of an echo pod.
pub(super) fn sum(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let (When::Stable(pattern) | When::Succeeds(pattern)) = &context.milestone.when else {
        return Err(NoPrediction::Formula);
    };
    match pattern.0.as_str() {
        "health/kubelet/@target" => kubelet(context),
        "workload/pod/@target" => killed_container(context),
        _ => Err(NoPrediction::Formula),
    }
}

const WAIT: &str = "systemd's pause before it restarts the unit";

fn kubelet(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let impact = context.only(Process::Kubelet).ok_or(NoPrediction::Formula)?;
    let restart = context.config.setting(names::KUBELET_RESTART);
    let sum = match impact.disruption {
        // Counted from the last signal.
        Disruption::Kill | Disruption::Term if context.counts_from_undo() => {
            Sum::new().both(&restart, WAIT).allow(&KUBELET_START)
        }
        // A long pause between two signals looks like recovery, so the lower bound is that of the first restart.
        Disruption::Kill | Disruption::Term => {
            let times = impact.times;
            let each =
                |what: &str| if times > 1 { format!("{what}, {times} times") } else { what.to_owned() };
            let sum = Sum::new()
                .low(restart.value.0, WAIT, &restart.source)
                .high(restart.most().0 * times, &each(WAIT), &restart.source)
                .high(KUBELET_START.value * times, &each(KUBELET_START.what), KUBELET_START.source);
            match times {
                1 => sum,
                _ => sum.high(
                    impact.every * times.saturating_sub(1),
                    "pauses between the signals",
                    "`every` of the step",
                ),
            }
        }
        Disruption::Stop(duration) => context.undone(duration).allow(&RESUME),
        Disruption::Held(duration) => context.undone(duration).allow(&KUBELET_START),
        Disruption::Removed(_) => return Err(NoPrediction::Formula),
    };
    Ok(sum)
}

fn killed_container(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let steps = &context.plan.steps;
    let mut faults = steps.iter().filter(|step| step.is_fault());
    let kills = |step: &Step| step.has(|effect| *effect == Effect::ContainerEnds);
    let first = faults.next().is_some_and(kills);
    // With another fault on the same node, the two could not be distinguished.
    let alone = steps.iter().filter(|step| kills(step)).count() == 1
        && steps.iter().all(|step| kills(step) || !super::node::targets_workers(step));
    if context.counts_from_undo() || !alone {
        return Err(NoPrediction::Formula);
    }
    let sum = match context.waits_before(kills) {
        Some((waited, acts)) => Sum::new()
            .each(waited, "pause between the first fault and the kill", "`wait` of the steps")
            .high(ACT.value * acts.max(1), "commands on nodes before the kill", ACT.source),
        None if first => Sum::new(),
        None => return Err(NoPrediction::Formula),
    };
    Ok(container(sum).allow(&BACK_OFF))
}
