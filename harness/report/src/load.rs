//! The wording for request load that all reports share.

use recoup_model::{
    result::{ExperimentResult, LoadResult, LoadStage, StageState, VerbTimes},
    time::{Offset, Span},
};

use crate::text::sentence;

/// The columns of [`row`].
pub(crate) const COLUMNS: [&str; 7] =
    ["offered", "served", "rejected (429)", "failed", "p50", "p99", "slowest convergence"];

pub(crate) const NOTE: &str = "Response times count from when the request was due, even if it was sent later. p50 and p99 are those \
    of the slowest kind of request, given in brackets. Convergence is the time until a changed Deployment is ready.";

pub(crate) fn rate(count: u64, from: Offset, to: Offset) -> f64 {
    let seconds = to.since(from).as_secs_f64();
    if seconds > 0.0 { count as f64 / seconds } else { 0.0 }
}

/// The cells of one rate, for [`COLUMNS`].
pub(crate) fn row(stage: &LoadStage) -> [String; 7] {
    let dash = || "–".to_owned();
    let count = |count: u64| if count == 0 { dash() } else { count.to_string() };
    let slowest = |time: fn(&VerbTimes) -> Span| {
        let slowest = stage.verbs.iter().max_by_key(|(_, times)| time(times));
        slowest.map_or_else(dash, |(verb, times)| format!("{} ({verb})", time(times)))
    };
    [
        stage.rate.to_string(),
        format!("{:.0}/s", rate(stage.answered, stage.from, stage.to)),
        count(stage.throttled),
        count(stage.failures()),
        slowest(|times| times.p50),
        slowest(|times| times.p99),
        stage.slowest.map_or_else(dash, |span| span.to_string()),
    ]
}

/// Whether the cluster served the rate, with a sign.
pub(crate) fn state(stage: &LoadStage) -> &'static str {
    match stage.state {
        StageState::Held => "✓ served",
        StageState::Unclear => "? unclear",
        StageState::Ceased => "✗ not served",
        StageState::GaveOut => "? load generator too slow",
    }
}

/// The capacity of the cluster, in a sentence.
pub(crate) fn capacity(load: &LoadResult) -> String {
    match &load.capacity {
        Some(capacity) => sentence(&capacity.words),
        None => "This load ran in the background of another fault.".into(),
    }
}

pub(crate) fn measured(experiment: &ExperimentResult) -> impl Iterator<Item = &LoadResult> {
    experiment.loads.iter().filter(|load| !load.stages.is_empty())
}
