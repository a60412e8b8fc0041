//! Plants damage in passing records, at random times and objects.

use std::{collections::BTreeMap, time::Duration};

use recoup_judge::{
    analysis::timeline::Timeline,
    impacts::{ImpactType, Impacts, Subject},
};
use recoup_model::{
    action::Process,
    cluster::observation::{Failure, FailureClass},
    history::{
        Controller, Endpoints, Fields, HasFields, HistoryEntry, ObjectState, Ownership, Pod, Resource,
    },
    random::SplitMix64,
    record::event::{Event, Phase},
    result::Verdict,
    time::{Offset, Span},
};

use crate::real::Experiment;

/// Longer than the time limit of any rule, plus the back-off of an informer.
const PROLONGED: Duration = Duration::from_secs(150);
const FOR_EVER: Offset = Offset(u64::MAX);

/// A type of damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// A container of a canary or of a component restarts.
    Restart,
    /// An EndpointSlice loses a ready endpoint, for 1 to 60 s or for ever.
    LostEndpoint,
    /// A workload gets one more pod, for 1 to 60 s or for ever.
    SurplusPod,
    /// A workload is scaled up, or a pod or an owner is deleted, and nothing follows.
    IgnoredChange,
    /// A stream loses every second request for 20 to 60 s.
    HalfLost,
}

impl Damage {
    pub const ALL: [Damage; 5] =
        [Damage::Restart, Damage::LostEndpoint, Damage::SurplusPod, Damage::IgnoredChange, Damage::HalfLost];
}

/// A record with damage.
pub struct Planted {
    pub experiment: Experiment,
    pub description: String,
    /// Whether a declared impact allows this damage at this time.
    pub is_within_impact: bool,
}

/// A record that passes without damage.
pub struct Sound {
    experiment: Experiment,
    timeline: Timeline,
    /// The recorded time from the first step to the end of observation.
    span: (Offset, Offset),
}

fn choose<T>(random: &mut SplitMix64, all: impl Iterator<Item = T>) -> Option<T> {
    let mut all = Vec::from_iter(all);
    let index = random.draw().checked_rem(all.len() as u64)?;
    Some(all.swap_remove(index as usize))
}

impl Sound {
    /// `None` unless the experiment passes, also when it is prolonged.
    pub fn new(mut experiment: Experiment) -> Option<Sound> {
        if experiment.plan.state.canaries.is_empty() || experiment.judged().verdict != Verdict::Pass {
            return None;
        }
        let span = (experiment.start_of(Phase::Fault), experiment.start_of(Phase::Cleanup));
        // The results should not depend on the host of the recording.
        experiment.records.retain(|record| !matches!(record.event, Event::Processors(_)));
        experiment.prolong(PROLONGED);
        let mut timeline = Timeline::new(&experiment.plan, &experiment.cluster);
        experiment.records.iter().for_each(|record| timeline.push(record));
        (experiment.judged().verdict == Verdict::Pass).then_some(Sound { experiment, timeline, span })
    }

    /// `None` if the record has no suitable object at the chosen time.
    pub fn plant(&self, damage: Damage, random: &mut SplitMix64) -> Option<Planted> {
        let at = self.span.0.plus(random.between(Duration::ZERO, self.span.1.since(self.span.0)));
        let shortest = Duration::from_secs(if damage == Damage::HalfLost { 20 } else { 1 });
        let length = random.between(shortest, Duration::from_secs(60));
        let until = if damage == Damage::HalfLost || random.draw().is_multiple_of(2) {
            at.plus(length)
        } else {
            FOR_EVER
        };
        let mut experiment = self.experiment.clone();
        let impacts = Impacts::of(&self.timeline);
        let objects = experiment.objects(at);
        let last = experiment.objects(self.span.1);
        // Damage to an object that is on its way out is no damage.
        let staying = objects
            .values()
            .filter(|object| last.get(&object.uid).is_some_and(|last| last.deletion.is_none()));
        let canaries = staying.clone().filter(|object| object.ownership() == Ownership::Canary);
        let controllers = Subject::processes(&[Process::KubeControllerManager], "");
        let allows = |impact_type: ImpactType| {
            until != FOR_EVER && impacts.covering(&controllers, &[impact_type], at, at).is_some()
        };
        let (what, is_within_impact) = match damage {
            Damage::Restart => {
                let pods = staying
                    .filter(|object| object.ownership() != Ownership::Other)
                    .filter_map(|object| Some((object, Pod::of(object)?)));
                // There are fewer canaries than components.
                let ownership = choose(random, [Ownership::Canary, Ownership::Cluster].into_iter())?;
                let (object, pod) =
                    choose(random, pods.filter(|(object, _)| object.ownership() == ownership))?;
                let container =
                    choose(random, pod.containers.iter().filter(|container| container.is_running()))?;
                experiment.restart(object, &container.name, at);
                let subject = Subject::object(object, &container.name, &pod.node);
                let impact =
                    impacts.covering(&subject, &[ImpactType::Restart], impacts.earliest(&pod.node, at), at);
                (format!("{}, container {}", object.title(), container.name), impact.is_some())
            }
            Damage::LostEndpoint => {
                let slice =
                    choose(random, canaries.filter(|object| object.resource == Resource::EndpointSlice))?;
                let address = choose(
                    random,
                    Endpoints::of(slice)?.ready.intersection(&Endpoints::of(&last[&slice.uid])?.ready),
                )?;
                experiment.alter(&slice.uid, at, until, |state| {
                    if let Fields::Endpoints(endpoints) = &mut state.fields {
                        endpoints.ready.remove(address);
                    }
                });
                (format!("{}, {address}", slice.title()), allows(ImpactType::Delay))
            }
            Damage::SurplusPod => {
                let is_replica = |pod: &&ObjectState| {
                    Pod::of(pod).is_some_and(|pod| pod.ready)
                        && pod
                            .owners
                            .iter()
                            .any(|owner| last.get(&owner.uid).and_then(Controller::of).is_some())
                };
                let original = choose(random, canaries.filter(is_replica))?;
                let mut pod = ObjectState {
                    name: format!("{}9", original.name),
                    uid: "surplus".to_owned(),
                    ..original.clone()
                };
                // Without a status, the pod cannot violate rules about addresses or processes by accident.
                pod.fields = Fields::Pod(Box::default());
                experiment.record(at, HistoryEntry::Changed(pod.clone()));
                if until != FOR_EVER {
                    experiment.record(until, HistoryEntry::Removed(pod));
                }
                (original.title(), allows(ImpactType::RepeatedWrite))
            }
            Damage::IgnoredChange => {
                let is_owner = |object: &ObjectState| {
                    last.values().any(|other| matches!(&other.owners[..], [only] if only.uid == object.uid))
                };
                let object = choose(
                    random,
                    canaries.filter(|object| {
                        Controller::of(object).is_some() || Pod::of(object).is_some() || is_owner(object)
                    }),
                )?;
                experiment.ignore_change(object, at);
                (object.title(), false)
            }
            Damage::HalfLost => {
                let (index, stream) = choose(random, (0..).zip(&self.experiment.plan.streams))?;
                experiment.lose_half(index, at, until);
                let types = [ImpactType::Outage, ImpactType::Errors];
                let impact = Subject::stream(&stream.observation)
                    .and_then(|subject| impacts.covering(&subject, &types, at, until));
                (stream.name.clone(), impact.is_some())
            }
        };
        let is_momentary = until != FOR_EVER && !matches!(damage, Damage::Restart | Damage::IgnoredChange);
        let length = if is_momentary { format!(" for {}", Span(length)) } else { String::new() };
        let description = format!(
            "{damage:?} in {} at +{}{length}: {what}",
            experiment.plan.id,
            Span(at.since(self.span.0))
        );
        Some(Planted { experiment, description, is_within_impact })
    }
}

impl Experiment {
    pub fn record(&mut self, at: Offset, entry: HistoryEntry) {
        self.insert(at, Event::History { entry: Box::new(entry) });
    }

    /// The objects at a time, by UID.
    pub fn objects(&self, at: Offset) -> BTreeMap<String, ObjectState> {
        let mut objects: BTreeMap<String, ObjectState> = BTreeMap::new();
        for record in self.records.iter().take_while(|record| record.at <= at) {
            let Event::History { entry } = &record.event else { continue };
            match &**entry {
                HistoryEntry::Changed(state) => drop(objects.insert(state.uid.clone(), state.clone())),
                HistoryEntry::Removed(state) => drop(objects.remove(&state.uid)),
                _ => {}
            }
        }
        objects
    }

    /// Changes an object during an interval.
    pub fn alter(&mut self, uid: &str, from: Offset, until: Offset, change: impl Fn(&mut ObjectState)) {
        for at in [from, until].into_iter().filter(|at| *at != FOR_EVER) {
            if let Some(state) = self.objects(at).remove(uid) {
                self.record(at, HistoryEntry::Changed(state));
            }
        }
        for record in self.records.iter_mut().filter(|record| (from..until).contains(&record.at)) {
            if let Event::History { entry } = &mut record.event
                && let HistoryEntry::Changed(state) = &mut **entry
                && state.uid == uid
            {
                change(state);
            }
        }
    }

    /// Removes the later changes of an object.
    pub fn freeze(&mut self, uid: &str, from: Offset) {
        self.records.retain(|record| match &record.event {
            Event::History { entry } if record.at > from => {
                !matches!(&**entry, HistoryEntry::Changed(state) | HistoryEntry::Removed(state) if state.uid == uid)
            }
            _ => true,
        });
    }

    pub fn restart(&mut self, pod: &ObjectState, name: &str, at: Offset) {
        self.alter(&pod.uid, at, FOR_EVER, |state| {
            let Fields::Pod(pod) = &mut state.fields else { return };
            for container in pod.containers.iter_mut().filter(|container| container.name == name) {
                container.restarts += 1;
                container.id.push('2');
            }
        });
        for record in self.records.iter_mut().filter(|record| record.at > at) {
            let Event::Containers { containers, .. } = &mut record.event else { continue };
            for container in
                containers.iter_mut().filter(|container| container.pod == pod.name && container.name == name)
            {
                container.id.push('2');
            }
        }
    }

    fn ignore_change(&mut self, object: &ObjectState, at: Offset) {
        if !matches!(object.fields, Fields::Controller(_) | Fields::Pod(_)) {
            self.freeze(&object.uid, at);
            return self.record(at, HistoryEntry::Removed(object.clone()));
        }
        self.alter(&object.uid, at, FOR_EVER, |state| match &mut state.fields {
            Fields::Controller(controller) => controller.replicas += 1,
            _ => state.deletion = Some(20),
        });
    }

    pub fn lose_half(&mut self, stream: u32, from: Offset, until: Offset) {
        let samples = self.records.iter_mut().filter_map(|record| match &mut record.event {
            Event::Sample(sample) if sample.stream == stream && (from..until).contains(&sample.sent) => {
                Some(sample)
            }
            _ => None,
        });
        for sample in samples.step_by(2) {
            (sample.observed, sample.failure) =
                (None, Some(Failure::new(FailureClass::Refused, "connection refused")));
        }
    }
}
