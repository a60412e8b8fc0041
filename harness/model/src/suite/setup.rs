//! What is put in place before an experiment's baseline, and removed afterwards.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::faults::{Apply, Fault as _};

/// A step of the set-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SetupStep {
    /// Copies an image from this machine's Docker into the nodes of a kind cluster, where it stays. The nodes of other
    /// clusters must be able to pull it.
    LoadImage(String),
    /// Creates objects, and waits until they are ready.
    Apply(Box<Apply>),
}

impl SetupStep {
    /// A description for people.
    pub fn describe(&self) -> String {
        match self {
            SetupStep::LoadImage(image) => format!("the image {image} loaded"),
            SetupStep::Apply(apply) => apply.describe(""),
        }
    }

    /// Validates the step. `refuse` takes a condition, the field and a message.
    pub(crate) fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        match self {
            SetupStep::LoadImage(image) => {
                let is_name = image.starts_with(|c: char| c.is_ascii_alphanumeric())
                    && image.chars().all(|c| c.is_ascii_alphanumeric() || "-._:/".contains(c));
                refuse(!is_name, ".loadImage", "must be the name of an image with its tag, as in shop:dev");
            }
            SetupStep::Apply(apply) => {
                apply.check(&mut |condition, field, message| {
                    refuse(condition, &format!(".apply{field}"), message)
                });
                let message = "is for a step: what the set-up applies stays to the end of the experiment";
                refuse(apply.duration.is_some(), ".apply.for", message);
                refuse(
                    !apply.effects.is_empty(),
                    ".apply.effects",
                    "is for a step: the set-up is not judged",
                );
            }
        }
    }
}
