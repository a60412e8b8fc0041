//! Baseline files: limits for milestones, derived from repetitions.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::repetition::{group, value};
use crate::{
    humanize::count,
    plan::{
        Plan,
        regression::{Layout, Limit, Limits, RegressionCheck},
    },
    result::{ExperimentResult, HostCpuUsage, Length, MilestoneResult, RunResult, Verdict},
    stats::median,
    time::Span,
    yaml::{self, Problem, SuiteError},
};

/// The minimum number of repetitions needed to derive a limit.
pub const MIN_REPETITIONS: usize = 5;
/// A limit is at least this multiple of the median, which is halfway to a doubling.
const FACTOR: f64 = 1.5;
/// A limit is also at least this much above the median, which matters for times close to the probe period.
const MARGIN: Duration = Duration::from_millis(500);

/// Derives a limit from `times`. The limit covers the slowest time after the slowest 10 % are discarded, and
/// is rounded up to a multiple of 100 ms.
fn limit(times: &[Span]) -> Option<Limit> {
    let mut sorted = times.to_vec();
    sorted.sort();
    let slow = sorted.iter().rev().nth(sorted.len() / 10)?.0;
    let median = median(sorted)?.0;
    let least = slow.max(median.mul_f64(FACTOR)).max(median + MARGIN);
    Some(Limit { limit: rounded_up(least, 100), median: rounded_up(median, 10), trials: times.len() })
}

/// Like [`limit`], for times that may be censored. Returns `None` if any time is only a lower bound.
pub(super) fn limit_if_ended(times: &[Length]) -> Option<Limit> {
    let ended = times.iter().map(|time| (!matches!(time, Length::MoreThan { .. })).then(|| time.span()));
    limit(&ended.collect::<Option<Vec<Span>>>()?)
}

fn rounded_up(time: Duration, millis: u64) -> Span {
    let steps = u64::try_from(time.as_micros()).unwrap_or(u64::MAX).div_ceil(millis * 1000);
    Span::millis(steps * millis)
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum ApiVersion {
    #[default]
    #[serde(rename = "recoup/v1")]
    V1,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum BaselineKind {
    #[default]
    Baseline,
}

/// A baseline file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Baseline {
    api_version: ApiVersion,
    kind: BaselineKind,
    /// The limits, by experiment id.
    pub experiments: BTreeMap<String, Limits>,
}

/// A baseline derived from runs, and the experiments and milestones that it omits.
#[derive(Debug, Default)]
pub struct DerivedBaseline {
    /// The baseline.
    pub baseline: Baseline,
    /// The experiments and milestones that have no limit, each with the reason.
    pub omitted: Vec<String>,
}

/// An experiment's repetitions ran on clusters with different layouts or Kubernetes versions, so they cannot
/// be combined.
#[derive(Debug, thiserror::Error)]
#[error("{id} has repetitions on different clusters: {}", clusters.join("; and "))]
pub struct MixedClustersError {
    id: String,
    clusters: Vec<String>,
}

/// Derives limits from the repetitions that passed on a host without contention.
///
/// # Errors
/// If an experiment ran on several layouts or versions of Kubernetes.
pub fn derive(runs: &[RunResult]) -> Result<DerivedBaseline, MixedClustersError> {
    let trials =
        runs.iter().flat_map(|run| run.experiments.iter().map(move |one| (one.id.as_str(), (run, one))));
    let mut derived = DerivedBaseline::default();
    for (id, trials) in group(trials) {
        let is_valid = |one: &ExperimentResult| {
            one.verdict == Verdict::Pass && !one.machine.as_ref().is_some_and(HostCpuUsage::was_contended)
        };
        let placed = trials.iter().filter(|(_, one)| is_valid(one)).filter_map(|(run, one)| {
            let cluster = run.cluster_of(one)?;
            Some(((Layout::of(cluster), cluster.kubernetes.as_str()), *one))
        });
        match &group(placed)[..] {
            [((cluster, kubernetes), valid)] if valid.len() >= MIN_REPETITIONS => {
                let milestones = milestones(id, valid, &mut derived.omitted);
                let write =
                    median(valid.iter().filter_map(|one| one.write_time())).map(|time| rounded_up(time.0, 1));
                if !milestones.is_empty() {
                    let limits =
                        Limits { kubernetes: (*kubernetes).to_owned(), cluster: *cluster, write, milestones };
                    derived.baseline.experiments.insert(id.to_owned(), limits);
                }
            }
            few @ ([] | [_]) => {
                let valid = few.first().map_or(0, |(_, valid)| valid.len());
                let all = count(trials.len(), "repetition");
                let why = format!(
                    "{valid} of {all} passed without CPU contention, but a limit needs {MIN_REPETITIONS}"
                );
                derived.omitted.push(format!("{id}: {why}"));
            }
            several => {
                let clusters =
                    several.iter().map(|((layout, version), _)| format!("{layout}, Kubernetes {version}"));
                return Err(MixedClustersError { id: id.to_owned(), clusters: clusters.collect() });
            }
        }
    }
    Ok(derived)
}

/// The times of each milestone that waits for a recovery, in the plan's order.
pub(super) fn recoveries<'a>(trials: &[&'a ExperimentResult]) -> Vec<(&'a str, Vec<Length>)> {
    let all =
        trials.iter().flat_map(|trial| &trial.milestones).filter(|one| !one.milestone.when.is_failure());
    let length = |one: &MilestoneResult| {
        value(&one.measure).filter(|_| one.verdict != Verdict::Skipped).map(Length::from)
    };
    let by_name = group(all.map(|one| (one.milestone.name.as_str(), length(one))));
    by_name.into_iter().map(|(name, times)| (name, times.into_iter().flatten().collect())).collect()
}

fn milestones(id: &str, trials: &[&ExperimentResult], omitted: &mut Vec<String>) -> BTreeMap<String, Limit> {
    let mut limits = BTreeMap::new();
    for (name, times) in recoveries(trials) {
        match limit_if_ended(&times).filter(|_| times.len() == trials.len()) {
            Some(limit) => drop(limits.insert(name.to_owned(), limit)),
            None => omitted.push(format!("{id}: {name} was not reached and measured in every repetition")),
        }
    }
    limits
}

impl Baseline {
    /// Reads a baseline file.
    ///
    /// # Errors
    /// Fails if `text` is not a valid baseline file.
    pub fn parse(file: &str, text: &str) -> Result<Baseline, SuiteError> {
        yaml::parse(file, text)
    }

    /// Formats the baseline as YAML, with one line per milestone.
    pub fn text(&self) -> String {
        // A JSON string is also a valid YAML string.
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        let mut text =
            "# Limits for recoup's --baseline option. You can change a limit, or remove its line.\n\
                        apiVersion: recoup/v1\nkind: Baseline\nexperiments:\n"
                .to_owned();
        for (id, Limits { kubernetes, cluster, write, milestones }) in &self.experiments {
            let Layout { provider, control_planes, workers, processors } = cluster;
            let provider = serde_json::json!(provider);
            let workers = workers.map(|number| format!(", workers: {number}")).unwrap_or_default();
            let processors = processors.map(|number| format!(", processors: {number}")).unwrap_or_default();
            text += &format!("  {}:\n    kubernetes: {}\n", quoted(id), quoted(kubernetes));
            text += &format!(
                "    cluster: {{provider: {provider}, controlPlanes: {control_planes}{workers}{processors}}}\n"
            );
            text.extend(write.map(|time| format!("    write: {}\n", time.written())));
            text += "    milestones:\n";
            for (name, one) in milestones {
                let limit = one.limit.written();
                let median = one.median.written();
                let trials = one.trials;
                let remark = if shows_doubling(one) {
                    ""
                } else {
                    " # this limit does not detect a doubling of the median"
                };
                text += &format!(
                    "      {}: {{limit: {limit}, median: {median}, trials: {trials}}}{remark}\n",
                    quoted(name)
                );
            }
        }
        text
    }

    /// Adds the limits to `plans`. Returns the ids of the plans that have recovery milestones but no limits.
    ///
    /// # Errors
    /// Fails if the file lists a milestone that its experiment does not have, because that limit would
    /// silently go unchecked.
    pub fn apply(&self, file: &str, plans: &mut [Plan]) -> Result<Vec<String>, SuiteError> {
        let mut problems = Vec::new();
        let mut unlimited = Vec::new();
        for plan in plans.iter_mut() {
            let mut turns: Vec<Plan> =
                self.experiments.keys().filter_map(|id| plan.turn_with_id(id)).collect();
            if let Some(all) = plan.turns.as_mut().filter(|_| !turns.is_empty()) {
                unlimited.extend(self.apply(file, &mut turns)?);
                all.limits =
                    turns.into_iter().filter_map(|turn| Some((turn.id, turn.regression?.limits))).collect();
                continue;
            }
            let Some(limits) = self.experiments.get(&plan.id).filter(|limits| !limits.milestones.is_empty())
            else {
                unlimited.extend(
                    plan.milestones.iter().any(|one| !one.when.is_failure()).then(|| plan.id.clone()),
                );
                continue;
            };
            let unknown =
                limits.milestones.keys().filter(|name| plan.milestones.iter().all(|one| one.name != **name));
            problems.extend(unknown.map(|name| {
                let message = format!(
                    "{} has no milestone {name:?}: remove its line, or regenerate the baseline file",
                    plan.id
                );
                Problem::of_file(file, message)
            }));
            plan.regression =
                Some(RegressionCheck { limits: limits.clone(), unconfirmed_regressions: Vec::new() });
        }
        if problems.is_empty() { Ok(unlimited) } else { Err(SuiteError(problems)) }
    }
}

/// True if a time of twice the median exceeds the limit.
pub fn shows_doubling(limit: &Limit) -> bool {
    limit.median.0 * 2 > limit.limit.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_of(millis: &[u64]) -> Span {
        limit(&Vec::from_iter(millis.iter().copied().map(Span::millis))).unwrap().limit
    }

    #[test]
    fn a_limit_is_above_the_median_by_half_and_by_half_a_second_and_covers_the_slowest_trial() {
        assert_eq!(limit_of(&[15_000, 16_000, 17_000, 14_000, 18_000]), Span::seconds(24));
        assert_eq!(limit_of(&[100, 110, 120, 130, 140]), Span::millis(700));
        assert_eq!(limit_of(&[1000, 1000, 1000, 1000, 8010]), Span::millis(8100));
        assert_eq!(limit(&[]), None);
    }

    #[test]
    fn one_outlier_in_ten_trials_does_not_widen_the_limit() {
        let mut times = vec![2000; 8];
        times.push(9000);
        assert_eq!(limit_of(&times), Span::seconds(9));
        times.push(2000);
        assert_eq!(limit_of(&times), Span::seconds(3));
    }
}
