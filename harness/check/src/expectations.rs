//! Learns what follows from each action of an exercise: whatever two runs without faults have in common.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::{
        digest::{Collection, Digest, Fields},
        objects::ObjectRef,
    },
    faults::{Difference, ExerciseAction, Expectation, Listings},
};
use serde_json::Value;

/// The most fields of one object that are expected.
const MOST_FIELDS: usize = 40;

/// What both runs of an action have led to. `pods` are names that another installation would not have.
pub(crate) fn common(
    action: &ExerciseAction,
    runs: [Listings<'_>; 2],
    collections: &BTreeSet<Collection>,
    pods: &[&str],
) -> Expectation {
    let mut expected = Expectation::default();
    // What is left at the end of an action may be gone a moment later.
    if runs.iter().any(|run| run.is_cleaning_up()) {
        return expected;
    }
    for of in collections {
        let [one, other] =
            runs.map(|run| run.created().filter(|(new, _)| Collection::of(new) == *of).count());
        expected.created.extend((one == other).then(|| (of.clone(), one)));
    }
    let is_lasting = |text: &str| !pods.iter().any(|pod| text.contains(pod));
    for object in runs[0].now.keys().filter(|one| runs[1].now.contains_key(one) && is_lasting(&one.name)) {
        let [mut fields, other] = runs.map(|run| changed(object, run));
        // What the action itself has set shows nothing about the application.
        let is_own = |path: &str| {
            action.object().as_ref() == Some(object)
                && !path.starts_with(".status")
                && path != Digest::FINALIZERS
        };
        fields.retain(|path, value| {
            other.get(path) == Some(value) && !is_own(path) && is_lasting(&format!("{path} {value}"))
        });
        let is_new = |run: &Listings<'_>| !run.first.contains_key(object);
        let has_stayed =
            |run: &Listings<'_>| run.before.get(object).is_some_and(|old| old.uid == run.now[object].uid);
        if runs.iter().all(|run| has_stayed(run) && (is_new(run) || !fields.is_empty())) {
            expected.same_uid.push(object.clone());
        }
        if !fields.is_empty() {
            expected.fields.insert(object.clone(), fields.into_iter().rev().take(MOST_FIELDS).collect());
        }
    }
    expected
}

/// The fields of an object that the action has changed. One that it has removed is null.
fn changed(object: &ObjectRef, run: Listings<'_>) -> Fields {
    let before = run.before.get(object).map(|digest| digest.fields.clone()).unwrap_or_default();
    let now = &run.now[object].fields;
    let removed =
        before.keys().filter(|path| !now.contains_key(*path)).map(|path| (path.clone(), Value::Null));
    let set = now.iter().filter(|(path, value)| before.get(*path) != Some(value));
    set.map(|(path, value)| (path.clone(), value.clone())).chain(removed).collect()
}

/// Takes out of an expectation what has turned out to vary by itself.
pub(crate) fn forget(expected: &mut Expectation, difference: &Difference) {
    match difference {
        Difference::NotDeleted { .. } => {}
        Difference::Count { of, .. } => drop(expected.created.remove(of)),
        Difference::Field { object, path, .. } => {
            expected.fields.get_mut(object).map(|fields| fields.remove(path));
        }
        Difference::Missing { object } | Difference::CreatedAgain { object } => {
            expected.fields.remove(object);
            expected.same_uid.retain(|other| other != object);
        }
    }
}

/// The part of an expectation that a difference violates.
pub(crate) fn only(expected: &Expectation, difference: &Difference) -> Expectation {
    let mut part = Expectation::default();
    match difference {
        Difference::NotDeleted { .. } => {}
        Difference::Count { of, wanted, .. } => drop(part.created.insert(of.clone(), *wanted)),
        Difference::Field { object, path, wanted, .. } => {
            part.fields.insert(object.clone(), Fields::from([(path.clone(), wanted.clone())]));
        }
        Difference::Missing { object } if expected.fields.contains_key(object) => {
            part.fields.insert(object.clone(), Fields::new());
        }
        Difference::Missing { object } | Difference::CreatedAgain { object } => {
            part.same_uid.push(object.clone())
        }
    }
    part
}
