//! Declared streams from a worker that a fault has frozen or switched off: they say nothing about what they request.

use std::time::Duration;

use super::timeline::{Series, Timeline, Trace};
use crate::{
    cluster::observation::{Failure, FailureClass, Observation},
    faults::Effect,
    record::event::Sample,
    suite::Pattern,
};

/// After a node has started, its prober may run this long before it has routes to Services and pods.
const STARTING: Duration = Duration::from_secs(60);

/// The name of a declared stream and the worker that sends its requests.
fn sender(series: &Series) -> Option<(&str, &str)> {
    match &series.stream.observation {
        Observation::Declared { name, from: Some(node), .. } => Some((name, node)),
        _ => None,
    }
}

/// The steps that froze or switched off the node.
fn steps<'t>(timeline: &'t Timeline, node: &'t str) -> impl Iterator<Item = &'t Trace> {
    let stops = |effect: &Effect| matches!(effect, Effect::NodeHangs | Effect::NodeStops);
    let hit = timeline.faults().filter_map(|(_, step, trace)| Some((step, trace?)));
    let hit = hit.filter(move |(step, trace)| trace.targets.iter().any(|one| one == node) && step.has(stops));
    hit.map(|(_, trace)| trace)
}

/// The sample as a lost one, if its worker was off or had not yet got a first answer since.
pub(super) fn as_lost(timeline: &Timeline, sample: &Sample) -> Option<Sample> {
    let series = timeline.series.get(sample.stream as usize)?;
    let (_, node) = sender(series)?;
    let is_off = steps(timeline, node).filter(|trace| sample.done >= trace.started).any(|trace| {
        let undone = trace.undone.iter().filter(|(other, ..)| other == node).map(|(.., ended)| *ended).max();
        undone.is_none_or(|undone| {
            let is_starting = sample.failure.is_some()
                && sample.sent <= undone.plus(STARTING)
                && !series
                    .attempts
                    .iter()
                    .any(|one| one.good() && one.sent > undone && one.sent < sample.sent);
            sample.sent <= undone || is_starting
        })
    });
    is_off.then(|| {
        let failure = Some(Failure::new(FailureClass::Observer, "its worker is off"));
        Sample { failure, ..sample.clone() }
    })
}

/// True if the stream's worker was off, and another worker sent the same requests throughout.
fn is_replaced(timeline: &Timeline, series: &Series) -> bool {
    let was_off = |node| steps(timeline, node).next().is_some();
    sender(series).is_some_and(|(name, node)| {
        let mut others = timeline.series.iter().filter_map(sender);
        was_off(node) && others.any(|(other, from)| other == name && !was_off(from))
    })
}

/// True if a pattern for all workers leaves out this stream. One that names its worker, as `@target` does, has it.
pub(super) fn is_left_out(timeline: &Timeline, pattern: &Pattern, series: &Series) -> bool {
    pattern.0.split_once('/').is_none_or(|(_, node)| node == "*") && is_replaced(timeline, series)
}

/// A note on the streams that patterns for all workers leave out.
pub(crate) fn describe(timeline: &Timeline) -> Option<String> {
    let left_out = timeline.series.iter().filter(|series| is_replaced(timeline, series));
    let names: Vec<&str> = left_out.map(|series| series.stream.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!("a fault stopped the worker of {}, so `*` stands for the other workers", names.join(", "))
    })
}
