//! Duplicates that occur without any fault. They must not be learned as normal, nor be dropped as noise.

use recoup_model::{
    cluster::{
        digest::{Collection, Listing},
        objects::ObjectRef,
    },
    faults::Listings,
};

use crate::{
    AppModel, ExperimentRun,
    manifests::{is_cheap, without_group},
};

/// A copy owned more objects of one kind than its original, although both have the same spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Race {
    /// The index of the action that creates the copy.
    pub action: usize,
    pub of: Collection,
    /// The number of new objects without the duplicates.
    pub expected: usize,
}

fn count_owned(objects: &Listing, owner: &ObjectRef, of: &Collection) -> usize {
    let Some(owner) = objects.get(owner) else { return 0 };
    objects
        .iter()
        .filter(|(object, digest)| {
            Collection::of(object) == *of && !digest.is_deleted && digest.owners.contains(&owner.uid)
        })
        .count()
}

impl AppModel {
    /// Notes the races in a run without faults. Each prevents a PASS, and gets a trial that should reproduce it.
    pub(super) fn note_races(&mut self, ran: &ExperimentRun) {
        for (action, (listings, _)) in ran.exercises().actions(1).enumerate() {
            // A new object may own startup pods and Jobs that were already deleted for the original.
            let mut kinds = self.written.clone();
            kinds.retain(|of| !is_cheap(&of.kind) && !["pods", "jobs"].contains(&without_group(&of.kind)));
            for of in kinds {
                self.note_race(action, of, listings);
            }
        }
    }

    fn note_race(&mut self, action: usize, of: Collection, listings: Listings<'_>) {
        let creation = &self.exercise[action];
        let (Some(source), Some(copy)) = (&creation.copy, creation.created()) else { return };
        let [normal, found] = [&source.of, &copy].map(|owner| count_owned(listings.now, owner, &of));
        if normal == 0
            || found <= normal
            || self.has_written_expectation(action)
            || self.races.iter().any(|race| race.action == action)
        {
            return;
        }
        self.mark_inconclusive(format!(
            "without any fault, {copy} owned {found} {}, but the sample that it was copied from owned only \
             {normal}",
            without_group(&of.kind)
        ));
        let created = listings.created().filter(|(object, _)| Collection::of(object) == of).count();
        self.racing.push(copy);
        self.races.push(Race { action, of, expected: created.saturating_sub(found - normal) });
    }

    /// The children of a racing object differ from run to run, so ordinary trials compare only the object itself.
    pub(super) fn tolerate_races(&mut self) {
        for action in &mut self.exercise {
            let Some(owner) = action.object().filter(|object| self.racing.contains(object)) else { continue };
            if let Some(expected) = &mut action.expect {
                expected.created.retain(|of, count| *count == 0 || *of == Collection::of(&owner));
                expected.fields.retain(|object, _| *object == owner);
                expected.same_uid.retain(|object| *object == owner);
            }
        }
    }
}
