//! Predictions for deleting and replacing pods, and for kube-proxy's routes to them.

use std::time::Duration;

use super::{
    allowance::{
        ACT, Allowance, BACK_OFF, CONTAINER_START, CONTROLLER, CONTROLLERS_START, GRACE, JITTER, NOTICE,
        PING, POD_START, POD_STOP, RESUME,
    },
    api,
    context::{NoPrediction, PredictionContext},
    sum::Sum,
};
use crate::{
    action::Process,
    cluster::configuration::names,
    faults::{Effect, Step},
    suite::When,
};

fn deletes(step: &Step) -> bool {
    matches!(step, Step::DeletePods(_))
}

fn kills(step: &Step) -> bool {
    step.has(|effect| *effect == Effect::PodsEnd)
}

/// The time from the first fault to a later step that deletes pods; none if that step is the first fault.
fn until(context: &PredictionContext<'_>, step: fn(&Step) -> bool) -> Option<Sum> {
    let (waited, acts) = context.waits_before(step)?;
    Some(Sum::new().each(waited, "pause between the fault and the deletion", "`wait` of the steps").high(
        ACT.value * acts,
        "commands on nodes before the deletion",
        ACT.source,
    ))
}

/// Whether a fault affects anything besides containers, pods and kube-proxy, and so may delay replacement
/// pods.
fn delays_replacement(context: &PredictionContext<'_>) -> bool {
    let spares = |effect: &Effect| {
        matches!(effect, Effect::ContainerEnds | Effect::PodsEnd)
            || effect.process() == Some(Process::KubeProxy)
    };
    context.plan.steps.iter().any(|step| step.is_fault() && !step.has(spares))
}

/// The time until a `deletePods` step starts, provided that the control plane is healthy.
fn until_deletion(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    if context.counts_from_undo() || delays_replacement(context) {
        return Err(NoPrediction::Formula);
    }
    until(context, deletes).ok_or(NoPrediction::Formula)
}

/// The prediction for deletion, replacement and routes.
pub(super) fn sum(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    match &context.milestone.when {
        When::Deleted if context.counts_from_undo() => Ok(api::writes_back(context)?.without_lower_bound()),
        When::Deleted => Ok(until_deletion(context)?.allow(&CONTROLLER)),
        When::Replaced if context.counts_from_undo() => after_quorum(context),
        When::Replaced if context.plan.steps.iter().any(kills) && !delays_replacement(context) => {
            let mut earlier = context.plan.steps.iter().take_while(|step| !kills(step));
            if earlier.any(|step| matches!(step, Step::WaitFor(_))) {
                return Err(NoPrediction::Formula);
            }
            let killed = until(context, kills).unwrap_or_default();
            Ok(killed.allow(&CONTROLLER).allow(&CONTROLLER).allow(&POD_START))
        }
        When::Replaced => {
            Ok(until_deletion(context)?.allow(&CONTROLLER).allow(&CONTROLLER).allow(&POD_START))
        }
        When::Fails(pattern) if pattern.0 == "workload/service/@target" => {
            stale_proxy(context)?;
            let responds = context.plan.steps.iter().filter_map(|step| match step {
                Step::DeletePods(settings) => Some(settings.grace.0.saturating_sub(GRACE.value)),
                _ => None,
            });
            let longer = responds.max().unwrap_or_default();
            let sum = until_deletion(context)?.each(longer, "longer grace period", "`grace` of the step");
            Ok(sum.allow(&CONTROLLER).allow(&GRACE).allow(&POD_STOP))
        }
        When::Stable(pattern) | When::Succeeds(pattern) | When::LastWrongAnswer(pattern)
            if pattern.0 == "workload/service/@target" =>
        {
            let (duration, follows) = stale_proxy(context)?;
            let sync = context.config.setting(names::PROXY_SYNC);
            let sum = follows.iter().fold(context.undone(duration), |sum, one| sum.allow(one));
            Ok(sum.high_setting(&sync, "minimum time between two changes of kube-proxy's rules"))
        }
        _ => Err(NoPrediction::Formula),
    }
}

/// How long kube-proxy misses pod deletions, and the allowances for catching up afterwards.
fn stale_proxy(context: &PredictionContext<'_>) -> Result<(Duration, &'static [Allowance]), NoPrediction> {
    let steps = &context.plan.steps;
    let mut faults = steps.iter().filter(|step| step.breaks());
    let (Some(fault), None, true) = (faults.next(), faults.next(), steps.iter().any(deletes)) else {
        return Err(NoPrediction::Formula);
    };
    let duration = fault.duration().ok_or(NoPrediction::Formula)?.0;
    match fault.fault().effects()[..] {
        [Effect::Hangs { process: Process::KubeProxy }] => Ok((duration, &[RESUME])),
        [Effect::Disconnected { process: Process::KubeProxy }] => Ok((duration, &[PING])),
        [Effect::StaysDown { process: Process::KubeProxy, .. }] => {
            Ok((duration, &[NOTICE, BACK_OFF, CONTAINER_START, RESUME]))
        }
        _ => Err(NoPrediction::Formula),
    }
}

/// The time until a deleted pod is replaced after a loss of quorum. Writes must work again, and both
/// kube-controller-manager and kube-scheduler must elect a leader. The two elections run in parallel.
fn after_quorum(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    let sum = api::writes_back(context)?;
    let lost = crate::cluster::observation::LEASES.map(|lease| context.config.election(lease));
    let Some(slowest) = lost.iter().max_by_key(|election| election.lease_duration.most()) else {
        return Err(NoPrediction::Formula);
    };
    let retry = &slowest.retry_period;
    Ok(sum
        .high_setting(&slowest.lease_duration, "lease duration, because the holder could not renew its Lease")
        .high(
            retry.most().0.mul_f64(JITTER),
            "a candidate polls the Lease every 1 to 2.2 retry periods",
            &retry.source,
        )
        .allow(&CONTROLLERS_START)
        .allow(&CONTROLLER)
        .allow(&POD_START)
        .without_lower_bound())
}
