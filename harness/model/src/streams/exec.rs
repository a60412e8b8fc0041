//! A command in a pod.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Refuse, Statuses, Streams, destination::check_pods};
use crate::{
    cluster::objects::{PodSelector, is_name},
    probes::Rate,
    remedy::quoted,
};

/// The settings of an `exec` stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Exec {
    /// The pods; the ready ones take turns, or else those that run.
    #[serde(rename = "in")]
    pub pods: PodSelector,
    /// Their container (default: the one that `kubectl exec` chooses).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
    /// The program and its arguments. No shell reads them.
    pub command: Vec<String>,
    /// What counts as an answer.
    #[serde(default)]
    pub expect: ExpectedEnd,
    /// The user allows it on clusters that recoup did not create. No file can say so.
    #[serde(skip)]
    pub is_allowed: bool,
}

/// The end of a command that counts as an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpectedEnd {
    /// Its exit status, or a list of them (default 0).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<Statuses>,
    /// A text that the first 64 KiB of its standard output must contain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
}

impl Exec {
    /// How many commands of one stream may run in a pod at once.
    pub const AT_ONCE: u32 = 10;
}

/// Notes that the user allows the commands of these streams on any cluster.
pub fn allow_commands(streams: &mut Streams) {
    streams.values_mut().filter_map(|stream| stream.exec.as_mut()).for_each(|exec| exec.is_allowed = true);
}

impl Kind for Exec {
    fn check(&self, refuse: &mut Refuse<'_>) {
        check_pods(&self.pods, ".in", refuse);
        refuse(!self.container.as_deref().is_none_or(is_name), ".container", "is no container's name");
        refuse(
            self.command.first().is_none_or(String::is_empty),
            ".command",
            "needs a program and its arguments, as in [pg_isready, -h, pg]",
        );
        let are_statuses = |all: &[u16]| !all.is_empty() && all.iter().all(|one| *one <= 255);
        let is_wrong = self.expect.status.as_ref().is_some_and(|status| !are_statuses(status.all()));
        refuse(is_wrong, ".expect.status", "needs exit statuses from 0 to 255");
        let is_empty = self.expect.output.as_deref() == Some("");
        refuse(is_empty, ".expect.output", "is empty, which every output contains");
    }

    // Each attempt starts processes on the node, whose CPU the application needs.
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
