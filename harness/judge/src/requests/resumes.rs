//! `resumes`: after the faults, the clients resume a watch or a periodic request.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::request::ApiRequest,
    faults::{RequestFault, RequestsStep},
    record::request::{Exchange, Instance},
    result::{Measure, Verdict},
    suite::Resumes,
    time::{Offset, Span},
};

use super::{last_release, require_all, watches::MIN_WATCH_LIFETIME};
use crate::{
    analysis::timeline::Timeline,
    error::MissingData,
    host::{Failure, Host},
    outcome::{AssertionOutcome, Judged, pass, undecided},
};

const NEVER: Offset = Offset(u64::MAX);
/// A watch that closes this shortly before the end of observation is ignored, because the client had no time
/// to reopen it. Watches close routinely.
const LAST_MOMENT: Duration = Duration::from_secs(1);

/// A period in which the clients lacked the watch or did not send the request.
#[derive(Clone, Copy)]
struct Absence<'t> {
    from: Offset,
    /// [`NEVER`] if the period is ongoing.
    to: Offset,
    /// The instance that stopped, if known.
    of: Option<&'t Instance>,
}

/// A watch, and the time until which it could receive events.
struct Watch<'t> {
    exchange: &'t Exchange,
    until: Offset,
    is_matched: bool,
}

impl Watch<'_> {
    fn is_open_at(&self, moment: Offset) -> bool {
        (self.exchange.sent..self.until).contains(&moment)
    }
}

/// When the last fault stopped affecting the clients. `None` while a fault is active.
fn end_of_faults(timeline: &Timeline) -> Option<Offset> {
    Some(timeline.undo().or(timeline.observation())?.at.max(last_release(timeline)?))
}

fn matching<'t>(timeline: &'t Timeline, settings: &Resumes) -> impl Iterator<Item = &'t Exchange> {
    let exchanges = timeline.requests.exchanges.iter().map(|(_, exchange)| exchange);
    exchanges
        .filter(|exchange| exchange.sent <= timeline.ended() && settings.matching.matches(&exchange.request))
}

/// The matching watches that stayed open for at least [`MIN_WATCH_LIFETIME`], or that a rule terminated.
fn watches<'t>(timeline: &'t Timeline, settings: &Resumes) -> Vec<Watch<'t>> {
    let requests = &timeline.requests;
    let ends_watch = |step: u32| {
        timeline.plan.rule(step).and_then(RequestsStep::harm).is_some_and(RequestFault::ends_watch)
    };
    let opened = matching(timeline, settings).filter(|exchange| exchange.is_open_watch()).map(|exchange| {
        let hit = requests.hit.get(&exchange.id).filter(|(_, step)| ends_watch(*step)).map(|(at, _)| *at);
        let ended = requests.ends.get(&exchange.id).map(|(at, _)| *at).filter(|at| *at <= timeline.ended());
        Watch { exchange, until: hit.or(ended).unwrap_or(NEVER), is_matched: hit.is_some() }
    });
    opened
        .filter(|watch| watch.is_matched || watch.until.since(watch.exchange.sent) >= MIN_WATCH_LIFETIME)
        .collect()
}

fn count_different<'a>(watches: impl Iterator<Item = &'a Watch<'a>>) -> usize {
    let keys: BTreeSet<(&Instance, &ApiRequest)> =
        watches.map(|watch| (&watch.exchange.by, &watch.exchange.request)).collect();
    keys.len()
}

/// Whether the pod that sent the request is gone, or its container was replaced.
fn has_ended(timeline: &Timeline, sent: &Exchange) -> bool {
    let is_gone =
        timeline.application.now().is_some_and(|now| now.pods.iter().all(|pod| pod.name != sent.by.name));
    let of_pod = || {
        timeline.requests.exchanges.iter().map(|(_, exchange)| exchange).filter(|other| other.by == sent.by)
    };
    let last_own = of_pod().filter(|other| other.container == sent.container).map(|other| other.sent).max();
    let mut first_requests: BTreeMap<u32, Offset> = BTreeMap::new();
    for other in of_pod() {
        first_requests.entry(other.container).or_insert(other.sent);
    }
    let is_successor = |first: &Offset| Some(*first) > last_own && *first > timeline.baseline_end();
    (is_gone && !sent.by.namespace.is_empty()) || first_requests.values().any(is_successor)
}

/// The periods since `from` with too few open watches.
fn without_watches<'t>(timeline: &'t Timeline, settings: &Resumes, from: Offset) -> Vec<Absence<'t>> {
    let watches = watches(timeline, settings);
    let mut expected = settings.count as usize;
    if settings.on_demand {
        let had =
            watches.iter().filter(|watch| watch.is_matched || watch.is_open_at(timeline.baseline_end()));
        expected = expected.min(count_different(had.filter(|watch| !has_ended(timeline, watch.exchange))));
    }
    let changes = watches.iter().flat_map(|watch| [watch.exchange.sent, watch.until]);
    let moments: BTreeSet<Offset> = changes.filter(|at| (from..NEVER).contains(at)).chain([from]).collect();
    let mut absences: Vec<Absence<'t>> = Vec::new();
    for moment in moments {
        let is_short = count_different(watches.iter().filter(|watch| watch.is_open_at(moment))) < expected;
        match absences.last_mut().filter(|absence| absence.to == NEVER) {
            Some(absence) if !is_short => absence.to = moment,
            None if is_short => {
                let last =
                    watches.iter().filter(|watch| watch.until <= moment).max_by_key(|watch| watch.until);
                absences.push(Absence { from: moment, to: NEVER, of: last.map(|watch| &watch.exchange.by) });
            }
            _ => {}
        }
    }
    absences
}

/// The period from `from` until enough instances sent the request successfully, with no later failure.
fn without_requests<'t>(timeline: &'t Timeline, settings: &Resumes, from: Offset) -> Absence<'t> {
    let mut resumed: BTreeMap<&Instance, Offset> = BTreeMap::new();
    for exchange in matching(timeline, settings) {
        let since = resumed.entry(&exchange.by).or_insert(NEVER);
        *since =
            if exchange.has_failed() || exchange.sent <= from { NEVER } else { exchange.sent.min(*since) };
    }
    let mut times: Vec<(Offset, &Instance)> = resumed.into_iter().map(|(by, since)| (since, by)).collect();
    times.sort();
    let last_needed = times.get((settings.count as usize).saturating_sub(1));
    Absence { from, to: last_needed.map_or(NEVER, |(since, _)| *since), of: last_needed.map(|(_, by)| *by) }
}

fn absences<'t>(timeline: &'t Timeline, settings: &Resumes, from: Offset) -> Vec<Absence<'t>> {
    if settings.is_of_watches() {
        without_watches(timeline, settings, from)
    } else {
        vec![without_requests(timeline, settings, from)]
    }
}

/// Whether the clients may still resume within the limit, or a new watch has not been open for long enough
/// yet.
pub(crate) fn awaits_resumption(timeline: &Timeline, settings: &Resumes, now: Offset) -> bool {
    end_of_faults(timeline).is_none_or(|from| awaits_resumption_since(timeline, settings, from, now))
}

/// Like [`awaits_resumption`], but for one fault that ended at `from`. Ignores other rules that are still
/// active.
pub(crate) fn awaits_resumption_since(
    timeline: &Timeline,
    settings: &Resumes,
    from: Offset,
    now: Offset,
) -> bool {
    let Some(last) = absences(timeline, settings, from).pop() else { return false };
    if last.to != NEVER {
        return settings.is_of_watches() && now.since(last.to) < MIN_WATCH_LIFETIME;
    }
    let is_late: bool = now.since(last.from) > settings.within.0;
    !is_late || Host::of(timeline).explains(&Failure::awaited(settings.within, (last.from, now)))
}

/// Judges `resumes` by the longest interruption.
pub(crate) fn resumes(timeline: &Timeline, settings: &Resumes) -> Judged {
    require_all(timeline)?;
    let from = end_of_faults(timeline).ok_or(MissingData::NoFaultEnd)?;
    let end = timeline.ended();
    let what = settings.title();
    let within = settings.within;
    let mut absences = absences(timeline, settings, from);
    absences.retain(|absence| absence.from == from || end.since(absence.from) > LAST_MOMENT);
    let length = |absence: &Absence<'_>| Span(absence.to.min(end).since(absence.from));
    let worst = absences
        .iter()
        .max_by_key(|absence| (length(absence) > within, absence.to == NEVER, length(absence)));
    let Some(worst) = worst else {
        return pass(format!("`{what}` was not interrupted after the fault ended"));
    };
    let time = length(worst);
    let who = worst.of.map_or_else(|| "the application".to_owned(), Instance::title);
    let since = if worst.from == from { "the fault ended" } else { "the previous watch closed" };
    let (measure, detail) = if worst.to == NEVER {
        (
            Measure::Censored { more_than: time },
            format!("{who} had not resumed `{what}` {time} after {since}"),
        )
    } else {
        (
            Measure::Measured { value: time, low: time, high: time },
            format!("`{what}` resumed {time} after {since}"),
        )
    };
    if worst.to == NEVER && time <= within {
        return undecided(format!("{detail}, when observation ended; {within} allowed"));
    }
    let verdict = if time > within { Verdict::Fail } else { Verdict::Pass };
    let outcome = AssertionOutcome::new(verdict, format!("{detail}; at most {within} allowed"));
    let failure = Failure::late_or_stuck(measure, within, (worst.from, worst.to.min(end)));
    Ok(AssertionOutcome { measure: Some(measure), failure, ..outcome })
}
