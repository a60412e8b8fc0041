//! The input of the rules. It has no access to the faults.

use std::{ops::Deref, time::Duration};

use recoup_model::{
    canary::DIRECTORY,
    history::{Container, HasFields, Pod, Resource},
    state::FinalState,
    time::Offset,
};

use super::{
    case::{Case, CaseOutcome},
    history::History,
    track::Object,
};
use crate::{impacts::INFORMER_BACKOFF, requests::LateWrite};

/// Events of two watches may arrive out of order by this much. A `resourceVersion` orders only one resource.
pub(super) const SKEW: Duration = Duration::from_secs(3);
/// A restarted kubelet keeps the probe results only of containers that are at least 10 s older than itself, and recoup sees
/// its start up to 2 s late. See `kubeletRestartGracePeriod` in
/// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/pkg/kubelet/prober/prober_manager.go>.
const NEW_CONTAINER: Duration = Duration::from_secs(12);

/// A step that has removed or rewritten the manifest of the static canary pod.
#[derive(Clone, Copy)]
pub(super) struct ManifestChange {
    pub at: Offset,
    pub is_removal: bool,
}

/// The history, and the facts that rules need to interpret it. It dereferences to the history.
#[derive(Clone)]
pub(super) struct Context<'h> {
    pub history: &'h History,
    /// The version of the control plane.
    pub kubernetes: &'h str,
    /// The start of the baseline.
    pub started: Offset,
    /// The start of the first step.
    pub baseline_end: Offset,
    pub ended: Offset,
    /// Whether this is `recoup observe`, which does not know what happens to the cluster.
    pub is_observation: bool,
    pub has_canaries: bool,
    pub final_state: &'h FinalState,
    /// The node and the time of each known start of a kubelet.
    pub kubelet_starts: Vec<(&'h str, Offset)>,
    /// In chronological order.
    pub manifest_changes: Vec<ManifestChange>,
    /// See [`crate::requests::former_schedulers`].
    pub former_schedulers: Vec<(&'h str, Option<LateWrite<'h>>)>,
    /// The intervals during which the controller-manager's cache is assumed to stand still.
    pub stale_caches: Vec<(Offset, Offset)>,
}

impl<'h> Deref for Context<'h> {
    type Target = &'h History;

    fn deref(&self) -> &&'h History {
        &self.history
    }
}

impl<'h> Context<'h> {
    /// Each pair of consecutive versions. A pair may span a gap.
    pub fn changes<T: HasFields + 'h>(&self, resource: Resource) -> Vec<(Object<'h, T>, Object<'h, T>)> {
        self.history.tracks_of(resource).flat_map(|track| track.all::<T>().zip(track.all().skip(1))).collect()
    }

    /// Like [`Context::changes`], from the first step to the end of observation.
    pub fn changes_after_baseline<T: HasFields + 'h>(
        &self,
        resource: Resource,
    ) -> Vec<(Object<'h, T>, Object<'h, T>)> {
        let mut pairs = self.changes::<T>(resource);
        pairs.retain(|(_, after)| (self.baseline_end..=self.ended).contains(&after.at));
        pairs
    }

    /// A held case for each object that has a version to which a rule applies.
    pub fn held<T: HasFields + 'h>(
        &self,
        resource: Resource,
        applies: impl Fn(&Object<'h, T>) -> bool,
    ) -> Vec<Case<'h>> {
        self.history
            .tracks_of(resource)
            .filter_map(|track| Some(track.all::<T>().find(&applies)?.held()))
            .collect()
    }

    /// Qualifies a violation that is certain only if the history has all changes of `resources` from the time `since`.
    /// There is no case if their watches had not started by then.
    pub fn if_watched(&self, mut case: Case<'h>, resources: &[Resource], since: Offset) -> Option<Case<'h>> {
        let (from, to) = (since.min(case.at.minus(SKEW)), case.at.plus(SKEW));
        for resource in resources {
            let (first_list, gaps) =
                self.history.gaps_in(*resource, &case.track.meta().namespace)?.split_first()?;
            if first_list.overlaps(from, to) || (self.is_observation && to > self.ended) {
                return None;
            }
            if let Some(gap) = gaps.iter().find(|gap| gap.overlaps(from, to)) {
                case.outcome = CaseOutcome::Unobserved(Some(gap));
            }
        }
        Some(case)
    }

    /// An unobserved case for each canary pod to which a rule applies, if one of its containers ran without writing to
    /// the journal.
    pub fn missing_journals(&self, applies: impl Fn(&Object<'h, Pod>) -> bool) -> Vec<Case<'h>> {
        let created = self.history.creations::<Pod>(Resource::Pod).filter(Object::is_canary);
        let silent = created.filter_map(|pod| {
            let has_logged =
                |name: &str| self.journal(pod).iter().any(|entry| entry.source.container == name);
            pod.track.all::<Pod>().filter(&applies).find(|version| {
                let inspected = self.inspections.get(&version.node).and_then(|all| all.last());
                inspected.is_some_and(|(at, _)| *at >= version.at.plus(SKEW))
                    && version
                        .containers
                        .iter()
                        .any(|container| container.is_running() && !has_logged(&container.name))
            })
        });
        let message = |node: &str| {
            format!(
                "a container did not write to the journal on {node}; allow pods to write to the hostPath {DIRECTORY}, \
             for example in the SELinux policy"
            )
        };
        silent.map(|pod| pod.unobserved(message(&pod.node))).collect()
    }

    /// The time of the oldest state on which a controller may have based a decision that recoup saw at `at`.
    pub fn oldest_cache(&self, at: Offset) -> Offset {
        let stale = self.stale_caches.iter().filter(|(from, to)| (*from..=*to).contains(&at));
        let lag = if self.is_observation { INFORMER_BACKOFF } else { SKEW * 3 };
        let oldest = stale.map(|(from, _)| *from).fold(at, Offset::min).minus(lag);
        // The baseline begins only after the controllers have caught up with the canaries.
        if self.has_canaries && at >= self.baseline_end { oldest.max(self.started) } else { oldest }
    }

    /// Whether a container started shortly before its current kubelet did.
    pub fn is_new_container(&self, pod: Object<'_, Pod>, container: &Container) -> bool {
        let starts =
            self.kubelet_starts.iter().filter(|(node, at)| *node == pod.node && *at <= pod.at.plus(SKEW));
        let is_running = |then: &Object<'_, Pod>| {
            then.containers.iter().any(|other| other.id == container.id && other.is_running())
        };
        let times = pod.track.all::<Pod>().find(is_running).zip(starts.map(|(_, at)| *at).max());
        times.is_some_and(|(start, kubelet)| {
            start.is_live && (kubelet.minus(NEW_CONTAINER)..=kubelet).contains(&start.at)
        })
    }
}
