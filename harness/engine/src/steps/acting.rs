//! Runs the actions of an exercise. Registers an undo before changing any object that existed before the
//! exercise.

use recoup_model::{
    actions::{ApiAction, Change, MARK, Part},
    cluster::{digest::Listing, objects::ObjectRef},
    faults::{Creation, Delete, ExerciseAction, Patch, PatchObject},
    time::Span,
};
use serde_json::Value;

use super::apply_change;
use crate::{context::Context, error::ExperimentError, perform::request_with_retries};

/// Acts as the application's user during one exercise.
pub(super) struct Actor<'a> {
    context: &'a Context,
    /// How long to retry while the API server or a webhook fails.
    within: Span,
    /// The original state of each pre-existing object that the exercise patched.
    originals: Vec<(ObjectRef, Value)>,
    /// The setup object that the exercise deleted most recently.
    deleted: Value,
}

impl<'a> Actor<'a> {
    pub fn new(context: &'a Context, within: Span) -> Actor<'a> {
        Actor { context, within, originals: Vec::new(), deleted: Value::Null }
    }

    /// Runs one action. `first` lists the objects at the start of the exercise, and `before` lists them just
    /// before this action.
    pub async fn carry_out(
        &mut self,
        action: &ExerciseAction,
        first: &Listing,
        before: &Listing,
    ) -> Result<(), ExperimentError> {
        let Some(object) = action.object() else { return Ok(()) };
        let within = self.within;
        // A dependent that the application recreated during the exercise counts as a new object.
        let is_replaced = before
            .get(&object)
            .zip(first.get(&object))
            .is_some_and(|(now, old)| now.uid != old.uid && !now.owners.is_empty());
        let is_older = first.contains_key(&object) && !is_replaced;
        let request = match action {
            ExerciseAction { patch: Some(patch), .. } if is_older => {
                return self.patch_with_undo(patch).await;
            }
            ExerciseAction { patch: Some(patch), .. } => patch.request(false),
            ExerciseAction { delete: Some(_), .. } if is_older => return self.delete_with_undo(object).await,
            ExerciseAction { delete: Some(_), .. } => {
                let uid = before.get(&object).map(|digest| digest.uid.clone()).unwrap_or_default();
                ApiAction::Delete { object, uid }
            }
            // The recreated object keeps the setup's label, so the setup's undo removes it.
            ExerciseAction { copy: Some(copy), .. } if is_older && action.brought_back().is_some() => {
                ApiAction::Create { object, manifest: copy.manifest(&self.deleted), within }
            }
            _ => return apply_change(self.context, &Creation { object, action, within }).await,
        };
        request_with_retries(&*self.context.cluster, &request, within.0).await?;
        Ok(())
    }

    /// Deletes a pre-existing object. Fails unless recoup created the object, because its finalizer may
    /// delete data.
    async fn delete_with_undo(&mut self, object: ObjectRef) -> Result<(), ExperimentError> {
        let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
        self.deleted = request_with_retries(&*self.context.cluster, &read, self.within.0)
            .await?
            .found
            .now
            .unwrap_or_default();
        if self.deleted["metadata"]["labels"][MARK].is_null() {
            return Err(ExperimentError::Setup(format!(
                "the exercise may not delete {object}, because recoup did not create it"
            )));
        }
        let deletion = Delete { object, duration: None, may_destroy_data: false, effects: Vec::new() };
        apply_change(self.context, &deletion).await
    }

    /// Patches a pre-existing object. Registers an undo, unless the patch only reverts earlier patches.
    async fn patch_with_undo(&mut self, patch: &PatchObject) -> Result<(), ExperimentError> {
        let api = &*self.context.cluster;
        let tried = request_with_retries(api, &patch.request(true), self.within.0).await?.found;
        let after = tried.after.unwrap_or_default();
        let original = self.originals.iter().find(|(object, _)| *object == patch.object);
        // Compare only the top-level fields that the patch sets, because controllers also write to the
        // metadata.
        let is_restored = |original: &Value| {
            let change = Change::between(original, &after).after;
            patch.with.as_object().is_some_and(|fields| fields.keys().all(|key| change.get(key).is_none()))
        };
        if original.is_some_and(|(_, original)| is_restored(original)) {
            request_with_retries(api, &patch.request(false), self.within.0).await?;
            return Ok(());
        }
        self.originals.push((patch.object.clone(), tried.now.unwrap_or_default()));
        let change = Patch {
            object: patch.object.clone(),
            with: patch.with.clone(),
            kind: patch.kind(),
            duration: None,
            may_destroy_data: false,
            effects: Vec::new(),
        };
        apply_change(self.context, &change).await
    }
}
