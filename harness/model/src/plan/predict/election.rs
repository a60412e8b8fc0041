//! Predictions for client-go's Lease-based leader election.

use std::time::Duration;

use super::{
    allowance::{CONTROLLERS_START, JITTER, SCHEDULER_START},
    context::{Disruption, FaultImpact, NoPrediction, PredictionContext, within_fault},
    sum::Sum,
};
use crate::{action::Process, cluster::configuration::Election, faults::Target, suite::When};

/// The component that uses `lease`.
fn process(lease: &str) -> Option<Process> {
    [Process::KubeControllerManager, Process::KubeScheduler].into_iter().find(|one| one.program() == lease)
}

/// The time from the loss of the Lease holder until a candidate acquires the Lease.
///
/// The holder renews the Lease every retry period. A candidate reads it every 1 to 2.2 retry periods, counts
/// the lease duration from when it first saw the last renewal, and takes over at its next attempt. See
/// `tryAcquireOrRenew` in
/// <https://github.com/kubernetes/client-go/blob/v0.36.2/tools/leaderelection/leaderelection.go>.
pub(super) fn takeover(election: &Election, lease: &str, term: bool) -> Sum {
    let retry = &election.retry_period;
    let stretched = Duration::mul_f64(retry.most().0, JITTER);
    let pause = "a candidate polls the Lease every 1 to 2.2 retry periods";
    let release = &election.release;
    if term && release.value == Some(true) {
        let source = format!("{lease} of {} releases its lease on exit", release.source);
        return Sum::new()
            .low(Duration::ZERO, "the holder releases its lease", &source)
            .high_setting(retry, "the holder may first finish a renewal")
            .high(stretched, pause, &retry.source);
    }
    let sum = Sum::new()
        .both(&election.lease_duration, "lease duration")
        .low_less(retry.most().0, "the last renewal was up to one retry period earlier", &retry.source)
        .high(stretched, &format!("{pause}: until it has seen the last renewal"), &retry.source)
        .high(stretched, &format!("{pause}: until it takes the expired lease"), &retry.source);
    match (term, release.value) {
        // This version may or may not release the Lease, so there is no lower bound.
        (true, None) => sum.without_lower_bound(),
        _ => sum,
    }
}

fn of_holder<'a>(context: &PredictionContext<'a>, lease: &str) -> Option<FaultImpact<'a>> {
    let impact = context.only(process(lease)?)?;
    let holder = matches!(impact.on, Target::LeaseHolder(held) if held == lease);
    (holder && impact.times == 1 && !context.counts_from_undo()).then_some(impact)
}

fn taken(context: &PredictionContext<'_>, lease: &str) -> Result<Sum, NoPrediction> {
    let impact = of_holder(context, lease).ok_or(NoPrediction::Formula)?;
    let sum = takeover(&context.config.election(lease), lease, impact.disruption == Disruption::Term);
    within_fault(sum, impact.duration())
}

/// The prediction for leader election.
pub(super) fn sum(context: &PredictionContext<'_>) -> Result<Sum, NoPrediction> {
    match &context.milestone.when {
        When::NewHolder(lease) => taken(context, lease),
        When::Stable(pattern) | When::Succeeds(pattern) => {
            let (lease, start, rate) = match pattern.0.as_str() {
                "converge" => {
                    ("kube-controller-manager", CONTROLLERS_START, context.plan.probes.convergence())
                }
                "schedule" => ("kube-scheduler", SCHEDULER_START, context.plan.probes.scheduling()),
                _ => return Err(NoPrediction::Formula),
            };
            let slow = rate.and_then(|rate| rate.slow).unwrap_or_default().0;
            let sum = taken(context, lease)?.allow(&start);
            Ok(sum.high(
                slow,
                "an operation that takes this long still counts as successful",
                "`slow` of the probe",
            ))
        }
        _ => Err(NoPrediction::Formula),
    }
}
