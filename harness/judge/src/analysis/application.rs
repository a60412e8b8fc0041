//! Tracks the state of the user's application, and whether it is as healthy as before the fault.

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
/// How long to distrust the pod status after an API outage or a container restart. The kubelet takes up to 10
/// s to report its pods after an outage, and a crash-looping container looks ready for a moment after each
/// start.
const STALE_STATUS: Duration = Duration::from_secs(12);
/// The minimum time that recoup waits for the application to recover on a healthy cluster.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// The time allowed for a container to become ready after its back-off, and for a StatefulSet to replace an
/// outdated pod.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The kubelet's maximum restart back-off. See `MaxContainerBackOff` in
/// <https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/apis/config/v1beta1/defaults.go>.
const BACK_OFF: Duration = Duration::from_secs(300);

/// The recorded states of the application.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Each new state with its time. `None` marks the start of a period in which recoup could not read the
    /// state.
    pub(crate) states: Vec<(Offset, Option<ApplicationState>)>,
    /// The latest read error, and whether missing RBAC permissions caused it.
    pub(crate) failure: Option<(String, bool)>,
    /// When recoup stopped waiting for the application to recover.
    pub(crate) checked: Option<Offset>,
    /// The minimum number of ready pods of each part (a workload or custom resource) during the baseline.
    before: BTreeMap<ObjectRef, u32>,
    /// The number of unready pods at the end of the baseline.
    unready_before: usize,
    is_disturbed: bool,
    /// The reported state may be misleading until this time.
    unreliable_until: Offset,
    /// Whether this is the first pass of a trial in a check. The first pass waits less, because later trials
    /// would reveal a crash-looping container.
    is_first_pass: bool,
}

/// A part of the application whose ready pods are below both its count in the baseline and its desired
/// replicas.
pub(crate) struct Shortfall<'a> {
    pub(crate) part: &'a ApplicationPart,
    pub(crate) needed: u32,
    /// The unready pod that best explains the shortfall.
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
                let is_unreliable =
                    self.states.last().is_some_and(|(_, last)| last.as_ref().is_none_or(has_restarted));
                let settling_time = match (self.is_first_pass, is_unreliable) {
                    (true, false) => Duration::ZERO,
                    (true, true) | (false, false) => REACTION,
                    (false, true) => STALE_STATUS,
                };
                self.unreliable_until = self.unreliable_until.max(at.plus(settling_time));
                self.states.push((*at, Some(state.clone())));
            }
            Event::ApplicationUnseen { why, forbidden } => {
                self.failure = Some((why.clone(), *forbidden));
                self.states.push((*at, None));
            }
            Event::ExperimentStarted { plan } => self.is_first_pass = plan.first_pass.is_some(),
            Event::ApplicationChecked => self.checked = Some(*at),
            // The effects of an undo take a moment to appear in the pod status.
            Event::Undone { .. } => self.unreliable_until = self.unreliable_until.max(at.plus(REACTION)),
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

    /// The latest state, or `None` if recoup could not read it.
    pub(crate) fn now(&self) -> Option<&ApplicationState> {
        self.states.last()?.1.as_ref()
    }

    /// Whether recoup read the application's state before the fault.
    pub(crate) fn is_known(&self) -> bool {
        !self.before.is_empty()
    }

    /// Every pod in every state, in chronological order.
    pub(crate) fn pods(&self) -> impl Iterator<Item = (Offset, &ApplicationPod)> {
        self.states
            .iter()
            .flat_map(|(at, state)| state.iter().flat_map(|state| &state.pods).map(|pod| (*at, pod)))
    }

    /// The names of all current and former pods of the application.
    pub fn pod_names(&self) -> Vec<String> {
        let names: BTreeSet<&String> = self.pods().map(|(_, pod)| &pod.name).collect();
        names.into_iter().cloned().collect()
    }

    /// Whether a container restarted or a pod disappeared between `from` and `to`.
    ///
    /// The API reports such changes with a delay. During an API outage, they become visible only after it
    /// recovers.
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
            (from.minus(REACTION)..=shown_by.plus(STALE_STATUS)).contains(&at)
                && !before.pods.iter().all(runs_on)
        })
    }

    /// A progress message that says why the application is not ready yet.
    pub fn describe_wait(&self) -> Option<String> {
        let Shortfall { part, needed, pod } = self.shortfalls(self.now()?).into_iter().next()?;
        let state =
            part.problem.clone().unwrap_or_else(|| format!("{} of {needed} pods are ready", part.ready));
        let pod =
            pod.map(|pod| format!(", and {} is in {}", pod.name, pod.status.word())).unwrap_or_default();
        Some(format!("waiting for {}: {state}{pod}", part.object))
    }

    /// The parts of the application that have too few ready pods in `state`.
    pub(crate) fn shortfalls<'a>(&self, state: &'a ApplicationState) -> Vec<Shortfall<'a>> {
        let each = state.parts.iter().filter_map(|part| {
            let needed = part.desired.unwrap_or(u32::MAX).min(*self.before.get(&part.object)?);
            let others = state.pods_of(&part.object).filter(|pod| pod.status != PodStatus::Ready);
            let pod = others.max_by_key(|pod| (pod.outdated, pod.status.is_unready(), pod.restarts));
            (part.ready < needed).then_some(Shortfall { part, needed, pod })
        });
        each.collect()
    }

    /// Whether a pod of the application is terminating. The pod may serve requests until its grace period
    /// expires.
    pub fn has_terminating_pod(&self) -> bool {
        // Ignore pods that were already stuck in Terminating before the fault.
        let first = self.states.iter().find_map(|(_, state)| state.as_ref());
        let is_old = |pod: &ApplicationPod| first.is_some_and(|first| first.pods.contains(pod));
        self.now().is_some_and(|now| {
            now.pods.iter().any(|pod| pod.status == PodStatus::Terminating && !is_old(pod))
        })
    }

    fn is_healthy(&self, now: Offset) -> bool {
        now >= self.unreliable_until && self.now().is_some_and(|state| self.shortfalls(state).is_empty())
    }

    /// Whether the application has settled: it is healthy, and no pod is starting or terminating.
    pub fn is_settled(&self, now: Offset) -> bool {
        !self.is_known() || (self.is_healthy(now) && self.has_settled_pods(now))
    }

    /// Whether the application's pods have settled, regardless of the status of its custom resources.
    pub fn has_settled_pods(&self, now: Offset) -> bool {
        let are_ready = |state: &ApplicationState| {
            let lacks_pods =
                |shortfall: &Shortfall<'_>| shortfall.part.problem.is_none() || shortfall.pod.is_some();
            unready(state) <= self.unready_before && !self.shortfalls(state).iter().any(lacks_pods)
        };
        !self.is_known()
            || (now >= self.unreliable_until
                && self.now().is_some_and(are_ready)
                && !self.has_terminating_pod())
    }

    /// Whether the application is healthy, or further waiting is pointless. `since` is the time from which
    /// the cluster has been healthy and free of faults.
    pub fn is_decided(&self, since: Offset, now: Offset) -> bool {
        let waited = now.since(since);
        if !self.is_known() || self.is_healthy(now) || waited >= BACK_OFF + STARTUP_TIMEOUT {
            return true;
        }
        let Some(state) = self.now() else { return waited >= RECOVERY_TIMEOUT };
        // Wait until a container that exited during the fault has restarted once on the healthy cluster.
        let had_its_chance = |pod: &ApplicationPod| {
            let own = || self.pods().filter(|(_, one)| one.uid == pod.uid);
            let then = own().take_while(|(at, _)| *at <= since).last().map_or(0, |(_, one)| one.restarts);
            match own().find(|(_, one)| one.restarts > then) {
                Some((at, _)) => now.since(at) >= STARTUP_TIMEOUT,
                None => pod.status != PodStatus::BackOff,
            }
        };
        self.shortfalls(state).iter().any(|one| match one.pod {
            Some(pod) if pod.outdated => waited >= STARTUP_TIMEOUT,
            pod => waited >= RECOVERY_TIMEOUT && pod.is_none_or(had_its_chance),
        })
    }
}
