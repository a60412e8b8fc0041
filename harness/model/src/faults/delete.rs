use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Declared, Effect, EvidenceCheck, Fault, Hazard, IMMEDIATE_TIMEOUT, Injection, InjectionError, Site, all,
    patch::uid, shown,
};
use crate::{
    actions::{ApiAction, Change, Part},
    cluster::objects::ObjectRef,
    time::Span,
};

/// Kinds whose deletion also destroys other objects or data, which an undo cannot restore.
const IRREVERSIBLE_KINDS: [&str; 4] =
    ["Namespace", "CustomResourceDefinition", "PersistentVolumeClaim", "PersistentVolume"];

/// `delete:` deletes an object, and recreates it afterwards unless another client already has. The recreated
/// object has a new UID and no status. recoup does not delete Namespaces, CRDs, PVCs or PersistentVolumes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Delete {
    /// The object to delete, for example `shop/configmap/settings`.
    pub object: ObjectRef,
    /// Duration of the fault (default: until the experiment ends). Omit this field if you expect a controller
    /// to recreate the object.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Allows the step even if it may destroy data that recoup did not create (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_destroy_data: bool,
    /// Effects of the step that should not fail the experiment, for example `[writesLost, membersReplaced]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Declared>,
}

impl Fault for Delete {
    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn effects(&self) -> Vec<Effect> {
        Effect::Objects.with(&self.effects)
    }

    fn describe(&self, _nodes: &str) -> String {
        format!("{} deleted{}", self.object, super::duration_suffix(self.duration))
    }

    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        vec![ApiAction::Get { object: self.object.clone(), part: Part::Whole }]
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        let object = self.object.clone();
        let now = site
            .first_report()?
            .found
            .now
            .as_ref()
            .ok_or_else(|| InjectionError::NotFound(object.clone()))?;
        let kind = now["kind"].as_str().unwrap_or_default();
        if IRREVERSIBLE_KINDS.contains(&kind) {
            return Err(InjectionError::IrreversibleDeletion { object, kind: kind.to_owned() });
        }
        if kind == "Pod" && now["metadata"]["ownerReferences"].is_array() {
            return Err(InjectionError::ControlledPod(object));
        }
        let old = uid(now);
        let delete = ApiAction::Delete { object: object.clone(), uid: old.clone().unwrap_or_default() };
        let read = ApiAction::Get { object: object.clone(), part: Part::Whole };
        let gone = EvidenceCheck::of_api_read(
            site.node,
            format!("{object} is deleted"),
            read,
            IMMEDIATE_TIMEOUT,
            move |seen| {
                let stays = |now: &Value| uid(now) == old && now["metadata"]["deletionTimestamp"].is_null();
                shown(!seen.found.now.as_ref().is_some_and(stays))
            },
        );
        Ok(Injection {
            hazard: (!self.may_destroy_data).then(|| Hazard::Deletion(now.clone())),
            undo: all([ApiAction::Recreate { object, manifest: to_create_again(now) }]),
            actions: all([delete]),
            checks: vec![gone],
            ..Injection::default()
        })
    }
}

/// The manifest that recreates an object. A Service keeps its ClusterIP, which clients still use. A Job drops
/// its generated selector, which contains the old UID.
fn to_create_again(object: &Value) -> Value {
    let mut manifest = Change::declared(object);
    if manifest["apiVersion"] == "batch/v1"
        && manifest["kind"] == "Job"
        && manifest["spec"]["manualSelector"] != true
    {
        manifest["spec"]["selector"] = Value::Null;
        for labels in ["/metadata/labels", "/spec/template/metadata/labels"] {
            let labels = manifest.pointer_mut(labels).and_then(Value::as_object_mut);
            labels.into_iter().for_each(|labels| labels.retain(|key, _| !key.ends_with("controller-uid")));
        }
    }
    manifest
}
