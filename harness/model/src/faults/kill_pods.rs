use std::{sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Compare, Deletion, Effect, Evaluation, EvidenceCheck, Fault, IMMEDIATE_TIMEOUT, Injection,
    InjectionError, PodSelector, Reading, Site, all, shown,
};
use crate::{
    action::{Capability, NodeAction, Signal},
    actions::{ApiAction, Pod},
    quantity::Percent,
    time::Span,
};

/// The timeout for replacement pods, whose restart backoff can reach five minutes. See `MaxContainerBackOff`
/// in <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
const REPLACED_LIMIT: Duration = Duration::from_secs(330);
/// The default grace period of a pod. See `DefaultTerminationGracePeriodSeconds` in
/// <https://github.com/kubernetes/api/blob/v0.35.0/core/v1/types.go>.
const TERM_LIMIT: Duration = Duration::from_secs(30);

/// `killPods:` deletes some of the selected pods, or sends a signal to their containers. The milestone `when:
/// replaced` is reached when as many pods are ready as before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KillPods {
    /// The pods to choose from, for example `{namespace: shop, deployment: web}` (default: the echo pods of
    /// `workload`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<PodSelector>,
    /// The number of ready pods to delete, chosen by the run's seed. Set either `count` or `share`. With
    /// `holderOf`, you can omit both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// The percentage of ready pods to delete, for example `50%`. The number of pods is rounded up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share: Option<Percent>,
    /// The grace period in whole seconds, for example `10s` (default: the pods are deleted immediately).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace: Option<Span>,
    /// Uses each pod's `terminationGracePeriodSeconds`, like `kubectl delete` (default false).
    #[serde(default, rename = "ownGrace", skip_serializing_if = "std::ops::Not::not")]
    pub own_grace: bool,
    /// Sends `KILL`, `TERM` or `STOP` to the containers instead of deleting the pods. This requires access to
    /// the nodes. `STOP` also requires `for`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signal: Option<Signal>,
    /// How long `STOP` freezes the containers, for example `30s`.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
}

/// 100 % as a [`Percent`].
const ALL: u64 = 1_000_000;

impl KillPods {
    /// The number of pods to delete if `ready` pods are ready.
    pub fn count_of(&self, ready: usize) -> usize {
        let share = self.share.map_or(1, |share| (ready as u64 * u64::from(share.0)).div_ceil(ALL));
        let count = self.count.map_or(share, u64::from);
        usize::try_from(count).unwrap_or(usize::MAX)
    }

    /// Whether recoup can predict the recovery time. It can only for echo pods that are deleted without a
    /// grace period.
    pub(crate) fn is_predictable(&self) -> bool {
        self.of.is_none() && !self.has_grace() && self.signal.is_none()
    }

    pub(super) fn has_grace(&self) -> bool {
        self.grace.is_some() || self.own_grace
    }

    fn targets_holder(&self) -> bool {
        self.of.as_ref().is_some_and(|of| of.holder_of.is_some())
    }

    fn selected(&self) -> String {
        self.of.as_ref().map_or_else(|| "the echo pods".to_owned(), ToString::to_string)
    }

    fn list(&self) -> ApiAction {
        ApiAction::Pods { of: self.of.clone() }
    }

    /// Checks that as many pods are ready as before. A signalled pod counts only after a restart, because it
    /// stays Ready until the kubelet notices the exit.
    fn replacement(&self, targeted: &[Pod], before: usize) -> EvidenceCheck {
        let targeted = targeted.to_vec();
        EvidenceCheck::of_api_read(
            "",
            "as many pods are ready as before",
            self.list(),
            REPLACED_LIMIT,
            move |seen| {
                let is_old = |pod: &Pod| {
                    targeted.iter().any(|old| old.is(pod) && pod.state.restarts <= old.state.restarts)
                };
                shown(seen.pods.iter().filter(|pod| pod.state.serves() && !is_old(pod)).count() >= before)
            },
        )
    }

    fn delete(&self, pods: Vec<Pod>, before: usize) -> Injection {
        let targeted = pods.clone();
        let has_grace = self.has_grace();
        let check = if has_grace { "the killed pods are terminating" } else { "the killed pods are gone" };
        let gone = EvidenceCheck::of_api_read("", check, self.list(), IMMEDIATE_TIMEOUT, move |seen| {
            let stays =
                |pod: &&Pod| targeted.iter().any(|old| old.is(pod)) && !(has_grace && pod.state.deleting);
            let left = seen.pods.iter().filter(stays).count();
            let seen =
                format!("{} of {} pods; {before} were ready before", targeted.len() - left, targeted.len());
            if left == 0 { Evaluation::Met(seen) } else { Evaluation::Unmet(seen) }
        });
        let ended = has_grace.then(|| EvidenceCheck::of_termination(&pods, self.grace, self.list()));
        let chosen = Pod::names(&pods);
        let request = ApiAction::DeletePods { pods, grace: self.grace, own_grace: self.own_grace };
        let deletion = Some(Deletion {
            pods: chosen.clone(),
            request,
            within: Span::default(),
            then: None,
            gone: ended,
        });
        Injection { chosen, deletion, checks: vec![gone], ..Injection::default() }
    }
}

/// Returns the pod's node, and the injection that signals the pod's containers.
fn send(signal: Signal, pod: &Pod) -> (String, Injection) {
    let node = pod.state.node.clone().unwrap_or_default();
    let name = &pod.state.name;
    let containers = pod.containers.clone();
    let action =
        |signal| NodeAction::SignalContainers { pod: name.clone(), containers: containers.clone(), signal };
    let is_stop = signal == Signal::Stop;
    let shows = move |before: Option<&Reading>, now: &Reading| {
        let had_some = before.is_some_and(|one| !one.report.processes.is_empty());
        let now = &now.report.processes;
        let is_frozen = !now.is_empty() && now.iter().all(|process| process.state == 'T');
        shown(had_some && if is_stop { is_frozen } else { now.is_empty() })
    };
    let check = EvidenceCheck {
        node: node.clone(),
        check: format!("the processes of {name} {}", if is_stop { "are frozen" } else { "exited" }),
        read: NodeAction::InspectContainers { containers: containers.clone() }.into(),
        within: if signal == Signal::Term { TERM_LIMIT } else { IMMEDIATE_TIMEOUT },
        is_outcome: false,
        compare: Compare::Before,
        shows: Arc::new(shows),
    };
    let injection = Injection {
        chosen: vec![name.clone()],
        undo: all(is_stop.then(|| action(Signal::Cont))),
        actions: all([action(signal)]),
        checks: vec![check],
        ..Injection::default()
    };
    (node, injection)
}

impl Fault for KillPods {
    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn effects(&self) -> Vec<Effect> {
        vec![if self.signal == Some(Signal::Stop) { Effect::PodsHang } else { Effect::PodsEnd }]
    }

    fn needs(&self) -> Vec<Capability> {
        self.signal.map(|_| Capability::Signal).into_iter().collect()
    }

    fn needs_real(&self) -> Option<&'static str> {
        let signals = self.signal.map(|_| "container processes");
        self.of.as_ref().map(|_| "pods other than recoup's own").or(signals)
    }

    fn describe(&self, _nodes: &str) -> String {
        let count = self.count.map(|count| count.to_string()).or(self.share.map(|share| share.to_string()));
        let pods =
            format!("{}{}", count.map(|count| format!("{count} of ")).unwrap_or_default(), self.selected());
        match (self.signal, self.grace) {
            (Some(signal), _) => format!("{signal} to {pods}{}", super::duration_suffix(self.duration)),
            (None, Some(grace)) => format!("{pods} deleted with a grace period of {grace}"),
            (None, None) if self.own_grace => format!("{pods} deleted with their own grace period"),
            (None, None) => format!("{pods} killed"),
        }
    }

    fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        let given = usize::from(self.count.is_some()) + usize::from(self.share.is_some());
        reject_if(
            given == 2 || (given == 0 && !self.targets_holder()),
            "",
            "needs either `count` or `share`",
        );
        reject_if(self.count == Some(0), ".count", "must be at least 1");
        let outside = self.share.is_some_and(|share| share.0 == 0 || u64::from(share.0) > ALL);
        reject_if(outside, ".share", "must be above 0% and at most 100%");
        self.of.iter().for_each(|of| of.check(".of", reject_if));
        reject_if(
            self.signal.is_some() && self.grace.is_some(),
            ".grace",
            "applies only to a deletion, and cannot be combined with `signal`",
        );
        let is_other = self.signal.is_some() || self.grace.is_some();
        reject_if(self.own_grace && is_other, ".ownGrace", "cannot be combined with `grace` or `signal`");
        reject_if(self.signal == Some(Signal::Cont), ".signal", "must be KILL, TERM or STOP");
        let is_stop = self.signal == Some(Signal::Stop);
        reject_if(is_stop && self.duration.is_none(), "", "STOP needs `for`, the duration of the fault");
        reject_if(!is_stop && self.duration.is_some(), ".for", "is only for `signal: STOP`");
    }

    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        vec![self.list()]
    }

    fn build_injections(&self, site: &Site<'_>) -> Result<Vec<(String, Injection)>, InjectionError> {
        let mut pods: Vec<Pod> =
            site.first_report()?.pods.iter().filter(|pod| pod.state.serves()).cloned().collect();
        let before = pods.len();
        pods.truncate(self.count_of(before));
        let replacement = self.duration.is_none().then(|| self.replacement(&pods, before));
        let mut injections = match self.signal {
            _ if pods.is_empty() => return Err(InjectionError::NoReadyPod { selection: self.selected() }),
            Some(signal) => pods.iter().map(|pod| send(signal, pod)).collect(),
            None => vec![(String::new(), self.delete(pods, before))],
        };
        injections[0].1.replacement = replacement;
        Ok(injections)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_rounded_up_so_that_it_kills_at_least_one() {
        let of_five = |count, share| KillPods { count, share, ..KillPods::default() }.count_of(5);
        assert_eq!(of_five(None, Some(Percent(500_000))), 3);
        assert_eq!(of_five(None, Some(Percent(10_000))), 1);
        assert_eq!(of_five(Some(2), None), 2);
    }
}
