//! Follows one workload that has pods on the drained node.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::{
        drain::{Block, DrainedPod, DrainedWorkload, LeftInPlace},
        workloads::{Workload, Workloads},
    },
    time::{Offset, Span},
};

use super::blocks::Blocked;
use crate::{
    cluster::DrainRequest,
    kubernetes::{
        client::api::Server,
        discovery::{listing::Listing, pod::Pod, pod_watch::PodWatch, unready_pods::diagnose},
    },
};

/// The scheduler tries a pod again when another one is deleted, after a back-off.
const RESCHEDULING: Duration = Duration::from_secs(4);

/// After this time, a slow replacement no longer delays the evictions of other workloads.
const START: Duration = Duration::from_secs(8);

/// A pod on the drained node.
pub(super) struct Target<'a> {
    pub object: &'a Pod,
    pub log: DrainedPod,
    /// What keeps the pod on the node at the moment.
    pub blocked: Option<Blocked>,
    /// Whether the pod is left in place, so that its evictions are only dry runs.
    pub stays: bool,
}

impl Target<'_> {
    /// Whether the pod still needs an eviction.
    pub fn is_due(&self) -> bool {
        self.log.evicted.is_none() && self.log.gone.is_none()
    }
}

pub(super) struct Subject<'a> {
    log: DrainedWorkload,
    before: &'a Workload,
    pods: Vec<Target<'a>>,
    /// The UIDs of the pods that have been ready.
    seen_ready: BTreeSet<String>,
    /// Whether a replacement is missing, and may still become ready without the node.
    is_starting: bool,
}

impl<'a> Subject<'a> {
    /// The workloads on the node, except for those that run on every node, and recoup's own.
    pub fn all(first: &'a Listing, request: &DrainRequest<'_>) -> Vec<Subject<'a>> {
        let mut by_workload: BTreeMap<String, Vec<&Pod>> = BTreeMap::new();
        for pod in first.pods.iter().filter(|pod| pod.spec.node_name == request.node && pod.is_active()) {
            by_workload.entry(pod.workload_name()).or_default().push(pod);
        }
        let subject = |(object, mut pods): (String, Vec<&'a Pod>)| {
            let before: &Workload =
                first.workloads.get(&object).filter(|workload| !workload.is_per_node())?;
            // An operator may own both servers and pods that run once.
            pods.retain(|pod| pod.completes() == before.completes);
            let example: &Pod = pods.first()?;
            let left: Option<LeftInPlace> = LeftInPlace::of(&object, before, request.accepted);
            let ready = first.pods.iter().filter(|pod| pod.is_ready() && is_sibling(pod, example));
            Some(Subject {
                seen_ready: ready.map(|pod| pod.metadata.uid.clone()).collect(),
                log: DrainedWorkload {
                    left,
                    object,
                    class: before.class(),
                    is_add_on: before.is_add_on,
                    ready: before.ready().count(),
                    is_unmanaged: !before.is_maintained(),
                    has_pre_stop: example.has_pre_stop(),
                    sleep: Span::seconds(example.pre_stop_sleep().into()),
                    early_sidecar: example.early_sidecar().cloned(),
                    has_readiness_probe: example
                        .spec
                        .containers
                        .iter()
                        .any(|container| container.readiness_probe.is_some()),
                    grace: Span::seconds(example.spec.termination_grace_period_seconds),
                    ..DrainedWorkload::default()
                },
                before,
                pods: Vec::from_iter(pods.into_iter().map(|object| Target {
                    object,
                    log: DrainedPod { name: object.metadata.name.clone(), ..DrainedPod::default() },
                    blocked: None,
                    stays: left.is_some(),
                })),
                is_starting: false,
            })
        };
        by_workload.into_iter().filter_map(subject).collect()
    }

    pub fn name(&self) -> &str {
        &self.log.object
    }

    /// The pods that recoup may evict.
    pub fn pods(&self) -> impl Iterator<Item = &Target<'a>> {
        self.pods.iter().filter(|pod| !pod.stays)
    }

    /// The pods that get an eviction. A dry run deletes nothing, so it includes those that are left in place. Such a pod
    /// remains a target for as long as it would block a real drain.
    pub fn targets(&mut self, dry_run: bool) -> impl Iterator<Item = &mut Target<'a>> {
        self.pods.iter_mut().filter(move |pod| dry_run || !pod.stays || pod.blocked.is_some())
    }

    /// Whether the workload has lost a pod that should get a replacement.
    fn awaits_replacement(&self) -> bool {
        self.before.is_maintained() && self.pods().any(|pod| !pod.is_due())
    }

    /// Logs the current state of the pods. Returns whether a pod has gone, or a replacement has become ready.
    pub fn observe(&mut self, watch: &PodWatch, now: Offset) -> bool {
        let example: &Pod = self.pods[0].object;
        let current: Vec<&Pod> = watch.pods().filter(|pod| is_sibling(pod, example)).collect();
        let mut has_progressed: bool = false;
        for Target { object, log, blocked, .. } in self.targets(false).filter(|pod| pod.log.gone.is_none()) {
            let is_it = |pod: &&Pod| pod.metadata.uid == object.metadata.uid;
            let state: Option<&Pod> = current.iter().copied().find(is_it);
            log.was_killed |= state.or(watch.deleted.iter().find(is_it)).is_some_and(Pod::was_killed);
            match (state, log.evicted) {
                (None, _) => (log.gone, *blocked, has_progressed) = (Some(now), None, true),
                (Some(pod), Some(_)) if pod.has_terminated() && !pod.metadata.finalizers.is_empty() => {
                    let block = Block::Finalizers { names: pod.metadata.finalizers.to_vec() };
                    *blocked =
                        Some(Blocked::new(block, now, Some(Blocked::FINALIZING)).continuing(blocked.take()));
                }
                _ => {}
            }
        }
        let is_new = |pod: &Pod| self.pods.iter().all(|old| old.object.metadata.uid != pod.metadata.uid);
        self.log.has_returned |= current.iter().any(|pod| {
            pod.is_active() && !pod.completes() && pod.spec.node_name == example.spec.node_name && is_new(pod)
        });
        for pod in current.iter().filter(|pod| pod.is_ready()) {
            if self.seen_ready.insert(pod.metadata.uid.clone()) {
                self.log.replaced.push(now);
                has_progressed = true;
            }
        }
        let is_down: bool =
            self.log.ready > 0 && self.awaits_replacement() && !current.iter().any(|pod| pod.is_serving());
        match self.log.outages.last_mut() {
            Some((_, end @ None)) => *end = (!is_down).then_some(now),
            _ => self.log.outages.extend(is_down.then_some((now, None))),
        }
        has_progressed
    }

    /// Finds out whether replacements are missing, and why. A failed read leaves the reason unknown.
    pub async fn diagnose(&mut self, server: &Server, workloads: &Workloads, now: Offset) {
        let none = Workload::default();
        let current: &Workload = workloads.get(&self.log.object).unwrap_or(&none);
        let is_incomplete: bool = self.awaits_replacement()
            && current.ready().count() < self.log.ready.min(current.desired.unwrap_or(usize::MAX));
        (self.log.unready, self.is_starting) = (None, false);
        if is_incomplete {
            let last_gone: Offset = self.pods().filter_map(|pod| pod.log.gone).max().unwrap_or_default();
            self.log.unready =
                diagnose(server, &self.log.object, current, &BTreeSet::new()).await.ok().flatten();
            let was_unready =
                |name: &String| self.before.pods.iter().any(|pod| pod.name == *name && !pod.is_ready);
            let are_others_ready: bool =
                current.pods.iter().all(|pod| pod.is_ready || was_unready(&pod.name));
            self.is_starting = !self.log.unready.as_ref().is_some_and(|unready| {
                unready.is_stuck
                    || unready.is_unschedulable && are_others_ready && now.since(last_gone) >= RESCHEDULING
            });
        }
    }

    /// Whether a replacement is starting, and has not been doing so for long.
    pub fn is_moving(&self, now: Offset) -> bool {
        self.is_starting
            && self.pods().any(|pod| pod.log.evicted.is_some_and(|evicted| now.since(evicted) < START))
    }

    /// Whether waiting longer would change nothing.
    pub fn is_settled(&self, now: Offset) -> bool {
        let is_over = |pod: &Target<'_>| {
            pod.log.gone.is_some() || pod.blocked.as_ref().map_or(pod.stays, |blocked| blocked.is_final(now))
        };
        !self.is_starting && self.pods.iter().all(is_over)
    }

    pub fn into_log(self) -> DrainedWorkload {
        DrainedWorkload { pods: self.pods.into_iter().map(|pod| pod.log).collect(), ..self.log }
    }
}

/// Whether both pods belong to the same workload.
pub(super) fn is_sibling(pod: &Pod, other: &Pod) -> bool {
    pod.namespace() == other.namespace() && pod.workload() == other.workload()
}
