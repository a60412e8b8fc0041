use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Declared, Effect, Fault, Injection, InjectionError, Site, patch::Patching};
use crate::{
    actions::{ApiAction, Part, PatchKind},
    cluster::objects::ObjectRef,
    time::Span,
};

/// `scale:` changes the replicas of any object that supports `kubectl scale`, and restores them afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Scale {
    /// The object to scale, for example `shop/deployment/web`.
    pub object: ObjectRef,
    /// The number of replicas during the fault.
    pub replicas: u32,
    /// Duration of the fault (default: until the experiment ends).
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Allows the step even if it may destroy data that recoup did not create (default false).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_destroy_data: bool,
    /// Effects of the step that should not fail the experiment, for example `[writesLost, membersReplaced]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Declared>,
}

impl Scale {
    fn patching(&self) -> Patching {
        let patch = json!({ "spec": { "replicas": self.replicas } });
        Patching { object: self.object.clone(), part: Part::Scale, patch, kind: PatchKind::Merge }
    }
}

impl Fault for Scale {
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
        format!("{} scaled to {}{}", self.object, self.replicas, super::duration_suffix(self.duration))
    }

    fn reads(&self, _site: &Site<'_>) -> Vec<ApiAction> {
        vec![self.patching().dry_run()]
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        self.patching().guarded(site, &format!("scaled to {}", self.replicas), self.may_destroy_data)
    }
}
