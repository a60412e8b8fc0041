//! The objects of one watch.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use recoup_model::{
    cluster::observation::Failure,
    history::{HistoryEntry, ObjectState, Resource, WatchTarget},
    time::Span,
};
use serde_json::Value;

use super::connection::Connection;
use crate::kubernetes::objects::api::lock;

/// Readers use the store instead of a list request only if its connection passed a health check within this
/// time.
const FRESH: Duration = Duration::from_millis(1500);

/// Receives the entries of the history. It must not block.
pub type HistorySink = Arc<dyn Fn(HistoryEntry) + Send + Sync>;

/// Receives every new version of an object, complete and after its history entry. It must not block.
pub type ObjectSink = Arc<dyn Fn(&ObjectState, &Value) + Send + Sync>;

/// The namespace and the name of an object.
pub(super) type Key = (String, String);

pub(super) struct Stored {
    pub state: ObjectState,
    /// The complete object as JSON, which is far smaller than a parsed object. It is never recorded.
    pub json: Option<Box<str>>,
}

#[derive(Default)]
pub(super) struct Store {
    /// `None` for a resource that the history cannot contain.
    target: Option<WatchTarget>,
    objects: BTreeMap<Key, Stored>,
    /// The connection while the store is in sync, or the reason why it is not. `None` until the first list has ended.
    pub status: Option<Result<Arc<Connection>, Failure>>,
    sink: Option<HistorySink>,
    pub object_sink: Option<ObjectSink>,
}

impl Store {
    pub fn new(target: Option<WatchTarget>) -> Store {
        Store { target, ..Store::default() }
    }

    /// Whether the history cannot contain the resource.
    pub fn is_only_cache(&self) -> bool {
        self.target.is_none()
    }

    fn emit(&self, entry: impl FnOnce() -> HistoryEntry) {
        if let Some(sink) = &self.sink {
            sink(entry());
        }
    }

    fn emit_status(&self, ago: Duration) {
        let Some(target) = self.target.clone() else { return };
        let reason = match &self.status {
            Some(Ok(_)) => return self.emit(|| HistoryEntry::Synced(target)),
            Some(Err(failure)) => failure.clone().shortened().message,
            None => "the first list has not finished".to_owned(),
        };
        self.emit(|| HistoryEntry::Interrupted { target, ago: Span(ago), reason });
    }

    /// Sends the current objects to the sink, and from then on every change.
    pub fn set_sink(&mut self, sink: Option<HistorySink>) {
        self.sink = sink;
        self.objects.values().for_each(|object| self.emit(|| HistoryEntry::Changed(object.state.clone())));
        self.emit_status(Duration::ZERO);
    }

    fn parse(&self, object: &Value) -> (Key, ObjectState) {
        // For a resource that the history cannot contain, only the metadata is parsed, as for a ConfigMap.
        let resource = self.target.as_ref().map_or(Resource::ConfigMap, |target| target.resource);
        let state = ObjectState::parse(resource, object);
        ((state.namespace.clone(), state.name.clone()), state)
    }

    /// Adds or updates an object. A change of a field that no rule reads is not recorded.
    pub fn apply(&mut self, object: &Value) -> Key {
        let (key, state) = self.parse(object);
        let previous = self.objects.get(&key).map(|previous| &previous.state);
        if let Some(replaced) = previous.filter(|previous| previous.uid != state.uid) {
            self.emit(|| HistoryEntry::Removed(replaced.clone()));
        }
        if previous != Some(&state) {
            self.emit(|| HistoryEntry::Changed(state.clone()));
        }
        self.object_sink.iter().for_each(|sink| sink(&state, object));
        // The complete objects of a large cluster would take gigabytes.
        let keeps_json = self.target.as_ref().is_none_or(|target| target.namespace.is_some());
        self.objects
            .insert(key.clone(), Stored { state, json: keeps_json.then(|| object.to_string().into()) });
        key
    }

    pub fn remove(&mut self, object: &Value) {
        let (key, state) = self.parse(object);
        self.objects.remove(&key);
        self.emit(|| HistoryEntry::Removed(state));
    }

    /// Ends a gap, and removes the objects that the list did not contain.
    pub fn finish_list(&mut self, listed: &BTreeSet<Key>, connection: Arc<Connection>) {
        let gone: Vec<(Key, Stored)> = self.objects.extract_if(.., |key, _| !listed.contains(key)).collect();
        gone.into_iter().for_each(|(_, object)| self.emit(|| HistoryEntry::Removed(object.state)));
        self.status = Some(Ok(connection));
        self.emit_status(Duration::ZERO);
    }

    /// Begins a gap at the time when the watch was last known to work.
    pub fn interrupt(&mut self, failure: Failure) {
        match self.status.replace(Err(failure)) {
            Some(Ok(connection)) => self.emit_status(lock(&connection.confirmed).elapsed()),
            Some(Err(_)) => {}
            None => self.emit_status(Duration::ZERO),
        }
    }

    /// The objects in the order of a list, or `None` if they may be stale.
    pub fn current(&self) -> Option<impl Iterator<Item = &Stored>> {
        let connection = self.status.as_ref()?.as_ref().ok()?;
        (lock(&connection.confirmed).elapsed() <= FRESH).then(|| self.objects.values())
    }
}
