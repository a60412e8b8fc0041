//! The assertion that objects stay as they are.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{
        digest::{Collection, Digest, Fields, Listing},
        objects::ObjectRef,
        redaction::RENEWABLE,
    },
    defaults::seconds,
    faults::Difference,
    time::Span,
};

/// The settings of `unchanged`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Unchanged {
    /// The resources to check, for example `[shop/secrets]`.
    pub of: Vec<Collection>,
    /// Objects that may change, for example `[shop/secrets/token]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<ObjectRef>,
    /// How long an object may take to return to its original state after observation ends (default 30s).
    #[serde(default = "seconds::<30>")]
    pub within: Span,
}

impl Unchanged {
    /// The objects in `listing` that the assertion covers. Terminating objects are skipped.
    pub fn selected<'a>(&self, listing: &'a Listing) -> impl Iterator<Item = (&'a ObjectRef, &'a Digest)> {
        listing.iter().filter(|(object, digest)| {
            self.of.contains(&Collection::of(object)) && !self.except.contains(object) && !digest.is_deleted
        })
    }

    /// All changes between two listings. Added fields are ignored.
    pub fn differences(&self, before: &Listing, now: &Listing) -> Vec<Difference> {
        let exists = |uid: &String| now.values().any(|digest| digest.uid == *uid);
        let mut differences = Vec::new();
        for (object, old) in self.selected(before) {
            match now.get(object) {
                Some(new) if new.uid == old.uid => {
                    for (path, expected) in stable_fields(old) {
                        let found = new.fields.get(&path);
                        if found != Some(&expected) {
                            differences.push(Difference::of_field(object, &path, found, &expected));
                        }
                    }
                }
                // The object may have been garbage-collected with its owner.
                _ if !old.owners.iter().all(exists) => {}
                Some(_) => differences.push(Difference::CreatedAgain { object: object.clone() }),
                None => differences.push(Difference::Missing { object: object.clone() }),
            }
        }
        differences
    }
}

/// The fields that must not change: the object's content, plus its phase and conditions if it was fully
/// reconciled. Other status fields may legitimately reflect the fault.
fn stable_fields(digest: &Digest) -> Fields {
    let mut fields = digest.fields.clone();
    fields.retain(|path, _| !path.starts_with(".status") && !path.starts_with(Digest::ANNOTATIONS));
    if !digest.is_under_way() {
        fields.extend(digest.goal());
    }
    fields.retain(|_, value| value != RENEWABLE);
    fields
}
