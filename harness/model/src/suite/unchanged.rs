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
    /// The kinds of the objects, as in `[shop/secrets]`.
    pub of: Vec<Collection>,
    /// Objects that may change, as in `[shop/secrets/token]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<ObjectRef>,
    /// The time in which an object may return to its former state, from the end of observation (default 30s).
    #[serde(default = "seconds::<30>")]
    pub within: Span,
}

impl Unchanged {
    /// The objects of a listing that it is about. Those that are being deleted are left out.
    pub fn selected<'a>(&self, listing: &'a Listing) -> impl Iterator<Item = (&'a ObjectRef, &'a Digest)> {
        listing.iter().filter(|(object, digest)| {
            self.of.contains(&Collection::of(object)) && !self.except.contains(object) && !digest.is_deleted
        })
    }

    /// Everything that has changed between two listings. A field that was added is no change.
    pub fn differences(&self, before: &Listing, now: &Listing) -> Vec<Difference> {
        let exists = |uid: &String| now.values().any(|digest| digest.uid == *uid);
        let mut differences = Vec::new();
        for (object, old) in self.selected(before) {
            match now.get(object) {
                Some(new) if new.uid == old.uid => {
                    for (path, wanted) in lasting_fields(old) {
                        let found = new.fields.get(&path);
                        if found != Some(&wanted) {
                            differences.push(Difference::of_field(object, &path, found, &wanted));
                        }
                    }
                }
                // It may have gone with its owner.
                _ if !old.owners.iter().all(exists) => {}
                Some(_) => differences.push(Difference::CreatedAgain { object: object.clone() }),
                None => differences.push(Difference::Missing { object: object.clone() }),
            }
        }
        differences
    }
}

/// Its content, and its goal if it has reached that. The rest of a status may keep a trace of the fault.
fn lasting_fields(digest: &Digest) -> Fields {
    let mut fields = digest.fields.clone();
    fields.retain(|path, _| !path.starts_with(".status") && !path.starts_with(Digest::ANNOTATIONS));
    if !digest.is_under_way() {
        fields.extend(digest.goal());
    }
    fields.retain(|_, value| value != RENEWABLE);
    fields
}
