//! Further exercises, each with one thing that users do to an object between its creation and its deletion.
//!
//! One long exercise would slow every trial down. So each variation is learned by itself, and gets only the faults of its
//! own actions.

use std::{collections::BTreeSet, ops::Range};

use recoup_model::{
    actions::{ApiAction, Part},
    cluster::{digest::Fields, objects::ObjectRef},
    faults::{ExerciseAction, PatchObject},
    suite::yaml::slug,
};
use serde_json::{Value, json};

use super::{
    Sample,
    fields::{self, FieldChange, Purpose},
    samples::{deleting, patching},
};
use crate::{
    Knowledge, Lab, Ownership,
    manifests::{Manifest, spec_schema, without_group},
};

/// The most variations of one sample with the same purpose.
const MOST_ALIKE: usize = 3;
/// The most changes of one sample that are offered to the API server.
const MOST_DRY_RUNS: usize = 40;

/// An exercise beside the main one.
#[derive(Clone, Debug)]
pub(crate) struct Variation {
    /// One word, with which the names of its trials begin.
    pub name: String,
    /// As in `scaling spec.size of widgets/a-copy up and down`.
    pub title: String,
    pub actions: Vec<ExerciseAction>,
    /// The indices of the actions that the main exercise does not have.
    pub own: Range<usize>,
    /// It changes a field that must never get its former value again.
    pub is_irreversible: bool,
}

impl Variation {
    /// These actions between the creation and the deletion of a copy.
    fn of_copy(sample: &Sample, name: &str, title: String, own: Vec<ExerciseAction>) -> Variation {
        let range = 1..1 + own.len();
        let mut actions = sample.copying();
        actions.splice(1..1, own);
        Variation { own: range, ..Variation::of_original(sample, name, title, actions) }
    }

    fn of_original(sample: &Sample, name: &str, title: String, actions: Vec<ExerciseAction>) -> Variation {
        let name = slug(&format!("{} {name}", without_group(&sample.object.kind)));
        Variation { name, title, own: 0..actions.len(), actions, is_irreversible: false }
    }

    /// True if its own actions are those of the main exercise in another order, and so cause the same writes.
    pub fn repeats_writes(&self) -> bool {
        self.own.start > 0 && self.actions[self.own.clone()].contains(&self.actions[0])
    }
}

/// As kubectl takes it.
fn short(object: &ObjectRef) -> String {
    format!("{}/{}", without_group(&object.kind), object.name)
}

impl Knowledge {
    /// The variations of the samples that the exercise uses as recoup would. Each way to vary comes once before any comes twice.
    pub(crate) async fn variations<L: Lab>(&self, lab: &mut L) -> Vec<Variation> {
        if self.ownership == Ownership::Foreign || self.unseen.is_some() || self.only_admits {
            return Vec::new();
        }
        let mut groups = Vec::new();
        for sample in &self.samples {
            let creation = self.exercise.iter().find(|action| action.copy == sample.copying()[0].copy);
            let is_patched = self
                .exercise
                .iter()
                .flat_map(|action| &action.patch)
                .any(|patch| patch.object == sample.object);
            let is_singleton = is_patched && sample.is_custom && self.file.spec.exercise.is_none();
            if creation.is_none() && !is_singleton {
                continue;
            }
            let read = lab.read(ApiAction::Get { object: sample.object.clone(), part: Part::Whole }).await;
            let Some(live) = read.and_then(|report| report.found.now) else { continue };
            if let Some(creation) = creation {
                groups.extend(self.of_fields(sample, &live, lab).await);
                let title = format!("deleting {} and creating it again", short(&sample.copy()));
                groups.push(vec![Variation::of_copy(
                    sample,
                    "again",
                    title,
                    sample.copying().into_iter().rev().collect(),
                )]);
                groups.extend(self.of_children(sample, creation));
            } else {
                let title = format!("deleting {} and creating it again", short(&sample.object));
                groups.push(vec![Variation::of_original(sample, "again", title, sample.recreating())]);
            }
            groups.push(self.of_inputs(sample));
        }
        let mut names = BTreeSet::new();
        let in_turn = (0..MOST_ALIKE).flat_map(|turn| groups.iter().filter_map(move |group| group.get(turn)));
        in_turn.filter(|variation| names.insert(&variation.name)).cloned().collect()
    }

    /// The changes that the API server and the webhooks accept, grouped by their purposes.
    async fn of_fields<L: Lab>(&self, sample: &Sample, live: &Value, lab: &mut L) -> Vec<Vec<Variation>> {
        let manifests = Manifest::all(&self.file.spec.setup);
        let mut accepted: Vec<FieldChange> = Vec::new();
        let mut dry_runs = 0;
        for change in fields::changes(&live["spec"], spec_schema(live, &manifests)) {
            let alike = accepted.iter().filter(|other| other.purpose == change.purpose).count();
            if alike == MOST_ALIKE || dry_runs == MOST_DRY_RUNS {
                continue;
            }
            dry_runs += 1;
            let patch = PatchObject { object: sample.object.clone(), with: change.patch(&change.new) };
            let after = lab.read(patch.request(true)).await.and_then(|report| report.found.after);
            if after.is_some_and(|after| after["spec"] != live["spec"]) {
                accepted.push(change);
            }
        }
        let groups = accepted.chunk_by(|change, next| change.purpose == next.purpose);
        groups.map(|group| group.iter().map(|change| of_field(sample, change)).collect()).collect()
    }

    /// The deletions and the changes of the objects that it creates for the copy, one of each kind that it watches.
    fn of_children(&self, sample: &Sample, creation: &ExerciseAction) -> [Vec<Variation>; 2] {
        let copy = sample.copy();
        let mut kinds = BTreeSet::new();
        let mut deletions = Vec::new();
        let mut changes = Vec::new();
        for (child, fields) in creation.expect.iter().flat_map(|expect| &expect.fields) {
            let resource = without_group(&child.kind);
            let is_child = *child != copy && child.name.contains(&copy.name);
            // A claim stays for as long as a pod uses it.
            if !is_child
                || !self.watches(resource)
                || resource == "persistentvolumeclaims"
                || !kinds.insert(resource)
            {
                continue;
            }
            let title = format!("deleting its {}", short(child));
            deletions.push(Variation::of_copy(
                sample,
                &format!("lose {resource}"),
                title,
                vec![deleting(child)],
            ));
            if let Some(patch) = drift(fields) {
                let title = format!("changing its {}", short(child));
                changes.push(Variation::of_copy(
                    sample,
                    &format!("drift {resource}"),
                    title,
                    vec![patching(child, patch)],
                ));
            }
        }
        [deletions, changes]
    }

    /// The changes of the ConfigMaps and Secrets that a sample names.
    fn of_inputs(&self, sample: &Sample) -> Vec<Variation> {
        let spec = sample.spec.to_string();
        let is_input = |other: &&Sample| {
            self.watches(&other.object.kind) && spec.contains(&json!(other.object.name).to_string())
        };
        let editing = |input: &Sample| {
            let title = format!("editing {}", short(&input.object));
            Some(Variation::of_original(
                input,
                &format!("edit {}", input.object.name),
                title,
                input.editing()?,
            ))
        };
        self.samples.iter().filter(is_input).filter_map(editing).collect()
    }

    pub(super) fn watches(&self, resource: &str) -> bool {
        self.behaviours().any(|seen| seen.watches.contains_key(resource))
    }
}

fn of_field(sample: &Sample, change: &FieldChange) -> Variation {
    let copy = sample.copy();
    let field = format!("spec.{} of {}", change.path.join("."), short(&copy));
    let (word, title) = match change.purpose {
        Purpose::Scale => ("scale", format!("scaling {field} up and down")),
        Purpose::Grow => ("grow", format!("growing {field}")),
        Purpose::Switch => ("switch", format!("switching {field} and back")),
        Purpose::Change => ("change", format!("changing {field}")),
    };
    let mut own = vec![patching(&copy, change.patch(&change.new))];
    if matches!(change.purpose, Purpose::Scale | Purpose::Switch) {
        own.push(patching(&copy, change.patch(&change.old)));
    }
    let variation = Variation::of_copy(sample, &format!("{word} {}", change.path.join(" ")), title, own);
    Variation { is_irreversible: change.purpose == Purpose::Grow, ..variation }
}

/// A patch that an operator should take back: another number of replicas, or the loss of a key.
fn drift(fields: &Fields) -> Option<Value> {
    if let Some(replicas) = fields.get(".spec.replicas").and_then(Value::as_u64) {
        return Some(json!({ "spec": { "replicas": replicas + 1 } }));
    }
    let key = fields.keys().find_map(|path| path.strip_prefix(".data."))?;
    Some(json!({ "data": { key: null } }))
}
