//! `watchesReturn`: a client reopens the watches that a fault terminated.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::request::{ApiRequest, RequestMatch},
    faults::{RequestFault, RequestsStep},
    record::request::{EndedBy, Exchange, Instance},
    result::{Measure, Verdict},
    suite::WatchesReturn,
    time::{Offset, Span},
};

use super::require_all;
use crate::{
    analysis::timeline::Timeline,
    error::MissingData,
    host::Failure,
    outcome::{AssertionOutcome, Judged, inconclusive, undecided},
};

/// The minimum lifetime of a successfully reopened watch. If the server closes a watch sooner, its
/// `resourceVersion` was too old. See
/// <https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes>.
pub(super) const MIN_WATCH_LIFETIME: Duration = Duration::from_secs(1);
/// A watch that the server closes more than this long after the last undo is not attributed to the fault.
/// client-go's watches time out after 5 to 10 minutes anyway; see `defaultMinWatchTimeout` in
/// <https://github.com/kubernetes/client-go/blob/v0.34.3/tools/cache/reflector.go>.
const AFTERMATH: Duration = Duration::from_secs(2);

/// A watch that a fault terminated.
struct LostWatch<'t> {
    by: &'t Instance,
    request: &'t ApiRequest,
    /// When the client reopened the watch.
    back: Option<Offset>,
}

fn losses<'t>(
    timeline: &'t Timeline,
    matching: &RequestMatch,
    fault: Offset,
    undo: Offset,
) -> Vec<LostWatch<'t>> {
    let requests = &timeline.requests;
    let watches: Vec<&(Offset, Exchange)> =
        requests.exchanges.iter().filter(|(_, one)| one.request.is_watch()).collect();
    let request_fault = |step: u32| timeline.plan.rule(step).and_then(RequestsStep::harm);
    let mut lost: BTreeMap<(&Instance, &ApiRequest), Offset> = BTreeMap::new();
    let mut gone: BTreeSet<u64> = BTreeSet::new();
    for (_, hit) in
        requests.hits.iter().filter(|(_, hit)| request_fault(hit.step).is_some_and(RequestFault::ends_watch))
    {
        gone.extend(&hit.ids);
    }
    let by_server = |one: &Exchange| requests.ends.get(&one.id).filter(|(_, by)| *by == EndedBy::Server);
    for (answered, one) in watches.iter().filter(|(_, one)| matching.matches(&one.request)) {
        // Only a watch that was open before the fault is known to be long-lived.
        let ended = by_server(one).map(|(at, _)| *at).filter(|_| one.sent < fault);
        let broken = ended.filter(|at| (fault..=undo.plus(AFTERMATH)).contains(at));
        if broken.is_some() || gone.contains(&one.id) {
            let hit = requests.hit.get(&one.id).map(|(at, _)| *at);
            let last = lost.entry((&one.by, &one.request)).or_default();
            *last = (*last).max(hit.or(broken).unwrap_or(*answered));
        }
    }
    let had_before: BTreeSet<(&Instance, &str)> = watches
        .iter()
        .filter(|(_, one)| one.sent < fault && requests.ends.get(&one.id).is_none_or(|(at, _)| *at >= fault))
        .map(|(_, one)| (&one.by, one.request.resource.as_str()))
        .collect();
    let holds = |answered: Offset, one: &Exchange| {
        let is_brief = by_server(one).is_some_and(|(at, _)| at.since(answered) < MIN_WATCH_LIFETIME);
        one.is_open_watch() && !gone.contains(&one.id) && !is_brief
    };
    let with_return = lost.into_iter().map(|((by, request), at)| {
        // A replacement pod or a new leader may reopen the watch, with a selector for its own pod or node.
        let replaces = |one: &Exchange| match one.by == *by {
            true => one.request == *request,
            false => {
                (&one.request.resource, &one.by.namespace) == (&request.resource, &by.namespace)
                    && (!by.namespace.is_empty() || one.by.name == by.name)
                    && !had_before.contains(&(&one.by, request.resource.as_str()))
            }
        };
        let back =
            watches.iter().find(|(answered, one)| *answered >= at && holds(*answered, one) && replaces(one));
        LostWatch { by, request, back: back.map(|(answered, _)| *answered) }
    });
    with_return.collect()
}

/// When the clients had reopened all watches that the faults terminated, or `None` if they have not yet.
pub(crate) fn watches_reopened(timeline: &Timeline) -> Option<Offset> {
    let undo = timeline.undo()?.at;
    let lost = losses(timeline, &RequestMatch::default(), timeline.fault()?.low, undo);
    lost.iter().try_fold(undo, |latest, watch| Some(latest.max(watch.back?)))
}

/// Whether a terminated watch may still be reopened within the limit.
pub(crate) fn awaits_watches(timeline: &Timeline, settings: &WatchesReturn, now: Offset) -> bool {
    let (Some(fault), Some(undo)) = (timeline.fault(), timeline.undo()) else { return true };
    let stable = timeline.plan.stable.0;
    let is_open = |loss: &LostWatch<'_>| loss.back.is_none_or(|back| now < back.plus(stable));
    now < undo.at.plus(settings.within.0 + stable)
        && losses(timeline, &settings.matching, fault.low, undo.at).iter().any(is_open)
}

/// Judges `watchesReturn` by the last watch to be reopened, measured from the last undo.
pub(crate) fn watches_return(timeline: &Timeline, settings: &WatchesReturn, fault: Offset) -> Judged {
    require_all(timeline)?;
    let undo = timeline.undo().ok_or(MissingData::NoFaultEnd)?.at;
    let end = timeline.ended();
    let losses = losses(timeline, &settings.matching, fault, undo);
    let back = |loss: &LostWatch<'_>| loss.back.filter(|back| *back <= end);
    let Some(last) = losses.iter().max_by_key(|loss| back(loss).unwrap_or(Offset(u64::MAX))) else {
        return inconclusive("no fault terminated a watch, so reconnecting was not tested");
    };
    let who = last.by.title();
    let what = last.request;
    let within = settings.within;
    let time = Span(back(last).unwrap_or(end).since(undo));
    let missing = losses.iter().filter(|loss| back(loss).is_none()).count();
    let of = |which: String| {
        if losses.len() > 1 { format!(" ({which} of {} watches)", losses.len()) } else { String::new() }
    };
    let (measure, detail) = match back(last) {
        Some(_) => (
            Measure::Measured { value: time, low: time, high: time },
            format!("{who} reopened `{what}` {time} after the fault ended{}", of("the last".to_owned())),
        ),
        None => (
            Measure::Censored { more_than: time },
            format!(
                "{who} had not reopened `{what}` {time} after the fault ended{}",
                of(missing.to_string())
            ),
        ),
    };
    let verdict = match back(last) {
        _ if time > within => Verdict::Fail,
        Some(_) => Verdict::Pass,
        None => return undecided(format!("{detail}, when observation ended; {within} allowed")),
    };
    let outcome = AssertionOutcome::new(verdict, format!("{detail}; at most {within} allowed"));
    let failure = Failure::over_limit(measure, within, (undo, undo.plus(time.0)));
    Ok(AssertionOutcome { measure: Some(measure), failure, ..outcome })
}
