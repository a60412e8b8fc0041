//! Distributes watch events and proxied requests to the trials.
//!
//! A trial sees its objects in the namespace `recoup-canaries`, so the rules and the known issues apply unchanged.

use std::collections::{BTreeMap, BTreeSet};

use recoup_clusters::operands::kubelets::SimulatedKubelets;
use recoup_model::{
    cluster::request::ApiRequest,
    history::{HistoryEntry, ObjectState, Resource, SummaryMember, WatchTarget},
    record::event::Event,
    state::canaries::{NAMESPACES, TRIAL_PREFIX, is_namespace_default, split_trial_name},
};
use serde_json::Value;
use tokio::time::Instant;

use crate::record::recorder::Recorder;

/// The proxy rules of a trial have IDs from this number times one more than its slot. Shared faults have lower IDs.
pub(super) const RULE_IDS: u32 = 10;

/// A numbered namespace, which one trial uses at a time.
#[derive(Default)]
pub(super) struct Slot {
    /// The current objects by UID, under their real names.
    pub objects: BTreeMap<String, (ObjectState, SummaryMember)>,
    /// When an object last changed.
    pub changed: Option<Instant>,
    /// The component's reads and successful writes.
    pub requests: Vec<ApiRequest>,
    /// The recorder of the current trial.
    pub recorder: Option<Recorder>,
    /// Whether a trial has taken the slot, and has not left it clean.
    pub is_taken: bool,
}

#[derive(Default)]
pub(super) struct Router {
    slots: BTreeMap<u16, Slot>,
    /// The nodes and the pods in `kube-system` by UID, which all trials see.
    common: BTreeMap<String, ObjectState>,
    pub synced: BTreeSet<WatchTarget>,
    /// When the component last opened a watch, by resource.
    pub opened_watches: BTreeMap<String, Instant>,
    pub kubelets: Option<SimulatedKubelets>,
}

pub(super) fn namespace_of(slot: u16) -> String {
    format!("{TRIAL_PREFIX}{slot:03}")
}

fn slot_of(namespace: &str, name: &str) -> Option<u16> {
    Some(split_trial_name(if namespace.is_empty() { name } else { namespace })?.0)
}

/// The name that an object or a namespace has in a suite.
fn in_suite(name: &str) -> String {
    split_trial_name(name).map_or_else(|| name.to_owned(), |(_, rest)| format!("{}{rest}", NAMESPACES[0]))
}

/// Whether an object is the namespace of a slot, or one of its default objects.
pub(super) fn outlives_trials(state: &ObjectState) -> bool {
    in_suite(&state.name) == NAMESPACES[0] || is_namespace_default(state.resource.names().1, &state.name)
}

impl Router {
    pub fn slot(&mut self, number: u16) -> &mut Slot {
        self.slots.entry(number).or_default()
    }

    /// Takes the first slot that is new, or has only its default objects.
    pub fn take_slot(&mut self) -> Option<u16> {
        let is_free = |slot: &Slot| {
            let states = || slot.objects.values().map(|(state, _)| state);
            let has_defaults = || {
                ["default", "kube-root-ca.crt"].iter().all(|name| states().any(|state| state.name == *name))
            };
            !slot.is_taken
                && (slot.objects.is_empty() || has_defaults())
                && states().all(|state| outlives_trials(state) && state.deletion.is_none())
        };
        let number = (0..1000).find(|number| self.slots.get(number).is_none_or(is_free))?;
        self.slot(number).is_taken = true;
        Some(number)
    }

    /// Begins the history of a trial.
    pub fn connect(&mut self, slot: u16, recorder: &Recorder) {
        let objects = self.common.values().cloned().map(HistoryEntry::Changed);
        objects
            .chain(self.synced.iter().cloned().map(HistoryEntry::Synced))
            .for_each(|entry| recorder.record_history(entry));
        self.slot(slot).recorder = Some(recorder.clone());
    }

    /// Adds an event to the history of every trial.
    pub fn broadcast(&self, event: &Event) {
        self.slots
            .values()
            .flat_map(|slot| &slot.recorder)
            .for_each(|recorder| recorder.record(event.clone()));
    }

    pub fn on_history(&mut self, mut entry: HistoryEntry) {
        let is_removal = matches!(entry, HistoryEntry::Removed(_));
        match &mut entry {
            HistoryEntry::Changed(state) | HistoryEntry::Removed(state) => {
                if let Some(number) = slot_of(&state.namespace, &state.name) {
                    if is_removal {
                        self.kubelets.iter_mut().for_each(|kubelets| kubelets.remove(&state.uid));
                        self.slot(number).objects.remove(&state.uid);
                        self.slot(number).changed = Some(Instant::now());
                    }
                    (state.namespace, state.name) = (in_suite(&state.namespace), in_suite(&state.name));
                    if state.resource.has_history()
                        && let Some(recorder) = &self.slot(number).recorder
                    {
                        recorder.record_history(entry);
                    }
                    return;
                }
                match (state.resource, state.namespace.as_str()) {
                    (Resource::Node, _) | (Resource::Pod, "kube-system") if is_removal => {
                        self.common.remove(&state.uid)
                    }
                    (Resource::Node, _) | (Resource::Pod, "kube-system") => {
                        self.common.insert(state.uid.clone(), state.clone())
                    }
                    _ => return,
                };
            }
            HistoryEntry::Synced(target) => drop(self.synced.insert(target.clone())),
            HistoryEntry::Interrupted { target, .. } => drop(self.synced.remove(target)),
            _ => {}
        }
        self.broadcast(&Event::History { entry: Box::new(entry) });
    }

    pub fn on_object(&mut self, state: &ObjectState, object: &Value) {
        let Some(number) = slot_of(&state.namespace, &state.name) else { return };
        if let (Resource::Pod, Some(kubelets)) = (state.resource, &mut self.kubelets) {
            kubelets.apply(object);
        }
        let slot = self.slot(number);
        slot.objects.insert(
            state.uid.clone(),
            (state.clone(), SummaryMember::of(state.resource, &in_suite(&state.name), object)),
        );
        slot.changed = Some(Instant::now());
    }

    pub fn on_proxy_event(&mut self, mut event: Event) {
        let id = match &mut event {
            Event::Requested(exchange) => {
                let request = &exchange.request;
                if exchange.is_open_watch() {
                    self.opened_watches.insert(request.resource.clone(), Instant::now());
                } else if let Some(number) = slot_of(&request.namespace, &request.name)
                    && (exchange.applied || !request.is_write())
                {
                    let (namespace, name) = (in_suite(&request.namespace), in_suite(&request.name));
                    self.slot(number).requests.push(ApiRequest { namespace, name, ..request.clone() });
                }
                return;
            }
            Event::RuleMatch(matched) => &mut matched.step,
            Event::RuleEnded { step } => step,
            _ => return,
        };
        let Some(number) = (*id / RULE_IDS).checked_sub(1) else { return self.broadcast(&event) };
        *id %= RULE_IDS;
        // A rule with the step number 0 is not part of the trial's plan.
        if *id > 0
            && let Some(recorder) = &self.slot(number as u16).recorder
        {
            recorder.record(event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_is_reused_with_any_default_objects_but_not_with_leftovers() {
        let mut router = Router::default();
        for (slot, extra) in [(0, "owner"), (1, "vendor-ca.crt")] {
            for name in ["default", "kube-root-ca.crt", extra] {
                let state = ObjectState {
                    resource: Resource::ConfigMap,
                    namespace: namespace_of(slot),
                    name: name.into(),
                    uid: name.into(),
                    ..ObjectState::default()
                };
                router.on_object(&state, &Value::Null);
            }
        }
        assert_eq!([router.take_slot(), router.take_slot()], [Some(1), Some(2)]);
    }

    #[test]
    fn only_the_names_of_trials_are_translated() {
        assert_eq!(in_suite(&format!("{}-2", namespace_of(7))), NAMESPACES[1]);
        assert_eq!(in_suite("recoup-trial-abc"), "recoup-trial-abc");
        assert_eq!(
            [slot_of("", "recoup-trial-012-0"), slot_of("shop", "recoup-trial-012")],
            [Some(12), None]
        );
    }
}
