//! Handles declared streams that are sent from a frozen or powered-off worker node. Failures of such a stream
//! say nothing about its destination.

use std::time::Duration;

use recoup_model::{
    cluster::observation::{Failure, FailureClass, Observation},
    record::event::Sample,
    suite::Pattern,
    time::Offset,
};

use super::series::Series;

/// After a node has started, its sender pod may run this long before it has routes to Services and pods.
const STARTING: Duration = Duration::from_secs(60);

/// The name of a declared stream and the worker that sends its requests.
fn sender(series: &Series) -> Option<(&str, &str)> {
    match &series.stream.observation {
        Observation::Declared { name, from: Some(node), .. } => Some((name, node)),
        _ => None,
    }
}

/// A period in which a node was frozen or powered off.
pub(crate) struct Stop<'t> {
    pub(crate) node: &'t str,
    pub(crate) started: Offset,
    pub(crate) undone: Option<Offset>,
    /// Whether the node kept running. Its sender pod may then deliver attempts from this period afterwards.
    pub(super) is_isolated: bool,
}

/// Returns the sample marked as lost if its worker node was down, or had not yet received a response since it
/// started again.
pub(super) fn as_lost<'t>(
    series: &Series,
    stops: impl Iterator<Item = Stop<'t>>,
    sample: &Sample,
) -> Option<Sample> {
    let node = super::observer_stall::sender_pod_node(&series.stream.observation)?;
    let stops = stops.filter(|stop| stop.is_isolated || sender(series).is_some());
    let is_off = stops.filter(|stop| stop.node == node && sample.done >= stop.started).any(|stop| {
        stop.undone.is_none_or(|undone| {
            let is_starting = sender(series).is_some()
                && sample.failure.is_some()
                && sample.sent <= undone.plus(STARTING)
                && !series
                    .attempts
                    .iter()
                    .any(|one| one.good() && one.sent > undone && one.sent < sample.sent);
            sample.sent <= undone || is_starting
        })
    });
    is_off.then(|| {
        let failure =
            Some(Failure::new(FailureClass::Observer, "the worker node that sends the request is down"));
        Sample { failure, ..sample.clone() }
    })
}

/// True if the stream's worker was off, and another worker sent the same requests throughout.
fn is_replaced(all: &[Series], stops: &[Stop<'_>], series: &Series) -> bool {
    let was_off = |node: &str| stops.iter().any(|stop| stop.node == node);
    sender(series).is_some_and(|(name, node)| {
        let mut others = all.iter().filter_map(sender);
        was_off(node) && others.any(|(other, from)| other == name && !was_off(from))
    })
}

/// Whether a pattern for all worker nodes skips this stream. A pattern that selects a specific node, such as
/// `@target`, never skips it.
pub(super) fn is_skipped(all: &[Series], stops: &[Stop<'_>], pattern: &Pattern, series: &Series) -> bool {
    pattern.0.split_once('/').is_none_or(|(_, node)| node == "*") && is_replaced(all, stops, series)
}

/// A note that lists the streams that patterns for all worker nodes skip.
pub(crate) fn describe(all: &[Series], stops: &[Stop<'_>]) -> Option<String> {
    let skipped = all.iter().filter(|series| is_replaced(all, stops, series));
    let names: Vec<&str> = skipped.map(|series| series.stream.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "a fault stopped the worker node that sends {}, so `*` matches only the other worker nodes",
            names.join(", ")
        )
    })
}
