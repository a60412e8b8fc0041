//! The states of the user's application over time, and whether it is as whole as before the fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::{
        application::{ApplicationPart, ApplicationPod, ApplicationState, PodStatus},
        objects::ObjectRef,
    },
    record::event::{Event, Phase, Record},
    time::Offset,
};

/// A controller reacts to a change of its pods within this time.
const REACTION: Duration = Duration::from_secs(2);
/// After an outage of the API, a kubelet reports its pods within 10 s. And a container that keeps crashing looks ready
/// for a moment after each start.
const DOUBT: Duration = Duration::from_secs(12);
/// The least time that an application gets to become whole on a healthy cluster.
const PATIENCE: Duration = Duration::from_secs(120);
/// The time that a container gets to become ready after its back-off, and a StatefulSet to replace an outdated pod.
const LAST_CHANCE: Duration = Duration::from_secs(30);
/// A kubelet's longest back-off.
const BACK_OFF: Duration = Duration::from_secs(300);

/// What the record says about the application.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Each new state; none from when it could not be read.
    pub(crate) states: Vec<(Offset, Option<ApplicationState>)>,
    /// Why it could last not be read, and whether for lack of a right.
    pub(crate) failure: Option<(String, bool)>,
    /// When the wait for it ended.
    pub(crate) checked: Option<Offset>,
    /// The least number of ready pods of each part in the baseline.
    before: BTreeMap<ObjectRef, u32>,
    /// The number of unready pods at the end of the baseline.
    unready_before: usize,
    is_disturbed: bool,
    /// The state may be deceptive until then.
    in_doubt: Offset,
    /// A screening is followed by others, which would show a container that keeps crashing.
    is_screening: bool,
}

/// A part that has fewer ready pods than it had before and still asks for.
pub(crate) struct Shortfall<'a> {
    pub(crate) part: &'a ApplicationPart,
    pub(crate) needed: u32,
    /// The pod that explains it best.
    pub(crate) pod: Option<&'a ApplicationPod>,
}

fn unready(state: &ApplicationState) -> usize {
    state.pods.iter().filter(|pod| pod.status.is_unready()).count()
}

impl History {
    /// Adds a record.
    pub fn push(&mut self, Record { at, event }: &Record) {
        match event {
            Event::ApplicationSeen { state } => {
                let has_restarted = |last: &ApplicationState| {
                    let earlier = |pod: &ApplicationPod| last.pods.iter().find(|old| old.uid == pod.uid);
                    state.pods.iter().any(|pod| pod.restarts > earlier(pod).map_or(0, |old| old.restarts))
                };
                let is_doubtful =
                    self.states.last().is_some_and(|(_, last)| last.as_ref().is_none_or(has_restarted));
                let doubt = match (self.is_screening, is_doubtful) {
                    (true, false) => Duration::ZERO,
                    (true, true) | (false, false) => REACTION,
                    (false, true) => DOUBT,
                };
                self.in_doubt = self.in_doubt.max(at.plus(doubt));
                self.states.push((*at, Some(state.clone())));
            }
            Event::ApplicationUnseen { why, forbidden } => {
                self.failure = Some((why.clone(), *forbidden));
                self.states.push((*at, None));
            }
            Event::ExperimentStarted { plan } => self.is_screening = plan.screening.is_some(),
            Event::ApplicationChecked => self.checked = Some(*at),
            // An undo at the very end has not shown in the pods yet.
            Event::Undone { .. } => self.in_doubt = self.in_doubt.max(at.plus(REACTION)),
            Event::PhaseStarted { phase: Phase::Baseline } => self.before.clear(),
            Event::PhaseStarted { phase: Phase::Fault } => self.is_disturbed = true,
            _ => return,
        }
        if let Some((_, Some(state))) = self.states.last().filter(|_| !self.is_disturbed) {
            self.unready_before = unready(state);
            for part in &state.parts {
                let least = self.before.entry(part.object.clone()).or_insert(part.ready);
                *least = part.ready.min(*least);
            }
        }
    }

    /// The last state; none if that cannot be read.
    pub(crate) fn now(&self) -> Option<&ApplicationState> {
        self.states.last()?.1.as_ref()
    }

    /// True if it was seen before the fault.
    pub(crate) fn is_known(&self) -> bool {
        !self.before.is_empty()
    }

    /// Every pod in every state, in the order of time.
    pub(crate) fn pods(&self) -> impl Iterator<Item = (Offset, &ApplicationPod)> {
        self.states
            .iter()
            .flat_map(|(at, state)| state.iter().flat_map(|state| &state.pods).map(|pod| (*at, pod)))
    }

    /// The names of all pods that it has had.
    pub fn pod_names(&self) -> Vec<String> {
        let names: BTreeSet<&String> = self.pods().map(|(_, pod)| &pod.name).collect();
        names.into_iter().cloned().collect()
    }

    /// True if a container has restarted or a pod has gone between these moments. The API shows that somewhat later, and
    /// after an outage of its own only once it is back.
    pub(crate) fn has_restart(&self, from: Offset, to: Offset) -> bool {
        let is_unseen_then =
            self.states.iter().rfind(|(at, _)| *at <= to).is_some_and(|(_, state)| state.is_none());
        let seen = || self.states.iter().filter_map(|(at, state)| Some((*at, state.as_ref()?)));
        let mut shown_by = to;
        if is_unseen_then {
            shown_by = seen().map(|(at, _)| at).find(|at| *at > to).unwrap_or(to);
        }
        let mut changes = seen().zip(seen().skip(1));
        changes.any(|((_, before), (at, after))| {
            let runs_on = |old: &ApplicationPod| {
                after.pods.iter().any(|pod| pod.uid == old.uid && pod.restarts == old.restarts)
            };
            (from.minus(REACTION)..=shown_by.plus(DOUBT)).contains(&at) && !before.pods.iter().all(runs_on)
        })
    }

    /// What keeps it from being ready, for a user who waits.
    pub fn describe_wait(&self) -> Option<String> {
        let Shortfall { part, needed, pod } = self.shortfalls(self.now()?).into_iter().next()?;
        let state =
            part.problem.clone().unwrap_or_else(|| format!("{} of {needed} pods are ready", part.ready));
        let pod =
            pod.map(|pod| format!(", and {} is in {}", pod.name, pod.status.word())).unwrap_or_default();
        Some(format!("waiting for {}: {state}{pod}", part.object))
    }

    /// What is missing in a state.
    pub(crate) fn shortfalls<'a>(&self, state: &'a ApplicationState) -> Vec<Shortfall<'a>> {
        let each = state.parts.iter().filter_map(|part| {
            let needed = part.wanted.unwrap_or(u32::MAX).min(*self.before.get(&part.object)?);
            let others = state.pods_of(&part.object).filter(|pod| pod.status != PodStatus::Ready);
            let pod = others.max_by_key(|pod| (pod.outdated, pod.status.is_unready(), pod.restarts));
            (part.ready < needed).then_some(Shortfall { part, needed, pod })
        });
        each.collect()
    }

    /// True if one of its pods is being deleted. Such a pod may serve to the end of its grace period.
    pub fn has_terminating_pod(&self) -> bool {
        // One that was stuck before the fault is none of its doing.
        let first = self.states.iter().find_map(|(_, state)| state.as_ref());
        let is_old = |pod: &ApplicationPod| first.is_some_and(|first| first.pods.contains(pod));
        self.now().is_some_and(|now| {
            now.pods.iter().any(|pod| pod.status == PodStatus::Terminating && !is_old(pod))
        })
    }

    fn is_whole(&self, now: Offset) -> bool {
        now >= self.in_doubt && self.now().is_some_and(|state| self.shortfalls(state).is_empty())
    }

    /// True if nothing that a fault has set in motion goes on: it is healthy, and no pod starts or ends.
    pub fn is_at_rest(&self, now: Offset) -> bool {
        !self.is_known() || (self.is_whole(now) && self.has_pods_at_rest(now))
    }

    /// The same, whatever its custom resources say of themselves.
    pub fn has_pods_at_rest(&self, now: Offset) -> bool {
        let are_ready = |state: &ApplicationState| {
            let lacks_pods =
                |shortfall: &Shortfall<'_>| shortfall.part.problem.is_none() || shortfall.pod.is_some();
            unready(state) <= self.unready_before && !self.shortfalls(state).iter().any(lacks_pods)
        };
        !self.is_known()
            || (now >= self.in_doubt && self.now().is_some_and(are_ready) && !self.has_terminating_pod())
    }

    /// True if it is healthy, or waiting will not change that. The cluster has been healthy and without faults `since` then.
    pub fn is_decided(&self, since: Offset, now: Offset) -> bool {
        let waited = now.since(since);
        if !self.is_known() || self.is_whole(now) || waited >= BACK_OFF + LAST_CHANCE {
            return true;
        }
        let Some(state) = self.now() else { return waited >= PATIENCE };
        // A container that exited during the fault must get one start on the healthy cluster.
        let had_its_chance = |pod: &ApplicationPod| {
            let own = || self.pods().filter(|(_, one)| one.uid == pod.uid);
            let then = own().take_while(|(at, _)| *at <= since).last().map_or(0, |(_, one)| one.restarts);
            match own().find(|(_, one)| one.restarts > then) {
                Some((at, _)) => now.since(at) >= LAST_CHANCE,
                None => pod.status != PodStatus::BackOff,
            }
        };
        self.shortfalls(state).iter().any(|one| match one.pod {
            Some(pod) if pod.outdated => waited >= LAST_CHANCE,
            pod => waited >= PATIENCE && pod.is_none_or(had_its_chance),
        })
    }
}
