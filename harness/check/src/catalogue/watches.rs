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
    trial::{FaultType, Miss, Trial},
};

/// The time allowed to detect a dead connection or a silent watch. Some clients need just over a minute.
/// client-go needs 45 s: see `readIdleTimeoutSeconds` and `pingTimeoutSeconds` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/util/net/http.go>.
pub(crate) const NOTICED: Duration = Duration::from_secs(85);
/// The typical detection time, for estimates.
const NOTICING: Duration = Duration::from_secs(55);
/// The longest watch timeout that a client may rely on to detect a dead connection.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(300);
/// The time from a watch's timeout until the client watches again.
const AFTER_TIMEOUT: Duration = Duration::from_secs(30);
/// The duration of sustained errors, which exceeds the minute after which many clients stop retrying.
const FAILING: Span = Span::seconds(70);
/// How long to wait for the client to reconnect. client-go's backoff is at most 60 s with jitter. See
/// `NewReflectorWithOptions` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/reflector.go>.
pub(super) const NEXT_REQUEST: Span = Span::seconds(70);
pub(super) const ON_DEMAND: Miss = Miss::Sometimes("the application does not keep the targeted watch open");
/// The status codes injected into the first request after a disconnect.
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
                ..rejected(subject, resource, status)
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
    // A client may exit and recover when all its watches fail, but keep running when it loses only one.
    if resources.len() > 1 {
        all.push(failing(subject, main, Some(main)));
    }
    all.extend([failing(subject, main, None), dead_connections(subject)]);
    all
}

/// Returns a rule that injects `fault` into the open watches of `resource`, or of all resources.
pub(super) fn watch_rule(subject: Subject<'_>, resource: Option<&str>, fault: WatchFault) -> RequestsStep {
    RequestsStep {
        watches: Some(fault),
        ..subject.rule(RequestMatch { resource: any_of(resource), ..RequestMatch::default() })
    }
}

/// Returns a rule that rejects the list and watch requests with which a client reconnects.
fn reconnect_rule(subject: Subject<'_>, resource: Option<&str>, status: u16) -> RequestsStep {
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
    let steps = vec![Step::Requests(watch_rule(subject, Some(resource), WatchFault::Cut))];
    let fault = format!("a disconnected watch of {resource}");
    subject.trial(FaultType::BrokenWatch, &format!("watch {resource} cut"), "watch-error", &fault, steps)
}

/// Returns a trial that disconnects a watch and responds with `status` when the client reconnects.
fn rejected(subject: Subject<'_>, resource: &str, status: u16) -> Trial {
    let cut = cut(subject, resource);
    let steps = [vec![Step::Requests(reconnect_rule(subject, Some(resource), status))], cut.steps].concat();
    let fault = format!("a disconnected watch of {resource} and one HTTP {status} response on reconnect");
    let trial = subject.trial(
        FaultType::WatchError,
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

/// Returns a trial in which a watch stays open but delivers no events. Returns `None` if the watch has a
/// timeout, after which the server closes it. See `ListOptions.TimeoutSeconds` in
/// <https://github.com/kubernetes/apimachinery/blob/v0.35.0/pkg/apis/meta/v1/types.go>.
fn silent(subject: Subject<'_>, resource: &str) -> Option<Trial> {
    if subject.seen.watches[resource].timeout.is_some() {
        return None;
    }
    let steps = vec![Step::Requests(watch_rule(subject, Some(resource), WatchFault::Silent))];
    let fault = format!("a watch of {resource} that stops delivering events");
    let trial = subject.trial(
        FaultType::SilentWatch,
        &format!("watch {resource} silent"),
        "silent-watch",
        &fault,
        steps,
    );
    Some(Trial { lasts: NOTICING, recovery_timeout: NOTICED, ..trial })
}

/// Returns a trial that disconnects the watches of `only`, or all watches, and rejects reconnects for
/// [`FAILING`].
fn failing(subject: Subject<'_>, main: &str, only: Option<&str>) -> Trial {
    let seconds = FAILING.0.as_secs();
    let name =
        only.map_or_else(|| "watches failing".to_owned(), |resource| format!("watch {resource} failing"));
    let fault = match only {
        Some(resource) => {
            format!("a disconnected watch of {resource} and {seconds} s of HTTP 500 responses on reconnect")
        }
        None => format!("disconnected watches and {seconds} s of HTTP 500 responses to every list and watch"),
    };
    let rules = [
        RequestsStep { duration: Some(FAILING), ..reconnect_rule(subject, only, 500) },
        watch_rule(subject, only, WatchFault::Cut),
    ];
    let steps = before_exercise(subject.known, rules.map(Step::Requests).into(), FAILING.0);
    Trial {
        lasts: FAILING.0 + AFTER_TIMEOUT,
        class: subject.class("watches failing"),
        // A client that exits during the fault must wait for the kubelet's restart backoff.
        recovery_timeout: Duration::from_secs(100),
        assertions: vec![NO_RETRY_STORM],
        parts: vec![cut(subject, main).name, rejected(subject, main, 500).name],
        ..subject.trial(FaultType::SustainedWatchErrors, &name, "lasting-watch-errors", &fault, steps)
    }
}

fn dead_connections(subject: Subject<'_>) -> Trial {
    let rule = RequestsStep { connections: Some(Connections::Dead), ..subject.rule(RequestMatch::default()) };
    let fault = "silently dropped connections to the API server";
    let timeouts = subject.seen.watches.values().filter_map(|watched| watched.timeout);
    let timeout = timeouts.filter(|timeout| *timeout <= LONGEST_TIMEOUT).max().unwrap_or_default();
    Trial {
        lasts: NOTICING.max(timeout),
        recovery_timeout: NOTICED.max(timeout + AFTER_TIMEOUT),
        may_miss: subject
            .seen
            .watches
            .is_empty()
            .then_some(Miss::Sometimes("the application keeps no connection to the API server open")),
        ..subject.trial(
            FaultType::DeadConnections,
            "dead-connections",
            "dead-connection",
            fault,
            vec![Step::Requests(rule)],
        )
    }
}
