//! The expected result of an exercise action.

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::cluster::{
    digest::{Collection, Digest, Fields, Listing},
    json::as_text,
    objects::ObjectRef,
    redaction::is_hidden,
};

/// The label of a Deployment's pods.
const TEMPLATE_HASH: &str = ".metadata.labels.pod-template-hash";

/// The expected result of an exercise action. `recoup check` learns it from runs without faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Expectation {
    /// The expected number of objects created since the exercise began, for example `{shop/configmaps: 1}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, usize>")]
    pub created: BTreeMap<Collection, usize>,
    /// Expected field values, for example `{shop/widget/b: {.status.size: 1}}`. Select a list entry by its
    /// name or type, for example `.status.conditions[Ready].status`. The value `(set)` matches any value.
    /// `(changed)` matches if the action changed the value. `(same)` matches the value after the same action
    /// of the first `exercise` step. `{(exists): false}` expects that the object is gone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, Fields>")]
    pub fields: BTreeMap<ObjectRef, Fields>,
    /// Objects that must not be deleted and recreated, for example `[shop/secrets/password]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub same_uid: Vec<ObjectRef>,
}

/// A difference between the expected and actual state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Difference {
    /// The object that the action deleted still exists.
    NotDeleted { object: ObjectRef, finalizers: String },
    /// The number of new objects is wrong. `found` lists their names.
    Count { of: Collection, found: Vec<String>, wanted: usize },
    /// An object does not exist.
    Missing { object: ObjectRef },
    /// A field has an unexpected value.
    Field { object: ObjectRef, path: String, found: Value, wanted: Value },
    /// An object's UID changed during the action.
    CreatedAgain { object: ObjectRef },
}

impl Difference {
    pub(crate) fn of_field(
        object: &ObjectRef,
        path: &str,
        found: Option<&Value>,
        wanted: &Value,
    ) -> Difference {
        Difference::Field {
            object: object.clone(),
            path: path.to_owned(),
            found: found.cloned().into(),
            wanted: wanted.clone(),
        }
    }

    /// Whether the difference is permanent, so that waiting is pointless.
    pub fn is_final(&self) -> bool {
        matches!(self, Difference::CreatedAgain { .. })
    }

    /// Whether slowness alone could explain the difference. It cannot explain duplicate or recreated objects.
    pub fn may_be_lateness(&self) -> bool {
        match self {
            Difference::Count { found, wanted, .. } => *wanted == 0 || found.len() < *wanted,
            Difference::CreatedAgain { .. } => false,
            Difference::NotDeleted { .. } | Difference::Missing { .. } | Difference::Field { .. } => true,
        }
    }
}

/// The object listings that are compared to evaluate an action.
#[derive(Clone, Copy)]
pub struct Listings<'a> {
    /// The objects at the start of the exercise.
    pub first: &'a Listing,
    /// The objects at the start of the action.
    pub before: &'a Listing,
    /// The objects after the action.
    pub now: &'a Listing,
}

impl<'a> Listings<'a> {
    /// The objects created since the exercise began. New pods of a ReplicaSet that already had pods are
    /// ignored.
    pub fn created(self) -> impl Iterator<Item = (&'a ObjectRef, &'a Digest)> {
        let is_replacement = move |object: &ObjectRef, digest: &Digest| {
            let is_sibling =
                |(old, its): (&ObjectRef, &Digest)| old.kind == object.kind && its.owners == digest.owners;
            object.kind == "pods"
                && digest.fields.contains_key(TEMPLATE_HASH)
                && self.first.iter().any(is_sibling)
        };
        self.now.iter().filter(move |(object, digest)| {
            !self.first.contains_key(object) && !is_replacement(object, digest)
        })
    }

    /// True while new objects are being deleted, or wait for the garbage collector.
    pub fn is_cleaning_up(self) -> bool {
        let has = |listing: &Listing, uid: &String| listing.values().any(|one| one.uid == *uid);
        let has_gone = |owner: &String| has(self.before, owner) && !has(self.now, owner);
        self.created().any(|(_, one)| one.is_deleted || one.owners.iter().any(has_gone))
    }
}

impl Expectation {
    /// Matches any value of a field that exists.
    pub const SET: &str = "(set)";
    /// Matches if the action changed the field's value.
    pub const CHANGED: &str = "(changed)";

    /// Matches the value that the field had in the experiment's first exercise.
    pub const SAME: &str = "(same)";

    /// With the value `false`, this path expects that the object does not exist.
    pub const EXISTS: &str = "(exists)";

    /// Whether nothing is expected.
    pub fn is_empty(&self) -> bool {
        *self == Expectation::default()
    }

    /// The collections that the expectation refers to.
    pub fn collections(&self) -> impl Iterator<Item = Collection> {
        self.fields.keys().chain(&self.same_uid).map(Collection::of).chain(self.created.keys().cloned())
    }

    /// All differences between this expectation and the listings.
    pub fn differences(&self, listings: Listings<'_>) -> Vec<Difference> {
        let Listings { before, now, .. } = listings;
        let mut all = Vec::new();
        for (of, wanted) in &self.created {
            let new = listings.created().filter(|(object, _)| Collection::of(object) == *of);
            let found: Vec<String> = new.map(|(object, _)| object.name.clone()).collect();
            if found.len() != *wanted {
                all.push(Difference::Count { of: of.clone(), found, wanted: *wanted });
            }
        }
        for (object, fields) in &self.fields {
            if fields.get(Expectation::EXISTS) == Some(&Value::Bool(false)) {
                let found = vec![object.name.clone()];
                all.extend(now.contains_key(object).then(|| Difference::Count {
                    of: Collection::of(object),
                    found,
                    wanted: 0,
                }));
                continue;
            }
            let Some(digest) = now.get(object) else {
                all.push(Difference::Missing { object: object.clone() });
                continue;
            };
            for (path, wanted) in fields {
                let found = digest.fields.get(path);
                let is_met = match wanted.as_str() {
                    Some(Expectation::SET) => found.is_some(),
                    Some(Expectation::CHANGED) => {
                        found != before.get(object).and_then(|old| old.fields.get(path))
                    }
                    _ => as_text(found) == as_text(Some(wanted)),
                };
                if !is_met {
                    all.push(Difference::of_field(object, path, found, wanted));
                }
            }
        }
        for object in &self.same_uid {
            match (before.get(object), now.get(object)) {
                (Some(old), Some(new)) if old.uid != new.uid => {
                    all.push(Difference::CreatedAgain { object: object.clone() });
                }
                (Some(_), None) if !self.fields.contains_key(object) => {
                    all.push(Difference::Missing { object: object.clone() });
                }
                _ => {}
            }
        }
        all
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |value: &Value| match value {
            Value::Null => "missing".to_owned(),
            _ if is_hidden(value) => "a different value (redacted)".to_owned(),
            _ => value.to_string(),
        };
        match self {
            Difference::NotDeleted { object, finalizers } => {
                write!(f, "{object} still exists, with the finalizers {finalizers}")
            }
            Difference::Count { of, found, wanted } if found.is_empty() => {
                write!(f, "{of} has no new object, but should have {wanted}")
            }
            Difference::Count { of, found, wanted } => {
                let number = crate::humanize::count(found.len(), "new object");
                write!(f, "{of} has {number} ({}), but should have {wanted}", found.join(", "))
            }
            Difference::Missing { object } => write!(f, "{object} is missing"),
            Difference::Field { object, path, wanted, .. } if wanted == Expectation::SET => {
                write!(f, "{path} of {object} is missing")
            }
            Difference::Field { object, path, wanted, .. } if wanted == Expectation::CHANGED => {
                write!(f, "{path} of {object} did not change")
            }
            Difference::Field { object, path, found, wanted } if is_hidden(wanted) => {
                write!(f, "{path} of {object} is now {}", shown(found))
            }
            Difference::Field { object, path, found, wanted } => {
                write!(f, "{path} of {object} is {}, but should be {}", shown(found), shown(wanted))
            }
            Difference::CreatedAgain { object } => write!(f, "{object} was deleted and recreated"),
        }
    }
}
