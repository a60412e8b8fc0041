//! Compares milestones with the limits in a baseline file.

use std::collections::BTreeMap;

use recoup_model::{
    plan::regression::{CONFIRMATION_ATTEMPTS, Layout, Limit, RegressionCheck, UnconfirmedRegression},
    result::{ExperimentResult, Measure, MilestoneResult, Party, ReasonKind, Topic, Verdict},
    stats::median,
    time::Span,
};

use super::{
    host::{Attribution, Failure, Host},
    outcome::AssertionOutcome,
};

/// The host counts as slower than the baseline's host if writes before the fault take this many times as
/// long. The limits already allow for smaller differences.
const SLOWER_HOST: f64 = 1.5;

/// Adds the comparison to `result` if the cluster passed. Any other result is left unchanged.
pub(crate) fn compare(
    result: &mut ExperimentResult,
    check: &RegressionCheck,
    cluster: Layout,
    attribution: &mut Attribution<'_>,
    party: Option<Party>,
) {
    if result.verdict_on(Party::Cluster) != Verdict::Pass {
        return;
    }
    let expected = check.limits.cluster;
    if cluster != expected {
        let why =
            format!("not comparable: the baseline was measured on {expected}, but this cluster is {cluster}");
        return add(
            result,
            ReasonKind::Baseline.of(""),
            AssertionOutcome::new(Verdict::Inconclusive, why),
            party,
            attribution,
        );
    }
    let write = result.write_time();
    let mut outcomes = Vec::new();
    let mut unconfirmed_regressions = BTreeMap::new();
    for one in &result.milestones {
        let name = &one.milestone.name;
        let Some(limit) = check.limits.milestones.get(name) else { continue };
        let outcome = match (Comparison { milestone: one, limit, check, write }).outcome(attribution.host) {
            Compared::Decided(outcome) => outcome,
            Compared::UnconfirmedRegression(time, why) => {
                unconfirmed_regressions.insert(name.clone(), time);
                AssertionOutcome::unknown(why)
            }
        };
        outcomes.push((
            ReasonKind::Baseline.of(name),
            AssertionOutcome { measure: Some(one.measure), ..outcome },
        ));
    }
    // If any milestone could not be compared, this execution does not count towards confirming a regression.
    let is_open = |one: &AssertionOutcome| matches!(one.verdict, Verdict::Inconclusive | Verdict::Fail);
    let only_unconfirmed =
        outcomes.iter().filter(|(_, one)| is_open(one)).count() == unconfirmed_regressions.len();
    result.suspect = (only_unconfirmed && !unconfirmed_regressions.is_empty())
        .then_some(UnconfirmedRegression { milestones: unconfirmed_regressions, write });
    outcomes.into_iter().for_each(|(topic, outcome)| add(result, topic, outcome, party, attribution));
}

fn add(
    result: &mut ExperimentResult,
    topic: Topic,
    outcome: AssertionOutcome,
    party: Option<Party>,
    attribution: &mut Attribution<'_>,
) {
    let condition = attribution.apply(outcome.with_failure(topic));
    if condition.cause.is_some() {
        result.add(condition.reason().against(party));
    }
    result.assertions.push(condition);
}

enum Compared {
    Decided(AssertionOutcome),
    /// An unconfirmed regression: the measured time, and the reason to repeat the experiment.
    UnconfirmedRegression(Span, String),
}

/// One milestone in one execution of an experiment.
struct Comparison<'a> {
    milestone: &'a MilestoneResult,
    limit: &'a Limit,
    check: &'a RegressionCheck,
    write: Option<Span>,
}

impl Comparison<'_> {
    fn outcome(&self, host: &Host) -> Compared {
        let Comparison { milestone, limit: Limit { limit, median, .. }, check, .. } = *self;
        let name = &milestone.milestone.name;
        let decided = |verdict, detail: String| Compared::Decided(AssertionOutcome::new(verdict, detail));
        let unknown = |why: String| Compared::Decided(AssertionOutcome::unknown(why));
        let baseline = format!("the baseline's limit of {limit} (median {median})");
        let time = match milestone.measure {
            // Compare the value, because the limit was derived from values too. The lower bound may be a
            // second less, which would hide a regression.
            Measure::Measured { value, .. } if value > *limit => value,
            Measure::Censored { more_than } if more_than > *limit => more_than,
            Measure::Measured { .. } if milestone.verdict != Verdict::Skipped => {
                return decided(Verdict::Pass, format!("{}, within {baseline}", milestone.measure));
            }
            Measure::NotSeen { resolution } if resolution > *limit => {
                return unknown(format!(
                    "no attempt failed, but the streams may miss an outage of {resolution}, which is above {baseline}"
                ));
            }
            Measure::NotSeen { .. } if milestone.verdict != Verdict::Skipped => {
                return decided(Verdict::Pass, format!("no attempt failed, so nothing exceeds {baseline}"));
            }
            _ => return unknown(format!("{name} cannot be compared with {baseline}: {}", milestone.detail)),
        };
        let earlier: Option<Vec<Span>> =
            check.unconfirmed_regressions.iter().map(|one| one.milestones.get(name).copied()).collect();
        let Some(mut times) = earlier else {
            return decided(Verdict::Pass, format!("{time}, but an earlier execution was within {baseline}"));
        };
        let failure =
            Failure::over_limit(milestone.measure, *limit, (milestone.from, milestone.from.plus(time.0)));
        // A time that the host explains does not count towards confirming a regression.
        if host.explains(&failure) {
            return Compared::Decided(
                AssertionOutcome::unknown(format!("{time} is above {baseline}")).late(failure),
            );
        }
        times.push(time);
        if times.len() < CONFIRMATION_ATTEMPTS {
            let why = format!(
                "{time} is above {baseline}; the experiment fails if this happens {CONFIRMATION_ATTEMPTS} times \
                 in a row"
            );
            return Compared::UnconfirmedRegression(time, why);
        }
        let listed: Vec<String> = times.iter().map(Span::to_string).collect();
        let slow = format!("{} in {} executions, each above {baseline}", listed.join(", "), times.len());
        match self.slower_host(times) {
            Some(why) => decided(Verdict::Inconclusive, format!("not comparable: {why}; {slow}")),
            None => decided(Verdict::Fail, slow),
        }
    }

    /// Returns an explanation if this host is so much slower than the baseline's host that it accounts for
    /// `times`.
    fn slower_host(&self, times: Vec<Span>) -> Option<String> {
        let writes = self.check.unconfirmed_regressions.iter().filter_map(|one| one.write).chain(self.write);
        let now = median(writes)?;
        let then = self.check.limits.write?;
        let factor = now.0.div_duration_f64(then.0);
        let explains = median(times)?.0.div_duration_f64(self.limit.limit.0) <= factor;
        (factor >= SLOWER_HOST && explains).then(|| {
            format!(
                "this host may be slower than the baseline's host, because writes before the fault took \
                 {now} instead of {then}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use recoup_model::{
        cluster::topology::ProviderKind,
        plan::{builtin::builtin, regression::Limits},
        result::StreamResult,
        time::Offset,
    };

    const LAYOUT: Layout =
        Layout { provider: ProviderKind::Kind, control_planes: 3, workers: Some(2), processors: Some(2) };

    /// Judges one execution per entry of `seconds`, for as long as the regression is unconfirmed. Writes take
    /// `write` ms. The baseline has a limit of 3 s and writes of 10 ms.
    fn tries(seconds: &[u64], write: u64, cluster: Layout) -> Vec<ExperimentResult> {
        tries_of(
            |value| Measure::Measured { value, low: Span(value.0 / 2), high: value },
            seconds,
            write,
            cluster,
        )
    }

    fn tries_of(
        measure: fn(Span) -> Measure,
        seconds: &[u64],
        write: u64,
        cluster: Layout,
    ) -> Vec<ExperimentResult> {
        let milestone = builtin().unwrap().into_iter().flat_map(|plan| plan.milestones).next().unwrap();
        let limit = Limit { limit: Span::seconds(3), median: Span::seconds(2), trials: 5 };
        let milestones = [(milestone.name.clone(), limit)].into();
        let limits =
            Limits { kubernetes: String::new(), cluster: LAYOUT, write: Some(Span::millis(10)), milestones };
        let mut check = RegressionCheck { limits, unconfirmed_regressions: Vec::new() };
        let mut all = Vec::new();
        for value in seconds.iter().copied().map(Span::seconds) {
            let measured = MilestoneResult::new(
                milestone.clone(),
                Offset(0),
                measure(value),
                Verdict::Pass,
                String::new(),
            );
            let stream = StreamResult {
                name: "api/write/lb/reused".into(),
                p50: Some(Span::millis(write)),
                ..StreamResult::default()
            };
            let mut result = ExperimentResult::default();
            result.verdict = Verdict::Pass;
            result.milestones = vec![measured];
            result.streams = vec![stream];
            compare(&mut result, &check, cluster, &mut Attribution::new(&Host::default()), None);
            let suspect = result.suspect.clone();
            all.push(result);
            let Some(suspect) = suspect else { break };
            check.unconfirmed_regressions.push(suspect);
        }
        all
    }

    fn verdicts(tries: &[ExperimentResult]) -> Vec<Verdict> {
        tries.iter().map(|one| one.verdict).collect()
    }

    #[test]
    fn five_slow_tries_fail_and_one_in_time_clears_the_regression() {
        use Verdict::{Fail, Inconclusive as Open, Pass};
        let slow = tries(&[4; 9], 10, LAYOUT);
        assert_eq!(verdicts(&slow), [Open, Open, Open, Open, Fail]);
        assert!(slow[..4].iter().all(ExperimentResult::spoiled));
        assert_eq!(verdicts(&tries(&[4, 4, 3, 4], 10, LAYOUT)), [Open, Open, Pass]);
    }

    #[test]
    fn a_slower_host_explains_only_a_proportional_slowdown_and_another_size_everything() {
        let last = |seconds, write, cluster| tries(&[seconds; 9], write, cluster).pop().unwrap();
        let explained = last(4, 20, LAYOUT);
        assert!(explained.verdict == Verdict::Inconclusive && !explained.spoiled(), "{explained:?}");
        assert_eq!(last(7, 20, LAYOUT).verdict, Verdict::Fail);
        assert_eq!(last(4, 14, LAYOUT).verdict, Verdict::Fail);
        let larger = last(1, 10, Layout { processors: Some(8), ..LAYOUT });
        assert!(larger.verdict == Verdict::Inconclusive && !larger.spoiled(), "{larger:?}");
    }

    #[test]
    fn probes_that_could_miss_an_outage_above_the_limit_pass_nothing() {
        let unseen = |seconds| {
            tries_of(|resolution| Measure::NotSeen { resolution }, &[seconds], 10, LAYOUT)[0].verdict
        };
        assert_eq!([unseen(3), unseen(4)], [Verdict::Pass, Verdict::Inconclusive]);
    }
}
