use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Effect, Fault, Injection, InjectionError, Site, Target, patch::Patching};
use crate::{
    actions::{ApiAction, Part, PatchKind},
    cluster::objects::ObjectRef,
    time::Span,
};

/// `cordon:` marks a node as unschedulable, and uncordons it afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Cordon {
    /// The target node, for example `worker`.
    pub on: Target,
    /// Duration of the fault (default: until the experiment ends).
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
}

pub(super) fn cordoning(site: &Site<'_>) -> Patching {
    let object = ObjectRef::global("Node", site.node);
    let patch = json!({ "spec": { "unschedulable": true } });
    Patching { object, part: Part::Whole, patch, kind: PatchKind::Merge }
}

impl Fault for Cordon {
    fn on(&self) -> Option<&Target> {
        Some(&self.on)
    }

    fn duration(&self) -> Option<Span> {
        self.duration
    }

    fn needs_real(&self) -> Option<&'static str> {
        Some(super::OBJECTS)
    }

    fn effects(&self) -> Vec<Effect> {
        vec![Effect::Cordoned]
    }

    fn describe(&self, nodes: &str) -> String {
        format!("{nodes} cordoned{}", super::duration_suffix(self.duration))
    }

    fn reads(&self, site: &Site<'_>) -> Vec<ApiAction> {
        vec![cordoning(site).dry_run()]
    }

    fn build_injection(&self, site: &Site<'_>) -> Result<Injection, InjectionError> {
        cordoning(site).injection(site, site.first_report()?, "cordoned")
    }
}
