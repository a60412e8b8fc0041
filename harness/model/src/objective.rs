//! Service level objectives for `recoup watch`, evaluated over a rolling window. A round is one execution of
//! one experiment.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{
    plan::{Plan, selects},
    quantity::Percent,
    result::{ExperimentResult, Measure, ReasonKind, Verdict},
    suite::Assertion,
    time::Span,
};

/// The number of time buckets in a window. Buckets keep the stored size independent of the number of rounds.
const BUCKETS: u64 = 240;
/// 100 % as a [`Percent`].
const ALL: u32 = 1_000_000;

/// The outcome of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoundOutcome {
    /// The experiment passed.
    Pass,
    /// The experiment failed.
    Fail,
    /// The experiment was inconclusive.
    Inconclusive,
    /// The cluster does not meet the experiment's requirements.
    Skipped,
    /// A pause, the end of the allowed hours or a signal stopped the round after its first step.
    Stopped,
    /// A guard's stream or query stopped the round after its first step. Users were affected, whether by the
    /// fault or by something else.
    Tripped,
    /// The round did not reach its first step.
    Unstarted,
}

impl RoundOutcome {
    /// The outcomes that count as rounds, one per metric label.
    pub const COUNTED: [RoundOutcome; 5] = [
        RoundOutcome::Pass,
        RoundOutcome::Fail,
        RoundOutcome::Inconclusive,
        RoundOutcome::Skipped,
        RoundOutcome::Stopped,
    ];

    /// The label used in metrics and messages.
    pub fn label(self) -> &'static str {
        match self {
            RoundOutcome::Pass => "pass",
            RoundOutcome::Fail => "fail",
            RoundOutcome::Inconclusive => "inconclusive",
            RoundOutcome::Skipped => "skipped",
            RoundOutcome::Stopped | RoundOutcome::Tripped => "stopped",
            RoundOutcome::Unstarted => "unstarted",
        }
    }
}

/// The percentage of rounds in a window that must be good, for example `99% within 30s over 24h`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Objective {
    /// The experiment or group that the objective covers, or `None` for all experiments.
    experiment: Option<String>,
    /// The milestone that `within` applies to, or `None` for every measured time.
    milestone: Option<String>,
    target: Percent,
    /// The time limit for a good round. If `None`, a round is good if it passes.
    within: Option<Span>,
    window: Span,
}

/// Why a string is not a valid [`Objective`].
#[derive(Debug, thiserror::Error)]
pub enum ParseObjectiveError {
    /// The string has no `over` clause.
    #[error(
        "the objective needs a percentage and a window, for example '99% over 24h' or \
         'slo/pod-heal=99% within 30s over 24h'"
    )]
    MissingWindow,
    /// The target is not a percentage.
    #[error(transparent)]
    InvalidTarget(<Percent as FromStr>::Err),
    /// The value after `within` or `over` is not a duration.
    #[error(transparent)]
    InvalidDuration(<Span as FromStr>::Err),
    /// The target is 0 %, or above 100 %.
    #[error("the percentage must be above 0% and at most 100%")]
    TargetOutOfRange,
    /// The window is shorter than a minute.
    #[error("the window after `over` must be at least 1m")]
    WindowTooShort,
    /// The objective names a milestone, but has no `within` clause.
    #[error("an objective for a milestone needs a time limit, for example '99% within 30s over 24h'")]
    MissingTimeLimit,
}

/// Why no round of the selected experiments can count towards an [`Objective`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnmatchedObjectiveError {
    /// The objective covers none of the experiments.
    #[error("use one of the selected experiments: {}", known.join(", "))]
    UnknownExperiment {
        /// The ids of the selected experiments.
        known: Vec<String>,
    },
    /// The objective has a time limit, but its experiments measure no time.
    #[error("remove `within`, because the experiments have no milestone and no `gap` assertion")]
    NothingTimed,
    /// None of the experiments has the objective's milestone.
    #[error("use one of these milestones: {}", known.join(", "))]
    UnknownMilestone {
        /// The names of the experiments' milestones and `gap` assertions.
        known: Vec<String>,
    },
}

impl FromStr for Objective {
    type Err = ParseObjectiveError;

    fn from_str(text: &str) -> Result<Objective, ParseObjectiveError> {
        let (of, goal) = text.rsplit_once('=').map_or((None, text), |(of, goal)| (Some(of), goal));
        let (experiment, milestone) = match of.map(|of| of.split_once(':').ok_or(of)) {
            Some(Ok((experiment, milestone))) => (Some(experiment), Some(milestone)),
            Some(Err(experiment)) => (Some(experiment), None),
            None => (None, None),
        };
        let (goal, window) = goal.split_once("over").ok_or(ParseObjectiveError::MissingWindow)?;
        let (target, within) =
            goal.split_once("within").map_or((goal, None), |(target, within)| (target, Some(within)));
        let owned = |text: &str| text.trim().to_owned();
        let objective = Objective {
            experiment: experiment.map(owned),
            milestone: milestone.map(owned),
            target: target.replace(' ', "").parse::<Percent>().map_err(ParseObjectiveError::InvalidTarget)?,
            within: within
                .map(str::parse::<Span>)
                .transpose()
                .map_err(ParseObjectiveError::InvalidDuration)?,
            window: window.parse::<Span>().map_err(ParseObjectiveError::InvalidDuration)?,
        };
        if objective.target.0 == 0 || objective.target.0 > ALL {
            return Err(ParseObjectiveError::TargetOutOfRange);
        }
        if objective.window < Span::seconds(60) {
            return Err(ParseObjectiveError::WindowTooShort);
        }
        if objective.milestone.is_some() && objective.within.is_none() {
            return Err(ParseObjectiveError::MissingTimeLimit);
        }
        Ok(objective)
    }
}

impl fmt::Display for Objective {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(experiment) = &self.experiment {
            let milestone = self.milestone.as_ref().map(|name| format!(":{name}")).unwrap_or_default();
            write!(f, "{experiment}{milestone}=")?;
        }
        write!(f, "{}%", f64::from(self.target.0) / 10_000.0)?;
        self.within.iter().try_for_each(|within| write!(f, " within {}", within.written()))?;
        match self.window.0.as_secs() {
            seconds if seconds % 3600 == 0 => write!(f, " over {}h", seconds / 3600),
            _ => write!(f, " over {}", self.window.written()),
        }
    }
}

/// The times of a round, by name: its milestones, and the longest outage of each `gap`.
pub fn times(result: &ExperimentResult) -> impl Iterator<Item = (&str, Measure)> {
    let milestones = result.milestones.iter().map(|one| (&*one.milestone.name, one.measure));
    let gaps = result
        .assertions
        .iter()
        .filter(|one| one.kind() == ReasonKind::Gap && one.verdict != Verdict::Skipped);
    milestones.chain(gaps.filter_map(|one| Some((&*one.name, one.measure?))))
}

/// Whether a round failed an invariant, for example by losing a write. No objective tolerates such a failure.
pub fn breaks_invariant(result: &ExperimentResult) -> bool {
    result.verdict == Verdict::Fail && result.invariants.iter().any(|one| one.verdict == Verdict::Fail)
}

/// The names that [`times`] returns for a plan.
pub fn time_names(plan: &Plan) -> Vec<String> {
    let gaps = plan.assertions.iter().filter_map(|one| match one {
        Assertion::Gap(gap) => Some(format!("gap {}", gap.of.0)),
        _ => None,
    });
    plan.milestones.iter().map(|one| one.name.clone()).chain(gaps).collect()
}

impl Objective {
    /// Whether the objective gives the experiment `id` an error budget for failed rounds. An objective with
    /// `within` does not, because a round can be fast enough and still lose data.
    pub fn allows_failures_of(&self, id: &str) -> bool {
        self.covers(id) && self.within.is_none()
    }

    /// Whether the objective applies to the experiment `id`.
    fn covers(&self, id: &str) -> bool {
        self.experiment.as_ref().is_none_or(|expected| selects(expected, id))
    }

    /// Checks that rounds of at least one of `plans` can count towards the objective.
    pub fn check(&self, plans: &[Plan]) -> Result<(), UnmatchedObjectiveError> {
        let covered: Vec<&Plan> = plans.iter().filter(|plan| self.covers(&plan.id)).collect();
        let names: Vec<String> = covered.iter().flat_map(|plan| time_names(plan)).collect();
        if covered.is_empty() {
            let known: Vec<String> = plans.iter().map(|plan| plan.id.clone()).collect();
            Err(UnmatchedObjectiveError::UnknownExperiment { known })
        } else if self.within.is_some() && names.is_empty() {
            Err(UnmatchedObjectiveError::NothingTimed)
        } else if self.milestone.as_ref().is_some_and(|name| !names.contains(name)) {
            Err(UnmatchedObjectiveError::UnknownMilestone { known: names })
        } else {
            Ok(())
        }
    }

    /// Whether a round was good. Returns `None` if the objective does not cover the round, or the round is
    /// inconclusive.
    pub fn is_met_by(&self, ending: RoundOutcome, result: &ExperimentResult) -> Option<bool> {
        if ending == RoundOutcome::Tripped || breaks_invariant(result) {
            return self.covers(&result.id).then_some(false);
        }
        if !self.covers(&result.id) || !matches!(result.verdict, Verdict::Pass | Verdict::Fail) {
            return None;
        }
        let Some(within) = self.within else { return Some(result.verdict == Verdict::Pass) };
        let named =
            times(result).filter(|(name, _)| self.milestone.as_ref().is_none_or(|expected| expected == name));
        let each: Vec<Option<bool>> = named
            .map(|(_, measure)| match measure {
                Measure::Measured { value, .. } => Some(value <= within),
                Measure::NotSeen { resolution } => (resolution <= within).then_some(true),
                // A milestone that was never reached is bad, even if recoup stopped waiting before `within`.
                Measure::Censored { .. } => Some(false),
                Measure::Unknown => None,
            })
            .collect();
        if each.contains(&Some(false)) {
            Some(false)
        } else {
            (!each.is_empty() && !each.contains(&None)).then_some(true)
        }
    }

    /// The required fraction of good rounds, from 0 to 1.
    pub fn target(&self) -> f64 {
        f64::from(self.target.0) / f64::from(ALL)
    }

    /// The length of one bucket of the window, in seconds.
    fn part(&self) -> u64 {
        self.window.0.as_secs().div_ceil(BUCKETS)
    }
}

/// The numbers of good and bad rounds in each bucket of a window, keyed by the bucket's start in Unix time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window(BTreeMap<u64, [u32; 2]>);

impl Window {
    /// Counts a round, and drops the buckets that have left the window.
    pub fn add(&mut self, objective: &Objective, now: u64, is_good: bool) {
        self.0.retain(|begin, _| begin + objective.window.0.as_secs() > now);
        self.0.entry(now - now % objective.part()).or_default()[usize::from(!is_good)] += 1;
    }

    /// The status of the objective at the Unix time `now`.
    pub fn standing(&self, objective: &Objective, now: u64) -> ObjectiveStatus {
        let inside = self.0.iter().filter(|(begin, _)| *begin + objective.window.0.as_secs() > now);
        let oldest_bad = inside.clone().find(|(_, [_, bad])| *bad > 0);
        let forgets = oldest_bad.map(|(begin, _)| begin + objective.window.0.as_secs());
        let [good, bad] = inside.fold([0, 0], |sum, (_, part)| [sum[0] + part[0], sum[1] + part[1]]);
        ObjectiveStatus { good, bad, target: objective.target, forgets }
    }
}

/// The status of an objective.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectiveStatus {
    /// The number of good rounds in the window.
    pub good: u32,
    /// The number of bad rounds in the window.
    pub bad: u32,
    target: Percent,
    /// When the oldest bad round leaves the window.
    forgets: Option<u64>,
}

impl ObjectiveStatus {
    /// Whether the objective is missed and a bad round has left the window by `now`, so that later rounds
    /// cannot compensate for it.
    pub fn is_permanently_missed(self, now: u64) -> bool {
        self.is_missed() && self.forgets.is_some_and(|at| at <= now)
    }

    /// The number of rounds that count.
    pub fn rounds(self) -> u32 {
        self.good + self.bad
    }

    /// Whether the fraction of good rounds is below the target.
    pub fn is_missed(self) -> bool {
        u64::from(self.good) * u64::from(ALL) < u64::from(self.target.0) * u64::from(self.rounds())
    }

    /// The remaining fraction of the error budget: 1 without bad rounds, 0 if the budget is used up, and
    /// negative if the objective is missed.
    pub fn budget_left(self) -> f64 {
        let allowed = f64::from(ALL - self.target.0) * f64::from(self.rounds()) / f64::from(ALL);
        match self.bad {
            0 => 1.0,
            bad if allowed == 0.0 => -f64::from(bad),
            bad => 1.0 - f64::from(bad) / allowed,
        }
    }
}

impl fmt::Display for ObjectiveStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = format!("{} of {} rounds good", self.good, self.rounds());
        match self.rounds() {
            0 => f.write_str("no rounds counted yet"),
            _ if self.is_missed() => write!(f, "MISSED, {counts}"),
            _ => write!(f, "met, {counts}, {:.0} % of the error budget left", self.budget_left() * 100.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::AssertionResult;

    #[test]
    fn an_objective_is_read_as_people_write_it_and_as_it_is_shown() {
        let read = |text: &str| text.parse::<Objective>().map(|one| one.to_string());
        assert_eq!(read("99 % within 30 s over 24 h").unwrap(), "99% within 30s over 24h");
        let complete = "slo/pod-heal:takes over=99.95% within 1m over 90m";
        assert_eq!(read(complete).unwrap(), complete);
        for wrong in ["99%", "101% over 1h", "0% over 1h", "99% over 1s", "a:b=99% over 1h", "99 over 1h"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_budget_is_used_up_before_the_objective_is_missed_and_returns_with_time() {
        let objective = "99% over 24h".parse().unwrap();
        let mut window = Window::default();
        window.add(&objective, 0, false);
        (0..199).for_each(|n| window.add(&objective, 3600 + n, true));
        assert_eq!(window.standing(&objective, 4000).budget_left(), 0.5);
        (0..2).for_each(|_| window.add(&objective, 4000, false));
        assert!(window.standing(&objective, 86_399).is_missed());
        let later = window.standing(&objective, 86_400);
        assert!(!later.is_missed() && (later.good, later.bad) == (199, 2), "{later:?}");
        (0..100_000).for_each(|n| window.add(&objective, 86_400 + n * 10, true));
        assert_eq!(window.0.len(), 240);
    }

    #[test]
    fn a_round_without_a_verdict_or_a_time_is_neither_good_nor_bad() {
        let objective: Objective = "a=99% within 5s over 1h".parse().unwrap();
        let met = |id: &str, verdict, measure| {
            let gap =
                AssertionResult::new(crate::upgrade::topic("gap x"), verdict, String::new(), Some(measure));
            objective.is_met_by(
                RoundOutcome::Inconclusive,
                &ExperimentResult {
                    id: id.into(),
                    verdict,
                    assertions: vec![gap],
                    ..ExperimentResult::default()
                },
            )
        };
        let took = |seconds| Measure::Measured {
            value: Span::seconds(seconds),
            low: Span::default(),
            high: Span::seconds(9),
        };
        assert_eq!(met("a/b", Verdict::Pass, took(6)), Some(false));
        assert_eq!(met("a/b", Verdict::Fail, took(5)), Some(true));
        assert_eq!(met("a/b", Verdict::Fail, Measure::Censored { more_than: Span::seconds(1) }), Some(false));
        assert_eq!(met("a/b", Verdict::Inconclusive, took(6)), None);
        assert_eq!(met("a/b", Verdict::Pass, Measure::NotSeen { resolution: Span::seconds(8) }), None);
        assert_eq!(met("other", Verdict::Pass, took(1)), None);
    }
}
