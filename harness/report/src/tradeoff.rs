//! Variants of an experiment with different flags: recovery time and Lease writes.
//!
//! A shorter lease is taken over earlier but renewed more often. The API servers' metrics have the rate of Lease writes.

use recoup_model::{
    result::{Distribution, ExperimentResult, Length, MilestoneResult, RunResult},
    suite::When,
    trials::repetition::{by_id, counts, distribution, group, milestones, of_one_cluster},
};

use crate::repetition::{counted, percentile};

/// The metric with the rate of Lease writes.
const RENEWALS: &str = "leaseRenewals";

pub(crate) const NOTE: &str = "Lease writes are those of all API servers in the baseline, with the range over the repetitions. They \
    include the Leases of nodes and API servers, whose rate is the same in every variant.";

#[derive(Clone, Debug)]
pub(crate) struct Point<'a> {
    pub(crate) variant: &'a str,
    /// The variant's flags, for example `lease-duration 5s`.
    pub(crate) flags: Vec<String>,
    /// The times of the compared milestone.
    pub(crate) recovery: Distribution,
    /// Lease writes per second across all API servers: the mean, minimum and maximum of the repetitions.
    pub(crate) renewals: Option<(f64, f64, f64)>,
}

/// The variants of an experiment.
#[derive(Clone, Debug)]
pub(crate) struct Tradeoff<'a> {
    /// `area/experiment`.
    pub(crate) experiment: &'a str,
    pub(crate) milestone: &'a str,
    pub(crate) simulated: bool,
    pub(crate) points: Vec<Point<'a>>,
}

/// A variant's name and its repetitions, of which there is at least one.
pub(crate) type Variant<'a> = (&'a str, Vec<&'a ExperimentResult>);

/// The variants of each experiment, with the repetitions that can be compared.
pub(crate) fn variants(run: &RunResult) -> Vec<(&str, Vec<Variant<'_>>)> {
    let variants = by_id(&run.experiments).into_iter().filter_map(|(id, trials)| {
        let (experiment, variant) = id.rsplit_once('/')?;
        let mut trials = of_one_cluster(&trials);
        trials.retain(|trial| counts(trial));
        (!trials.is_empty() && experiment.contains('/')).then_some((experiment, (variant, trials)))
    });
    group(variants)
}

/// The experiments of a run that have variants with different flags.
pub(crate) fn tradeoffs(run: &RunResult) -> Vec<Tradeoff<'_>> {
    variants(run).iter().filter_map(|(experiment, variants)| compare(experiment, variants)).collect()
}

fn compare<'a>(experiment: &'a str, variants: &[Variant<'a>]) -> Option<Tradeoff<'a>> {
    let (_, first) = variants.first()?;
    if variants.iter().all(|(_, trials)| trials[0].flags == first[0].flags) {
        return None;
    }
    let all: Vec<&ExperimentResult> =
        variants.iter().flat_map(|(_, trials)| trials.iter().copied()).collect();
    let milestone = common_milestone(&all)?;
    let points = variants.iter().map(|(variant, trials)| {
        let found = milestones(trials).into_iter().find(|(name, _)| *name == milestone);
        Point {
            variant,
            flags: changed_flags(trials[0]),
            recovery: distribution(milestone, &found.map(|(_, results)| results).unwrap_or_default()),
            renewals: renewals(trials),
        }
    });
    let points: Vec<Point<'_>> = points.filter(|point| point.recovery.n > 0).collect();
    let simulated = all.iter().any(|trial| trial.simulated);
    (points.len() > 1).then_some(Tradeoff { experiment, milestone, simulated, points })
}

/// Chooses a milestone that every repetition has: preferably a new Lease holder, or else one with a budget.
fn common_milestone<'a>(trials: &[&'a ExperimentResult]) -> Option<&'a str> {
    let first = trials.first()?;
    let everywhere = |interval: &&MilestoneResult| {
        let name = &interval.milestone.name;
        trials.iter().all(|trial| trial.milestones.iter().any(|other| other.milestone.name == *name))
    };
    let shared: Vec<&MilestoneResult> = first.milestones.iter().filter(everywhere).collect();
    let holder = shared.iter().find(|i| matches!(i.milestone.when, When::NewHolder(_)));
    let chosen = holder.or_else(|| shared.iter().find(|i| i.milestone.decides())).or(shared.first())?;
    Some(&chosen.milestone.name)
}

/// The flags of a repetition, without duplicates.
fn changed_flags(trial: &ExperimentResult) -> Vec<String> {
    let mut flags: Vec<String> = Vec::new();
    for (flag, value) in trial.flags.values().flatten() {
        let flag = format!("{} {value}", flag.trim_start_matches("leader-elect-"));
        if !flags.contains(&flag) {
            flags.push(flag);
        }
    }
    flags
}

/// Lease writes per second in the baseline: the mean, minimum and maximum of the repetitions.
fn renewals(trials: &[&ExperimentResult]) -> Option<(f64, f64, f64)> {
    let of_trial = |trial: &&ExperimentResult| {
        let rates = trial.metrics.iter().filter(|one| one.metric == RENEWALS).filter_map(|one| one.before);
        rates.reduce(|sum, rate| sum + rate)
    };
    let rates: Vec<f64> = trials.iter().filter_map(of_trial).collect();
    let least = rates.iter().copied().reduce(f64::min)?;
    let most = rates.iter().copied().reduce(f64::max)?;
    Some((rates.iter().sum::<f64>() / rates.len() as f64, least, most))
}

/// The cells of a variant: its name, flags, number of repetitions, p50, p90 and Lease writes.
pub(crate) fn row(point: &Point<'_>) -> [String; 6] {
    let [p50, p90] = [50, 90].map(|percent| percentile(&point.recovery, percent));
    [point.variant.to_owned(), flags(point), counted(&point.recovery), p50, p90, rate(point.renewals)]
}

/// A rate with its range: `1.9/s (1.8 to 2.0)`.
pub(crate) fn rate(renewals: Option<(f64, f64, f64)>) -> String {
    match renewals {
        None => "unknown".to_owned(),
        Some((mean, least, most)) if most - least < 0.005 => format!("{mean:.2}/s"),
        Some((mean, least, most)) => format!("{mean:.2}/s ({least:.2} to {most:.2})"),
    }
}

pub(crate) fn flags(point: &Point<'_>) -> String {
    if point.flags.is_empty() { "defaults of the cluster".to_owned() } else { point.flags.join(", ") }
}

/// The median in seconds, with the ends of its confidence interval.
pub(crate) fn median(point: &Point<'_>) -> Option<(f64, Option<f64>, Option<f64>)> {
    let found = point.recovery.percentiles.iter().find(|found| found.percent == 50)?;
    let seconds = |length: Length| length.span().0.as_secs_f64();
    Some((seconds(found.estimate), found.low.map(seconds), found.high.map(seconds)))
}
