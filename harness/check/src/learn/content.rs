//! The exact content of the objects that the application writes.
//!
//! Most string values are known only as keyed hashes, and the key is lost when this process exits. A first
//! pass can compare against the hashes, but a replay must first run its own exercise to obtain reference
//! values.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    cluster::{
        digest::{Collection, Digest, Fields},
        objects::ObjectRef,
        redaction::RENEWABLE,
    },
    faults::{ExerciseAction, Listings},
};
use serde_json::Value;

use super::expectations::is_of_this_installation;
use crate::{AppModel, ExperimentRun};

/// A label or annotation with one of these words records the object's history, which a fault may legitimately
/// change.
const HISTORY_WORDS: [&str; 9] = [
    "applied",
    "revision",
    "generation",
    "resourceversion",
    "resource-version",
    "attempt",
    "retr",
    "error",
    "time",
];

/// An object and the path of one of its fields.
pub(crate) type ContentField = (ObjectRef, String);

/// The field values that were identical in all runs of one action.
#[derive(Clone, Debug, Default)]
pub(crate) struct Content {
    values: BTreeMap<ContentField, Value>,
    /// The collections whose new objects have different names in each run.
    pub generated: BTreeSet<Collection>,
}

fn value_of<'a>((object, path): &ContentField, run: &Listings<'a>) -> Option<&'a Value> {
    run.now.get(object)?.fields.get(path)
}

fn is_comparable(path: &str, all: &Fields) -> bool {
    let lower = path.to_lowercase();
    let is_history = path.contains(".metadata.") && HISTORY_WORDS.iter().any(|word| lower.contains(word));
    // The entries of a list without names may be in the random order of a Go map.
    let is_unordered = path.match_indices('[').any(|(at, _)| {
        let second = format!("{}[1]", &path[..at]);
        all.keys().any(|other| other.starts_with(&second))
    });
    !(path.starts_with(".status")
        || path == Digest::FINALIZERS
        || is_history
        || is_unordered
        || is_of_this_installation(path))
}

/// Whether the object is a job that has completed. Its children then stay as they were at that moment.
fn has_finished(digest: &Digest) -> bool {
    digest.goal().iter().any(|(path, value)| {
        ["Succeeded", "Complete", "Completed", "Finished"]
            .iter()
            .any(|word| value == word || (value == "True" && path.contains(&format!("[{word}]"))))
    })
}

impl Content {
    fn common_to(action: &ExerciseAction, runs: &[Listings<'_>]) -> Content {
        let mut content = Content::default();
        let (Some(last), Some(expected)) = (runs.last(), &action.expect) else { return content };
        let unique = last.created().filter(|(object, _)| !runs[0].now.contains_key(object));
        content.generated.extend(unique.map(|(object, _)| Collection::of(object)));
        if action.object().and_then(|object| last.now.get(&object)).is_some_and(has_finished) {
            return content;
        }
        let is_child = |object: &ObjectRef| {
            expected.fields.contains_key(object) && action.object().as_ref() != Some(object)
        };
        for (object, digest) in last.now.iter().filter(|(object, _)| is_child(object)) {
            for (path, value) in &digest.fields {
                let field = (object.clone(), path.clone());
                if value != RENEWABLE
                    && is_comparable(path, &digest.fields)
                    && runs.iter().all(|run| value_of(&field, run) == Some(value))
                {
                    content.values.insert(field, value.clone());
                }
            }
        }
        content
    }
}

impl AppModel {
    /// Learns the content on which all these runs of the exercise agree.
    pub(super) fn learn_content(&mut self, runs: &[ExperimentRun]) {
        let exercises: Vec<_> = runs.iter().map(ExperimentRun::exercises).collect();
        let of_action = |(index, action): (usize, &ExerciseAction)| {
            let runs: Vec<Listings<'_>> =
                exercises.iter().filter_map(|run| Some(run.actions(1).nth(index)?.0)).collect();
            if self.has_written_expectation(index) {
                Content::default()
            } else {
                Content::common_to(action, &runs)
            }
        };
        self.content = self.exercise.iter().enumerate().map(of_action).collect();
    }

    /// Returns the exercise with an expectation for each learned field. `expected` maps the learned value to
    /// the expectation.
    pub(crate) fn exercise_with_content(&self, expected: fn(&Value) -> Value) -> Vec<ExerciseAction> {
        let mut actions = self.exercise.clone();
        for (action, content) in actions.iter_mut().zip(&self.content) {
            for ((object, path), value) in &content.values {
                if let Some(fields) = action.expect.as_mut().and_then(|expect| expect.fields.get_mut(object))
                {
                    fields.insert(path.clone(), expected(value));
                }
            }
        }
        actions
    }

    /// Returns the fields whose values differ in the first step of `ran`, which must be the exercise without
    /// faults.
    pub(crate) fn varying_content(&self, ran: &ExperimentRun) -> Vec<ContentField> {
        let mut varying: Vec<ContentField> = Vec::new();
        for ((run, _), content) in ran.exercises().actions(1).zip(&self.content) {
            varying.extend(
                content
                    .values
                    .iter()
                    .filter(|(field, value)| value_of(field, &run) != Some(value))
                    .map(|(field, _)| field.clone()),
            );
        }
        varying
    }

    /// Stops comparing these fields, for example because they contain a Service IP that differs between
    /// installations.
    pub(crate) fn forget_content(&mut self, fields: &[ContentField]) {
        for content in &mut self.content {
            content.values.retain(|field, _| !fields.contains(field));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_are_compared_but_not_revisions_or_unordered_lists() {
        let all: Fields = [(".spec.peers[1].host".to_owned(), Value::Null)].into();
        for path in [".metadata.annotations.database", ".data.app.conf", ".spec.ports[0].port"] {
            assert!(is_comparable(path, &all), "{path}");
        }
        for path in [".metadata.annotations.deployment.kubernetes.io/revision", ".spec.peers[0].host"] {
            assert!(!is_comparable(path, &all), "{path}");
        }
    }
}
