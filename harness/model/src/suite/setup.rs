//! What is put in place before an experiment's baseline, and removed afterwards.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::image::is_image,
    faults::{Apply, Fault as _},
};

/// A step of the set-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SetupStep {
    /// Copies an image from this machine's Docker into the nodes of a kind cluster, where it stays. The nodes of other
    /// clusters must be able to pull it. On recoup's own clusters, the containers of manifests then use it without a pull.
    LoadImage(String),
    /// Creates objects, and waits until they are ready.
    Apply(Box<Apply>),
    /// The same for something that the application needs, such as cert-manager. Its pods are neither watched nor checked.
    Prerequisite(Box<Apply>),
    /// Puts another image into the manifests, without changing their files. A chart needs its own values for that.
    ReplaceImage(ReplaceImage),
}

/// The settings of `replaceImage`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplaceImage {
    /// The image in the manifests. Without a tag, it stands for all tags.
    pub name: String,
    /// The image to use, with its tag.
    pub with: String,
}

impl SetupStep {
    /// What it applies, as a part of the application or as a prerequisite.
    pub fn applied(&self) -> Option<&Apply> {
        match self {
            SetupStep::Apply(apply) | SetupStep::Prerequisite(apply) => Some(apply),
            SetupStep::LoadImage(_) | SetupStep::ReplaceImage(_) => None,
        }
    }

    /// As [`SetupStep::applied`].
    pub fn applied_mut(&mut self) -> Option<&mut Apply> {
        match self {
            SetupStep::Apply(apply) | SetupStep::Prerequisite(apply) => Some(apply),
            SetupStep::LoadImage(_) | SetupStep::ReplaceImage(_) => None,
        }
    }

    /// A description for people.
    pub fn describe(&self) -> String {
        match self {
            SetupStep::LoadImage(image) => format!("the image {image} loaded"),
            SetupStep::Apply(apply) => apply.describe(""),
            SetupStep::Prerequisite(apply) => format!("{} as a prerequisite", apply.describe("")),
            SetupStep::ReplaceImage(image) => format!("the image {} replaced by {}", image.name, image.with),
        }
    }

    /// Validates the step. `refuse` takes a condition, the field and a message.
    pub(crate) fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        match self {
            SetupStep::LoadImage(image) => refuse(!is_image(image), ".loadImage", NO_IMAGE),
            SetupStep::Apply(apply) => check_apply(apply, ".apply", refuse),
            SetupStep::Prerequisite(apply) => check_apply(apply, ".prerequisite", refuse),
            SetupStep::ReplaceImage(image) => {
                refuse(
                    !is_image(&image.name),
                    ".replaceImage.name",
                    "must be the name of an image, as in shop",
                );
                refuse(!is_image(&image.with), ".replaceImage.with", NO_IMAGE);
            }
        }
    }
}

const NO_IMAGE: &str = "must be the name of an image with its tag, as in shop:dev";

fn check_apply(apply: &Apply, at: &str, refuse: &mut dyn FnMut(bool, &str, &str)) {
    let mut refuse =
        |condition, field: &str, message: &str| refuse(condition, &format!("{at}{field}"), message);
    apply.check(&mut refuse);
    let message = "is for a step: what the set-up applies stays to the end of the experiment";
    refuse(apply.duration.is_some(), ".for", message);
    refuse(!apply.effects.is_empty(), ".effects", "is for a step: the set-up is not judged");
}
