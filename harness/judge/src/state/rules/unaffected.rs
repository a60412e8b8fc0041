//! Decides whether the faults should have left a pod alone.

use super::prelude::*;
use crate::state::faults::ActiveFault;

/// A change of the user's pod is attributed to a restart on its node for this long.
const ATTRIBUTION: Duration = Duration::from_secs(60);

/// A restarted kubelet keeps the probe results only of containers that are at least 10 s older than itself, and recoup sees
/// its start up to 2 s late. See `kubeletRestartGracePeriod` in
/// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/prober/prober_manager.go>.
const NEW_CONTAINER: Duration = Duration::from_secs(12);

/// Whether a container started shortly before the latest restart of its kubelet.
pub(super) fn was_new_at_restart(cx: &Context<'_>, pod: Object<'_, Pod>, container: &Container) -> bool {
    let restarts =
        cx.faults_before(pod.at).filter(|fault| fault.restarts(Process::Kubelet) && fault.is_on(&pod.node));
    let restart = restarts.map(|fault| fault.to.min(pod.at)).max();
    let start = pod
        .track
        .all::<Pod>()
        .find(|then| then.containers.iter().any(|one| one.id == container.id && one.is_running()));
    start
        .zip(restart)
        .is_some_and(|(start, restart)| start.is_live && restart.since(start.at) < NEW_CONTAINER)
}

/// Whether neither the experiment nor the pod itself had a reason to disrupt this version of a pod.
pub(super) fn must_be_unaffected(cx: &Context<'_>, pod: Object<'_, Pod>) -> bool {
    let mut faults = cx.faults_before(pod.at);
    let Some(first) = faults.clone().next() else { return false };
    // The rule node-affinity reports a pod that the kubelet rejects.
    let is_leaving = pod.track.during::<Pod>(pod.at, pod.at.plus(ATTRIBUTION)).any(|later| {
        later.reason == "NodeAffinity"
            || (later.is_deleting() && (later.at == pod.at || pod.mirror_of.is_some()))
    });
    let was_crashed = cx.crashes.iter().any(|(at, uid)| *uid == pod.meta.uid && *at <= pod.at);
    if is_leaving || super::node_affinity::has_lost_label(cx, pod) || was_crashed {
        return false;
    }
    if pod.is_canary() {
        return faults.all(|fault| match fault.effect.process() {
            Some(_) => !matches!(fault.effect, Effect::Maintained { .. }),
            None => !fault.is_on(&pod.node),
        });
    }
    // The user's pod may depend on the API or on other pods, or may fail by itself.
    let is_restart =
        |fault: &ActiveFault<'_>| fault.restarts(Process::Kubelet) || fault.restarts(Process::Containerd);
    pod.track.at::<Pod>(first.from).is_some_and(|before| before.ready)
        && faults.clone().all(is_restart)
        && faults.any(|fault| fault.is_on(&pod.node) && pod.at.since(fault.to) <= ATTRIBUTION)
}
