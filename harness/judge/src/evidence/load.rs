//! Evidence of a request load: recoup sent the requests on schedule, and the API servers responded.

use recoup_model::{faults::Step, plan::load_schedule::Schedule, record::load_slice::ON_TIME, time::Span};

use super::hit::Evidence;
use crate::{
    analysis::timeline::Timeline,
    load::{KEPT, load_results, settings, share},
};

/// Checks that every load stayed on schedule and received responses. The generator may fall behind above the
/// rate that `holdsUpTo` requires; the result of the load reports that.
pub(crate) fn loads(timeline: &Timeline) -> Vec<Evidence> {
    let wanted = settings(timeline).map(|settings| settings.rate);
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
        let top = wanted
            .and_then(|wanted| result.stages.iter().map(|stage| stage.rate).find(|rate| *rate >= wanted));
        let counted = result.stages.iter().filter(|stage| top.is_none_or(|top| stage.rate <= top));
        let (due, kept, answered) = counted.fold((0, 0, 0), |(due, kept, answered), stage| {
            (due + stage.due, kept + stage.on_time, answered + stage.answered)
        });
        let seen =
            format!("{kept} of {due} requests were sent within {} of their scheduled time", Span(ON_TIME));
        push("the requests were sent on schedule", share(kept, due) >= KEPT, seen);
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
