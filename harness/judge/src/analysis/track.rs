//! The versions of one object.

use std::ops::Deref;

use recoup_model::{
    history::{HasFields, ObjectState, Ownership, Pod},
    time::Offset,
};

/// A state of an object.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub at: Offset,
    pub state: ObjectState,
    /// Whether a watch delivered the state. After a list, the time of the change and earlier states are unknown.
    pub is_live: bool,
}

/// All versions of an object. There is at least one. If the object was removed, the last version is its final state.
#[derive(Clone, Debug)]
pub(crate) struct Track {
    pub versions: Vec<Version>,
    pub removed: Option<Offset>,
}

/// A version of an object whose fields have the type `T`. It dereferences to those fields.
pub struct Object<'h, T> {
    /// The metadata.
    pub meta: &'h ObjectState,
    pub(crate) fields: &'h T,
    pub(crate) track: &'h Track,
    /// When recoup received this version.
    pub(crate) at: Offset,
    pub(crate) is_live: bool,
}

impl<T> Clone for Object<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Object<'_, T> {}

impl<T> Deref for Object<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.fields
    }
}

impl<T> Object<'_, T> {
    /// Whether the object has a deletion timestamp.
    pub fn is_deleting(&self) -> bool {
        self.meta.deletion.is_some()
    }

    /// Whether the object belongs to a canary.
    pub fn is_canary(&self) -> bool {
        self.meta.ownership() == Ownership::Canary
    }
}

impl Object<'_, Pod> {
    /// Whether the pod counts as a replica.
    pub(crate) fn is_active(&self) -> bool {
        !self.is_terminal() && !self.is_deleting()
    }

    /// Whether the pod should receive traffic.
    pub(crate) fn is_serving(&self) -> bool {
        self.ready && self.is_active()
    }

    /// The pod UID that the containers see. For a static pod, it differs from the UID of the mirror pod.
    pub(crate) fn runtime_uid(&self) -> &str {
        self.mirror_of.as_ref().unwrap_or(&self.meta.uid)
    }
}

impl Track {
    /// The first known state, for the fields that never change.
    pub fn meta(&self) -> &ObjectState {
        &self.versions[0].state
    }

    fn version<T: HasFields>(&self, index: usize) -> Option<Object<'_, T>> {
        let Version { at, state, is_live } = self.versions.get(index)?;
        Some(Object { meta: state, fields: T::of(state)?, track: self, at: *at, is_live: *is_live })
    }

    fn count_until(&self, time: Offset) -> usize {
        self.versions.partition_point(|version| version.at <= time)
    }

    /// The version at a time, if the object existed then.
    pub fn at<T: HasFields>(&self, time: Offset) -> Option<Object<'_, T>> {
        if self.removed.is_some_and(|removed| removed <= time) {
            return None;
        }
        self.version(self.count_until(time).checked_sub(1)?)
    }

    /// Every version that was current at some time in an interval.
    pub fn during<'h, T: HasFields + 'h>(
        &'h self,
        from: Offset,
        to: Offset,
    ) -> impl Iterator<Item = Object<'h, T>> {
        let end = if self.removed.is_some_and(|removed| removed < from) { 0 } else { self.count_until(to) };
        (self.count_until(from).saturating_sub(1)..end).filter_map(|index| self.version(index))
    }

    /// Every version.
    pub fn all<'h, T: HasFields + 'h>(&'h self) -> impl DoubleEndedIterator<Item = Object<'h, T>> {
        (0..self.versions.len()).filter_map(|index| self.version(index))
    }
}
