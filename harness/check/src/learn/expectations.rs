//! Derives the expectation of an action from the final state of two runs without faults. Intermediate states
//! are ignored.

use recoup_model::{
    actions::MARK,
    cluster::{
        digest::{Collection, Digest, Fields, is_goal},
        objects::ObjectRef,
        redaction::is_hidden,
    },
    faults::{Difference, Exercise, ExerciseAction, Expectation, Listings},
};
use serde_json::Value;

/// The maximum number of expected fields per object, in addition to its phase and conditions.
const MAX_FIELDS: usize = 20;

/// An object had a different phase or different conditions after two runs of an action without faults.
#[derive(Debug, thiserror::Error)]
#[error("{0} had a different phase or different conditions than in the other run")]
pub(super) struct Disagreement(ObjectRef);

/// True for the fields of a user's object that its controller sets.
pub(super) fn is_of_controller(path: &str) -> bool {
    path.starts_with(".status") || path == Digest::FINALIZERS
}

/// Returns the state that both runs of `action` reached. `varying` lists the names of objects that change on
/// their own, which are ignored unless the action targets them.
pub(super) fn common(
    action: &ExerciseAction,
    exercise: &Exercise,
    runs: [Listings<'_>; 2],
    varying: &[&str],
) -> Result<Expectation, Disagreement> {
    let mut expected = Expectation::default();
    // While a cleanup is in progress, the remaining objects may be gone a moment later.
    if runs.iter().any(|run| run.is_cleaning_up()) {
        return Ok(expected);
    }
    for of in exercise.collections() {
        let [first, second] =
            runs.map(|run| run.created().filter(|(new, _)| Collection::of(new) == of).count());
        let has_release = runs[0].created().any(|(new, _)| Collection::of(new) == of && is_helm_release(new));
        if first == second && !has_release {
            expected.created.insert(of, first);
        }
    }
    // The counts above cover only new objects.
    let is_deleted = |object: &&ObjectRef| {
        runs.iter().all(|run| run.before.contains_key(object) && !run.now.contains_key(object))
    };
    for object in
        runs[0].first.keys().filter(is_deleted).filter(|object| action.object().as_ref() != Some(object))
    {
        expected.fields.insert(object.clone(), [(Expectation::EXISTS.to_owned(), false.into())].into());
    }
    for object in runs[0].now.keys().filter(|object| runs[1].now.contains_key(object)) {
        let is_target = action.object().as_ref() == Some(object);
        // Any other target is an object that the application has created.
        let is_of_user = runs[0].first.contains_key(object)
            || exercise.actions.iter().any(|other| other.created().as_ref() == Some(object));
        let is_acted_on = is_target && is_of_user;
        if !is_acted_on
            && (object.kind == "pods"
                || is_helm_release(object)
                || (varying.contains(&object.name.as_str()) && runs[0].before.contains_key(object)))
        {
            continue;
        }
        let [mut fields, other] =
            runs.map(|run| if is_acted_on { progress(object, run) } else { content(object, run) });
        fields.retain(|path, value| other.get(path) == Some(value) && !is_of_this_installation(path));
        if is_acted_on {
            fields.extend(common_goal(object, runs)?);
        } else if is_target && let Some(patch) = &action.patch {
            fields.extend(reverted_fields(object, &patch.with, runs));
        }
        let has_stayed =
            |run: &Listings<'_>| run.before.get(object).is_some_and(|old| old.uid == run.now[object].uid);
        if runs.iter().all(|run| has_stayed(run) && (!run.first.contains_key(object) || !fields.is_empty())) {
            expected.same_uid.push(object.clone());
        }
        if !fields.is_empty() {
            expected.fields.insert(object.clone(), fields);
        }
    }
    Ok(expected)
}

/// Whether `object` is a Helm release. Each revision has a new name, and a rollback after an error adds a
/// revision.
fn is_helm_release(object: &ObjectRef) -> bool {
    object.name.starts_with("sh.helm.release.")
}

/// True for a field that the next installation will not have: recoup's mark, or a key that is named after a UID.
pub(super) fn is_of_this_installation(path: &str) -> bool {
    const UID: &[u8] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    let fits =
        |(byte, shape): (&u8, &u8)| if *shape == b'x' { byte.is_ascii_hexdigit() } else { byte == shape };
    path.contains(MARK) || path.as_bytes().windows(UID.len()).any(|window| window.iter().zip(UID).all(fits))
}

/// Returns the patched fields that the application reverted in both runs.
fn reverted_fields(object: &ObjectRef, patch: &Value, runs: [Listings<'_>; 2]) -> Fields {
    let mut fields = Fields::new();
    for (path, value) in &runs[0].now[object].fields {
        let Some((section, key)) = path.trim_start_matches('.').split_once('.') else { continue };
        let is_restored = |run: &Listings<'_>| {
            run.before.get(object).is_some_and(|old| old.fields.get(path) == run.now[object].fields.get(path))
        };
        if patch[section].get(key).is_some() && runs.iter().all(is_restored) {
            fields.insert(path.clone(), if value.is_string() { any_new_value(None) } else { value.clone() });
        }
    }
    fields
}

/// Returns the phase and conditions that both runs reached. They are empty if the object is still
/// progressing.
fn common_goal(object: &ObjectRef, runs: [Listings<'_>; 2]) -> Result<Fields, Disagreement> {
    let [first, second] = runs.map(|run| &run.now[object]);
    let mut goal = first.goal();
    goal.retain(|path, value| !is_hidden(value) && second.fields.contains_key(path));
    if first.is_under_way() && second.is_under_way() {
        return Ok(Fields::new());
    }
    let agrees = first.is_under_way() == second.is_under_way()
        && first.has_status() == second.has_status()
        && goal.iter().all(|(path, value)| second.fields[path] == *value);
    if agrees { Ok(goal) } else { Err(Disagreement(object.clone())) }
}

/// Returns the path, old value and new value of each field that changed. The new value of a removed field is
/// null.
fn changes<'a>(object: &ObjectRef, run: Listings<'a>) -> Vec<(&'a String, Option<&'a Value>, &'a Value)> {
    let before = run.before.get(object).map(|digest| &digest.fields);
    let now = &run.now[object].fields;
    let set = now.iter().map(|(path, value)| (path, before.and_then(|fields| fields.get(path)), value));
    let removed = before.into_iter().flatten().filter(|(path, _)| !now.contains_key(*path));
    set.filter(|(_, old, new)| *old != Some(*new))
        .chain(removed.map(|(path, old)| (path, Some(old), &Value::Null)))
        .collect()
}

/// Expects only that a field is set or changed, for values that may differ between runs.
fn any_new_value(old: Option<&Value>) -> Value {
    if old.is_some() { Expectation::CHANGED } else { Expectation::SET }.into()
}

/// Returns the fields that the application wrote to a child object. The status is excluded, because another
/// controller writes it.
fn content(object: &ObjectRef, run: Listings<'_>) -> Fields {
    let mut changed = changes(object, run);
    changed.retain(|(path, ..)| !path.starts_with(".status") && !path.starts_with(Digest::ANNOTATIONS));
    // The deeper a field is, the likelier it is a default.
    changed.sort_by_key(|(path, ..)| path.matches('.').count());
    let expected = changed.into_iter().map(|(path, old, new)| {
        (path.clone(), if new.is_string() { any_new_value(old) } else { new.clone() })
    });
    expected.take(MAX_FIELDS).collect()
}

/// Returns the fields, besides phase and conditions, which show that the action's object was reconciled.
///
/// A status field is compared exactly only if it mirrors the spec. Other fields may hold a retry count or the
/// last error, which a fault legitimately changes.
fn progress(object: &ObjectRef, run: Listings<'_>) -> Fields {
    let digest = &run.now[object];
    let mut changed = changes(object, run);
    changed.retain(|(path, _, new)| {
        is_of_controller(path) && !is_goal(path) && !path.starts_with(".status.conditions") && !new.is_null()
    });
    let has_better_sign =
        !digest.goal().is_empty() || changed.iter().any(|(path, _, new)| follows_spec(digest, path, new));
    let mut fields = Fields::new();
    for (path, old, new) in changed {
        let is_exact = path == Digest::FINALIZERS || follows_spec(digest, path, new);
        if is_exact && !is_hidden(new) {
            fields.insert(path.clone(), new.clone());
        } else if is_exact
            || (!digest.is_under_way() && (old.is_none() || !has_better_sign) && fields.len() < MAX_FIELDS)
        {
            fields.insert(path.clone(), any_new_value(old));
        }
    }
    fields
}

/// True for a field such as `.status.readyReplicas` that has the name and the value of one in the spec.
fn follows_spec(digest: &Digest, path: &str, value: &Value) -> bool {
    let name = |path: &str| path.rsplit('.').next().unwrap_or_default().to_lowercase();
    let mut spec = digest.fields.iter().filter(|(expected, _)| expected.starts_with(".spec"));
    spec.any(|(expected, its)| {
        name(path).ends_with(&name(expected)) && (its == value || (is_hidden(its) && value.is_string()))
    })
}

/// Removes the part of `expected` that caused `difference`, because it varies without faults.
pub(super) fn forget(expected: &mut Expectation, difference: &Difference) {
    match difference {
        Difference::NotDeleted { .. } => {}
        Difference::Count { of, .. } => {
            expected.created.remove(of);
            expected.fields.retain(|object, fields| {
                Collection::of(object) != *of || !fields.contains_key(Expectation::EXISTS)
            });
        }
        Difference::Field { object, path, .. } => {
            expected.fields.get_mut(object).map(|fields| fields.remove(path));
        }
        Difference::Missing { object } | Difference::CreatedAgain { object } => {
            expected.fields.remove(object);
            expected.same_uid.retain(|other| other != object);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_of_the_original_must_go_if_it_does_without_faults() {
        let first = [(ObjectRef::namespaced("a", "services", "ui"), Digest::default())].into();
        let run = Listings { first: &first, before: &first, now: &Default::default() };
        let exercise = Exercise { actions: Vec::new(), within: Default::default(), records: Vec::new() };
        let expected = common(&ExerciseAction::default(), &exercise, [run, run], &[]).unwrap();
        assert!(expected.differences(run).is_empty());
        assert_eq!(expected.differences(Listings { now: &first, ..run }).len(), 1);
    }

    #[test]
    fn the_revisions_of_a_helm_release_are_not_expected() {
        let expected = |name: &str| {
            let secret = ObjectRef::namespaced("a", "secrets", name);
            let exercise = Exercise {
                actions: Vec::new(),
                within: Default::default(),
                records: vec![Collection::of(&secret)],
            };
            let now =
                [(secret, Digest { fields: [(".type".to_owned(), "a".into())].into(), ..Digest::default() })]
                    .into();
            let run = Listings { first: &Default::default(), before: &Default::default(), now: &now };
            common(&ExerciseAction::default(), &exercise, [run, run], &[]).unwrap()
        };
        assert!(expected("sh.helm.release.v1.a.v1").is_empty());
        assert!(!expected("password").is_empty());
    }

    #[test]
    fn a_key_that_is_named_after_a_uid_is_not_expected() {
        assert!(is_of_this_installation(".data.default-rules-da0bec37-d7c4-4ada-95af-47ced99fa940.yaml"));
        assert!(!is_of_this_installation(".data.default-operator-main-rule-file-of-the-example.yaml"));
    }
}
