//! Finds the metrics that increased during the fault, which shows whether monitoring would have detected the
//! fault.

use recoup_model::{
    action::StaticPod,
    cluster::metrics::{Metric, MetricType, of},
    result::{MetricMove, Statistic, WindowSpan},
    stats::{ALPHA, percentile::ranks},
    suite::Window,
    time::Offset,
};

use super::{
    histogram::Histogram,
    readings::{Interval, Values, from_millionths, instances, intervals, readings},
};
use crate::analysis::timeline::{Series, Timeline};

/// The minimum factor by which a metric must grow to count as increased.
const MIN_GROWTH_FACTOR: f64 = 2.0;

/// The minimum number of observations for a histogram.
const MIN_SAMPLES: f64 = 4.0;

/// The 97.5th percentile of the normal distribution.
const Z: f64 = 1.96;

/// The windows of an experiment, in the order of all triples below.
const WINDOWS: [Window; 3] = [Window::Before, Window::During, Window::After];

/// Compares every scraped metric with the baseline. Increased metrics come first, ordered by their growth.
pub(crate) fn metric_moves(timeline: &Timeline, windows: &[WindowSpan]) -> Vec<MetricMove> {
    let mut found: Vec<(f64, MetricMove)> = instances(timeline)
        .flat_map(|(component, node, series)| instance_moves(component, node, series, windows))
        .collect();
    found.sort_by(|(a, left), (b, right)| {
        right.moved.cmp(&left.moved).then(b.total_cmp(a)).then_with(|| {
            (left.component, &left.node, &left.metric).cmp(&(right.component, &right.node, &right.metric))
        })
    });
    found.into_iter().map(|(_, found)| found).collect()
}

/// The metrics of one component instance, each with the growth factor that serves as its sort key.
pub(crate) fn instance_moves(
    component: StaticPod,
    node: &str,
    series: &Series,
    windows: &[WindowSpan],
) -> Vec<(f64, MetricMove)> {
    let readings = readings(series);
    let record = InstanceReadings { intervals: intervals(&readings), readings, windows };
    let mut found = Vec::new();
    for metric in of(component) {
        for Comparison { statistic, values, beyond } in record.compare(metric) {
            let [before, during, after] = values.map(|value| value.map(|value| round(value, 1e6)));
            if before.is_none() && during.is_none() && after.is_none() {
                continue;
            }
            let ratio =
                before.zip(during).filter(|(before, _)| *before > 0.0).map(|(b, d)| round(d / b, 1e3));
            let beyond = beyond && before.is_some() && during.is_some();
            let strength = (during.unwrap_or(0.0) + metric.floor) / (before.unwrap_or(0.0) + metric.floor);
            let found_move = MetricMove {
                component,
                node: node.to_owned(),
                metric: metric.name.to_owned(),
                statistic,
                unit: metric.unit,
                before,
                during,
                after,
                ratio,
                beyond,
                moved: beyond && ratio.is_none_or(|ratio| ratio >= MIN_GROWTH_FACTOR),
            };
            found.push((strength, found_move));
        }
    }
    found
}

/// Rounds to a multiple of `1 / parts`. Further digits are noise, and would not survive a JSON round trip.
fn round(value: f64, parts: f64) -> f64 {
    (value * parts).round() / parts
}

/// A statistic before, during and after the fault.
struct Comparison {
    statistic: Statistic,
    values: [Option<f64>; 3],
    /// Whether the statistic grew by more than its variation in the baseline.
    beyond: bool,
}

struct InstanceReadings<'a> {
    readings: Vec<(Offset, &'a Values)>,
    intervals: Vec<Interval<'a>>,
    windows: &'a [WindowSpan],
}

/// The growth of a counter in a window.
#[derive(Clone, Copy, Debug, Default)]
struct Growth {
    events: f64,
    seconds: f64,
    /// The highest rate between two readings.
    most: f64,
}

impl Growth {
    fn rate(self) -> f64 {
        self.events / self.seconds.max(1e-3)
    }

    /// Whether events are more frequent than in the baseline. Both conditions must hold:
    ///
    /// - The ratio of the two Poisson rates is significantly above 1, on the logarithmic scale.
    /// - The rate exceeds the highest rate between any two readings of the baseline.
    fn beyond(self, before: Growth, floor: f64) -> bool {
        let grown = self.events - before.rate() * self.seconds;
        if grown < floor || self.rate() <= before.most {
            return false;
        }
        if before.events < 1.0 {
            return true;
        }
        let ratio = self.rate() / before.rate();
        ratio * (-Z * (1.0 / self.events + 1.0 / before.events).sqrt()).exp() > 1.0
    }
}

impl<'a> InstanceReadings<'a> {
    fn window(&self, window: Window) -> Option<&WindowSpan> {
        self.windows.iter().find(|span| span.part == window)
    }

    /// The intervals within a window. The fault window also includes intervals that only overlap it, because
    /// readings are seconds apart.
    fn intervals(&self, window: Window) -> impl Iterator<Item = &Interval<'a>> {
        let span = self.window(window).copied();
        self.intervals.iter().filter(move |one| {
            span.is_some_and(|span| match window {
                Window::During => one.to > span.from && one.from < span.to,
                Window::Before | Window::After => one.from >= span.from && one.to <= span.to,
            })
        })
    }

    fn compare(&self, metric: &Metric) -> Vec<Comparison> {
        match metric.kind {
            MetricType::Gauge => vec![self.gauge(metric)],
            MetricType::Events => vec![self.counter(metric, Statistic::Count, |growth| growth.events)],
            MetricType::Rate => vec![self.counter(metric, Statistic::Rate, Growth::rate)],
            MetricType::Histogram => self.histogram(metric),
        }
    }

    fn counter(&self, metric: &Metric, statistic: Statistic, value: fn(Growth) -> f64) -> Comparison {
        let growth = |window: Window| {
            let mut sum: Option<Growth> = None;
            for one in self.intervals(window) {
                let Some(events) = one.growth(metric.name) else { continue };
                let sum = sum.get_or_insert_default();
                sum.events += events;
                sum.seconds += one.seconds();
                sum.most = sum.most.max(events / one.seconds().max(1e-3));
            }
            sum
        };
        let growths = WINDOWS.map(growth);
        let beyond =
            matches!(growths, [Some(before), Some(during), _] if during.beyond(before, metric.floor));
        Comparison { statistic, values: growths.map(|growth| growth.map(value)), beyond }
    }

    fn gauge(&self, metric: &Metric) -> Comparison {
        // The largest and the smallest value.
        let range = |window: Window| {
            let span = self.window(window)?;
            // As with counters, the first reading after the fault counts towards the fault window.
            let next = self.readings.iter().map(|(at, _)| *at).find(|at| *at >= span.to);
            let to = next.filter(|_| window == Window::During).unwrap_or(span.to);
            let inside = self.readings.iter().filter(|(at, _)| *at >= span.from && *at <= to);
            let values =
                inside.filter_map(|(_, values)| values.get(metric.name).copied().map(from_millionths));
            let values: Vec<f64> = values.collect();
            values.iter().copied().reduce(f64::max).zip(values.into_iter().reduce(f64::min))
        };
        let ranges = WINDOWS.map(range);
        let beyond = matches!(ranges, [Some((most, least)), Some((now, _)), _]
            if now - most >= metric.floor && now > most + (most - least));
        let values = ranges.map(|range| range.map(|(most, _)| most));
        Comparison { statistic: Statistic::Maximum, values, beyond }
    }

    fn histogram(&self, metric: &Metric) -> Vec<Comparison> {
        let between = |one: &Interval<'_>| {
            let later = Histogram::read(one.later, metric.name)?;
            let earlier = one.earlier.and_then(|values| Histogram::read(values, metric.name));
            let earlier = earlier.filter(|earlier| earlier.count <= later.count).unwrap_or_default();
            Some(later.since(&earlier))
        };
        let sum = |window: Window| {
            let all = self.intervals(window).filter_map(between);
            all.reduce(|sum, next| sum.plus(&next)).filter(|sum| sum.count >= MIN_SAMPLES)
        };
        let [before, during, after] = WINDOWS.map(sum);
        let before = before.or_else(|| self.history(metric));
        let all = [before.as_ref(), during.as_ref(), after.as_ref()];
        let grew = |values: [Option<f64>; 3]| matches!(values, [Some(before), Some(during), _] if during - before >= metric.floor);

        let baseline =
            self.intervals(Window::Before).filter_map(between).filter(|one| one.count >= MIN_SAMPLES);
        let most = baseline.filter_map(|one| one.mean()).fold(0.0, f64::max);
        let means = all.map(|found| found.and_then(Histogram::mean));
        let beyond = grew(means) && means[1].is_some_and(|mean| mean > most);
        let mean = Comparison { statistic: Statistic::Mean, values: means, beyond };

        let p99 = all.map(|found| found.and_then(|found| found.at_rank((found.count * 0.99).ceil())));
        let least = during.as_ref().and_then(|found| p99_interval(found).0);
        let most =
            before.as_ref().and_then(|found| p99_interval(found).1.or_else(|| found.at_rank(found.count)));
        let beyond = grew(p99) && least.zip(most).is_some_and(|(least, most)| least > most);
        vec![mean, Comparison { statistic: Statistic::P99, values: p99, beyond }]
    }

    /// The cumulative histogram from the start of the process to the end of the baseline. It replaces the
    /// baseline's histogram if that has too few observations.
    fn history(&self, metric: &Metric) -> Option<Histogram> {
        let end = self.window(Window::Before)?.to;
        let (_, values) = self.readings.iter().rfind(|(at, _)| *at <= end)?;
        Histogram::read(values, metric.name).filter(|all| all.count >= MIN_SAMPLES)
    }
}

/// The ranks of a confidence interval are computed for at most this many observations, and scaled up for
/// more.
const MAX_RANKED_SAMPLES: f64 = 20_000.0;

/// The bounds of the 99th percentile's confidence interval.
fn p99_interval(found: &Histogram) -> (Option<f64>, Option<f64>) {
    let draws = found.count.min(MAX_RANKED_SAMPLES) as usize;
    let (low, high) = ranks(draws, 0.99, ALPHA);
    let at = |rank: usize| found.at_rank((rank as f64 / draws as f64 * found.count).round().max(1.0));
    (low.and_then(at), high.and_then(at))
}
