//! A case: what a rule says about one object.

use std::time::Duration;

use recoup_model::{
    action::Process,
    history::{HasFields, Pod, Resource},
    time::Offset,
};

use super::{
    history::Gap,
    track::{Object, Track},
};

/// Whether a rule held in a case.
#[derive(Clone, Copy)]
pub(super) enum CaseOutcome<'h> {
    Held,
    Violated,
    /// The history suggests a violation, but this gap may hide the explanation. Without a gap, an instrument such as the
    /// journal did not work.
    Unobserved(Option<&'h Gap>),
}

/// What has happened in a violated case, in the terms of the table of impacts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deviation {
    /// The state is wrong whatever happens to the components.
    Incorrect,
    /// The container that [`Case::key`] names has exited.
    Restart,
    /// The pod or the node became not ready.
    NotReady,
    /// The controller-manager has created an object twice.
    RepeatedWrite,
    /// A decision of the controller-manager was correct only for an earlier state.
    Outdated,
    /// These components have not yet reacted to a change. They usually have this much time.
    Late(&'static [Process], Duration),
}

/// What a rule says about one object at one time.
#[derive(Clone)]
pub(super) struct Case<'h> {
    pub track: &'h Track,
    pub outcome: CaseOutcome<'h>,
    pub deviation: Deviation,
    pub at: Offset,
    /// The end of the violation, or `None` if it continues.
    pub until: Option<Offset>,
    pub symptom: &'static str,
    pub message: String,
    /// The node whose components are responsible. Empty if there is no single one.
    pub node: &'h str,
    /// Other nodes whose kubelets must work for a difference to converge.
    pub also_needs: Vec<&'h str>,
    /// Distinguishes several cases of one object, for example by the name of a container.
    pub key: String,
    /// Time that is added to the limit of a convergence.
    pub extra_time: Duration,
    /// The resources on which a difference depends, besides those of its rule and its object.
    pub also_reads: Vec<Resource>,
}

/// Identifies a case at different times.
pub(super) type CaseId = (*const Track, &'static str, String);

impl Case<'_> {
    pub fn id(&self) -> CaseId {
        (self.track, self.symptom, self.key.clone())
    }

    pub fn is_violated(&self) -> bool {
        matches!(self.outcome, CaseOutcome::Violated)
    }

    /// The Kubernetes component that has exited in this case.
    pub fn exited_process(&self) -> Option<Process> {
        Process::ALL
            .into_iter()
            .find(|process| self.deviation == Deviation::Restart && process.is_named(&self.key))
    }

    /// When the container that has exited in this case was first reported as running.
    pub fn running_since(&self) -> Option<Offset> {
        let earlier = self.track.all::<Pod>().filter(|pod| pod.at < self.at);
        let mut reports = earlier.rev().map_while(|pod| {
            let container = pod.containers.iter().find(|one| one.name == self.key && one.is_running())?;
            Some((pod.at, container.id.clone()))
        });
        let (last, exited) = reports.next()?;
        Some(reports.take_while(|(_, id)| *id == exited).last().map_or(last, |(at, _)| at))
    }

    /// The object and the message.
    pub fn describe(&self) -> String {
        format!("{}: {}", self.track.meta().title(), self.message)
    }
}

impl<'h, T: HasFields> Object<'h, T> {
    /// A case in which this version violates a rule.
    pub(super) fn violated(&self, symptom: &'static str, message: impl Into<String>) -> Case<'h> {
        let own_name = if self.meta.resource == Resource::Node { self.meta.name.as_str() } else { "" };
        Case {
            track: self.track,
            outcome: CaseOutcome::Violated,
            deviation: Deviation::Incorrect,
            at: self.at,
            until: Some(self.at),
            symptom,
            message: message.into(),
            node: Pod::of(self.meta).map_or(own_name, |pod| &pod.node),
            key: String::new(),
            extra_time: Duration::ZERO,
            also_reads: Vec::new(),
            also_needs: Vec::new(),
        }
    }

    /// A case in which the object could have violated a rule. The object's other cases take precedence.
    pub(super) fn held(&self) -> Case<'h> {
        Case { outcome: CaseOutcome::Held, ..self.violated("", "") }
    }

    /// A case that cannot be judged, because an instrument did not work.
    pub(super) fn unobserved(&self, message: impl Into<String>) -> Case<'h> {
        Case { outcome: CaseOutcome::Unobserved(None), ..self.violated("", message) }
    }

    /// When the object next met a condition, or was deleted.
    pub(super) fn next_time(&self, condition: impl Fn(&T) -> bool) -> Option<Offset> {
        let mut later = self.track.all::<T>().filter(|version| version.at >= self.at);
        later
            .find(|version| condition(version) || version.is_deleting())
            .map(|version| version.at)
            .or(self.track.removed)
    }
}
