//! Explains a drain or a reboot that does not complete.

use recoup_model::{
    cluster::drain::{Block, DrainLog, DrainedWorkload},
    humanize,
    result::{Verdict, drain::DrainCause},
    time::Span,
};

use super::{
    Found,
    causes::{Explanation, HANDLE_SIGTERM, Period, of_replacement},
};
use crate::host::Failure;

/// The finding for the first pod of a workload that has made recoup give up.
pub(super) fn find(workload: &DrainedWorkload, log: &DrainLog) -> Option<Found> {
    // A blocked eviction may only be waiting for another pod of the workload, which does not terminate.
    let blocked = workload.pods.iter().filter_map(|pod| Some((pod, pod.block.as_ref()?)));
    let (pod, block) = blocked.min_by_key(|(pod, _)| pod.evicted.is_none())?;
    let interval = (log.began, log.ended);
    let waited = Span(log.ended.since(pod.evicted.unwrap_or(log.began)));
    let mut verdict: Verdict = Verdict::Fail;
    let explanation: Explanation = match block {
        Block::NoDisruption { budget, pods, is_operated } => Explanation::new(
            DrainCause::NoDisruptionAllowed,
            format!(
                "{budget} allows no disruption: it demands {}, and selects no more",
                humanize::count(*pods, "ready pod")
            ),
            match is_operated {
                false if workload.is_unmanaged => "Let the pod finish before a drain, or remove the budget",
                true => {
                    "If an operator manages the budget, find out why it has not released the pod; otherwise set maxUnavailable: 1"
                }
                false => "Set maxUnavailable: 1",
            },
        ),
        Block::InvalidBudget { budget, message } => Explanation::new(
            DrainCause::InvalidBudget,
            format!("Kubernetes cannot evaluate {budget}, and so allows no eviction: {message}"),
            "For pods whose owner has no scale subresource, use an integer in minAvailable",
        ),
        Block::SeveralBudgets { budgets } => Explanation::new(
            DrainCause::SeveralBudgets,
            format!(
                "{} select the pod, and the eviction API rejects a pod with several budgets",
                humanize::list(budgets)
            ),
            "Let each pod have only one budget",
        ),
        Block::BudgetInUse { budget, is_replacement: true, unready: Some(unready) } => {
            let own: Explanation = of_replacement(unready, interval);
            Explanation { why: format!("{budget} allows no further disruption while {}", own.why), ..own }
        }
        Block::BudgetInUse { budget, is_replacement: true, unready: None } => Explanation::new(
            DrainCause::ReplacementNotReady,
            format!("{budget} waits for a replacement that is not ready"),
            "Check the events of the workload's controller, for example for a full ResourceQuota",
        )
        .or_delay(Failure::unrecovered(interval)),
        Block::BudgetInUse { budget, is_replacement: false, unready } => Explanation::new(
            DrainCause::UnreadyPod,
            format!(
                "a pod that was already unready uses up {budget}{}",
                unready.as_ref().map(|unready| format!(": {}", unready.why)).unwrap_or_default()
            ),
            "Repair that pod. With unhealthyPodEvictionPolicy: AlwaysAllow, at least unready pods can be evicted",
        ),
        Block::Denied { message } => Explanation::new(
            DrainCause::EvictionDenied,
            format!("its eviction is denied: {message}"),
            "Change that webhook or policy, or do what its message asks before a drain",
        ),
        Block::WebhookFails { message } => Explanation::new(
            DrainCause::WebhookFails,
            format!("a webhook must admit its eviction, but does not respond: {message}"),
            "Repair that webhook, or remove its configuration if its software is gone",
        )
        .or_delay(Failure::unrecovered(interval)),
        Block::Finalizers { names } => Explanation::new(
            DrainCause::Finalizer,
            format!("it has exited, but nothing removes its finalizer {}", humanize::list(names)),
            "Repair the controller that owns the finalizer, and make sure that it runs during a drain",
        ),
        Block::Terminating if waited > workload.grace => Explanation::new(
            DrainCause::Unknown,
            format!(
                "it was still terminating {waited} after its eviction, beyond its grace period of {}",
                workload.grace
            ),
            "Read the kubelet's log on the node; a volume may fail to unmount",
        )
        .or_delay(Failure::unrecovered(interval)),
        Block::Terminating if workload.has_pre_stop => {
            verdict = Verdict::Inconclusive;
            Explanation::new(
                DrainCause::Unknown,
                format!(
                    "its preStop hook or its shutdown took more than {waited}, which its grace period of {} allows",
                    workload.grace
                ),
                "If that is intended, raise `within` in a copy of the experiment",
            )
        }
        Block::Terminating => Explanation::new(
            DrainCause::IgnoresSigterm,
            format!("it still ran {waited} after SIGTERM, and its grace period is {}", workload.grace),
            HANDLE_SIGTERM,
        ),
        Block::Error { message } => {
            verdict = Verdict::Inconclusive;
            Explanation::new(
                DrainCause::Unknown,
                format!("its eviction kept failing: {message}"),
                "Check the API servers, and try again",
            )
        }
    };
    let effect: String = format!("the drain hangs on pod {} of {}", pod.name, workload.object);
    Some(Found { workload: workload.object.clone(), verdict, effect, outage: None, explanation })
}

/// The finding for a node that is not ready after its reboot.
pub(super) fn of_boot(waited @ (began, ended): Period) -> Found {
    let why: &str = "its kubelet sent no heartbeat, or did not report the node as Ready";
    Found {
        workload: String::new(),
        verdict: Verdict::Fail,
        effect: format!("the node had not come back {} after its shutdown", Span(ended.since(began))),
        outage: None,
        explanation: Explanation::new(
            DrainCause::Reboot,
            why,
            "Read the node's console and the kubelet's log",
        )
        .or_delay(Failure::unrecovered(waited)),
    }
}
