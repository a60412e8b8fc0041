//! A command in a pod.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{RejectIf, Statuses, StreamType, Streams, destination::check_pods};
use crate::{
    cluster::objects::{PodSelector, is_name},
    probes::Rate,
    remedy::quoted,
};

/// The settings of an `exec` stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Exec {
    /// The pods to run the command in, for example `{namespace: db}`. Attempts rotate through the ready pods,
    /// or through the running pods if none is ready.
    #[serde(rename = "in")]
    pub pods: PodSelector,
    /// The container name (default: the container that `kubectl exec` chooses).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// The command and its arguments, for example `[pg_isready, -h, pg]`. It does not run in a shell.
    pub command: Vec<String>,
    /// The result that counts as success, for example `{output: accepting}`.
    #[serde(default)]
    pub expect: ExpectedEnd,
    /// Whether the user allowed the command on clusters that recoup did not create. A file cannot set this.
    #[serde(skip)]
    pub is_allowed: bool,
}

/// The result of a command that counts as success.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpectedEnd {
    /// The expected exit code, or a list such as `[0, 1]` (default 0).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Statuses>,
    /// A string that the first 64 KiB of standard output must contain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
}

impl Exec {
    /// How many commands of one stream may run in a pod at once.
    pub const AT_ONCE: u32 = 10;
}

/// Allows the commands of these streams to run on any cluster.
pub fn allow_commands(streams: &mut Streams) {
    streams.values_mut().filter_map(|stream| stream.exec.as_mut()).for_each(|exec| exec.is_allowed = true);
}

impl StreamType for Exec {
    fn check(&self, reject_if: &mut RejectIf<'_>) {
        check_pods(&self.pods, ".in", reject_if);
        reject_if(
            !self.container.as_deref().is_none_or(is_name),
            ".container",
            "is not a valid container name",
        );
        reject_if(
            self.command.first().is_none_or(String::is_empty),
            ".command",
            "needs a command and its arguments, for example [pg_isready, -h, pg]",
        );
        let are_statuses = |all: &[u16]| !all.is_empty() && all.iter().all(|one| *one <= 255);
        let is_wrong = self.expect.status.as_ref().is_some_and(|status| !are_statuses(status.all()));
        reject_if(is_wrong, ".expect.status", "needs exit codes from 0 to 255");
        let is_empty = self.expect.output.as_deref() == Some("");
        reject_if(is_empty, ".expect.output", "must not be empty, because that matches any output");
    }

    // The rate is low because each attempt starts processes that compete with the application for CPU.
    fn rate(&self) -> Rate {
        Rate::millis(500, 5000)
    }

    fn describe(&self) -> String {
        let words: Vec<String> = self.command.iter().map(|word| quoted(word)).collect();
        format!("run `{}` in one of the {}", words.join(" "), self.pods)
    }

    fn outage(&self) -> &'static str {
        "the command failed"
    }
}
