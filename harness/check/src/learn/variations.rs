//! Variations are additional exercises. Each covers one user operation, such as scaling an object up and
//! down.
//!
//! One long exercise would slow down every trial. Instead, each variation is learned separately, and faults
//! are injected only into the actions that are specific to it.

use std::{collections::BTreeSet, ops::Range};

use recoup_model::{
    actions::{ApiAction, Part},
    cluster::{digest::Fields, objects::ObjectRef},
    faults::{ExerciseAction, PatchObject},
    result::TrialSet,
    yaml::slug,
};
use serde_json::{Value, json};

use super::{
    Sample,
    fields::{self, FieldChange, Purpose},
    progress::SLOW_RECONCILE,
    samples::{deleting, patching},
};
use crate::{
    AppModel, Ownership, TestEnvironment,
    manifests::{Manifest, spec_schema, without_group},
};

/// The maximum number of variations per sample and purpose.
const MAX_ALIKE: usize = 3;
/// The maximum number of changes per sample that are validated with a server-side dry run.
const MAX_DRY_RUNS: usize = 120;
/// The maximum number of changes per sample and purpose in a survey.
const MAX_SURVEYED: usize = 10;

/// An exercise in addition to the main exercise.
#[derive(Clone, Debug)]
pub(crate) struct Variation {
    /// The slug that prefixes the names of the variation's trials.
    pub name: String,
    /// A description, for example `scaling spec.size of widgets/a-copy up and down`.
    pub title: String,
    pub actions: Vec<ExerciseAction>,
    /// The indices of the actions that the main exercise does not have.
    pub own: Range<usize>,
    /// Whether the variation makes a change that cannot be reverted, such as expanding a volume.
    pub is_irreversible: bool,
    /// What the user does, for example `again`. The first variation of each type is required even without new requests.
    pub sort: String,
    /// Becomes `Extended` once the variation is known to trigger no new requests.
    pub set: TrialSet,
}

/// The object that the variations of a sample act on.
#[derive(Clone, Copy)]
pub(super) struct Target<'s> {
    sample: &'s Sample,
    /// False if the original is used, because a copy is rejected or collides with it.
    pub is_copy: bool,
}

impl Target<'_> {
    pub fn object(self) -> ObjectRef {
        if self.is_copy { self.sample.copy() } else { self.sample.object.clone() }
    }

    /// Returns a variation with these actions. A copy is created before them, and deleted afterwards.
    pub fn variation(self, name: &str, title: String, own: Vec<ExerciseAction>) -> Variation {
        let is_about_child = own.iter().any(|action| action.object() != Some(self.object()));
        let (mut actions, start) = match (self.is_copy, is_about_child) {
            (true, _) => (self.sample.copying(), 1),
            // An exercise may delete only children that were created during it.
            (false, true) => (self.sample.recreating(), 2),
            (false, false) => (Vec::new(), 0),
        };
        let range = start..start + own.len();
        actions.splice(start..start, own);
        Variation { own: range, ..Variation::of_original(self.sample, name, title, actions) }
    }
}

impl Variation {
    fn of_original(sample: &Sample, name: &str, title: String, actions: Vec<ExerciseAction>) -> Variation {
        let sort = match name.split(' ').next().unwrap_or_default() {
            "scale" | "switch" | "unset" => "change",
            // Each kind of child has its own event handler.
            "lose" => name,
            word => word,
        };
        let sort = format!("{} {sort}", sample.resource());
        let name = slug(&format!("{} {name}", without_group(&sample.object.kind)));
        Variation {
            name,
            title,
            own: 0..actions.len(),
            actions,
            is_irreversible: false,
            sort,
            set: TrialSet::Required,
        }
    }

    /// Whether the variation only reorders the actions of the main exercise, and so causes the same writes.
    pub fn repeats_writes(&self) -> bool {
        self.own.start > 0 && self.actions[self.own.clone()].contains(&self.actions[0])
    }
}

/// Formats an object for kubectl, for example `deployments/web`.
fn short(object: &ObjectRef) -> String {
    format!("{}/{}", without_group(&object.kind), object.name)
}

impl AppModel {
    /// Returns the variations of the exercised samples. Each type of variation comes once before any type
    /// comes twice.
    /// Only resources for which `is_selected` holds get a survey of their fields.
    pub(crate) async fn variations<L: TestEnvironment>(
        &self,
        is_selected: impl Fn(&str) -> bool,
        environment: &mut L,
    ) -> Result<Vec<Variation>, L::Error> {
        if self.ownership == Ownership::Foreign || self.unseen.is_some() || self.only_admits {
            return Ok(Vec::new());
        }
        let mut groups = Vec::new();
        for sample in &self.samples {
            let creation = self.exercise.iter().find(|action| {
                action.copy == sample.copying()[0].copy || action.brought_back() == Some(&sample.object)
            });
            let is_patched = self
                .exercise
                .iter()
                .flat_map(|action| &action.patch)
                .any(|patch| patch.object == sample.object);
            let is_singleton = is_patched && sample.is_custom && self.file.spec.exercise.is_none();
            if creation.is_none() && !is_singleton {
                continue;
            }
            let read =
                environment.read(ApiAction::Get { object: sample.object.clone(), part: Part::Whole }).await;
            let Some(live) = read.and_then(|report| report.found.now) else { continue };
            let target =
                Target { sample, is_copy: creation.is_some_and(|action| action.brought_back().is_none()) };
            groups.extend(self.of_fields(target, &live, is_selected(sample.resource()), environment).await?);
            let title = format!("deleting and recreating {}", short(&target.object()));
            if target.is_copy {
                groups.push(vec![target.variation(
                    "again",
                    title,
                    sample.copying().into_iter().rev().collect(),
                )]);
            } else if creation.is_none() {
                groups.push(vec![target.variation("again", title, sample.recreating())]);
            }
            groups.extend(creation.into_iter().flat_map(|creation| self.of_children(target, creation)));
            groups.push(self.of_inputs(sample));
        }
        let mut names = BTreeSet::new();
        let in_turn =
            (0..MAX_SURVEYED).flat_map(|turn| groups.iter().filter_map(move |group| group.get(turn)));
        Ok(in_turn.filter(|variation| names.insert(&variation.name)).cloned().collect())
    }

    /// The changes that the API server and the webhooks accept, grouped by their purposes.
    async fn of_fields<L: TestEnvironment>(
        &self,
        target: Target<'_>,
        live: &Value,
        may_survey: bool,
        environment: &mut L,
    ) -> Result<Vec<Vec<Variation>>, L::Error> {
        let sample = target.sample;
        let manifests = Manifest::all(&self.file.spec.setup);
        let mut accepted: Vec<FieldChange> = Vec::new();
        let mut dry_runs = 0;
        for change in fields::changes(&live["spec"], spec_schema(live, &manifests)) {
            let alike = accepted.iter().filter(|other| other.purpose == change.purpose).count();
            // A change to the original must be revertible with a merge patch.
            let is_possible = target.is_copy || !(change.purpose == Purpose::Grow || change.is_in_list());
            if !is_possible || alike == MAX_SURVEYED || dry_runs == MAX_DRY_RUNS {
                continue;
            }
            dry_runs += 1;
            let patch = PatchObject { object: sample.object.clone(), with: change.patch(&change.new) };
            let after = environment.read(patch.request(true)).await.and_then(|report| report.found.after);
            if after.is_some_and(|after| after["spec"] != live["spec"]) {
                accepted.push(change);
            }
        }
        // Scaling and volume expansion can be slow, so they always run separately from the survey.
        let first_surveyed = accepted.partition_point(|change| change.purpose < Purpose::Switch);
        let mut sets: Vec<Option<TrialSet>> = vec![None; first_surveyed];
        if may_survey && self.pause <= SLOW_RECONCILE && accepted.len() - first_surveyed > 1 {
            sets.extend(
                self.survey(target, &accepted[first_surveyed..], environment).await?.into_iter().map(Some),
            );
        }
        let mut sets = sets.into_iter();
        let mut groups: Vec<Vec<Variation>> = Vec::new();
        for alike in accepted.chunk_by(|change, next| change.purpose == next.purpose) {
            let kept = alike.iter().enumerate().filter_map(|(index, change)| {
                let set = sets.next().flatten();
                (index < MAX_ALIKE || set == Some(TrialSet::Required))
                    .then(|| Variation { set: set.unwrap_or_default(), ..of_field(target, change) })
            });
            groups.push(kept.collect());
        }
        Ok(groups)
    }

    /// Returns variations that delete or modify the target's children, using one child of each watched kind.
    fn of_children(&self, target: Target<'_>, creation: &ExerciseAction) -> [Vec<Variation>; 2] {
        let copy = target.object();
        let mut kinds = BTreeSet::new();
        let mut deletions = Vec::new();
        let mut changes = Vec::new();
        for (child, fields) in creation.expect.iter().flat_map(|expect| &expect.fields) {
            let resource = without_group(&child.kind);
            let is_child = *child != copy && (!target.is_copy || child.name.contains(&copy.name));
            // A PVC is not removed while a pod uses it:
            // <https://kubernetes.io/docs/concepts/storage/persistent-volumes/#storage-object-in-use-protection>
            if !is_child
                || !self.watches(resource)
                || resource == "persistentvolumeclaims"
                || !kinds.insert(resource)
            {
                continue;
            }
            let title = format!("deleting the managed object {}", short(child));
            deletions.push(target.variation(&format!("lose {resource}"), title, vec![deleting(child)]));
            if let Some(patch) = drift(fields) {
                let title = format!("changing the managed object {}", short(child));
                changes.push(target.variation(
                    &format!("drift {resource}"),
                    title,
                    vec![patching(child, patch)],
                ));
            }
        }
        [deletions, changes].map(|group| group.into_iter().take(MAX_ALIKE).collect())
    }

    /// Returns variations that edit the ConfigMaps and Secrets that `sample` references.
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
        self.samples.iter().filter(is_input).filter_map(editing).take(MAX_ALIKE).collect()
    }

    pub(super) fn watches(&self, resource: &str) -> bool {
        self.behaviours().any(|seen| seen.watches.contains_key(resource))
    }
}

fn of_field(target: Target<'_>, change: &FieldChange) -> Variation {
    let copy = target.object();
    let field = format!("spec.{} of {}", change.path.join("."), short(&copy));
    let (word, title) = match change.purpose {
        Purpose::Scale => ("scale", format!("scaling {field} up and down")),
        Purpose::Grow => ("grow", format!("increasing {field}")),
        Purpose::Switch => ("switch", format!("toggling {field}")),
        Purpose::Unset => ("unset", format!("removing {field} and setting it again")),
        Purpose::Change => ("change", format!("changing {field}")),
    };
    let mut own = vec![patching(&copy, change.patch(&change.new))];
    if !target.is_copy || matches!(change.purpose, Purpose::Scale | Purpose::Switch | Purpose::Unset) {
        own.push(patching(&copy, change.patch(&change.old)));
    }
    let variation = target.variation(&format!("{word} {}", change.path.join(" ")), title, own);
    Variation { is_irreversible: change.purpose == Purpose::Grow, ..variation }
}

/// Returns a patch that an operator should revert: one more replica, or the removal of a data key.
fn drift(fields: &Fields) -> Option<Value> {
    if let Some(replicas) = fields.get(".spec.replicas").and_then(Value::as_u64) {
        return Some(json!({ "spec": { "replicas": replicas + 1 } }));
    }
    let key = fields.keys().find_map(|path| path.strip_prefix(".data."))?;
    Some(json!({ "data": { key: null } }))
}
