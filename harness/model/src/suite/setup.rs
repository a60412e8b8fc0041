//! The setup of an experiment, which is installed before the baseline and removed afterwards.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Nothing;
use crate::{
    cluster::image::is_image,
    credentials::{HIDDEN, REDACTED_VALUES_MESSAGE, Secrets, is_secret_name},
    faults::{Apply, Fault as _},
    remedy::command_line,
};

/// A setup step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum SetupStep {
    /// Loads an image from the local Docker daemon into the nodes of a kind cluster, for example `loadImage:
    /// shop:dev`. The image is not removed afterwards. On clusters that recoup created, containers in the
    /// manifests then use it without a pull. Clusters other than kind must be able to pull the image.
    LoadImage(String),
    /// Creates objects, and waits until they are ready.
    Apply(Box<Apply>),
    /// Like `apply`, but for a dependency of the application, such as cert-manager. recoup does not watch or
    /// check the dependency's pods.
    Prerequisite(Box<Apply>),
    /// Replaces an image in the manifests without changing their files, for example `{name: shop, with:
    /// shop:dev}`. For a Helm chart, set the image through the chart's values instead.
    ReplaceImage(ReplaceImage),
    /// Runs a controller on the local host with administrator permissions, and restarts it whenever it exits.
    /// Steps refer to it as the client `local`. Requires `--allow-programs` and a cluster that recoup
    /// created.
    Process(LocalProcess),
    /// Marks the pods that an operator creates as ready without running them. Requires a cluster that recoup
    /// created.
    SimulateOperands(Nothing),
}

/// The settings of `process`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LocalProcess {
    /// The command and its arguments, for example `[./bin/manager]`. It must use the kubeconfig in
    /// `KUBECONFIG`.
    pub command: Vec<String>,
    /// The working directory, relative to this file (default: the directory of this file).
    #[serde(default = "LocalProcess::default_dir")]
    pub dir: String,
    /// Additional environment variables, for example `{ENABLE_WEBHOOKS: "false"}`. Their values are not recorded. The
    /// process inherits no credentials from recoup's environment.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Whether the command line allowed the process to run. A file cannot set this.
    #[serde(skip)]
    pub is_allowed: bool,
}

impl LocalProcess {
    fn default_dir() -> String {
        ".".to_owned()
    }

    /// The command, quoted for a shell.
    pub fn line(&self) -> String {
        command_line(&self.command)
    }

    /// Like [`LocalProcess::line`], but with secrets redacted so that it can be stored.
    pub fn line_without_secrets(&self) -> String {
        let mut shown = self.clone();
        shown.hide_secrets();
        shown.line()
    }

    /// Redacts arguments and environment variables that look like secrets.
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
    /// The image to replace, for example `shop`. A name without a tag matches all tags.
    pub name: String,
    /// The replacement image with its tag, for example `shop:dev`.
    pub with: String,
}

impl SetupStep {
    /// The settings of an `apply` or `prerequisite` step.
    pub fn applied(&self) -> Option<&Apply> {
        match self {
            SetupStep::Apply(apply) | SetupStep::Prerequisite(apply) => Some(apply),
            _ => None,
        }
    }

    /// The mutable version of [`SetupStep::applied`].
    pub fn applied_mut(&mut self) -> Option<&mut Apply> {
        match self {
            SetupStep::Apply(apply) | SetupStep::Prerequisite(apply) => Some(apply),
            _ => None,
        }
    }

    /// The settings of a `process` step.
    pub fn process(&self) -> Option<&LocalProcess> {
        match self {
            SetupStep::Process(process) => Some(process),
            _ => None,
        }
    }

    /// The mutable version of [`SetupStep::process`].
    pub fn process_mut(&mut self) -> Option<&mut LocalProcess> {
        match self {
            SetupStep::Process(process) => Some(process),
            _ => None,
        }
    }

    /// A human-readable description.
    pub fn describe(&self) -> String {
        match self {
            SetupStep::LoadImage(image) => format!("the image {image} loaded"),
            SetupStep::Apply(apply) => apply.describe(""),
            SetupStep::Prerequisite(apply) => format!("{} as a prerequisite", apply.describe("")),
            SetupStep::ReplaceImage(image) => format!("the image {} replaced by {}", image.name, image.with),
            SetupStep::Process(process) => {
                format!("`{}` started on this host", process.line_without_secrets())
            }
            SetupStep::SimulateOperands(_) => "operand pods SIMULATED".to_owned(),
        }
    }

    /// Validates the step. The callback takes an error condition, a field path and a message.
    pub(crate) fn check(&self, reject_if: &mut dyn FnMut(bool, &str, &str)) {
        match self {
            SetupStep::LoadImage(image) => reject_if(!is_image(image), ".loadImage", NO_IMAGE),
            SetupStep::Apply(apply) => check_apply(apply, ".apply", reject_if),
            SetupStep::Prerequisite(apply) => check_apply(apply, ".prerequisite", reject_if),
            SetupStep::Process(process) => {
                reject_if(
                    process.command.is_empty(),
                    ".process.command",
                    "needs a command, for example [./bin/manager]",
                );
                reject_if(process.has_hidden_secrets(), ".process", REDACTED_VALUES_MESSAGE);
            }
            SetupStep::SimulateOperands(_) => {}
            SetupStep::ReplaceImage(image) => {
                reject_if(
                    !is_image(&image.name) && !image.name.contains('$'),
                    ".replaceImage.name",
                    "must be an image name, for example shop",
                );
                reject_if(!crate::cluster::image::is_reference(&image.with), ".replaceImage.with", NO_IMAGE);
            }
        }
    }
}

const NO_IMAGE: &str = "must be an image name with a tag, for example shop:dev";

fn check_apply(apply: &Apply, at: &str, reject_if: &mut dyn FnMut(bool, &str, &str)) {
    let mut reject_if =
        |condition, field: &str, message: &str| reject_if(condition, &format!("{at}{field}"), message);
    apply.check(&mut reject_if);
    let message = "is allowed only in `steps`: setup objects remain until the experiment ends";
    reject_if(apply.duration.is_some(), ".for", message);
    reject_if(!apply.effects.is_empty(), ".effects", "is allowed only in `steps`: the setup is not judged");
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
