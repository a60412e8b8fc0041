//! Evidence of a request load: recoup sent the requests on schedule, and the API servers responded.

use recoup_model::{faults::Step, plan::load_schedule::Schedule, record::load_slice::ON_TIME, time::Span};

use super::node_fault::Evidence;
use crate::{
    analysis::timeline::Timeline,
    load::{MIN_ON_TIME_SHARE, load_results, settings, share},
};

/// Checks that every load stayed on schedule and received responses. The generator may fall behind above the
/// rate that `holdsUpTo` requires; the result of the load reports that.
pub(crate) fn loads(timeline: &Timeline) -> Vec<Evidence> {
    let expected = settings(timeline).map(|settings| settings.rate);
    let results = load_results(timeline);
    let mut all = Vec::new();
    for (step, fault, trace) in timeline.faults() {
        let (Step::Load(load), Some(trace)) = (fault, trace) else { continue };
        let mut push =
            |check: &str, held, seen| all.push(Evidence { step, check: check.to_owned(), held, seen });
        let planned = trace.seconds.unwrap_or_else(|| Schedule::new(load, 0).slices().len());
        let recorded = timeline.loads.get(&step).map_or(0, Vec::len);
        let seen = format!("{recorded} of {planned} seconds were recorded");
        push("all requests of the load are accounted for", recorded == planned, seen);
        let Some(result) = results.iter().find(|result| result.step == step) else { continue };
        // Count all stages up to and including the first one at or above the required rate.
        let top = expected
            .and_then(|expected| result.stages.iter().map(|stage| stage.rate).find(|rate| *rate >= expected));
        let counted = result.stages.iter().filter(|stage| top.is_none_or(|top| stage.rate <= top));
        let (due, on_time, answered) = counted.fold((0, 0, 0), |(due, on_time, answered), stage| {
            (due + stage.due, on_time + stage.on_time, answered + stage.answered)
        });
        let seen =
            format!("{on_time} of {due} requests were sent within {} of their scheduled time", Span(ON_TIME));
        push("the requests were sent on schedule", share(on_time, due) >= MIN_ON_TIME_SHARE, seen);
        push("the API servers responded", answered > 0, format!("{answered} successful responses"));
        if load.floods {
            let throttled: u64 = result.stages.iter().map(|stage| stage.throttled).sum();
            push(
                "the API servers throttled some requests",
                throttled > 0,
                format!("{throttled} of {due} requests received HTTP 429"),
            );
        }
    }
    all
}
