//! Statistics over several repetitions of one experiment.

use crate::{
    random::mixed,
    result::{
        AssertionResult, Distribution, Drift, ExperimentResult, HostCpuUsage, Length, Measure, Method,
        MilestoneResult, OtherInstance, Percentile, ReasonKind, Repetition, Topic, Verdict, Verdicts,
    },
    stats::{Value, percentile::interleaved, trend},
};

/// Drift is flagged if its p-value is below this.
const DRIFT: f64 = 0.01;

/// The results of one milestone with the numbers of their repetitions.
pub(crate) type MilestoneTrials<'a> = Vec<(u32, &'a MilestoneResult)>;

/// Statistics of each experiment with more than one repetition, in the order of their first repetitions.
pub fn repetitions(experiments: &[ExperimentResult]) -> Vec<Repetition> {
    let repeated = by_id(experiments).into_iter().filter(|(_, trials)| trials.len() > 1);
    repeated.map(|(id, trials)| repetition(id, &trials)).collect()
}

/// Experiments by id, in the order of their first repetitions.
pub fn by_id(experiments: &[ExperimentResult]) -> Vec<(&str, Vec<&ExperimentResult>)> {
    group(experiments.iter().map(|experiment| (experiment.id.as_str(), experiment)))
}

/// Groups items by key, in the order in which the keys first appear.
pub fn group<K: PartialEq, T>(items: impl Iterator<Item = (K, T)>) -> Vec<(K, Vec<T>)> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for (key, item) in items {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, items)) => items.push(item),
            None => groups.push((key, vec![item])),
        }
    }
    groups
}

/// Each item once, in the order of first appearance.
pub fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    group(items.map(|item| (item, ()))).into_iter().map(|(item, _)| item).collect()
}

/// The seed of one repetition. It depends only on the run's seed, the experiment id and the repetition's
/// number, so selecting other experiments does not change it.
pub fn trial_seed(seed: u64, id: &str, trial: u32) -> u64 {
    // FNV-1a over the id, then SplitMix64's mixing, so that neighbouring seeds do not resemble each other.
    let id = id.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    });
    mixed(mixed(mixed(seed) ^ id) ^ u64::from(trial))
}

/// Whether the experiment's times are valid measurements of the cluster.
///
/// An inconclusive experiment is valid if only individual conditions were inconclusive, for example a time
/// too close to its budget. It is invalid if a reason affects the entire experiment, or if CPU contention may
/// have delayed the cluster.
pub fn counts(experiment: &ExperimentResult) -> bool {
    let reasons = &experiment.reasons;
    match experiment.verdict {
        Verdict::Pass => true,
        Verdict::Fail => !reasons.iter().any(|reason| reason.kind().is_doubt()),
        Verdict::Skipped => false,
        Verdict::Inconclusive => {
            let checked = experiment.assertions.iter().chain(&experiment.invariants);
            let topics: Vec<Topic> = checked.map(AssertionResult::topic).collect();
            !experiment.machine.as_ref().is_some_and(HostCpuUsage::was_contended)
                && !reasons.is_empty()
                && reasons
                    .iter()
                    .all(|one| one.kind() == ReasonKind::Milestone || topics.contains(&one.ground.topic))
        }
    }
}

/// Groups repetitions by cluster. Omits repetitions whose cluster is unknown.
fn by_instance<'a>(trials: &[&'a ExperimentResult]) -> Vec<(&'a str, Vec<&'a ExperimentResult>)> {
    let known = trials.iter().filter(|trial| !trial.instance.is_empty());
    group(known.map(|trial| (trial.instance.as_str(), *trial)))
}

/// The cluster that the statistics describe. Repetitions on different clusters cannot be pooled, so this
/// picks the cluster with the most valid repetitions. The later cluster wins a tie.
fn instance<'a>(trials: &[&'a ExperimentResult]) -> &'a str {
    let size =
        |trials: &[&ExperimentResult]| (trials.iter().filter(|trial| counts(trial)).count(), trials.len());
    let largest = by_instance(trials).into_iter().max_by_key(|(_, trials)| size(trials));
    largest.map_or("", |(instance, _)| instance)
}

/// The repetitions on the cluster that the statistics describe. Includes repetitions whose cluster is unknown
/// because they did not run or come from older records.
pub fn of_one_cluster<'a>(trials: &[&'a ExperimentResult]) -> Vec<&'a ExperimentResult> {
    let instance = instance(trials);
    trials.iter().copied().filter(|trial| trial.instance.is_empty() || trial.instance == instance).collect()
}

/// The repetitions on other clusters, by cluster, in the order of their first repetitions.
pub(crate) fn elsewhere(trials: &[&ExperimentResult]) -> Vec<OtherInstance> {
    let counted = instance(trials);
    let others = by_instance(trials).into_iter().filter(|(instance, _)| *instance != counted);
    let other = |(instance, trials): (&str, Vec<&ExperimentResult>)| OtherInstance {
        instance: instance.to_owned(),
        trials: trials.iter().map(|trial| trial.trial).collect(),
        verdicts: Verdicts::of(trials),
    };
    others.map(other).collect()
}

/// A measure as a value for statistics; none if it is unknown.
pub(crate) fn value(measure: &Measure) -> Option<Value> {
    match measure {
        Measure::Measured { value, .. } => Some(Value::Exactly(value.0.as_secs_f64())),
        Measure::NotSeen { resolution } => Some(Value::LessThan(resolution.0.as_secs_f64())),
        Measure::Censored { more_than } => Some(Value::MoreThan(more_than.0.as_secs_f64())),
        Measure::Unknown => None,
    }
}

/// The results of each milestone over valid repetitions on one cluster, in the plan's order.
pub fn milestones<'a>(trials: &[&'a ExperimentResult]) -> Vec<(&'a str, MilestoneTrials<'a>)> {
    let valid = of_one_cluster(trials).into_iter().filter(|trial| counts(trial));
    let results = valid.flat_map(|trial| trial.milestones.iter().map(move |one| (trial.trial, one)));
    group(results.map(|(trial, one)| (one.milestone.name.as_str(), (trial, one))))
}

fn repetition(id: &str, trials: &[&ExperimentResult]) -> Repetition {
    let omitted = of_one_cluster(trials).into_iter().filter(|trial| !counts(trial));
    Repetition {
        id: id.to_owned(),
        simulated: trials.iter().any(|trial| trial.simulated),
        trials: count(trials.len()),
        verdicts: Verdicts::of(trials.iter().copied()),
        instance: instance(trials).to_owned(),
        elsewhere: elsewhere(trials),
        omitted: omitted.map(|trial| trial.trial).collect(),
        milestones: milestones(trials).iter().map(|(name, results)| distribution(name, results)).collect(),
        outages: outages(trials),
    }
}

/// The measurements of `gap` assertions in valid repetitions on one cluster.
fn outages(trials: &[&ExperimentResult]) -> Vec<Distribution> {
    let valid = of_one_cluster(trials).into_iter().filter(|trial| counts(trial));
    let results = valid.flat_map(|trial| trial.assertions.iter().map(move |one| (trial.trial, one)));
    let gaps = results.filter(|(_, one)| one.kind() == ReasonKind::Gap);
    let measures = gaps.filter_map(|(trial, one)| Some((one.name.as_str(), (trial, one.measure?))));
    let all = group(measures).into_iter().map(|(name, measures)| spread(name, &measures));
    all.filter(|one| one.not_seen < one.n).collect()
}

/// The distribution of one milestone over repetitions, given as repetition numbers and results.
pub fn distribution(name: &str, results: &[(u32, &MilestoneResult)]) -> Distribution {
    let measures: Vec<(u32, Measure)> = results.iter().map(|(trial, one)| (*trial, one.measure)).collect();
    spread(name, &measures)
}

fn spread(name: &str, measures: &[(u32, Measure)]) -> Distribution {
    let series: Vec<(u32, Value)> =
        measures.iter().filter_map(|(trial, measure)| Some((*trial, value(measure)?))).collect();
    let values: Vec<Value> = series.iter().map(|(_, value)| *value).collect();
    let count_of =
        |expected: fn(&Value) -> bool| count(values.iter().filter(|value| expected(value)).count());
    Distribution {
        name: name.to_owned(),
        n: count(values.len()),
        measured: count_of(|value| value.exact()),
        not_seen: count_of(|value| matches!(value, Value::LessThan(_))),
        censored: count_of(|value| matches!(value, Value::MoreThan(_))),
        unknown: count(measures.len() - values.len()),
        percentiles: Percentile::all(&values),
        method: if interleaved(&values) { Method::KaplanMeier } else { Method::OrderStatistics },
        least: values.iter().copied().min_by(Value::by_least).map(Length::from),
        most: values.iter().copied().max_by(Value::by_most).map(Length::from),
        drift: drift(&series),
    }
}

fn drift(series: &[(u32, Value)]) -> Option<Drift> {
    let found = trend::trend(series)?;
    let least = trend::enough(DRIFT);
    Some(Drift {
        score: found.score,
        p: found.p,
        slope: found.slope,
        flagged: found.p < DRIFT,
        needs: (count(series.len()) < least).then_some(least),
    })
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_trials_share_a_seed_and_each_keeps_its_own() {
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..20 {
            for id in ["etcd/leader-loss/kill", "etcd/leader-loss/term", "kubelet/down"] {
                seen.extend((1..=20).map(|trial| trial_seed(seed, id, trial)));
            }
        }
        assert_eq!(seen.len(), 20 * 3 * 20);
        // A recorded seed must give the same run with any later version.
        assert_eq!(trial_seed(7, "etcd/leader-loss/kill", 3), 0x7b32f0d66991c921);
    }

    #[test]
    fn verdicts_that_did_not_occur_are_skipped() {
        let verdicts = Verdicts { pass: 19, inconclusive: 1, ..Verdicts::default() };
        assert_eq!(verdicts.to_string(), "19 passed, 1 inconclusive");
        assert_eq!(Verdicts::default().to_string(), "none");
    }
}
