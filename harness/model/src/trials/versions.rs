//! Recovery times by version of Kubernetes, from the runs of a matrix of versions and shards.

use std::collections::BTreeSet;

use serde::Serialize;

use super::{
    baseline::{MIN_REPETITIONS, limit_if_ended, recoveries},
    issues::{IssueRow, issue_rows},
    repetition::{counts, group},
    simulated,
};
use crate::{
    plan::shard::Shard,
    result::{ExperimentResult, Length, RunResult, Verdicts},
};

/// The table of versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Versions {
    /// The Kubernetes versions, one per column, oldest first.
    pub versions: Vec<String>,
    /// Whether any run was simulated, which proves nothing about a real cluster.
    pub simulated: bool,
    /// The versions and shards that have no run, each in a sentence.
    pub missing: Vec<String>,
    /// Other differences between the versions' runs that may explain the times, each in a sentence.
    pub warnings: Vec<String>,
    /// The experiments, by id.
    pub experiments: Vec<Experiment>,
    /// The known issues and other violations of rules that any version has shown.
    pub issues: Vec<IssueRow>,
}

/// An experiment on every version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Experiment {
    /// The experiment's id.
    pub id: String,
    /// The verdicts of the repetitions, for each version.
    pub verdicts: Vec<Verdicts>,
    /// The milestones that wait for a recovery.
    pub milestones: Vec<Row>,
}

/// A milestone on every version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    /// The milestone's name.
    pub name: String,
    /// One cell per version. `None` if the version has no valid repetition.
    pub cells: Vec<Option<Cell>>,
}

/// A milestone on one version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cell {
    /// The median.
    pub median: Length,
    /// The times of the valid repetitions, the shortest first.
    pub times: Vec<Length>,
    /// The difference from the closest earlier version that has times.
    pub difference: Option<Difference>,
}

/// A difference between two versions: every repetition on one version exceeds the limit that a baseline file
/// from the other version would set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    /// Whether the newer version is slower.
    pub slower: bool,
    /// Whether both versions have as many repetitions as a baseline file needs. If not, the difference may be
    /// due to chance.
    pub confirmed: bool,
}

/// Builds the table. `expected` are versions that must have runs, for example `1.34`.
pub fn versions(runs: &[RunResult], expected: &[String]) -> Versions {
    let trials = runs.iter().flat_map(|run| {
        run.experiments.iter().filter_map(|one| Some((run.cluster_of(one)?.kubernetes.as_str(), one)))
    });
    let mut columns = group(trials);
    columns.sort_by_key(|(version, _)| (numbers(version), *version));
    let versions: Vec<String> = columns.iter().map(|(version, _)| (*version).to_owned()).collect();
    // `recoup explore` runs hundreds of scenarios, so they get no rows. Their violations appear under
    // `issues`.
    let written = runs.iter().filter(|run| run.exploration.is_none() && !run.clusters.is_empty());
    let ids: BTreeSet<&str> = written.flat_map(|run| &run.experiments).map(|one| one.id.as_str()).collect();
    let experiments = ids.into_iter().map(|id| {
        let by_version =
            columns.iter().map(|(_, all)| all.iter().copied().filter(|one| one.id == id).collect());
        experiment(id, &by_version.collect::<Vec<_>>())
    });
    Versions {
        simulated: runs.iter().any(simulated),
        missing: missing(runs, &versions, expected),
        warnings: Vec::from_iter(host_warning(runs)),
        experiments: experiments.collect(),
        issues: issue_rows(&columns),
        versions,
    }
}

/// The leading numeric components of a version, for example `[1, 34, 3]` for `v1.34.3-eks-1`.
fn numbers(version: &str) -> Vec<u32> {
    version.trim_start_matches('v').split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect()
}

/// Whether `text` has at least a major and a minor version, as [`versions`] expects.
pub fn is_version(text: &str) -> bool {
    numbers(text).len() >= 2
}

fn missing(runs: &[RunResult], versions: &[String], expected: &[String]) -> Vec<String> {
    let absent = expected
        .iter()
        .filter(|requested| !versions.iter().any(|have| numbers(have).starts_with(&numbers(requested))));
    let mut missing: Vec<String> = absent.map(|version| format!("Kubernetes {version} has no run")).collect();
    for version in versions {
        let own =
            runs.iter().filter(|run| run.clusters.first().is_some_and(|one| one.kubernetes == *version));
        let have: BTreeSet<Shard> = own.filter_map(|run| run.shard).collect();
        let all: BTreeSet<Shard> = have.iter().flat_map(|shard| shard.all()).collect();
        let lacking: Vec<String> = all.difference(&have).map(Shard::to_string).collect();
        if !lacking.is_empty() {
            let shards = if lacking.len() == 1 { "shard" } else { "shards" };
            missing.push(format!("Kubernetes {version} has no results for {shards} {}", lacking.join(", ")));
        }
    }
    missing
}

/// Returns a warning if the runs' hosts had different numbers of CPUs.
fn host_warning(runs: &[RunResult]) -> Option<String> {
    let sizes: BTreeSet<u32> =
        runs.iter().flat_map(|run| &run.clusters).map(|cluster| cluster.cpus).collect();
    let sizes: Vec<String> = sizes.iter().map(u32::to_string).collect();
    (sizes.len() > 1).then(|| format!("the runs used hosts of different sizes: {} CPUs", sizes.join(" or ")))
}

fn experiment(id: &str, by_version: &[Vec<&ExperimentResult>]) -> Experiment {
    let valid =
        by_version.iter().map(|trials| Vec::from_iter(trials.iter().copied().filter(|one| counts(one))));
    let times: Vec<Vec<(&str, Vec<Length>)>> = valid.map(|trials| recoveries(&trials)).collect();
    let names = group(times.iter().flatten().map(|(name, _)| (*name, ())));
    let rows = names.into_iter().map(|(name, _)| {
        let mut cells: Vec<Option<Cell>> = Vec::new();
        for version in &times {
            let own = version.iter().find(|(other, _)| *other == name);
            let before = cells.iter().flatten().next_back();
            let next = own.and_then(|(_, times)| cell(times.clone(), before));
            cells.push(next);
        }
        Row { name: name.to_owned(), cells }
    });
    Experiment {
        id: id.to_owned(),
        verdicts: by_version.iter().map(|trials| Verdicts::of(trials.iter().copied())).collect(),
        milestones: rows.collect(),
    }
}

fn cell(mut times: Vec<Length>, before: Option<&Cell>) -> Option<Cell> {
    times.sort_by_key(|time| time.span());
    let difference = before.and_then(|before| {
        let slower = exceeds(&times, &before.times);
        let confirmed = times.len().min(before.times.len()) >= MIN_REPETITIONS;
        (slower || exceeds(&before.times, &times)).then_some(Difference { slower, confirmed })
    });
    Some(Cell { median: *times.get(times.len() / 2)?, times, difference })
}

/// Whether every time in `these` definitely exceeds the limit derived from `others`.
fn exceeds(these: &[Length], others: &[Length]) -> bool {
    limit_if_ended(others).is_some_and(|limit| {
        these.iter().all(|time| !matches!(time, Length::LessThan { .. }) && time.span() > limit.limit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Span;

    fn difference(before: &[u64], after: &[u64]) -> Option<(bool, bool)> {
        let times =
            |all: &[u64]| all.iter().map(|time| Length::Exactly { value: Span::seconds(*time) }).collect();
        let found = cell(times(after), cell(times(before), None).as_ref()).unwrap().difference;
        found.map(|one| (one.slower, one.confirmed))
    }

    #[test]
    fn a_difference_needs_every_trial_beyond_the_limit_and_five_of_them_to_be_confirmed() {
        assert_eq!(difference(&[10; 5], &[20; 5]), Some((true, true)));
        assert_eq!(difference(&[20; 5], &[10; 5]), Some((false, true)));
        assert_eq!(difference(&[10; 5], &[20]), Some((true, false)));
        assert_eq!(difference(&[10; 5], &[20, 20, 20, 20, 14]), None);
        assert_eq!(difference(&[10; 5], &[14; 5]), None);
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(numbers("v1.9.11") < numbers("v1.34.3-eks-1"));
        let lacking = missing(&[], &["v1.34.3+k3s1".to_owned()], &["1.34".to_owned(), "1.3".to_owned()]);
        assert_eq!(lacking, ["Kubernetes 1.3 has no run"]);
    }
}
