//! Trials with faults of single requests: those that come regularly, and those that the exercise causes.
//!
//! None answers 409. A conflict comes with a changed object and its event, so it is left to the API server, which gives it
//! after a lost answer or a late event.

use std::time::Duration;

use recoup_model::{
    cluster::request::RequestMatch,
    faults::{Answer, Kill, NoAnswer, RequestsStep, Step, View},
    time::Span,
};

use super::{
    NO_RETRY_STORM, Pruning, READ_TIMEOUT, Subject, WRITE_TIMEOUT, action_number, any_of, before_exercise,
};
use crate::{
    learn::{ExercisedRequest, RequestKind},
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
const CRASH: Duration = Duration::from_secs(15);
const DELAY: Span = Span::seconds(5);
const FAILING: Span = Span::seconds(10);

/// What one request gets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mishap {
    Status(u16),
    Timeout,
    Delay,
    LostAnswer,
    Crash,
}

impl Mishap {
    fn all() -> impl Iterator<Item = Mishap> {
        STATUSES.map(Mishap::Status).into_iter().chain([
            Mishap::Timeout,
            Mishap::Delay,
            Mishap::LostAnswer,
            Mishap::Crash,
        ])
    }

    fn interrupts_write(self) -> bool {
        matches!(self, Mishap::LostAnswer | Mishap::Crash)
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
            Mishap::Status(code) => {
                rule.answer = Some(Answer::Status(code));
                (FaultKind::FailedRequest, code.to_string(), format!("one {code} to {words}"))
            }
            Mishap::Timeout => {
                rule.answer = Some(Answer::Status(504));
                rule.delay = Some(timeout);
                (FaultKind::SlowRequest, "hanging".to_owned(), format!("a 504 after {timeout} to {words}"))
            }
            Mishap::Delay => {
                rule.delay = Some(DELAY);
                (FaultKind::SlowRequest, "slow".to_owned(), format!("a delay of {DELAY} of {words}"))
            }
            Mishap::LostAnswer => {
                rule.answer = Some(Answer::Missing(NoAnswer::Lost));
                (FaultKind::LostAnswer, "lost".to_owned(), format!("a lost answer to {words}"))
            }
            Mishap::Crash => {
                rule.kill = Some(Kill::AfterWrite);
                (FaultKind::CrashAfterWrite, "crash".to_owned(), format!("a crash right after {words}"))
            }
        };
        let cause = if self.interrupts_write() && rule.matching.from_action.is_some() {
            "interrupted-write".to_owned()
        } else {
            format!(
                "{} {} {}",
                if self == Mishap::Timeout { "hanging" } else { "failed" },
                request.verb,
                request.resource
            )
        };
        let delay = rule.delay.unwrap_or_default().0;
        let mut trial =
            subject.trial(kind, &format!("{name} {word}"), &cause, &fault, vec![Step::Requests(rule)]);
        trial.lasts += delay;
        if self == Mishap::Crash {
            trial.lasts = CRASH;
            trial.downtime = Downtime::Restart;
        }
        trial
    }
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
    let mut all = Vec::new();
    for mishap in Mishap::all() {
        all.extend(exercised.iter().filter_map(|request| of_exercised(subject, request, mishap)));
        all.extend(regular.iter().filter_map(|(kind, pause)| of_regular(subject, kind, *pause, mishap)));
    }
    all.extend(failing_writes(subject));
    all.extend(old_view(subject));
    all
}

fn of_regular(subject: Subject<'_>, kind: &RequestKind, pause: Duration, mishap: Mishap) -> Option<Trial> {
    if mishap.interrupts_write() && !kind.is_write() {
        return None;
    }
    let is_of_lock = subject.seen.election.is_some() && subject.seen.is_of_election(kind);
    let pruned = match mishap {
        Mishap::Crash => Some(Pruning::CrashAtRest),
        Mishap::Timeout if is_of_lock => Some(Pruning::HangingRenewal),
        _ => None,
    };
    let rule = RequestsStep { within: Some(Span(pause * 2 + CRASH)), ..subject.rule(kind.matching()) };
    let trial = mishap.trial(subject, kind, rule, &kind.title(), &format!("`{}`", kind.title()));
    Some(Trial {
        lasts: trial.lasts + pause,
        pruned,
        steps: before_exercise(subject.known, trial.steps.clone(), pause),
        ..trial
    })
}

fn rule_for(subject: Subject<'_>, request: &ExercisedRequest) -> RequestsStep {
    let matching = RequestMatch { from_action: action_number(request.action), ..request.kind.matching() };
    RequestsStep { nth: (request.nth > 1).then_some(request.nth), ..subject.rule(matching) }
}

fn of_exercised(subject: Subject<'_>, request: &ExercisedRequest, mishap: Mishap) -> Option<Trial> {
    let ExercisedRequest { kind, action, nth } = request;
    if mishap.interrupts_write() && !kind.is_write() {
        return None;
    }
    let alike: Vec<&ExercisedRequest> =
        subject.seen.exercised.iter().filter(|other| other.kind == *kind).collect();
    let is_for_each =
        kind.is_write() && (mishap.interrupts_write() || mishap == Mishap::Status(COMMON_STATUS));
    let most = if kind.verb == "create" { MOST_CREATIONS } else { MOST_CHANGES };
    let is_wanted = if is_for_each { *nth <= most } else { alike[0] == request };
    let mut words = format!("`{}`", kind.title());
    if *nth > 1 {
        words += &format!(" number {nth}");
    }
    if alike.iter().any(|other| other.action != *action) {
        words += &format!(" in action {} of the exercise", action + 1);
    }
    let name = format!("{} {} {nth}", kind.title(), action + 1);
    let mut trial = mishap.trial(subject, kind, rule_for(subject, request), &name, &words);
    if alike[0] != request || !kind.is_write() {
        trial.may_miss = Some(Miss::Sometimes("the client does not send that request every time"));
    }
    if !is_wanted {
        trial.pruned = Some(Pruning::RepeatedRequest);
    }
    Some(trial)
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
        "lasting-write-errors",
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

/// A crash after a late write of the first action, and then lists without what that action has done. Only informers accept
/// such a list, and their watches have a timeout.
fn old_view(subject: Subject<'_>) -> Option<Trial> {
    let seen = subject.seen;
    let last = seen
        .exercised
        .iter()
        .rfind(|request| request.kind.is_write() && request.action == 0 && request.nth == 1)?;
    let crash = of_exercised(subject, last, Mishap::Crash)?;
    let informed = || {
        seen.watches
            .iter()
            .filter(|(_, watched)| watched.timeout.is_some())
            .map(|(resource, _)| resource.as_str())
    };
    let matching = RequestMatch {
        verb: any_of(["list"]),
        resource: Some(any_of(informed())?),
        from_action: action_number(0),
        ..RequestMatch::default()
    };
    let lists = RequestsStep {
        view: Some(View::Old),
        times: u32::try_from(informed().count()).ok(),
        ..subject.rule(matching)
    };
    let fault = format!("a crash right after `{}` and a start with outdated lists", last.kind.title());
    let steps = [vec![Step::Requests(lists)], crash.steps].concat();
    Some(Trial {
        lasts: CRASH,
        downtime: Downtime::Restart,
        parts: vec![crash.name],
        may_miss: Some(Miss::Always("the client accepts no outdated list")),
        ..subject.trial(FaultKind::OldView, "old-view", "old-view", &fault, steps)
    })
}
