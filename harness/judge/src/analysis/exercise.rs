//! The objects that `exercise` steps listed before and after each action.

use std::collections::BTreeMap;

use recoup_model::{
    cluster::digest::Listing,
    faults::{Difference, Exercise, ExerciseAction, Expectation, Listings},
    record::event::{Event, Record},
    time::Offset,
};

/// The objects at the beginning of an exercise, or at the end of one of its actions.
#[derive(Clone, Debug, Default)]
pub struct Stage {
    /// When the action began.
    pub began: Offset,
    /// When recoup stopped waiting for the effects of the action.
    pub ended: Offset,
    /// The objects that existed at `ended`.
    pub objects: Listing,
}

/// The stages of each exercise, by step number. The first stage is the state before any action.
#[derive(Clone, Debug, Default)]
pub struct Exercises(pub BTreeMap<u32, Vec<Stage>>);

impl Exercises {
    /// Adds a record.
    pub fn push(&mut self, record: &Record) {
        let Event::Exercised { step, began, changed, gone } = &record.event else { return };
        let stages = self.0.entry(*step).or_default();
        let mut objects = stages.last().map(|last| last.objects.clone()).unwrap_or_default();
        objects.retain(|object, _| !gone.contains(object));
        objects.extend(changed.clone());
        stages.push(Stage { began: *began, ended: record.at, objects });
    }

    /// For each completed action of `step`, the listings to compare and the stage after the action.
    pub fn actions(&self, step: u32) -> impl Iterator<Item = (Listings<'_>, &Stage)> {
        let stages = self.0.get(&step).map_or(&[][..], Vec::as_slice);
        stages.windows(2).map(|pair| {
            (
                Listings { first: &stages[0].objects, before: &pair[0].objects, now: &pair[1].objects },
                &pair[1],
            )
        })
    }

    /// Returns the actions with each expected value `(same)` replaced by the value from the first exercise.
    /// If `exercise` has more actions than the first exercise, the values are reused cyclically.
    pub fn resolved(&self, step: u32, exercise: &Exercise) -> Vec<ExerciseAction> {
        let mut actions = exercise.actions.clone();
        let reference =
            self.0.range(..step).next().and_then(|(_, stages)| stages.get(1..)).unwrap_or_default();
        for (action, stage) in actions.iter_mut().zip(reference.iter().cycle()) {
            for (object, fields) in action.expect.iter_mut().flat_map(|expect| &mut expect.fields) {
                for (path, value) in fields.iter_mut().filter(|(_, value)| **value == Expectation::SAME) {
                    *value =
                        stage.objects.get(object).and_then(|digest| digest.fields.get(path)).cloned().into();
                }
            }
        }
        actions
    }

    /// The index of the first action whose expectation was not met, its stage, and the differences.
    pub fn unmet(&self, step: u32, exercise: &Exercise) -> Option<(usize, &Stage, Vec<Difference>)> {
        let mut all = self.actions(step).zip(self.resolved(step, exercise)).enumerate();
        all.find_map(|(index, ((listings, stage), action))| {
            Some((index, stage, action.differences(listings))).filter(|(.., found)| !found.is_empty())
        })
    }
}
