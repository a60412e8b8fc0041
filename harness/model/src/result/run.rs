//! The result of a run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    CheckResult, ExperimentResult, ExplorationResult, Repetition, Selection, Untested, Verdict,
    availability::Availability,
    coverage::{Coverage, RiskResult},
};
use crate::{
    acceptance::Answered,
    cluster::{configuration::Certificate, risk::Inspection, topology::Fingerprint},
    plan::shard::Shard,
};

/// The result of a run, as stored in `results.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RunResult {
    /// The format of the record ([`crate::record::event::FORMAT`]).
    pub format: u32,
    /// The verdict, which decides the exit code. It is `skipped` if no experiment ran.
    #[serde(default)]
    pub verdict: Verdict,
    /// What the user asked for. Absent if the run was to test whatever the cluster allows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selection: Option<Selection>,
    /// What the run did not test, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<Untested>,
    /// Whether each cluster is highly available, if experiments took its nodes away and tested their return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub availability: Vec<Availability>,
    /// The result of each question of an acceptance file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answers: Vec<Answered>,
    /// The name of the run.
    pub run: String,
    /// The version of recoup.
    pub recoup: String,
    /// The wall-clock time of the start.
    pub started: String,
    /// The random seed.
    pub seed: u64,
    /// The shard of this run, if the experiments were split with `--shard`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// Whether any part of the run used the simulation, which proves nothing about a real cluster.
    pub simulated: bool,
    /// The clusters, in the order in which they were used.
    pub clusters: Vec<Fingerprint>,
    /// The certificates that recoup could read on the clusters' nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<Certificate>,
    /// The risks in the configuration of each cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inspections: Vec<Inspection>,
    /// Whether the experiments have confirmed each of these risks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<RiskResult>,
    /// The functions that experiments did not test, and the workloads that they interrupted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub coverage: Vec<Coverage>,
    /// The experiments, in order.
    #[serde(deserialize_with = "crate::upgrade::read_experiments")]
    pub experiments: Vec<ExperimentResult>,
    /// Statistics of experiments with more than one repetition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repetitions: Vec<Repetition>,
    /// The result of `recoup check`. It decides the run's verdict, because a failed experiment is only an
    /// unconfirmed finding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<CheckResult>,
    /// The result of `recoup explore`. It decides the run's verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<ExplorationResult>,
    /// Whether the run was interrupted, its record is incomplete, or a merge lacks a shard or a version.
    pub incomplete: bool,
    /// The resources that recoup itself used.
    pub overhead: Option<Overhead>,
}

/// The resources that recoup used while it probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Overhead {
    /// CPU time in thousandths of one core, from the first baseline to the last recovery.
    pub cpu_permille: u32,
    /// The peak resident memory in KiB.
    pub rss_kib: u64,
}

impl RunResult {
    /// The verdict of `check` or `exploration` if present, and otherwise the worst verdict of the
    /// experiments. The judge derives [`RunResult::verdict`] from it.
    ///
    /// Returns Skipped if no experiment ran, and Inconclusive instead of Pass if the run is incomplete.
    pub fn worst_verdict(&self) -> Verdict {
        let ran = self.experiments.iter().map(|e| e.verdict).filter(|v| *v != Verdict::Skipped);
        let explored = self.exploration.as_ref().map(ExplorationResult::verdict);
        match self
            .check
            .as_ref()
            .map(CheckResult::verdict)
            .or(explored)
            .or(ran.max())
            .unwrap_or(Verdict::Skipped)
        {
            Verdict::Pass if self.incomplete => Verdict::Inconclusive,
            worst => worst,
        }
    }

    /// The cluster that an experiment ran on; the first one if that is not known.
    pub fn cluster_of(&self, experiment: &ExperimentResult) -> Option<&Fingerprint> {
        self.clusters.iter().find(|cluster| cluster.instance == experiment.instance).or(self.clusters.first())
    }

    /// Adds certificates, replacing any that were read earlier from the same nodes.
    pub fn add_certificates(&mut self, found: &[Certificate]) {
        self.certificates.retain(|known| found.iter().all(|one| one.node != known.node));
        self.certificates.extend(found.iter().cloned());
    }
}
