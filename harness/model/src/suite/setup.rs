//! What is put in place before an experiment's baseline, and removed afterwards.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Nothing;
use crate::{
    cluster::image::is_image,
    credentials::{HIDDEN, NOT_KEPT, Secrets, is_secret_name},
    faults::{Apply, Fault as _},
    remedy::command_line,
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
    /// Starts a controller on this machine, and again whenever it ends. It is the client `local`, with an administrator's
    /// rights. It needs `--allow-programs`, and a cluster that recoup has created.
    Process(LocalProcess),
    /// Lets the pods that an operator creates become ready without running them. It needs a cluster that recoup has created.
    SimulateOperands(Nothing),
}

/// The settings of `process`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LocalProcess {
    /// The program and its arguments. It must use the kubeconfig in `KUBECONFIG`.
    pub command: Vec<String>,
    /// Its working directory, relative to this file (default the folder of this file).
    #[serde(default = "LocalProcess::default_dir")]
    pub dir: String,
    /// Environment variables, in addition to those of recoup. The record does not have those that are named like passwords.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// The command line allows it. No file can set this.
    #[serde(skip)]
    pub is_allowed: bool,
}

impl LocalProcess {
    fn default_dir() -> String {
        ".".to_owned()
    }

    /// Its command, as a shell takes it.
    pub fn line(&self) -> String {
        command_line(&self.command)
    }

    /// The same for a text that is stored.
    pub fn line_without_secrets(&self) -> String {
        let mut shown = self.clone();
        shown.hide_secrets();
        shown.line()
    }

    /// Replaces what looks like a password in its arguments and variables.
    pub fn hide_secrets(&mut self) {
        let secrets = Secrets::default();
        let hide = |name: &str, value: &str| {
            if is_secret_name(name) { HIDDEN.to_owned() } else { secrets.hide(value) }
        };
        let mut option = String::new();
        for word in &mut self.command {
            let is_option = word.starts_with('-');
            *word = hide(if is_option { "" } else { &option }, word);
            option = if is_option { word.clone() } else { String::new() };
        }
        for (name, value) in &mut self.env {
            *value = hide(name, value);
        }
    }

    fn has_hidden_secrets(&self) -> bool {
        self.command.iter().chain(self.env.values()).any(|word| word.contains(HIDDEN))
    }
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
            _ => None,
        }
    }

    /// As [`SetupStep::applied`].
    pub fn applied_mut(&mut self) -> Option<&mut Apply> {
        match self {
            SetupStep::Apply(apply) | SetupStep::Prerequisite(apply) => Some(apply),
            _ => None,
        }
    }

    /// The process that it starts.
    pub fn process(&self) -> Option<&LocalProcess> {
        match self {
            SetupStep::Process(process) => Some(process),
            _ => None,
        }
    }

    /// As [`SetupStep::process`].
    pub fn process_mut(&mut self) -> Option<&mut LocalProcess> {
        match self {
            SetupStep::Process(process) => Some(process),
            _ => None,
        }
    }

    /// A description for people.
    pub fn describe(&self) -> String {
        match self {
            SetupStep::LoadImage(image) => format!("the image {image} loaded"),
            SetupStep::Apply(apply) => apply.describe(""),
            SetupStep::Prerequisite(apply) => format!("{} as a prerequisite", apply.describe("")),
            SetupStep::ReplaceImage(image) => format!("the image {} replaced by {}", image.name, image.with),
            SetupStep::Process(process) => {
                format!("`{}` started on this machine", process.line_without_secrets())
            }
            SetupStep::SimulateOperands(_) => "the pods of operands SIMULATED".to_owned(),
        }
    }

    /// Validates the step. `refuse` takes a condition, the field and a message.
    pub(crate) fn check(&self, refuse: &mut dyn FnMut(bool, &str, &str)) {
        match self {
            SetupStep::LoadImage(image) => refuse(!is_image(image), ".loadImage", NO_IMAGE),
            SetupStep::Apply(apply) => check_apply(apply, ".apply", refuse),
            SetupStep::Prerequisite(apply) => check_apply(apply, ".prerequisite", refuse),
            SetupStep::Process(process) => {
                refuse(process.command.is_empty(), ".process.command", "needs a program");
                refuse(process.has_hidden_secrets(), ".process", NOT_KEPT);
            }
            SetupStep::SimulateOperands(_) => {}
            SetupStep::ReplaceImage(image) => {
                refuse(
                    !is_image(&image.name) && !image.name.contains('$'),
                    ".replaceImage.name",
                    "must be the name of an image, as in shop",
                );
                refuse(!crate::cluster::image::is_reference(&image.with), ".replaceImage.with", NO_IMAGE);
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_process_is_stored_without_its_passwords() {
        let command = ["./manager", "--token", "a1", "--db-password=b2", "--use-token", "--zone", "west"];
        let env = json!({"API_TOKEN": "c3", "DB": "postgres://me:d4@db", "ENABLE_WEBHOOKS": "false"});
        let mut process: LocalProcess =
            serde_json::from_value(json!({"command": command, "env": env})).unwrap();
        assert!(!process.has_hidden_secrets());
        process.hide_secrets();
        assert_eq!(
            process.command.join(" "),
            "./manager --token *** --db-password=*** --use-token --zone west"
        );
        assert_eq!(Vec::from_iter(process.env.values()), ["***", "postgres://***@db", "false"]);
        assert!(process.has_hidden_secrets());
    }
}
