//! The definition of a rule, and the context in which rules are evaluated.

use std::{ops::Deref, time::Duration};

use recoup_model::{
    action::Process,
    history::{HasFields, Pod, Resource},
    state::{Level, RuleName},
    time::Offset,
};

use super::{
    faults::{ActiveFault, INFORMER_BACKOFF, active_faults, leaderless},
    history::History,
    track::{Object, Track},
};
use crate::{analysis::timeline::Timeline, contention::Contention};

/// Events of two watches may arrive out of order by this much. A `resourceVersion` orders only one resource.
pub(super) const SKEW: Duration = Duration::from_secs(3);

/// A rule about the state of objects.
pub struct Rule {
    /// The name in suites and reports.
    pub name: RuleName,
    /// Whether Kubernetes guarantees the rule.
    pub level: Level,
    /// The URL of the documentation on which the rule is based.
    pub source: &'static str,
    /// The condition that must hold.
    pub statement: &'static str,
    /// The cases that the rule does not judge.
    pub exceptions: &'static str,
    /// The names of the ways in which the rule can be violated.
    pub symptoms: &'static [&'static str],
    /// The resources that the rule compares, starting with its main subject. The rule is suspended while a
    /// watch of any of them is interrupted.
    pub(super) reads: &'static [Resource],
    pub(super) requires: Requires,
    pub(super) checks: &'static [Check],
    /// The negative control: a history with this symptom, or a similar correct history for an empty symptom.
    #[cfg(test)]
    pub(super) control: fn(&mut super::control::Control, &str),
}

/// What a rule needs in addition to its resources.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Requires {
    Nothing,
    /// Faults that recoup has injected itself.
    Faults,
    Canaries,
    /// Canaries on nodes that recoup can inspect.
    NodeAccess,
}

/// A part of a rule.
pub(super) enum Check {
    /// Finds transitions that must never happen.
    Never(for<'h> fn(&Context<'h>) -> Vec<Finding<'h>>),
    /// Finds state that must not persist.
    Converges(Convergence),
}

/// Derived state must follow its source within a time limit, whenever the responsible components can work.
pub(super) struct Convergence {
    /// The limit in seconds. recoup chooses it, because Kubernetes documents no deadlines.
    pub within: u64,
    pub components: &'static [Process],
    /// Finds the differences at a time.
    pub differences: for<'h> fn(&Context<'h>, Offset) -> Vec<Finding<'h>>,
}

impl Rule {
    /// The time limit in seconds, if the rule is about convergence.
    pub fn time_limit(&self) -> Option<u64> {
        self.convergences().map(|convergence| convergence.within).max()
    }

    /// What the rule needs in addition to a kubeconfig.
    pub fn requirement(&self) -> Option<&'static str> {
        match self.requires {
            Requires::Nothing => None,
            Requires::Faults => Some("a fault"),
            Requires::Canaries => Some("canaries"),
            Requires::NodeAccess => Some("canaries and node access"),
        }
    }

    pub(super) fn convergences(&self) -> impl Iterator<Item = &Convergence> {
        self.checks
            .iter()
            .filter_map(|check| if let Check::Converges(one) = check { Some(one) } else { None })
    }

    /// Whether the history has what the rule needs.
    pub(super) fn applies(&self, cx: &Context<'_>) -> bool {
        let is_met = match self.requires {
            Requires::Nothing => true,
            Requires::Faults => !cx.faults.is_empty(),
            Requires::Canaries => cx.has_canaries(),
            Requires::NodeAccess => !cx.inspections.is_empty(),
        };
        let was_watched = |resource: &Resource, track: &Track| {
            let gaps = cx.gaps_in(*resource, &track.meta().namespace).unwrap_or_default();
            gaps.iter().any(|gap| gap.to.is_some())
        };
        let can_check = |track: &Track| self.reads.iter().all(|resource| was_watched(resource, track));
        is_met && cx.tracks_of(self.reads[0]).any(|track| self.judges(cx, track) && can_check(track))
    }

    /// Whether the rule applies to an object. Experiments disrupt the pods in `kube-system` on purpose, so
    /// only `components-keep-running` judges them.
    pub(super) fn judges(&self, cx: &Context<'_>, track: &Track) -> bool {
        cx.is_observation()
            || (track.meta().namespace == "kube-system") == (self.name == RuleName::ComponentsKeepRunning)
    }
}

/// Something that is wrong with an object.
#[derive(Clone)]
pub(super) struct Finding<'h> {
    pub track: &'h Track,
    pub at: Offset,
    pub symptom: &'static str,
    pub message: String,
    /// The node whose components are responsible. Empty if there is no single one.
    pub node: &'h str,
    /// Distinguishes several differences of one object, for example by the name of a container.
    pub key: String,
    /// Time that is added to the limit of a convergence.
    pub extra_time: Duration,
}

impl<'h, T> Object<'h, T> {
    /// A finding about this version.
    pub(super) fn finding(&self, symptom: &'static str, message: impl Into<String>) -> Finding<'h> {
        let own_name = if self.meta.resource == Resource::Node { self.meta.name.as_str() } else { "" };
        Finding {
            track: self.track,
            at: self.at,
            symptom,
            message: message.into(),
            node: Pod::of(self.meta).map_or(own_name, |pod| &pod.node),
            key: String::new(),
            extra_time: Duration::ZERO,
        }
    }
}

/// The input of the rules. It dereferences to the history.
pub(super) struct Context<'h> {
    pub timeline: &'h Timeline,
    history: &'h History,
    pub faults: Vec<ActiveFault<'h>>,
    pub leaderless: Vec<(Process, Offset, Offset)>,
    pub contention: Option<&'h Contention>,
}

impl<'h> Deref for Context<'h> {
    type Target = &'h History;

    fn deref(&self) -> &&'h History {
        &self.history
    }
}

impl<'h> Context<'h> {
    pub fn new(timeline: &'h Timeline, contention: Option<&'h Contention>) -> Context<'h> {
        let (faults, leaderless) = (active_faults(timeline), leaderless(timeline));
        Context { timeline, history: &timeline.history, faults, leaderless, contention }
    }

    /// Whether this is `recoup observe`, which does not know what happens to the cluster.
    pub fn is_observation(&self) -> bool {
        self.timeline.plan.steps.is_empty()
    }

    pub fn has_canaries(&self) -> bool {
        !self.timeline.plan.state.canaries.is_empty()
    }

    /// The faults that have begun by a time.
    pub fn faults_before(&self, at: Offset) -> impl Iterator<Item = &ActiveFault<'h>> + Clone {
        self.faults.iter().filter(move |fault| fault.from <= at)
    }

    /// Each pair of consecutive versions. A pair may span a gap, unless etcd may have been restored during the gap.
    pub fn changes<T: HasFields + 'h>(&self, resource: Resource) -> Vec<(Object<'h, T>, Object<'h, T>)> {
        let may_be_restored = self.is_observation() || self.timeline.has_operation();
        let pairs =
            self.history.tracks_of(resource).flat_map(|track| track.all::<T>().zip(track.all().skip(1)));
        pairs.filter(|(_, after)| after.is_live || !may_be_restored).collect()
    }

    /// The time of the oldest state on which a controller may have based a decision that recoup saw at `at`.
    pub fn oldest_cache(&self, at: Offset) -> Offset {
        let stale = self.faults_before(at).filter(|fault| {
            fault.blocks(&[Process::KubeControllerManager], "") && at.since(fault.to) <= fault.recovery_time()
        });
        let lag = if self.is_observation() { INFORMER_BACKOFF } else { SKEW * 3 };
        stale.map(|fault| fault.from).fold(at, Offset::min).minus(lag)
    }
}
