//! The history of an experiment's objects, indexed for the rules.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use recoup_model::{
    canary::{ContainerEvent, ContainerRef, NodeInspection},
    history::{Fields, HasFields, HistoryEntry, Node, ObjectState, Pod, Resource, WatchTarget},
    state::canaries::NAMESPACES,
    time::Offset,
};

use super::track::{Object, Track, Version};

/// How long the result of a node inspection remains valid.
pub(crate) const INSPECTION_LIFETIME: Duration = Duration::from_secs(15);

/// A period in which a watch did not deliver changes. The period before the first list is a gap with an empty
/// reason.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gap {
    pub from: Offset,
    pub to: Option<Offset>,
    pub reason: String,
}

impl Gap {
    pub fn overlaps(&self, from: Offset, to: Offset) -> bool {
        self.from <= to && self.to.is_none_or(|end| end > from)
    }
}

/// An entry of a node's journal, on the run's clock.
#[derive(Clone, Debug)]
pub(crate) struct JournalEvent {
    pub at: Offset,
    pub source: ContainerRef,
    pub event: ContainerEvent,
}

/// Everything that the watches and the node inspections have recorded.
#[derive(Clone, Debug, Default)]
pub struct History {
    pub(crate) tracks: Vec<Track>,
    by_uid: HashMap<String, Vec<usize>>,
    by_owner: HashMap<String, Vec<usize>>,
    by_resource: BTreeMap<Resource, Vec<usize>>,
    nodes_by_name: HashMap<String, Vec<usize>>,
    pub(crate) gaps: BTreeMap<WatchTarget, Vec<Gap>>,
    pub(crate) inspections: BTreeMap<String, Vec<(Offset, NodeInspection)>>,
    /// The journal entries of each pod in chronological order, by the pod UID that its containers see.
    journals: HashMap<String, Vec<JournalEvent>>,
    /// When the last `change` step finished.
    pub(crate) last_change: Offset,
    /// The groups of objects that `finalState` lists.
    pub(crate) groups: BTreeMap<String, Track>,
}

impl History {
    pub(crate) fn push(&mut self, at: Offset, entry: &HistoryEntry) {
        match entry {
            HistoryEntry::Synced(target) => {
                self.gaps_of(target).iter_mut().for_each(|gap| gap.to = gap.to.or(Some(at)));
            }
            HistoryEntry::Interrupted { target, ago, reason } => {
                let gaps = self.gaps_of(target);
                match gaps.last_mut().filter(|gap| gap.to.is_none()) {
                    Some(open) => open.reason.clone_from(reason),
                    None => gaps.push(Gap { from: at.minus(ago.0), to: None, reason: reason.clone() }),
                }
            }
            HistoryEntry::Changed(state) => drop(self.add_version(at, state)),
            HistoryEntry::Removed(state) => self.add_version(at, state).removed = Some(at),
            HistoryEntry::Inspected { node, inspection } => {
                let mut inspection = inspection.clone();
                for entry in std::mem::take(&mut inspection.journal) {
                    let at = at.minus(Duration::from_micros(inspection.time.saturating_sub(entry.time)));
                    let journal = self.journals.entry(entry.source.uid.clone()).or_default();
                    journal.push(JournalEvent { at, source: entry.source, event: entry.event });
                }
                self.inspections.entry(node.clone()).or_default().push((at, inspection));
            }
            HistoryEntry::Crashed { .. } => {}
            HistoryEntry::GroupRead { group, fields } => {
                let state = ObjectState {
                    resource: Resource::of_name(group).unwrap_or_default(),
                    namespace: NAMESPACES[0].to_owned(),
                    name: group.rsplit('/').next().unwrap_or_default().to_owned(),
                    fields: Fields::GroupFields(fields.clone().into()),
                    ..ObjectState::default()
                };
                let track =
                    self.groups.entry(group.clone()).or_insert(Track { versions: Vec::new(), removed: None });
                track.versions.push(Version { at, state, is_live: false });
            }
            HistoryEntry::CanariesChanged => self.last_change = at,
        }
    }

    fn gaps_of(&mut self, target: &WatchTarget) -> &mut Vec<Gap> {
        self.gaps.entry(target.clone()).or_insert_with(|| vec![Gap::default()])
    }

    fn add_version(&mut self, at: Offset, state: &ObjectState) -> &mut Track {
        let is_live = self.is_synced(state.resource, &state.namespace, at, at);
        let same_uid = self.by_uid.entry(state.uid.clone()).or_default();
        // An etcd restore can bring a removed object back.
        let existing = same_uid.last().copied().filter(|index| self.tracks[*index].removed.is_none());
        let index = existing.unwrap_or(self.tracks.len());
        if existing.is_none() {
            self.tracks.push(Track { versions: Vec::with_capacity(1), removed: None });
            same_uid.push(index);
            self.by_resource.entry(state.resource).or_default().push(index);
            if state.resource == Resource::Node {
                self.nodes_by_name.entry(state.name.clone()).or_default().push(index);
            }
        }
        let track = &mut self.tracks[index];
        for owner in &state.owners {
            if !track.versions.iter().any(|version| version.state.owners.contains(owner)) {
                self.by_owner.entry(owner.uid.clone()).or_default().push(index);
            }
        }
        track.versions.push(Version { at, state: state.clone(), is_live });
        track
    }

    fn indexed<'h>(&'h self, indices: Option<&'h Vec<usize>>) -> impl Iterator<Item = &'h Track> + use<'h> {
        indices.into_iter().flatten().map(|index| &self.tracks[*index])
    }

    /// The gaps in the watch of a resource in a namespace, or `None` if there is no such watch.
    pub(crate) fn gaps_in(&self, resource: Resource, namespace: &str) -> Option<&[Gap]> {
        let mut watches = self.gaps.range(resource.in_cluster()..);
        watches.find(|(target, _)| target.covers(resource, namespace)).map(|(_, gaps)| gaps.as_slice())
    }

    /// Whether the history has every change of a resource in a namespace during an interval.
    pub(crate) fn is_synced(&self, resource: Resource, namespace: &str, from: Offset, to: Offset) -> bool {
        self.gaps_in(resource, namespace).is_some_and(|gaps| !gaps.iter().any(|gap| gap.overlaps(from, to)))
    }

    /// Whether the first list of a resource in a namespace was complete at the time `at`.
    pub(crate) fn is_listed(&self, resource: Resource, namespace: &str, at: Offset) -> bool {
        self.gaps_in(resource, namespace).is_some_and(|gaps| !gaps[0].overlaps(at, at))
    }

    pub(crate) fn tracks_of(&self, resource: Resource) -> impl Iterator<Item = &Track> {
        self.indexed(self.by_resource.get(&resource))
    }

    /// The objects of `resource` that existed at the time `at`.
    pub fn all<'h, T: HasFields + 'h>(
        &'h self,
        resource: Resource,
        at: Offset,
    ) -> impl Iterator<Item = Object<'h, T>> {
        self.tracks_of(resource).filter_map(move |track| track.at(at))
    }

    /// The pods that existed at the time `at`.
    pub fn pods(&self, at: Offset) -> impl Iterator<Item = Object<'_, Pod>> {
        self.all(Resource::Pod, at)
    }

    /// The version of the object `uid` that was current at the time `at`.
    pub(crate) fn get<T: HasFields>(&self, uid: &str, at: Offset) -> Option<Object<'_, T>> {
        self.indexed(self.by_uid.get(uid)).find_map(|track| track.at(at))
    }

    /// The owner of the object `of`, if the owner is a `resource` and existed at the time `at`.
    pub(crate) fn owner<T: HasFields>(
        &self,
        of: &ObjectState,
        resource: Resource,
        at: Offset,
    ) -> Option<Object<'_, T>> {
        self.get(&of.owners.iter().find(|owner| owner.resource == Some(resource))?.uid, at)
    }

    /// The objects that have ever had this owner.
    pub(crate) fn dependent_tracks<'h>(&'h self, owner: &'h ObjectState) -> impl Iterator<Item = &'h Track> {
        self.indexed(self.by_owner.get(&owner.uid))
    }

    /// The objects that had this owner at the time `at`.
    pub(crate) fn dependents<'h, T: HasFields + 'h>(
        &'h self,
        owner: &'h ObjectState,
        at: Offset,
    ) -> impl Iterator<Item = Object<'h, T>> {
        let all = self.dependent_tracks(owner).filter_map(move |track| track.at::<T>(at));
        all.filter(|object| object.meta.owners.iter().any(|one| one.uid == owner.uid))
    }

    pub(crate) fn node(&self, name: &str, at: Offset) -> Option<Object<'_, Node>> {
        self.indexed(self.nodes_by_name.get(name)).find_map(|track| track.at(at))
    }

    /// Whether a node was ready throughout an interval. If it was not, the status of its pods may be stale.
    pub(crate) fn is_node_ready(&self, name: &str, from: Offset, to: Offset) -> bool {
        self.node(name, to)
            .is_some_and(|node| node.track.during::<Node>(from, to).all(|node| node.is_ready()))
    }

    /// The objects whose creation a watch has delivered.
    pub(crate) fn creations<'h, T: HasFields + 'h>(
        &'h self,
        resource: Resource,
    ) -> impl Iterator<Item = Object<'h, T>> {
        self.tracks_of(resource).filter_map(|track| track.all().next()).filter(|object| object.is_live)
    }

    /// The final states of the objects whose removal a watch has delivered.
    pub(crate) fn removals<'h, T: HasFields + 'h>(
        &'h self,
        resource: Resource,
    ) -> impl Iterator<Item = Object<'h, T>> {
        let removed = self.tracks_of(resource).filter(|track| track.removed.is_some());
        removed.filter_map(|track| track.all().next_back()).filter(|object| object.is_live)
    }

    /// The latest inspection of each node at the time `at`, unless the inspection has expired.
    pub(crate) fn inspections_at(&self, at: Offset) -> impl Iterator<Item = (&str, &NodeInspection)> {
        self.inspections.iter().filter_map(move |(node, all)| {
            let (time, inspection) = all[..all.partition_point(|(time, _)| *time <= at)].last()?;
            (at.since(*time) <= INSPECTION_LIFETIME).then_some((node.as_str(), inspection))
        })
    }

    /// The journal entries that the containers of a pod wrote.
    pub(crate) fn journal(&self, pod: Object<'_, Pod>) -> &[JournalEvent] {
        self.journals.get(pod.runtime_uid()).map_or(&[], Vec::as_slice)
    }

    /// The last version of each pod that has logged something, with its journal.
    pub(crate) fn journals(&self) -> impl Iterator<Item = (Object<'_, Pod>, &[JournalEvent])> {
        let pods = self.tracks_of(Resource::Pod).filter_map(|track| track.all::<Pod>().next_back());
        pods.map(|pod| (pod, self.journal(pod))).filter(|(_, journal)| !journal.is_empty())
    }
}
