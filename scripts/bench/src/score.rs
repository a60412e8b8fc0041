//! Matches measured outages to true outages, computes the errors and checks the bounds.

use std::time::Duration;

use recoup_model::{result::Outage, time::Offset};
use serde::Serialize;

use super::{heartbeat::Stall, target::TrueOutage};

/// The result of the comparison. Errors are measured minus true, in milliseconds.
#[derive(Clone, Debug, Default)]
pub struct Score {
    /// True outages that were long enough that they had to be detected.
    pub outages: usize,
    /// How many of the `outages` were not detected.
    pub missed: usize,
    /// True outages that were merged with an earlier one.
    pub merged: usize,
    /// Measured outages that match no true outage.
    pub false_outages: usize,
    /// Measured outages whose bounds did not contain the true times.
    pub outside: usize,
    /// Errors of the duration.
    pub length: Vec<f64>,
    /// Errors of the start time.
    pub start: Vec<f64>,
    /// Errors of the end time.
    pub end: Vec<f64>,
    /// True outages whose exact times are unknown because of a scheduler stall.
    pub unknown: usize,
    /// For each outage, the difference between the upper and lower bound of its length.
    pub width: Vec<f64>,
    /// The longest time that the target itself took to go down or come up.
    pub longest_transition: f64,
    /// Outages that were missed or had wrong bounds. Only for a single stream.
    pub odd: Vec<(TrueOutage, Option<Outage>)>,
}

/// Summary statistics of errors, in milliseconds.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Errors {
    /// The mean (systematic) error.
    pub bias: f64,
    /// The standard error of the mean. It is computed from batches of [`BATCH`] consecutive outages, because outages
    /// are spread evenly over the probe period and are not independent.
    pub uncertainty: f64,
    /// Median of the absolute error.
    pub p50: f64,
    /// 99th percentile of the absolute error.
    pub p99: f64,
    /// The largest absolute error.
    pub max: f64,
}

impl Errors {
    /// Summarizes signed errors.
    pub fn new(errors: &[f64]) -> Errors {
        #[expect(clippy::cast_precision_loss, reason = "thousands")]
        let float = |count: usize| count.max(1) as f64;
        let bias = errors.iter().sum::<f64>() / float(errors.len());
        let mean = |batch: &[f64]| batch.iter().sum::<f64>() / float(batch.len());
        let size = if errors.len() < 2 * BATCH { 1 } else { BATCH };
        let means: Vec<f64> = errors.chunks_exact(size).map(mean).collect();
        let centre = mean(&means);
        let batches = float(means.len());
        let variance =
            means.iter().map(|mean| (mean - centre).powi(2)).sum::<f64>() / (batches - 1.0).max(1.0);
        let mut absolute: Vec<f64> = errors.iter().map(|error| error.abs()).collect();
        absolute.sort_by(f64::total_cmp);
        let last = absolute.len().saturating_sub(1);
        let quantile = |percent: usize| absolute.get((absolute.len() * percent / 100).min(last)).copied();
        Errors {
            bias,
            uncertainty: (variance / batches).sqrt(),
            p50: quantile(50).unwrap_or(0.0),
            p99: quantile(99).unwrap_or(0.0),
            max: absolute.last().copied().unwrap_or(0.0),
        }
    }
}

impl Score {
    /// Merges another score into this one.
    pub fn add(&mut self, other: &Score) {
        self.outages += other.outages;
        self.missed += other.missed;
        self.merged += other.merged;
        self.false_outages += other.false_outages;
        self.outside += other.outside;
        self.unknown += other.unknown;
        self.length.extend(&other.length);
        self.start.extend(&other.start);
        self.end.extend(&other.end);
        self.width.extend(&other.width);
        self.longest_transition = self.longest_transition.max(other.longest_transition);
    }

    /// Describes each goal that was missed at this period.
    pub fn missed_goals(&self, period: Duration) -> Vec<String> {
        let mut found = Vec::new();
        let mut say = |wrong: bool, what: String| {
            if wrong {
                found.push(what);
            }
        };
        let Score { outages, missed, merged, outside, unknown, .. } = self;
        say(*outages == 0 && *unknown > 0, format!("none of {unknown} outages could be judged"));
        say(*missed > 0, format!("{missed} of {outages} outages missed"));
        say(*merged > 0, format!("{merged} of {outages} outages merged with the previous one"));
        say(*outside > 0, format!("the bounds of {outside} of {outages} outages did not hold"));
        let length = Errors::new(&self.length);
        let most = period.as_secs_f64() * 1e3 + ALLOWED_ERROR;
        say(
            length.p99 > most,
            format!("99th percentile of the error {:.1} ms, more than {most} ms", length.p99),
        );
        for (what, errors) in [("length", length), ("beginning", Errors::new(&self.start))] {
            let Errors { bias, uncertainty, .. } = errors;
            // Report only a statistically significant bias.
            let sure = bias.abs() - SIGNIFICANCE * uncertainty;
            say(sure > ALLOWED_BIAS, format!("bias of the {what} {bias:+.2} ms ± {:.2}", 1.96 * uncertainty));
        }
        found
    }
}

/// Allowed error beyond one period, in milliseconds.
const ALLOWED_ERROR: f64 = 10.0;
/// Allowed mean error, in milliseconds.
const ALLOWED_BIAS: f64 = 1.0;
/// The number of outages per batch mean.
const BATCH: usize = 20;
/// The significance threshold, in standard errors. One measurement in 370 exceeds it by chance, and a table
/// has about a hundred.
const SIGNIFICANCE: f64 = 3.0;

/// The signed distance from the true interval, in milliseconds: positive if later, zero if inside.
fn beyond(measured: Offset, (from, to): (Offset, Offset)) -> f64 {
    let ms = |span: Duration| span.as_secs_f64() * 1e3;
    if measured < from { -ms(from.since(measured)) } else { ms(measured.since(to)) }
}

/// Compares measured outages with the ground truth. Outages no longer than `certain` (two periods) may be missed. A
/// stall of half a period or more is an unscripted outage, so outages near one are counted but not scored.
pub fn score(truths: &[TrueOutage], outages: &[Outage], certain: Duration, stalls: &[Stall]) -> Score {
    let mut score = Score::default();
    let mut taken = vec![false; outages.len()];
    let length = |stall: &Stall| stall.to.since(stall.from);
    let long: Vec<&Stall> = stalls.iter().filter(|stall| length(stall) * 4 >= certain).collect();
    // Allow the same time again for the backlog.
    let stalled = |from: Offset, to: Offset| {
        long.iter().any(|stall| stall.from <= to && stall.to.plus(length(stall)) >= from)
    };
    let mut unknown = Vec::new();
    let befores = std::iter::once(Offset(0)).chain(truths.iter().map(|truth| truth.end.0));
    for (truth, before) in truths.iter().zip(befores) {
        // Look back as far as the longest uptime between two scripted outages.
        let since = before.max(truth.start.0.minus(certain * 5 / 2));
        if stalled(since, truth.end.1.plus(certain)) {
            unknown.push(truth);
            continue;
        }
        let must = truth.end.0.since(truth.start.1) > certain;
        score.outages += usize::from(must);
        score.longest_transition =
            score.longest_transition.max(width_ms(truth.start)).max(width_ms(truth.end));
        let best = (0..outages.len()).max_by_key(|n| overlap(truth, &outages[*n]));
        let Some(found) = best.filter(|n| !overlap(truth, &outages[*n]).is_zero()) else {
            if must {
                score.missed += 1;
                score.odd.push((*truth, None));
            }
            continue;
        };
        if taken[found] {
            score.merged += usize::from(must);
            continue;
        }
        taken[found] = true;
        measured(&mut score, *truth, &outages[found]);
    }
    score.unknown = unknown.len();
    let is_near_stall = |outage: &Outage| {
        stalled(outage.start_low, outage.to.unwrap_or(Offset(u64::MAX)))
            || unknown.iter().any(|truth| !overlap(truth, outage).is_zero())
    };
    let rest = outages.iter().zip(taken).filter(|(outage, taken)| !taken && !is_near_stall(outage));
    score.false_outages = rest.count();
    score
}

/// How long the true and the measured outage overlap.
fn overlap(truth: &TrueOutage, outage: &Outage) -> Duration {
    let from = outage.start().max(truth.start.0);
    outage.end().unwrap_or(Offset(u64::MAX)).min(truth.end.1).since(from)
}

fn width_ms((from, to): (Offset, Offset)) -> f64 {
    to.since(from).as_secs_f64() * 1e3
}

fn measured(score: &mut Score, truth: TrueOutage, outage: &Outage) {
    let Some((end, to)) = outage.end().zip(outage.to) else {
        // The measured outage never ended, although probing continued long after the last true outage.
        score.outside += 1;
        score.odd.push((truth, Some(outage.clone())));
        return;
    };
    let start = beyond(outage.start(), truth.start);
    let end = beyond(end, truth.end);
    score.start.push(start);
    score.end.push(end);
    score.length.push(end - start);
    let within = |low: Offset, high: Offset, (from, to): (Offset, Offset)| low <= to && from <= high;
    let starts = within(outage.start_low, outage.start_high, truth.start);
    let ends = within(outage.end_low, to, truth.end);
    if !(starts && ends) {
        score.outside += 1;
        score.odd.push((truth, Some(outage.clone())));
    }
    let longest = to.since(outage.start_low);
    let shortest = outage.end_low.since(outage.start_high);
    score.width.push(longest.saturating_sub(shortest).as_secs_f64() * 1e3);
}

#[cfg(test)]
mod tests {
    use super::*;

    const CERTAIN: Duration = Duration::from_millis(20);

    fn truth(from: u64, to: u64) -> TrueOutage {
        TrueOutage { start: (Offset(from), Offset(from)), end: (Offset(to), Offset(to)) }
    }

    fn outage(from: u64, to: u64) -> Outage {
        Outage {
            from: Offset(from),
            to: Some(Offset(to)),
            start_low: Offset(from - 10_000),
            start_high: Offset(from),
            end_low: Offset(to - 10_000),
            failed: 3,
            reasons: Vec::new(),
            error: None,
            likely_start: Some(Offset(from - 5_000)),
            likely_end: Some(Offset(to - 5_000)),
        }
    }

    #[test]
    fn missed_merged_invented_and_out_of_bounds_outages_are_distinguished() {
        let truths = [truth(100_000, 150_000), truth(200_000, 250_000), truth(300_000, 350_000)];
        let right = [outage(105_000, 155_000), outage(205_000, 255_000), outage(305_000, 355_000)];
        let score = |outages: &[Outage]| super::score(&truths, outages, CERTAIN, &[]);
        let good = score(&right);
        assert_eq!((good.missed, good.merged, good.false_outages, good.outside), (0, 0, 0, 0));
        assert_eq!(good.length, [0.0, 0.0, 0.0]);
        assert!(good.missed_goals(Duration::from_millis(10)).is_empty());
        assert_eq!(score(&right[1..]).missed, 1);
        assert_eq!(score(&right[1..]).odd, [(truths[0], None)]);
        assert_eq!(score(&[outage(105_000, 255_000), right[2].clone()]).merged, 1);
        let more = [&right[..], &[outage(405_000, 410_000)]].concat();
        assert_eq!(score(&more).false_outages, 1);
        // Seen 20 ms late: beyond its own bounds.
        let late = [outage(125_000, 155_000), right[1].clone(), right[2].clone()];
        assert_eq!(score(&late).outside, 1);
        assert_eq!(score(&late).odd, [(truths[0], Some(late[0].clone()))]);
        // Three outages are too few to tell a bias from chance.
        assert_eq!(score(&late).missed_goals(Duration::from_millis(10)).len(), 1);
    }

    #[test]
    fn a_short_outage_may_be_missed() {
        let found = score(&[truth(100_000, 115_000)], &[], CERTAIN, &[]);
        assert_eq!((found.outages, found.missed), (0, 0));
    }

    #[test]
    fn outages_hidden_by_a_stall_count_as_unknown() {
        let truths = [truth(100_000, 150_000), truth(200_000, 250_000), truth(600_000, 650_000)];
        let stall = |length: u64| [Stall { from: Offset(160_000), to: Offset(160_000 + length) }];
        // The first two outages were measured as one long outage, and another coincides with the stall.
        let seen = [outage(105_000, 255_000), outage(605_000, 655_000)];
        let found = score(&truths, &seen, CERTAIN, &stall(30_000));
        assert_eq!(
            (found.outages, found.unknown, found.missed, found.merged, found.false_outages),
            (1, 2, 0, 0, 0)
        );
        let all = [Stall { from: Offset(0), to: Offset(700_000) }];
        let none = score(&truths, &seen, CERTAIN, &all).missed_goals(Duration::from_millis(10));
        assert_eq!(none, ["none of 3 outages could be judged"]);
        let found = score(&truths, &seen, CERTAIN, &stall(3_000));
        assert_eq!((found.outages, found.unknown, found.merged), (3, 0, 1), "a short one hides nothing");
    }

    #[test]
    fn an_insignificant_bias_is_not_reported() {
        let errors = Errors::new(&[-40.0, 50.0, 30.0, -20.0]);
        assert!((errors.bias - 5.0).abs() < 1e-9);
        assert!(errors.uncertainty > 10.0 && (errors.max - 50.0).abs() < 1e-9);
    }
}
