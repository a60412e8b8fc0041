//! Samples are the objects in the manifests that an exercise may create copies of, change or delete.

use std::collections::BTreeSet;

use recoup_model::{
    cluster::objects::ObjectRef,
    faults::{CopyObject, ExerciseAction, PatchObject, is_custom},
};
use serde_json::{Value, json};

use super::fields::{self, Purpose};
use crate::manifests::{Manifest, as_requested, without_group};

/// The built-in kinds whose copies are input for a controller, rather than a second installation of it.
const INPUTS: [&str; 5] = ["ConfigMap", "Secret", "Ingress", "Job", "PersistentVolumeClaim"];
/// The maximum number of fields to try patching on a singleton.
const MAX_PATCHES: usize = 3;

/// An object of the manifests.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    /// The object, with its kind as a plural resource name.
    pub object: ObjectRef,
    pub is_custom: bool,
    pub spec: Value,
}

/// The first custom resource of each kind, and then the objects of built-in kinds.
pub(crate) fn samples(manifests: &[Manifest]) -> Vec<Sample> {
    let mut kinds = BTreeSet::new();
    let custom =
        manifests.iter().filter(|manifest| is_custom(&manifest.value) && kinds.insert(&manifest.object.kind));
    // Reversed, because examples usually come after the installation manifests.
    let built_in = manifests.iter().rev().filter(|manifest| INPUTS.iter().any(|kind| manifest.is(kind)));
    let crds: Vec<Manifest> =
        manifests.iter().filter(|manifest| manifest.is("CustomResourceDefinition")).cloned().collect();
    let sample = |manifest: &Manifest| Sample {
        object: as_requested(&manifest.object, &crds),
        is_custom: is_custom(&manifest.value),
        spec: manifest.value["spec"].clone(),
    };
    custom.chain(built_in).map(sample).collect()
}

pub(super) fn patching(object: &ObjectRef, with: Value) -> ExerciseAction {
    ExerciseAction { patch: Some(PatchObject { object: object.clone(), with }), ..ExerciseAction::default() }
}

pub(super) fn deleting(object: &ObjectRef) -> ExerciseAction {
    ExerciseAction { delete: Some(object.clone()), ..ExerciseAction::default() }
}

impl Sample {
    /// The plural resource name, without the API group.
    pub fn resource(&self) -> &str {
        without_group(&self.object.kind)
    }

    /// The object that [`Sample::copying`] creates.
    pub fn copy(&self) -> ObjectRef {
        ObjectRef { name: format!("{}-copy", self.object.name), ..self.object.clone() }
    }

    fn creating(&self, name: String) -> ExerciseAction {
        ExerciseAction {
            copy: Some(CopyObject { of: self.object.clone(), name }),
            ..ExerciseAction::default()
        }
    }

    /// Creates a copy, and deletes it.
    pub fn copying(&self) -> Vec<ExerciseAction> {
        vec![self.creating(self.copy().name), deleting(&self.copy())]
    }

    /// Deletes the sample and recreates it under the same name.
    pub fn recreating(&self) -> Vec<ExerciseAction> {
        vec![deleting(&self.object), self.creating(self.object.name.clone())]
    }

    /// For a ConfigMap or a Secret: adds a key, and removes it.
    pub fn editing(&self) -> Option<Vec<ExerciseAction>> {
        // A Secret needs base64.
        let values = [json!("cmVjb3Vw"), Value::Null];
        let actions = values.map(|value| patching(&self.object, json!({ "data": { "recoup": value } })));
        ["configmaps", "secrets"].contains(&self.object.kind.as_str()).then(|| actions.into())
    }

    /// Returns the candidate exercises for the sample, starting with the one that does not modify the
    /// original.
    pub fn ways(&self) -> Vec<Vec<ExerciseAction>> {
        let mut ways = vec![self.copying()];
        ways.extend(self.editing());
        if self.is_custom {
            let mut changes = fields::changes(&self.spec, &Value::Null);
            changes.retain(|change| {
                !matches!(change.purpose, Purpose::Grow | Purpose::Unset) && !change.is_in_list()
            });
            for change in changes.iter().take(MAX_PATCHES) {
                ways.push(
                    [&change.new, &change.old]
                        .map(|value| patching(&self.object, change.patch(value)))
                        .into(),
                );
            }
            ways.push(self.recreating());
        }
        ways
    }
}
