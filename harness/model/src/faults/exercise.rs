use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Difference, Effect, Expectation, Fault, Injection, Listings, Site, apply::create, validate_manifest,
};
use crate::{
    actions::{ApiAction, Change, Part, PatchKind},
    cluster::{
        digest::{Collection, Digest},
        json::items,
        objects::{ObjectRef, is_name},
    },
    defaults::seconds,
    figure,
    time::Span,
};

/// `exercise:` creates, changes and deletes objects as the application's users do, and checks what follows from each
/// action. It is no fault, and the next step waits for it. What it leaves is removed with the set-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Exercise {
    /// The actions, one after the other. The first one whose expectation is not met is the last.
    pub actions: Vec<ExerciseAction>,
    /// The time that the application has for each action (default 1m). Up to two minutes in which its pods are not ready
    /// do not count.
    #[serde(default = "seconds::<60>")]
    pub within: Span,
    /// More kinds whose objects are recorded after each action, as in `[shop/configmaps]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<Collection>,
}

/// An action of an exercise: one of `copy`, `create`, `patch` and `delete`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExerciseAction {
    /// Creates a copy of an object, without its status, owners and finalizers, and without the annotations that its
    /// controller has added. Right after the deletion of an object of the set-up, a copy with the same name brings it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyObject>,
    /// Creates the object of a manifest, which names its namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub create: Option<Value>,
    /// Changes an object. One that no earlier action has created is restored at the end of the experiment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patch: Option<PatchObject>,
    /// Deletes an object, which must then go away. An earlier action must have created it or name it in `expect.fields`, or
    /// the next action must bring it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<ObjectRef>,
    /// What must follow. Without it, the action is over when no object has changed for 5 s, and a copy must have reached
    /// the phase and the conditions of its original.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expect: Option<Expectation>,
}

/// The settings of an exercise's `copy`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CopyObject {
    /// The original.
    pub of: ObjectRef,
    /// The name of the copy.
    pub name: String,
}

/// The settings of an exercise's `patch`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PatchObject {
    /// The object.
    pub object: ObjectRef,
    /// A JSON merge patch, as in `{spec: {size: 2}}`, or the list of a JSON patch.
    pub with: Value,
}

impl PatchObject {
    /// The request that carries it out, or only tries it.
    pub fn request(&self, dry_run: bool) -> ApiAction {
        ApiAction::Patch {
            object: self.object.clone(),
            part: Part::Whole,
            patch: self.with.clone(),
            kind: self.kind(),
            dry_run,
        }
    }

    /// The kind of its patch.
    pub fn kind(&self) -> PatchKind {
        if self.with.is_array() { PatchKind::Json } else { PatchKind::Merge }
    }
}

impl CopyObject {
    /// The manifest of the copy of this object.
    pub fn manifest(&self, original: &Value) -> Value {
        let mut manifest = Change::declared(original);
        manifest["metadata"] = json!({ "name": self.name, "labels": original["metadata"]["labels"], "annotations": annotations_of_users(original) });
        manifest
    }
}

impl ExerciseAction {
    /// The object that it creates.
    pub fn created(&self) -> Option<ObjectRef> {
        let copied = self.copy.as_ref().map(|copy| ObjectRef { name: copy.name.clone(), ..copy.of.clone() });
        let of =
            |manifest: &Value| ObjectRef::of_manifest(manifest, manifest["metadata"]["namespace"].as_str());
        copied.or(self.create.as_ref().map(of))
    }

    /// The object that it creates again under its own name.
    pub fn brought_back(&self) -> Option<&ObjectRef> {
        self.copy.as_ref().filter(|copy| copy.name == copy.of.name).map(|copy| &copy.of)
    }

    /// The object that it acts on; none only if it is invalid.
    pub fn object(&self) -> Option<ObjectRef> {
        self.created().or_else(|| Some(self.patch.as_ref()?.object.clone())).or_else(|| self.delete.clone())
    }

    /// As in `the deletion of shop/widget/b`.
    pub fn title(&self) -> String {
        let noun = match (&self.patch, &self.delete) {
            (Some(_), _) => "change",
            (_, Some(_)) => "deletion",
            _ => "creation",
        };
        format!("the {noun} of {}", self.object().map(String::from).unwrap_or_default())
    }

    /// Everything that is not as it should be after this action.
    pub fn differences(&self, listings: Listings<'_>) -> Vec<Difference> {
        let stays = self.delete.as_ref().and_then(|object| {
            // A controller may have put another one in its place.
            let is_same = |now: &&Digest| listings.before.get(object).is_none_or(|old| old.uid == now.uid);
            let finalizers = listings
                .now
                .get(object)
                .filter(is_same)?
                .fields
                .get(Digest::FINALIZERS)
                .and_then(Value::as_str);
            Some(Difference::NotDeleted { object: object.clone(), finalizers: finalizers?.to_owned() })
        });
        stays.into_iter().chain(self.expect.iter().flat_map(|expect| expect.differences(listings))).collect()
    }

    /// For a `copy` without `expect`: the phase and the conditions of its original, if it has any.
    pub fn goal_of_original(&self, listings: Listings<'_>) -> Option<Expectation> {
        let goal =
            Some(self.original(listings)?.goal()).filter(|goal| self.expect.is_none() && !goal.is_empty())?;
        Some(Expectation { fields: [(self.created()?, goal)].into(), ..Expectation::default() })
    }

    fn original<'l>(&self, listings: Listings<'l>) -> Option<&'l Digest> {
        let listing = if self.brought_back().is_some() { listings.first } else { listings.now };
        listing.get(&self.copy.as_ref()?.of)
    }

    /// True while the objects show that more is to come, of which `expect` says nothing.
    pub fn is_under_way(&self, listings: Listings<'_>) -> bool {
        if let Some(object) = self.delete.as_ref().filter(|object| listings.first.contains_key(object))
            && let Some(deleted) = listings.before.get(object)
            && listings.now.values().any(|digest| digest.owners.contains(&deleted.uid))
        {
            return true;
        }
        let own = self.object().and_then(|object| listings.now.get(&object));
        let original = self.original(listings);
        let lacks_status = original.is_some_and(Digest::has_status) && !own.is_some_and(Digest::has_status);
        let lacks_goal =
            self.goal_of_original(listings).is_some_and(|goal| !goal.differences(listings).is_empty());
        self.expect.is_none()
            && (listings.is_cleaning_up()
                || lacks_status
                || lacks_goal
                || own.is_some_and(Digest::is_under_way))
    }

    /// Validates actions in the field `at`. `refuse` takes a condition, the field and a message.
    pub(crate) fn check_all(all: &[ExerciseAction], at: &str, refuse: &mut dyn FnMut(bool, &str, &str)) {
        let mut own: Vec<ObjectRef> = Vec::new();
        for (n, action) in all.iter().enumerate() {
            let mut refuse = |condition, field: &str, message: &str| {
                refuse(condition, &format!("{at}[{n}]{field}"), message)
            };
            let ExerciseAction { copy, create, patch, delete, .. } = action;
            let given = [copy.is_some(), create.is_some(), patch.is_some(), delete.is_some()];
            if given.iter().filter(|is| **is).count() != 1 {
                refuse(true, "", "needs exactly one of `copy`, `create`, `patch` and `delete`");
                continue;
            }
            let invalid = create.as_ref().and_then(|manifest| validate_manifest(manifest).err());
            refuse(invalid.is_some(), ".create", &invalid.unwrap_or_default());
            let deleted = all[..n].last().and_then(|last| last.delete.as_ref());
            let was_created = |object: &ObjectRef| {
                all[..n].iter().any(|earlier| {
                    earlier.brought_back().is_none() && earlier.created().as_ref() == Some(object)
                })
            };
            let is_unfit = |copy: &CopyObject| {
                !is_name(&copy.name)
                    || (copy.name == copy.of.name && (deleted != Some(&copy.of) || was_created(&copy.of)))
            };
            refuse(copy.as_ref().is_some_and(is_unfit), ".copy.name", "must be a new name, as in a-copy");
            refuse(
                patch.as_ref().is_some_and(|patch| !patch.with.is_object() && !patch.with.is_array()),
                ".patch.with",
                "must be a mapping, or the list of a JSON patch",
            );
            own.extend(action.created());
            let Some(object) = action.object() else { continue };
            let is_expected = all[..n]
                .iter()
                .flat_map(|earlier| &earlier.expect)
                .any(|expect| expect.fields.contains_key(&object));
            let comes_back = all.get(n + 1).and_then(ExerciseAction::brought_back) == Some(&object);
            if !was_created(&object) && (is_expected || comes_back) {
                continue;
            }
            let same =
                own.iter().find(|one| (&one.namespace, &one.name) == (&object.namespace, &object.name));
            let message = match same {
                Some(same) => format!("write {same}, as the action that creates it does"),
                None => format!(
                    "no earlier action creates {object} or expects it, and the next one does not bring it back"
                ),
            };
            refuse(
                !own.contains(&object) && (patch.is_none() || same.is_some()),
                if patch.is_some() { ".patch.object" } else { ".delete" },
                &message,
            );
            own.retain(|one| Some(one) != delete.as_ref());
        }
    }
}

impl Exercise {
    /// The collections that are listed.
    pub fn collections(&self) -> BTreeSet<Collection> {
        let own = self.actions.iter().filter_map(|action| Some(Collection::of(&action.object()?)));
        let expected = self.actions.iter().flat_map(|one| &one.expect).flat_map(Expectation::collections);
        own.chain(expected).chain(self.records.iter().cloned()).collect()
    }
}

impl Fault for Exercise {
    fn set_up(&self) -> Span {
        self.within
    }

    fn effects(&self) -> Vec<Effect> {
        Vec::new()
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn describe(&self, _nodes: &str) -> String {
        let first = self.actions.first().map(ExerciseAction::title).unwrap_or_default();
        format!("an exercise of {}, beginning with {first}", figure::count(self.actions.len(), "action"))
    }

    fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        refuse(self.actions.is_empty(), ".actions", "at least one action is needed");
        refuse(self.within.0.is_zero(), ".within", "must be longer than 0 s");
        ExerciseAction::check_all(&self.actions, ".actions", refuse);
    }
}

/// The creation of an exercise's object. As a part of the set-up, it is undone after the last check.
pub struct Creation<'a> {
    /// The new object.
    pub object: ObjectRef,
    /// Its `copy` or `create`.
    pub action: &'a ExerciseAction,
    /// For how long the API or a webhook may fail.
    pub within: Span,
}

impl Fault for Creation<'_> {
    fn effects(&self) -> Vec<Effect> {
        Vec::new()
    }

    fn describe(&self, _nodes: &str) -> String {
        self.action.title()
    }

    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        let get = |copy: &CopyObject| ApiAction::Get { object: copy.of.clone(), part: Part::Whole };
        self.action.copy.iter().map(get).collect()
    }

    fn injection(&self, site: &Site<'_>) -> Result<Injection, String> {
        let mut manifest = self.action.create.clone().unwrap_or_default();
        if let Some(copy) = &self.action.copy {
            let original =
                site.answer()?.found.now.as_ref().ok_or_else(|| format!("there is no {}", copy.of))?;
            manifest = copy.manifest(original);
        }
        let (action, undo) = create(site, &self.object, &manifest, self.within);
        Ok(Injection { actions: vec![action], undo: vec![undo], ..Injection::default() })
    }
}

/// The annotations that came with the object's content. Those of other field managers are a controller's notes, and would
/// tell it that the copy has been handled.
fn annotations_of_users(object: &Value) -> Value {
    let is_content = |key: &String| key != "f:metadata" && key != "f:status";
    let managers = items(&object["metadata"]["managedFields"]).map(|entry| &entry["fieldsV1"]);
    let is_author = |fields: &&Value| fields.as_object().is_some_and(|fields| fields.keys().any(is_content));
    let (authors, others): (Vec<&Value>, Vec<&Value>) = managers.partition(is_author);
    let mut annotations = object["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    annotations.retain(|key, _| {
        let owns = |fields: &&Value| fields["f:metadata"]["f:annotations"].get(format!("f:{key}")).is_some();
        let is_of_tool = key.starts_with("kubectl.kubernetes.io/") || key.starts_with("meta.helm.sh/");
        !is_of_tool && (authors.iter().any(owns) || !others.iter().any(owns))
    });
    annotations.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_keeps_the_annotations_of_users_and_not_those_of_its_controller() {
        let managers = json!([
            {"fieldsV1": {"f:metadata": {"f:annotations": {"f:scope": {}}}, "f:spec": {}}},
            {"fieldsV1": {"f:metadata": {"f:annotations": {"f:handled": {}}}, "f:status": {}}},
        ]);
        let annotations = json!({"scope": "wide", "handled": "yes", "meta.helm.sh/release-name": "a"});
        let original = json!({"metadata": {"annotations": annotations, "managedFields": managers}});
        assert_eq!(annotations_of_users(&original), json!({"scope": "wide"}));
    }
}
