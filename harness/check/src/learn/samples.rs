//! The objects in the manifests that an exercise may act on, and the ways to do that.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::{objects::ObjectRef, redaction::is_plain_word},
    faults::{CopyObject, ExerciseAction, PatchObject, is_custom},
};
use serde_json::{Value, json};

use crate::manifests::{Manifest, as_requested};

/// The built-in kinds of which a copy is an input for a controller, and no second installation.
const INPUTS: [&str; 5] = ["ConfigMap", "Secret", "Ingress", "Job", "PersistentVolumeClaim"];
/// The most fields of a singleton that are tried.
const MOST_PATCHES: usize = 3;

/// An object of the manifests.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    /// With the plural of its kind.
    pub object: ObjectRef,
    pub is_custom: bool,
    spec: Value,
}

/// The first custom resource of each kind, and then the objects of built-in kinds.
pub(crate) fn samples(manifests: &[Manifest]) -> Vec<Sample> {
    let mut kinds = BTreeSet::new();
    let custom =
        manifests.iter().filter(|manifest| is_custom(&manifest.value) && kinds.insert(&manifest.object.kind));
    // Examples tend to follow the installation.
    let built_in = manifests.iter().rev().filter(|manifest| INPUTS.iter().any(|kind| manifest.is(kind)));
    let sample = |manifest: &Manifest| Sample {
        object: as_requested(&manifest.object, manifests),
        is_custom: is_custom(&manifest.value),
        spec: manifest.value["spec"].clone(),
    };
    custom.chain(built_in).map(sample).collect()
}

impl Sample {
    /// Creates a copy, and deletes it.
    pub fn copying(&self) -> Vec<ExerciseAction> {
        let copy = CopyObject { of: self.object.clone(), name: format!("{}-copy", self.object.name) };
        let creation = ExerciseAction { copy: Some(copy), ..ExerciseAction::default() };
        let deletion = ExerciseAction { delete: creation.object(), ..ExerciseAction::default() };
        vec![creation, deletion]
    }

    /// For an object that cannot be copied: ways to change one field, and to change it back. Another number is likelier to be
    /// valid than another text.
    pub fn changes(&self) -> Vec<Vec<ExerciseAction>> {
        let mut fields = Vec::new();
        if self.is_custom {
            scalars(&self.spec, vec!["spec"], &mut fields);
        }
        fields.sort_by_key(|(path, value)| (value.is_string(), value.is_boolean(), path.len()));
        let ways = fields.iter().filter_map(|(path, value)| {
            Some(vec![self.setting(path, another(value)?), self.setting(path, (*value).clone())])
        });
        ways.take(MOST_PATCHES).collect()
    }

    fn setting(&self, path: &[&str], value: Value) -> ExerciseAction {
        let with = path.iter().rev().fold(value, |inner, key| json!({ *key: inner }));
        ExerciseAction {
            patch: Some(PatchObject { object: self.object.clone(), with }),
            ..ExerciseAction::default()
        }
    }
}

/// The fields that a merge patch can set by themselves, with their paths. A patch is part of the record, so private texts are left out.
fn scalars<'v>(value: &'v Value, path: Vec<&'v str>, found: &mut Vec<(Vec<&'v str>, &'v Value)>) {
    match value.as_object() {
        Some(fields) => {
            fields.iter().for_each(|(key, field)| scalars(field, [&path[..], &[key]].concat(), found))
        }
        None if value.as_str().is_some_and(|text| !is_plain_word(&path.join("."), text)) => {}
        None => found.push((path, value)),
    }
}

fn another(value: &Value) -> Option<Value> {
    match value {
        Value::Bool(is_on) => Some(Value::Bool(!is_on)),
        Value::Number(number) => Some(number.as_i64()?.checked_add(1)?.into()),
        Value::String(text) => Some(format!("{text}2").into()),
        _ => None,
    }
}
