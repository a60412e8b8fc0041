//! Readings of the components' metrics, and the intervals between them.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    action::StaticPod,
    cluster::{
        metrics::STARTED,
        observation::{Observation, Observed},
    },
    time::Offset,
};

use crate::analysis::timeline::{Series, Timeline, responses};

/// The values of one reading, in millionths.
pub(crate) type Values = BTreeMap<String, i64>;

/// The minimum increase of a process's start time that indicates a restart, in microseconds.
///
/// A process recalculates its start time from the host's clock at each scrape, partly rounded to seconds. An
/// adjustment of that clock moves the start time back, or forward by less than this.
const MAX_CLOCK_ADJUSTMENT: i64 = 2_000_000;

/// Converts a value of a reading from millionths to the unit of its metric.
pub(crate) fn from_millionths(value: i64) -> f64 {
    value as f64 / 1e6
}

/// The interval between two readings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Interval<'a> {
    pub(crate) from: Offset,
    pub(crate) to: Offset,
    /// The earlier reading, or `None` if a restart of the process reset its counters in between.
    pub(crate) earlier: Option<&'a Values>,
    pub(crate) later: &'a Values,
}

impl Interval<'_> {
    pub(crate) fn seconds(&self) -> f64 {
        self.to.since(self.from).as_secs_f64()
    }

    /// The increase of a counter, or `None` if the later reading lacks the counter.
    pub(crate) fn growth(&self, name: &str) -> Option<f64> {
        let now = from_millionths(*self.later.get(name)?);
        let before = self.earlier.and_then(|values| values.get(name)).map_or(0.0, |v| from_millionths(*v));
        // Counters never decrease: a lower value means a reset.
        Some(if now < before { now } else { now - before })
    }
}

/// The instances whose metrics are read: component, node, and series.
pub(crate) fn instances(timeline: &Timeline) -> impl Iterator<Item = (StaticPod, &str, &Series)> {
    timeline.series.iter().filter_map(|series| match &series.stream.observation {
        Observation::Metrics { component, node } => Some((*component, node.as_str(), series)),
        _ => None,
    })
}

/// All readings of a series, in the order of arrival.
pub(crate) fn readings(series: &Series) -> Vec<(Offset, &Values)> {
    let mut readings: Vec<_> = responses(series)
        .filter_map(|(_, done, response)| match response {
            Observed::Metrics { values } => Some((done, values)),
            _ => None,
        })
        .collect();
    readings.sort_by_key(|(at, _)| *at);
    readings
}

pub(crate) fn intervals<'a>(readings: &[(Offset, &'a Values)]) -> Vec<Interval<'a>> {
    let pairs = readings.iter().zip(readings.iter().skip(1));
    pairs
        .map(|((from, earlier), (to, later))| {
            let same = match (earlier.get(STARTED), later.get(STARTED)) {
                (Some(a), Some(b)) => b.saturating_sub(*a) < MAX_CLOCK_ADJUSTMENT,
                _ => true,
            };
            Interval { from: *from, to: *to, earlier: same.then_some(*earlier), later }
        })
        .collect()
}

/// Restarted instances, with the last reading of the old process and the first reading of the new one.
pub(crate) fn restarts(timeline: &Timeline) -> Vec<(StaticPod, &str, Offset, Offset)> {
    let mut found = Vec::new();
    for (component, node, series) in instances(timeline) {
        let restarted = intervals(&readings(series)).into_iter().filter(|one| one.earlier.is_none());
        found.extend(restarted.map(|one| (component, node, one.from, one.to)));
    }
    found
}

/// A reading is overdue this long after its period.
const LATE: Duration = Duration::from_secs(1);

/// Whether every instance was scraped since `moment`. Ignores instances that were never scraped successfully,
/// and instances whose reading would be overdue at the highest scrape rate.
pub(crate) fn read_since(timeline: &Timeline, moment: Offset, now: Offset) -> bool {
    instances(timeline).all(|(.., series)| {
        now >= moment.plus(series.stream.shortest_period().0 + LATE)
            || readings(series).last().is_none_or(|(last, _)| *last >= moment)
    })
}

/// A note that lists the instances that recoup could never scrape, if there are any.
pub(crate) fn describe_silent(timeline: &Timeline) -> Option<String> {
    let mut silent: BTreeMap<StaticPod, Vec<&str>> = BTreeMap::new();
    for (component, node, series) in instances(timeline) {
        if !series.attempts.is_empty() && readings(series).is_empty() {
            silent.entry(component).or_default().push(node);
        }
    }
    let names =
        silent.iter().map(|(component, nodes)| format!("{} on {}", component.process(), nodes.join(", ")));
    let names = names.collect::<Vec<_>>().join("; ");
    (!silent.is_empty()).then(|| {
        format!("recoup could not scrape the metrics of {names}, so changes in these metrics are unknown")
    })
}
