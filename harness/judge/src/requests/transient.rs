//! `atMost` and `noPanic`: transient symptoms that the final state of the objects does not show.

use recoup_model::{humanize::count, suite::AtMost};

use super::require_all;
use crate::{
    analysis::timeline::Timeline,
    error::MissingData,
    outcome::{Judged, fail, pass},
};

pub(crate) fn at_most(timeline: &Timeline, settings: &AtMost) -> Judged {
    require_all(timeline)?;
    if timeline.requests.exchanges.is_empty() {
        return Err(MissingData::NoProxiedRequest);
    }
    let mut time = timeline.baseline_end()..timeline.ended();
    let mut when = String::new();
    if let Some(number) = settings.in_action {
        let stages = timeline.exercises.0.values().next().ok_or(MissingData::NoExercise)?;
        let action =
            stages.windows(2).nth(number.saturating_sub(1) as usize).ok_or(MissingData::ActionNotRun)?;
        time = action[0].ended..action[1].ended;
        when = format!(" in action {number} of the exercise");
    }
    let exchanges = timeline.requests.exchanges.iter().map(|(_, exchange)| exchange);
    let applied = exchanges
        .filter(|exchange| exchange.applied && !exchange.request.dry_run && time.contains(&exchange.sent))
        .filter(|exchange| settings.matching.matches(&exchange.request))
        .count();
    let what = settings.matching.title();
    let detail = format!(
        "the API server executed `{what}` {}{when}; at most {} allowed",
        count(applied, "time"),
        settings.count
    );
    if applied > settings.count as usize { fail(detail) } else { pass(detail) }
}

pub(crate) fn no_panic(timeline: &Timeline) -> Judged {
    let logs = &timeline.requests.logs;
    if let Some((pod, panic)) = logs.iter().find_map(|log| Some((&log.pod, log.panic.as_ref()?))) {
        return fail(format!("{pod} logged a panic: {panic}"));
    }
    if let Some((pod, why)) = logs.iter().find_map(|log| Some((&log.pod, log.unread.as_ref()?))) {
        return Err(MissingData::LogUnreadable { pod: pod.clone(), recorded_error: why.clone() });
    }
    if logs.is_empty() {
        return Err(MissingData::NoLogs);
    }
    pass(format!("there is no panic in the logs of {}", count(logs.len(), "pod")))
}
