//! The wording for the components' metrics that all reports share.

use recoup_model::{
    cluster::metrics::find,
    result::{ExperimentResult, MetricMove},
};

/// Number of metrics in [`summary`].
const LISTED: usize = 3;

pub(crate) const NOTE: &str = "A metric counts as increased if it at least doubled during the fault, beyond its usual variation. \
    Readings are 5 s apart, so the values during the fault may include up to 5 s before and after it.";

/// The metrics that increased, the strongest first.
pub(crate) fn increased(experiment: &ExperimentResult) -> impl Iterator<Item = &MetricMove> {
    experiment.metrics.iter().filter(|one| one.moved)
}

pub(crate) fn instance(one: &MetricMove) -> String {
    format!("{} on {}", one.component.process(), one.node)
}

pub(crate) fn name(one: &MetricMove) -> String {
    format!("{} ({})", one.metric, one.statistic)
}

pub(crate) fn meaning(one: &MetricMove) -> &'static str {
    find(one.component, &one.metric).map_or("", |metric| metric.description)
}

/// A value with its unit; a dash if there is none.
pub(crate) fn value(one: &MetricMove, value: Option<f64>) -> String {
    value.map_or_else(|| "–".to_owned(), |value| one.unit.write(value))
}

pub(crate) fn ratio(one: &MetricMove) -> String {
    match (one.ratio, one.during) {
        (Some(ratio), _) => format!("{ratio:.1}x"),
        (None, Some(during)) if during > 0.0 && one.before.is_some() => "from 0".to_owned(),
        _ => "–".to_owned(),
    }
}

/// The metrics that increased, in a sentence; none if no metrics were read.
pub(crate) fn summary(experiment: &ExperimentResult) -> Option<String> {
    let all = increased(experiment).count();
    if experiment.metrics.is_empty() || all == 0 {
        return (!experiment.metrics.is_empty()).then(|| "No metric of a component increased.".to_owned());
    }
    let describe = |one: &MetricMove| {
        let before = value(one, one.before);
        let during = value(one, one.during);
        format!("{} of {} from {before} to {during}", name(one), instance(one))
    };
    let listed: Vec<String> = increased(experiment).take(LISTED).map(describe).collect();
    let more = if all > LISTED { format!("; {} more", all - LISTED) } else { String::new() };
    Some(format!("Increased metrics: {}{more}.", listed.join("; ")))
}
