//! Trials with faults on single requests, both periodic requests and those that the exercise causes.
//!
//! No trial injects 409 Conflict, because a real conflict comes with a changed object and a watch event. The
//! API server itself returns 409 after a lost response or a delayed event.

use std::time::Duration;

use recoup_model::{
    cluster::request::RequestMatch,
    faults::{Answer, Kill, NoAnswer, RequestsStep, Step},
    time::Span,
};

use super::{
    NO_RETRY_STORM, READ_TIMEOUT, Subject, WRITE_TIMEOUT, action_number, any_of, before_exercise,
    required::status_class,
};
use crate::{
    AppModel,
    learn::{ExercisedRequest, RequestType},
    manifests::{is_cheap, without_group},
    pruning::Pruning,
    trial::{Downtime, FaultType, Miss, Trial},
};

/// The injected status codes. 403 is first because clients expect an overloaded API server, but seldom a
/// denial.
const STATUSES: [u16; 6] = [403, 500, 401, 429, 503, 502];
/// The status code injected into every occurrence of a write. Other codes are injected only into the first.
const COMMON_STATUS: u16 = 500;
/// The maximum number of creates, per resource and action, that get their own trials.
const MAX_CREATIONS: u32 = 6;
/// The maximum number of other writes, per object and action, that get their own trials.
const MAX_CHANGES: u32 = 2;
/// The approximate duration of a crash and the restart after it.
pub(super) const CRASH: Duration = Duration::from_secs(15);
const SUSTAINED_ERRORS: &str = "lasting-write-errors";
const DELAY: Span = Span::seconds(5);
const FAILING: Span = Span::seconds(10);
/// The time that a controller needs to handle the events that it has received.
const HANDLED: Span = Span::seconds(2);
/// The time that small pods need to become ready. With a backoff that doubles from 5 ms, the next retry
/// follows soon after.
const PODS_STARTED: Span = Span::seconds(8);

/// A fault that is injected into one request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InjectedFault {
    Status(u16),
    Timeout,
    Delay,
    LostResponse,
    Crash,
    /// The response to a write arrives after the watch event for that write.
    LateResponse,
    /// The request fails until the exercise causes no more events, so that no event hides a missing retry.
    Failing,
}

impl InjectedFault {
    fn all() -> impl Iterator<Item = InjectedFault> {
        STATUSES.map(InjectedFault::Status).into_iter().chain([
            InjectedFault::Timeout,
            InjectedFault::Delay,
            InjectedFault::LostResponse,
            InjectedFault::Crash,
            InjectedFault::LateResponse,
            InjectedFault::Failing,
        ])
    }

    fn is_for_work(self) -> bool {
        matches!(self, InjectedFault::LateResponse | InjectedFault::Failing)
    }

    fn interrupts_write(self) -> bool {
        matches!(self, InjectedFault::LostResponse | InjectedFault::Crash)
    }

    /// Returns the trial that injects this fault into the request that `rule` matches. `name` identifies the
    /// request in the trial's name, and `words` in its description.
    fn trial(
        self,
        subject: Subject<'_>,
        request: &RequestType,
        mut rule: RequestsStep,
        name: &str,
        words: &str,
    ) -> Trial {
        let timeout = if request.is_write() { WRITE_TIMEOUT } else { READ_TIMEOUT };
        let (kind, word, fault) = match self {
            InjectedFault::Status(code) => {
                rule.answer = Some(Answer::Status(code));
                (FaultType::FailedRequest, code.to_string(), format!("one HTTP {code} response to {words}"))
            }
            InjectedFault::Timeout => {
                rule.answer = Some(Answer::Status(504));
                rule.delay = Some(timeout);
                (
                    FaultType::SlowRequest,
                    "hanging".to_owned(),
                    format!("a timeout of {words} (HTTP 504 after {timeout})"),
                )
            }
            InjectedFault::Delay => {
                rule.delay = Some(DELAY);
                (FaultType::SlowRequest, "slow".to_owned(), format!("a {DELAY} delay of {words}"))
            }
            InjectedFault::LostResponse => {
                rule.answer = Some(Answer::Missing(NoAnswer::Lost));
                (FaultType::LostResponse, "lost".to_owned(), format!("a lost response to {words}"))
            }
            InjectedFault::LateResponse => {
                rule.answer = Some(Answer::Status(200));
                rule.delay = Some(HANDLED);
                (
                    FaultType::LateResponse,
                    "late".to_owned(),
                    format!("a response to {words} that arrives {HANDLED} after the watch event"),
                )
            }
            InjectedFault::Failing => {
                let time = time_until_quiet(subject.known);
                rule.answer = Some(Answer::Status(COMMON_STATUS));
                rule.duration = Some(time);
                (
                    FaultType::SustainedErrors,
                    "failing".to_owned(),
                    format!("{time} of HTTP {COMMON_STATUS} responses to {words}"),
                )
            }
            InjectedFault::Crash => {
                rule.kill = Some(Kill::AfterWrite);
                (FaultType::CrashAfterWrite, "crash".to_owned(), format!("a crash right after {words}"))
            }
        };
        let cause = match self {
            InjectedFault::LostResponse | InjectedFault::Crash if rule.matching.from_action.is_some() => {
                "interrupted-write".to_owned()
            }
            InjectedFault::LateResponse => "late-answer".to_owned(),
            InjectedFault::Failing => SUSTAINED_ERRORS.to_owned(),
            InjectedFault::Timeout => format!("hanging {} {}", request.verb, request.resource),
            _ => format!("failed {} {}", request.verb, request.resource),
        };
        let delay = rule.delay.or(rule.duration).unwrap_or_default().0;
        let mut trial =
            subject.trial(kind, &format!("{name} {word}"), &cause, &fault, vec![Step::Requests(rule)]);
        trial.lasts += delay;
        trial.choices = vec![word, format!("{} {}", request.resource, request.name)];
        if self == InjectedFault::Crash {
            trial.lasts = CRASH / 2;
            trial.downtime = Downtime::Restart;
        }
        trial
    }
}

/// The time after a write in which the exercise may still cause events.
fn time_until_quiet(known: &AppModel) -> Span {
    let mut written = known.written.iter().map(|collection| without_group(&collection.kind));
    if !known.simulates_operands()
        && written.any(|resource| !is_cheap(resource) && !known.exercises(resource))
    {
        return PODS_STARTED;
    }
    Span::seconds(HANDLED.0.as_secs() + known.reaction.as_secs()).min(PODS_STARTED)
}

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let seen = subject.seen;
    // Creates come first, then other writes, because they are the most likely to leave work half done.
    let mut exercised = Vec::from_iter(&seen.exercised);
    exercised.sort_by_key(|request| (request.kind.verb != "create", !request.kind.is_write()));
    // Leases and reads come last: leader election libraries retry, and controllers seldom act on a failed
    // read.
    let mut regular = Vec::from_iter(seen.regular.iter().map(|(kind, cadence)| (kind, cadence.pause)));
    regular.extend(
        seen.election
            .iter()
            .filter(|election| !seen.regular.contains_key(&election.renewal))
            .map(|election| (&election.renewal, election.pause)),
    );
    regular.sort_by_key(|(kind, _)| (kind.resource == "leases", !kind.is_write()));
    let mut all = Vec::from_iter(failing_writes(subject));
    for fault in InjectedFault::all() {
        all.extend(exercised.iter().filter_map(|request| of_exercised(subject, request, fault)));
        all.extend(regular.iter().filter_map(|(kind, pause)| of_regular(subject, kind, *pause, fault)));
    }
    all
}

/// Returns the trials for the writes of a variation. They use only the faults whose effect depends on the
/// state of the reconciliation, because the main exercise covers the other status codes.
pub(super) fn of_own_writes(subject: Subject<'_>) -> Vec<Trial> {
    let own = subject.known.own_actions();
    let mut writes = Vec::from_iter(&subject.seen.exercised);
    writes.retain(|request| own.contains(&request.action) && request.kind.is_write());
    // Deletes come first, because afterwards no object may be left to show that work remains.
    writes.sort_by_key(|request| (request.kind.verb != "delete", !request.kind.subresource.is_empty()));
    let mut all = Vec::new();
    for request in writes {
        let mut faults = vec![InjectedFault::Failing];
        if request.kind.subresource.is_empty() {
            faults.extend([
                InjectedFault::Status(COMMON_STATUS),
                InjectedFault::LostResponse,
                InjectedFault::Crash,
            ]);
        }
        all.extend(faults.into_iter().filter_map(|fault| of_exercised(subject, request, fault)));
    }
    all
}

fn of_regular(
    subject: Subject<'_>,
    kind: &RequestType,
    pause: Duration,
    fault: InjectedFault,
) -> Option<Trial> {
    if fault.is_for_work() || (fault.interrupts_write() && !kind.is_write()) {
        return None;
    }
    let is_of_lock = subject.seen.election.is_some() && subject.seen.is_of_election(kind);
    let pruned = match fault {
        InjectedFault::Crash if !subject.workload.is_local => Some(Pruning::CrashWhileIdle),
        InjectedFault::Timeout if is_of_lock => Some(Pruning::HangingRenewal),
        _ => None,
    };
    let rule = RequestsStep { within: Some(Span(pause * 2 + CRASH)), ..subject.rule(kind.matching()) };
    let trial = fault.trial(subject, kind, rule, &kind.title(), &format!("`{}`", kind.title()));
    let is_lease =
        is_of_lock && subject.seen.election.as_ref().is_some_and(|election| election.lock.is_lease());
    let is_resync = subject.known.is_resync(subject.seen, kind);
    let class = match fault {
        InjectedFault::Status(COMMON_STATUS) | InjectedFault::LostResponse if is_resync => {
            subject.class(&format!("resync {} {}", kind.verb, trial.kind.title()))
        }
        _ if is_resync => None,
        // Leader election libraries treat these errors alike. See `tryAcquireOrRenew` in
        // <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
        InjectedFault::Status(429) | InjectedFault::Delay if is_lease => None,
        InjectedFault::Status(_) if is_lease => subject.class(&format!("regular {} error", kind.operation())),
        InjectedFault::Status(code) => {
            subject.class(&format!("regular {} {}", kind.operation(), status_class(code)))
        }
        InjectedFault::Crash => subject.class("restart"),
        InjectedFault::Timeout => subject.class("regular timeout"),
        _ => subject.class(&format!("regular {} {}", kind.operation(), trial.kind.title())),
    };
    Some(Trial {
        lasts: trial.lasts + pause,
        class,
        pruned,
        steps: before_exercise(subject.known, trial.steps.clone(), pause),
        ..trial
    })
}

fn rule_for(subject: Subject<'_>, request: &ExercisedRequest) -> RequestsStep {
    let matching = RequestMatch { from_action: action_number(request.action), ..request.kind.matching() };
    RequestsStep { nth: (request.nth > 1).then_some(request.nth), ..subject.rule(matching) }
}

fn of_exercised(subject: Subject<'_>, request: &ExercisedRequest, fault: InjectedFault) -> Option<Trial> {
    let ExercisedRequest { kind, action, nth } = request;
    if (fault.interrupts_write() || fault.is_for_work()) && !kind.is_write() {
        return None;
    }
    let alike: Vec<&ExercisedRequest> =
        subject.seen.exercised.iter().filter(|other| other.kind == *kind).collect();
    let is_for_each =
        kind.is_write() && (fault.interrupts_write() || fault == InjectedFault::Status(COMMON_STATUS));
    let most = if kind.verb == "create" { MAX_CREATIONS } else { MAX_CHANGES };
    let is_selected = match fault {
        InjectedFault::Failing => *nth == 1,
        _ if is_for_each => *nth <= most,
        _ => alike[0] == request,
    };
    let mut words = format!("`{}`", kind.title());
    if *nth > 1 {
        words += &format!(" number {nth}");
    }
    if alike.iter().any(|other| other.action != *action) {
        words += &format!(" in action {} of the exercise", action + 1);
    }
    let name = format!("{} {} {nth}", kind.title(), action + 1);
    let mut trial = fault.trial(subject, kind, rule_for(subject, request), &name, &words);
    trial.class = class_of(subject, request, fault, trial.kind);
    if alike[0] != request || !kind.is_write() {
        trial.may_miss =
            Some(Miss::Sometimes("the application does not send the targeted request every time"));
    }
    if fault == InjectedFault::Failing {
        trial.parts.push(subject.name(&format!("{name} {COMMON_STATUS}")));
    }
    if !is_selected {
        trial.pruned = Some(Pruning::RepeatedRequest);
    }
    Some(trial)
}

/// Object names, repetitions and status codes are folded into one class for each type of fault, verb and resource.
fn class_of(
    subject: Subject<'_>,
    request: &ExercisedRequest,
    fault: InjectedFault,
    kind: FaultType,
) -> Option<String> {
    let known = subject.known;
    let operation = request.kind.operation();
    // Each input, such as a ConfigMap with settings, is read by different code.
    let is_input = !request.kind.is_write()
        && known.samples.iter().any(|sample| !sample.is_custom && sample.object.name == request.kind.name);
    let name = if is_input { &request.kind.name } else { "" };
    // The actions of the main exercise reach different code: creation, finalization, and the controllers of several kinds.
    let action = if known.variation.is_none() { request.action } else { 0 };
    match fault {
        // The client library retries this status for any request. See `checkWait` in
        // <https://github.com/kubernetes/client-go/blob/v0.35.0/rest/with_retry.go>.
        InjectedFault::Status(429) => subject.class("throttled"),
        InjectedFault::Timeout => None,
        InjectedFault::Delay if request.kind.is_write() => None,
        InjectedFault::Delay | InjectedFault::LateResponse => subject.class(&format!("delay {operation}")),
        _ => subject.class(&format!("{} {operation} {name} {action}", kind.title())),
    }
}

/// Returns the trial in which all writes of the exercise fail for [`FAILING`].
fn failing_writes(subject: Subject<'_>) -> Option<Trial> {
    let writes = || subject.seen.exercised.iter().map(|request| &request.kind).filter(|kind| kind.is_write());
    let matching = RequestMatch {
        verb: Some(any_of(writes().map(|kind| kind.verb.as_str()))?),
        resource: any_of(writes().map(|kind| kind.resource.as_str())),
        from_action: action_number(0),
        ..RequestMatch::default()
    };
    let rule =
        RequestsStep { answer: Some(Answer::Status(500)), duration: Some(FAILING), ..subject.rule(matching) };
    let fault = format!("{FAILING} of HTTP 500 responses to the application's writes");
    let trial = subject.trial(
        FaultType::SustainedErrors,
        "writes-failing",
        SUSTAINED_ERRORS,
        &fault,
        vec![Step::Requests(rule)],
    );
    Some(Trial {
        lasts: trial.lasts + FAILING.0,
        recovery_timeout: trial.recovery_timeout + FAILING.0,
        assertions: vec![NO_RETRY_STORM],
        ..trial
    })
}

/// Returns the trial that kills the application after the last distinct write of `action`.
pub(super) fn crash_after_last_write(subject: Subject<'_>, action: usize) -> Option<Trial> {
    let is_first_of_kind =
        |request: &&ExercisedRequest| request.kind.is_write() && request.action == action && request.nth == 1;
    of_exercised(subject, subject.seen.exercised.iter().rfind(is_first_of_kind)?, InjectedFault::Crash)
}
