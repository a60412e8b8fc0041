//! Formats the statistics of repeated experiments for all reports.

use recoup_model::{
    humanize,
    result::{Distribution, Drift, ExperimentResult, Method, Repetition, RunResult, Verdict},
    trials::repetition::group,
};

use crate::{text::sentence, wording::short_uid};

pub(crate) fn note<'a>(repetitions: impl IntoIterator<Item = &'a Repetition>) -> String {
    const BOUNDS: &str = "“More than” means that observation ended first, and “less than” that the time was too short to be \
        measured.";
    const CENSORED: &str = " Observation of some repetitions ended before other repetitions reached the milestone, so percentiles are \
        Kaplan–Meier estimates.";
    const DRIFT: &str = "Drift is a trend over the repetitions (Mann–Kendall test at p < 0.01, Theil–Sen slope). One of a hundred \
        milestones without a trend is flagged by chance.";
    let mut milestones = repetitions.into_iter().flat_map(Repetition::times);
    let censored = if milestones.any(|one| one.method == Method::KaplanMeier) { CENSORED } else { "" };
    format!("{} {BOUNDS}{censored} {DRIFT}", crate::percentile::NOTE)
}

pub(crate) fn percentile(found: &Distribution, percent: u8) -> String {
    crate::percentile::percentile(&found.percentiles, percent)
}

/// The number of repetitions with a value, and of those with only a bound or no value.
pub(crate) fn counted(found: &Distribution) -> String {
    let parts: Vec<String> =
        [(found.not_seen, "without failure"), (found.censored, "not reached"), (found.unknown, "unknown")]
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{count} {what}"))
            .collect();
    if parts.is_empty() { found.n.to_string() } else { format!("{} ({})", found.n, parts.join(", ")) }
}

pub(crate) fn drift(found: Option<&Drift>, n: u32) -> String {
    let Some(drift) = found else { return "–".into() };
    let way = if drift.score > 0 { "rises" } else { "falls" };
    let pairs = i64::from(n) * (i64::from(n) - 1) / 2;
    match (drift.flagged, drift.needs, drift.slope) {
        (true, _, Some(slope)) => format!("{way} by {} per repetition ({})", size(slope), p_value(drift.p)),
        (true, _, None) => format!("{way} ({})", p_value(drift.p)),
        (false, Some(needs), _) if drift.score.abs() == pairs => {
            format!("{way} with each repetition, but {needs} repetitions are needed")
        }
        (false, Some(needs), _) => format!("unknown, {needs} repetitions are needed"),
        (false, None, _) => format!("none ({})", p_value(drift.p)),
    }
}

/// A probability with two significant digits.
pub(crate) fn p_value(p: f64) -> String {
    match p {
        _ if p < 0.0001 => "p < 0.0001".into(),
        _ if p < 0.001 => format!("p = {p:.5}"),
        _ if p < 0.01 => format!("p = {p:.4}"),
        _ if p < 0.1 => format!("p = {p:.3}"),
        _ => format!("p = {p:.2}"),
    }
}

/// Seconds without their sign.
pub(crate) fn size(seconds: f64) -> String {
    humanize::seconds(seconds.abs())
}

/// The verdicts of all repetitions, for example `20 repetitions: 19 passed, 1 failed`.
pub(crate) fn trials(found: &Repetition) -> String {
    format!("{} repetitions: {}", found.trials, found.verdicts)
}

/// A sentence about the repetitions that are excluded from the statistics.
pub(crate) fn omitted(found: &Repetition) -> Option<String> {
    let why = "skipped, aborted, without evidence of the fault, or inconclusive because of CPU contention \
        on the host";
    let trials = numbers(&found.omitted);
    (!found.omitted.is_empty()).then(|| sentence(&format!("{trials} not included: {why}")))
}

/// A sentence about the repetitions that are excluded because they ran on a different cluster.
pub(crate) fn elsewhere(found: &Repetition) -> Option<String> {
    let others: Vec<String> = found
        .elsewhere
        .iter()
        .map(|other| {
            let cluster = short_uid(&other.instance);
            format!("{} on cluster {cluster} ({})", numbers(&other.trials), other.verdicts)
        })
        .collect();
    (!others.is_empty()).then(|| {
        format!(
            "The repetitions ran on different clusters. The statistics cover only cluster {}; not \
             included: {}.",
            short_uid(&found.instance),
            others.join("; ")
        )
    })
}

/// Formats repetition numbers, for example `repetition 3` or `repetitions 1 to 4, 7`.
fn numbers(trials: &[u32]) -> String {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for &trial in trials {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == trial => *last = trial,
            _ => runs.push((trial, trial)),
        }
    }
    let range = |(first, last): &(u32, u32)| match last - first {
        0 => first.to_string(),
        1 => format!("{first}, {last}"),
        _ => format!("{first} to {last}"),
    };
    let ranges: Vec<String> = runs.iter().map(range).collect();
    format!("{} {}", if trials.len() == 1 { "repetition" } else { "repetitions" }, ranges.join(", "))
}

/// The first repetition with the worst verdict. A skipped repetition counts only if none ran.
pub(crate) fn worst<'a>(
    trials: impl DoubleEndedIterator<Item = &'a ExperimentResult>,
) -> Option<&'a ExperimentResult> {
    trials.rev().max_by_key(|trial| (trial.verdict != Verdict::Skipped, trial.verdict))
}

/// All repetitions of an experiment.
pub(crate) struct Group<'a> {
    /// The repetitions with their positions in the run.
    pub(crate) trials: Vec<(usize, &'a ExperimentResult)>,
    /// The [`worst`] repetition.
    pub(crate) worst: &'a ExperimentResult,
    /// The statistics, if there are several repetitions.
    pub(crate) repetition: Option<&'a Repetition>,
}

impl<'a> Group<'a> {
    /// The experiments of a run, in the order of their first repetitions.
    pub(crate) fn all(run: &'a RunResult) -> Vec<Group<'a>> {
        let trials = run.experiments.iter().enumerate().map(|(place, trial)| (&trial.id, (place, trial)));
        let repetition = |id: &String| run.repetitions.iter().find(|found| found.id == *id);
        let groups = group(trials).into_iter().filter_map(|(id, trials)| {
            let worst = worst(trials.iter().map(|(_, trial)| *trial))?;
            Some(Group { trials, worst, repetition: repetition(id) })
        });
        groups.collect()
    }

    /// The repetitions that are reported in full: the first that ran, and all that did not pass.
    pub(crate) fn reported(&self) -> impl Iterator<Item = (usize, &'a ExperimentResult)> {
        let first = self.trials.iter().position(|(_, trial)| trial.verdict != Verdict::Skipped).unwrap_or(0);
        let trials = self.trials.iter().enumerate().filter(move |(n, (_, trial))| {
            *n == first || matches!(trial.verdict, Verdict::Fail | Verdict::Inconclusive)
        });
        trials.map(|(_, trial)| *trial)
    }
}

/// `, repetition 3 of 5`, if the experiment was repeated.
pub(crate) fn trial_number(run: &RunResult, experiment: &ExperimentResult) -> String {
    let repetition = run.repetitions.iter().find(|repetition| repetition.id == experiment.id);
    repetition
        .map(|found| format!(", repetition {} of {}", experiment.trial, found.trials))
        .unwrap_or_default()
}

pub(crate) fn extremes(found: &Distribution) -> String {
    match (found.least, found.most) {
        (Some(least), Some(most)) => format!("{least} to {most}"),
        _ => "–".into(),
    }
}
