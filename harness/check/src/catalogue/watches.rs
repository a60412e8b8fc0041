//! Trials with faults of watches and connections.

use std::time::Duration;

use recoup_model::{
    cluster::request::RequestMatch,
    faults::{Answer, Connections, RequestsStep, Step, WatchFault},
    time::Span,
};

use super::{NO_RETRY_STORM, Subject, any_of, before_exercise, required::status_class};
use crate::{
    pruning::Pruning,
    trial::{FaultKind, Miss, Trial},
};

/// client-go notices a dead connection after 45 s, and other clients a silent watch after little more than a minute.
pub(crate) const NOTICED: Duration = Duration::from_secs(85);
/// About how long that takes.
const NOTICING: Duration = Duration::from_secs(55);
/// A client may leave that to the timeout of its watch, if that is shorter than this.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(300);
/// The time from that timeout until the watch is back.
const AFTER_TIMEOUT: Duration = Duration::from_secs(30);
/// Longer than the minute after which many clients stop retrying.
const FAILING: Span = Span::seconds(70);
/// Longer than the back-off of client-go.
pub(super) const NEXT_REQUEST: Span = Span::seconds(70);
pub(super) const ON_DEMAND: Miss = Miss::Sometimes("the client does not have that watch all the time");
/// The answers to the first request after a cut.
const STATUSES: [u16; 7] = [429, 403, 500, 401, 503, 502, 504];

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let resources = subject.known.watched_by(subject.seen);
    let Some(&main) = resources.first() else {
        return Vec::from_iter((!subject.seen.is_silent()).then(|| dead_connections(subject)));
    };
    let mut all = Vec::new();
    for resource in &resources {
        let mut trials = vec![cut(subject, resource)];
        for status in STATUSES {
            let is_pruned = *resource != main && status != STATUSES[0];
            trials.push(Trial {
                pruned: is_pruned.then_some(Pruning::FurtherWatch),
                ..refused(subject, resource, status)
            });
        }
        trials.extend(silent(subject, resource));
        if subject.known.is_watched_on_demand(resource) {
            for trial in &mut trials {
                trial.may_miss = Some(ON_DEMAND);
            }
        }
        all.extend(trials);
    }
    // A client that exits and recovers when all of its watches fail may run on without a single one.
    if resources.len() > 1 {
        all.push(failing(subject, main, Some(main)));
    }
    all.extend([failing(subject, main, None), dead_connections(subject)]);
    all
}

/// A rule for the open watches of a resource, or of all.
pub(super) fn strike(subject: Subject<'_>, resource: Option<&str>, fault: WatchFault) -> RequestsStep {
    RequestsStep {
        watches: Some(fault),
        ..subject.rule(RequestMatch { resource: any_of(resource), ..RequestMatch::default() })
    }
}

/// A rule for the requests that would open them again.
fn refusal(subject: Subject<'_>, resource: Option<&str>, status: u16) -> RequestsStep {
    let matching = RequestMatch {
        verb: any_of(["list", "watch"]),
        resource: any_of(resource),
        ..RequestMatch::default()
    };
    RequestsStep {
        answer: Some(Answer::Status(status)),
        within: Some(NEXT_REQUEST),
        ..subject.rule(matching)
    }
}

fn cut(subject: Subject<'_>, resource: &str) -> Trial {
    let steps = vec![Step::Requests(strike(subject, Some(resource), WatchFault::Cut))];
    let fault = format!("a broken watch of {resource}");
    subject.trial(FaultKind::BrokenWatch, &format!("watch {resource} cut"), "watch-error", &fault, steps)
}

/// A cut watch whose next request gets a status.
fn refused(subject: Subject<'_>, resource: &str, status: u16) -> Trial {
    let cut = cut(subject, resource);
    let steps = [vec![Step::Requests(refusal(subject, Some(resource), status))], cut.steps].concat();
    let fault = format!("a broken watch of {resource} and one {status} to the next request for it");
    let trial = subject.trial(
        FaultKind::WatchError,
        &format!("watch {resource} {status}"),
        "watch-error",
        &fault,
        steps,
    );
    Trial {
        parts: vec![cut.name],
        class: subject.class(&format!("watch {resource} {}", status_class(status))),
        choices: vec![format!("watch {status}")],
        ..trial
    }
}

/// None for a watch with a timeout, which the server ends after that time by design.
fn silent(subject: Subject<'_>, resource: &str) -> Option<Trial> {
    if subject.seen.watches[resource].timeout.is_some() {
        return None;
    }
    let steps = vec![Step::Requests(strike(subject, Some(resource), WatchFault::Silent))];
    let fault = format!("a watch of {resource} that goes silent");
    let trial = subject.trial(
        FaultKind::SilentWatch,
        &format!("watch {resource} silent"),
        "silent-watch",
        &fault,
        steps,
    );
    Some(Trial { lasts: NOTICING, patience: NOTICED, ..trial })
}

/// Cut watches whose requests then fail for long: those of one resource, or all.
fn failing(subject: Subject<'_>, main: &str, only: Option<&str>) -> Trial {
    let seconds = FAILING.0.as_secs();
    let name =
        only.map_or_else(|| "watches failing".to_owned(), |resource| format!("watch {resource} failing"));
    let fault = match only {
        Some(resource) => {
            format!("a broken watch of {resource} and {seconds} s of 500 to the requests for it")
        }
        None => format!("broken watches and {seconds} s of 500 to every list and watch"),
    };
    let rules = [
        RequestsStep { duration: Some(FAILING), ..refusal(subject, only, 500) },
        strike(subject, only, WatchFault::Cut),
    ];
    let steps = before_exercise(subject.known, rules.map(Step::Requests).into(), FAILING.0);
    Trial {
        lasts: FAILING.0 + AFTER_TIMEOUT,
        class: subject.class("watches failing"),
        // One that exits meanwhile has the kubelet's back-off.
        patience: Duration::from_secs(100),
        assertions: vec![NO_RETRY_STORM],
        parts: vec![cut(subject, main).name, refused(subject, main, 500).name],
        ..subject.trial(FaultKind::LastingWatchErrors, &name, "lasting-watch-errors", &fault, steps)
    }
}

fn dead_connections(subject: Subject<'_>) -> Trial {
    let rule = RequestsStep { connections: Some(Connections::Dead), ..subject.rule(RequestMatch::default()) };
    let fault = "connections to the API that die silently";
    let timeouts = subject.seen.watches.values().filter_map(|watched| watched.timeout);
    let timeout = timeouts.filter(|timeout| *timeout <= LONGEST_TIMEOUT).max().unwrap_or_default();
    Trial {
        lasts: NOTICING.max(timeout),
        patience: NOTICED.max(timeout + AFTER_TIMEOUT),
        may_miss: subject
            .seen
            .watches
            .is_empty()
            .then_some(Miss::Sometimes("the client keeps no connection open")),
        ..subject.trial(
            FaultKind::DeadConnections,
            "dead-connections",
            "dead-connection",
            fault,
            vec![Step::Requests(rule)],
        )
    }
}
