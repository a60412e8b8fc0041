//! Logs, events and statuses that explain an experiment that did not pass.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ExperimentResult, StreamResult};
use crate::{humanize, time::Offset};

/// The number of lines that an excerpt includes before and after the time of interest.
const AROUND: usize = 12;
/// The maximum number of characters per line of an excerpt.
const WIDTH: usize = 300;

/// The logs and events collected from the application and from the components that faults targeted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Diagnostics {
    /// The folder with the files, within the run's directory.
    pub folder: String,
    /// The time on which the excerpts are centred.
    pub around: Offset,
    /// What happened then, for example `the outage of shop began`.
    pub moment: String,
    /// The log excerpts, starting with the application's.
    pub excerpts: Vec<Excerpt>,
    /// The diagnostics that could not be read or were omitted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// The components that were down or stuck.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub components: Vec<FailingComponent>,
}

/// A component of the cluster that was down or stuck.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FailingComponent {
    /// The name of the container or the systemd unit.
    pub name: String,
    /// The nodes on which the component failed in this way.
    pub nodes: Vec<String>,
    /// How the component failed, for example `is not running`.
    pub state: String,
    /// The log line that most likely explains the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<String>,
}

impl fmt::Display for FailingComponent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {} {}", self.name, humanize::list(&self.nodes), self.state)?;
        self.log.iter().try_for_each(|line| write!(f, "; log: {line}"))
    }
}

/// An excerpt from a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Excerpt {
    /// The source of the log.
    pub of: String,
    /// True for the application, and false for a cluster component.
    pub is_application: bool,
    /// The lines, with timestamps from the node's clock.
    pub lines: Vec<(Offset, String)>,
}

impl Excerpt {
    /// Extracts the lines around `moment`. Skips empty lines, and indented lines such as stack frames.
    pub fn around(of: &str, is_application: bool, lines: &[(Offset, String)], moment: Offset) -> Excerpt {
        let mut main: Vec<_> =
            lines.iter().filter(|(_, text)| text.starts_with(|c: char| !c.is_whitespace())).collect();
        if main.is_empty() {
            main.extend(lines);
        }
        let first_after = main.partition_point(|(at, _)| *at < moment);
        let near = main.into_iter().take(first_after + AROUND).skip(first_after.saturating_sub(AROUND));
        let lines = near.map(|(at, text)| (*at, text.chars().take(WIDTH).collect())).collect();
        Excerpt { of: of.to_owned(), is_application, lines }
    }
}

impl ExperimentResult {
    /// The moment whose log lines are likeliest to explain the verdict, and what happened then.
    pub fn turning_point(&self) -> (Offset, String) {
        let longest = |is_declared: bool| {
            let counts = |one: &&StreamResult| {
                one.outage_means.is_some() == is_declared && self.decisive.contains(&one.name)
            };
            let outages = self
                .streams
                .iter()
                .filter(counts)
                .flat_map(|one| one.outages.iter().map(move |outage| (one, outage)));
            let (stream, outage) = outages.max_by_key(|(_, outage)| outage.length(self.ended))?;
            Some((outage.start(), format!("the outage of {} began", stream.name)))
        };
        let harmed =
            self.application.as_ref().filter(|one| one.whole.cause.is_some()).and_then(|one| one.harmed);
        longest(true)
            .or_else(|| Some((harmed?, "the API showed that the application was not healthy".to_owned())))
            .or_else(|| {
                let violation = self.violations().iter().find(|one| one.fails)?;
                Some((violation.at, format!("{} violated the rule {}", violation.object, violation.rule)))
            })
            .or_else(|| longest(false))
            .or_else(|| Some((self.faults.first()?.from, "the fault began".to_owned())))
            .unwrap_or_else(|| (self.ended, "the experiment ended".to_owned()))
    }
}
