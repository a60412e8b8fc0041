//! The result of one kill.

use recoup_model::time::Span;
use serde::{Deserialize, Serialize};

/// The time within which the reaper must undo a killed run's faults.
pub const REAPER_LIMIT_MS: u64 = 15_000;

/// One kill. Times are milliseconds from the kill, unless said otherwise.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Kill {
    /// The index of the kill, from 0.
    pub kill: u64,
    /// The killed run's seed.
    pub seed: u64,
    /// The experiment.
    pub experiment: String,
    /// The time of the kill, from the start of the process.
    pub at_ms: u64,
    /// The last recorded phase, or a placeholder if there was none yet.
    pub phase: String,
    /// The number of undos that were pending at the kill.
    pub armed: usize,
    /// Descriptions of the pending undos.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<String>,
    /// The reaper was killed as well.
    pub alone: bool,
    /// All of the run's processes were killed and its directory was removed, so only the cluster's state remains.
    #[serde(default)]
    pub whole_tree: bool,
    /// When the reaper exited; `None` if it had not started yet, or was killed.
    pub reaper_ms: Option<u64>,
    /// When all nodes were back in their state from before the first kill.
    pub clean_ms: Option<u64>,
    /// Differences that remained on the nodes after the cleanup deadline.
    pub leftovers: Vec<String>,
    /// Undos that the reaper left in the undo log.
    pub left: usize,
    /// The result of `recoup heal` afterwards, if it found anything.
    pub heal: Option<Heal>,
    /// The time from the last recorded event to the kill, if probes were running.
    pub lost_ms: Option<u64>,
    /// Whether `recoup judge` recognized the run as incomplete.
    pub incomplete: Option<bool>,
    /// When the cluster was healthy again.
    pub healthy_ms: Option<u64>,
}

/// The outcomes that `recoup heal` reported for the undo log's undos.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Heal {
    /// Undos that changed something.
    pub undone: usize,
    /// Undos that found nothing left to undo.
    pub nothing: usize,
    /// Undos that failed.
    pub failed: usize,
}

/// The phase recorded for a run that finished before it could be killed.
pub const OVER: &str = "over";

impl Kill {
    /// False if the run ended before it could be killed.
    #[must_use]
    pub fn happened(&self) -> bool {
        self.phase != OVER
    }

    /// Adds new leftovers found by a later check.
    pub fn found_later(&mut self, left: Vec<String>) {
        self.leftovers.extend(left);
        self.leftovers.sort();
        self.leftovers.dedup();
        if !self.leftovers.is_empty() {
            self.clean_ms = None;
        }
    }

    /// Describes each cleanup failure.
    #[must_use]
    pub fn failures(&self) -> Vec<String> {
        let mut found: Vec<String> = self.leftovers.clone();
        if self.whole_tree {
            // An undo that was not stored on the node yet has no fault to undo. If it had, the leftovers would show it.
            if let Some(heal) = self.heal.as_ref().filter(|heal| heal.failed > 0) {
                found.push(format!("healing could not undo {} of the faults that it found", heal.failed));
            }
        } else if self.alone {
            match &self.heal {
                Some(heal) if heal.undone + heal.failed > 0 => {
                    found.push(format!(
                        "the nodes' deadlines missed {} undos, which healing had to run",
                        heal.undone + heal.failed
                    ));
                }
                None if self.armed > 0 => found.push("healing found no pending undo in the undo log".into()),
                _ => {}
            }
        } else {
            if self.reaper_ms.is_some_and(|ms| ms > REAPER_LIMIT_MS) {
                found.push(format!("the reaper needed {}", Span::millis(self.reaper_ms.unwrap_or_default())));
            }
            if self.armed > 0 && self.reaper_ms.is_none() {
                found.push("there was no reaper".into());
            }
            if self.left > 0 {
                found.push(format!("the reaper left {} undos", self.left));
            }
        }
        if self.incomplete == Some(false) {
            found.push("the killed run's record looks complete".into());
        }
        found
    }
}
