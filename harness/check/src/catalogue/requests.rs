//! Trials with faults of single requests: those that come regularly, and those that the exercise causes.
//!
//! None answers 409. A conflict comes with a changed object and its event, so it is left to the API server, which gives it
//! after a lost answer or a late event.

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
    Knowledge,
    learn::{ExercisedRequest, RequestKind},
    manifests::{is_cheap, without_group},
    pruning::Pruning,
    trial::{Downtime, FaultKind, Miss, Trial},
};

/// Clients expect an API server to be overloaded, and seldom to refuse them.
const STATUSES: [u16; 6] = [403, 500, 401, 429, 503, 502];
/// The one that every occurrence of a request gets. The others go to its first.
const COMMON_STATUS: u16 = 500;
/// The most creations of one kind in one action that are hit, each in a trial of its own.
const MOST_CREATIONS: u32 = 6;
/// The same for the writes to one object.
const MOST_CHANGES: u32 = 2;
/// About how long a crash takes.
pub(super) const CRASH: Duration = Duration::from_secs(15);
const LASTING_ERRORS: &str = "lasting-write-errors";
const DELAY: Span = Span::seconds(5);
const FAILING: Span = Span::seconds(10);
/// The time in which a controller handles the events that it has got.
const HANDLED: Span = Span::seconds(2);
/// The time in which small pods become ready. With a back-off that doubles from 5 ms, the next retry comes soon after it.
const PODS_STARTED: Span = Span::seconds(8);

/// What one request gets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InjectedFault {
    Status(u16),
    Timeout,
    Delay,
    LostAnswer,
    Crash,
    /// The answer comes after the event.
    LateAnswer,
    /// Errors until all else is quiet, so that no later event hides a missing retry.
    Failing,
}

impl InjectedFault {
    fn all() -> impl Iterator<Item = InjectedFault> {
        STATUSES.map(InjectedFault::Status).into_iter().chain([
            InjectedFault::Timeout,
            InjectedFault::Delay,
            InjectedFault::LostAnswer,
            InjectedFault::Crash,
            InjectedFault::LateAnswer,
            InjectedFault::Failing,
        ])
    }

    fn is_for_work(self) -> bool {
        matches!(self, InjectedFault::LateAnswer | InjectedFault::Failing)
    }

    fn interrupts_write(self) -> bool {
        matches!(self, InjectedFault::LostAnswer | InjectedFault::Crash)
    }

    /// The trial in which the request of a rule gets this. `name` and `words` stand for that request.
    fn trial(
        self,
        subject: Subject<'_>,
        request: &RequestKind,
        mut rule: RequestsStep,
        name: &str,
        words: &str,
    ) -> Trial {
        let timeout = if request.is_write() { WRITE_TIMEOUT } else { READ_TIMEOUT };
        let (kind, word, fault) = match self {
            InjectedFault::Status(code) => {
                rule.answer = Some(Answer::Status(code));
                (FaultKind::FailedRequest, code.to_string(), format!("one {code} to {words}"))
            }
            InjectedFault::Timeout => {
                rule.answer = Some(Answer::Status(504));
                rule.delay = Some(timeout);
                (FaultKind::SlowRequest, "hanging".to_owned(), format!("a 504 after {timeout} to {words}"))
            }
            InjectedFault::Delay => {
                rule.delay = Some(DELAY);
                (FaultKind::SlowRequest, "slow".to_owned(), format!("a delay of {DELAY} of {words}"))
            }
            InjectedFault::LostAnswer => {
                rule.answer = Some(Answer::Missing(NoAnswer::Lost));
                (FaultKind::LostAnswer, "lost".to_owned(), format!("a lost answer to {words}"))
            }
            InjectedFault::LateAnswer => {
                rule.answer = Some(Answer::Status(200));
                rule.delay = Some(HANDLED);
                (
                    FaultKind::LateAnswer,
                    "late".to_owned(),
                    format!("an answer to {words} that comes {HANDLED} after its event"),
                )
            }
            InjectedFault::Failing => {
                let time = time_until_quiet(subject.known);
                rule.answer = Some(Answer::Status(COMMON_STATUS));
                rule.duration = Some(time);
                (
                    FaultKind::LastingErrors,
                    "failing".to_owned(),
                    format!("{time} of {COMMON_STATUS} to {words}"),
                )
            }
            InjectedFault::Crash => {
                rule.kill = Some(Kill::AfterWrite);
                (FaultKind::CrashAfterWrite, "crash".to_owned(), format!("a crash right after {words}"))
            }
        };
        let cause = match self {
            InjectedFault::LostAnswer | InjectedFault::Crash if rule.matching.from_action.is_some() => {
                "interrupted-write".to_owned()
            }
            InjectedFault::LateAnswer => "late-answer".to_owned(),
            InjectedFault::Failing => LASTING_ERRORS.to_owned(),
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
fn time_until_quiet(known: &Knowledge) -> Span {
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
    // Work that is half done is the risk, and most of all after a creation.
    let mut exercised = Vec::from_iter(&seen.exercised);
    exercised.sort_by_key(|request| (request.kind.verb != "create", !request.kind.is_write()));
    // Libraries for leader election retry, and a failed read is seldom acted on.
    let mut regular = Vec::from_iter(seen.regular.iter().map(|(kind, rhythm)| (kind, rhythm.pause)));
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

/// For a variation: the faults that depend on where the work stands. The main exercise has tried the other statuses.
pub(super) fn of_own_writes(subject: Subject<'_>) -> Vec<Trial> {
    let own = subject.known.own_actions();
    let mut writes = Vec::from_iter(&subject.seen.exercised);
    writes.retain(|request| own.contains(&request.action) && request.kind.is_write());
    // After a deletion, nothing may tell that there is work left.
    writes.sort_by_key(|request| (request.kind.verb != "delete", !request.kind.subresource.is_empty()));
    let mut all = Vec::new();
    for request in writes {
        let mut faults = vec![InjectedFault::Failing];
        if request.kind.subresource.is_empty() {
            faults.extend([
                InjectedFault::Status(COMMON_STATUS),
                InjectedFault::LostAnswer,
                InjectedFault::Crash,
            ]);
        }
        all.extend(faults.into_iter().filter_map(|fault| of_exercised(subject, request, fault)));
    }
    all
}

fn of_regular(
    subject: Subject<'_>,
    kind: &RequestKind,
    pause: Duration,
    fault: InjectedFault,
) -> Option<Trial> {
    if fault.is_for_work() || (fault.interrupts_write() && !kind.is_write()) {
        return None;
    }
    let is_of_lock = subject.seen.election.is_some() && subject.seen.is_of_election(kind);
    let pruned = match fault {
        InjectedFault::Crash if !subject.workload.is_local => Some(Pruning::CrashAtRest),
        InjectedFault::Timeout if is_of_lock => Some(Pruning::HangingRenewal),
        _ => None,
    };
    let rule = RequestsStep { within: Some(Span(pause * 2 + CRASH)), ..subject.rule(kind.matching()) };
    let trial = fault.trial(subject, kind, rule, &kind.title(), &format!("`{}`", kind.title()));
    let is_lease =
        is_of_lock && subject.seen.election.as_ref().is_some_and(|election| election.lock.is_lease());
    let is_resync = subject.known.is_resync(subject.seen, kind);
    let class = match fault {
        InjectedFault::Status(COMMON_STATUS) | InjectedFault::LostAnswer if is_resync => {
            subject.class(&format!("resync {} {}", kind.verb, trial.kind.title()))
        }
        _ if is_resync => None,
        // A library for leader election treats all errors alike.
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
    let most = if kind.verb == "create" { MOST_CREATIONS } else { MOST_CHANGES };
    let is_wanted = match fault {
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
        trial.may_miss = Some(Miss::Sometimes("the client does not send that request every time"));
    }
    if fault == InjectedFault::Failing {
        trial.parts.push(subject.name(&format!("{name} {COMMON_STATUS}")));
    }
    if !is_wanted {
        trial.pruned = Some(Pruning::RepeatedRequest);
    }
    Some(trial)
}

/// Object names, repetitions and status codes are folded into one class for each type of fault, verb and resource.
fn class_of(
    subject: Subject<'_>,
    request: &ExercisedRequest,
    fault: InjectedFault,
    kind: FaultKind,
) -> Option<String> {
    let known = subject.known;
    let operation = request.kind.operation();
    // Each input, such as a ConfigMap with settings, is read by other code.
    let is_input = !request.kind.is_write()
        && known.samples.iter().any(|sample| !sample.is_custom && sample.object.name == request.kind.name);
    let name = if is_input { &request.kind.name } else { "" };
    // The actions of the main exercise reach different code: creation, finalization, and the controllers of several kinds.
    let action = if known.variation.is_none() { request.action } else { 0 };
    match fault {
        // The client library retries this status, whatever the request.
        InjectedFault::Status(429) => subject.class("throttled"),
        InjectedFault::Timeout => None,
        InjectedFault::Delay if request.kind.is_write() => None,
        InjectedFault::Delay | InjectedFault::LateAnswer => subject.class(&format!("delay {operation}")),
        _ => subject.class(&format!("{} {operation} {name} {action}", kind.title())),
    }
}

/// Every write of the exercise fails for some time.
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
    let fault = format!("{FAILING} of 500 to its writes");
    let trial = subject.trial(
        FaultKind::LastingErrors,
        "writes-failing",
        LASTING_ERRORS,
        &fault,
        vec![Step::Requests(rule)],
    );
    Some(Trial {
        lasts: trial.lasts + FAILING.0,
        patience: trial.patience + FAILING.0,
        assertions: vec![NO_RETRY_STORM],
        ..trial
    })
}

/// A crash after the last kind of write of an action.
pub(super) fn crash_after_last_write(subject: Subject<'_>, action: usize) -> Option<Trial> {
    let is_first_of_kind =
        |request: &&ExercisedRequest| request.kind.is_write() && request.action == action && request.nth == 1;
    of_exercised(subject, subject.seen.exercised.iter().rfind(is_first_of_kind)?, InjectedFault::Crash)
}
