//! Tells harm from correct behaviour, by the result and the record of a trial.

use std::{cmp::Reverse, time::Duration};

use recoup_model::{
    faults::Difference,
    result::{AssertionResult, Cause, ExperimentResult, Kind, Measure, Verdict},
    time::Span,
};

use crate::{
    Knowledge, Ran,
    behaviour::Requests,
    trial::{RESTART, Trial},
    yaml::slug,
};

/// What a fault has done to the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    /// A replica has written after it had lost its Lease.
    TwoLeaders,
    /// It has repeated a failed request without a pause.
    RetryStorm,
    /// Its users had an outage.
    Outage { stream: String },
    /// An assertion of its Application file on a stream has failed, and is not about an outage.
    Asserted { stream: String, assertion: String },
    /// It has fewer ready pods at the end.
    NotWhole,
    /// It runs, and has not opened its watches of these resources again.
    LostWatch { of: Vec<String> },
    /// An action of the exercise had other consequences than without the fault.
    Objects { action: usize, difference: Difference },
}

/// What a trial has shown.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Harmless,
    /// Each harm with its evidence, the likeliest cause first.
    Harmed(Vec<(Harm, String)>),
    /// A busy machine may have made a condition fail, or an outage is too close to its limit.
    Open(String),
    /// Why there is no result, and whether the application may be damaged nonetheless.
    Unmeasured(String, bool),
}

impl Harm {
    /// The beginning of a finding's name.
    pub fn name(&self) -> String {
        let kind = |kind: &str| slug(kind.split('.').next().unwrap_or_default());
        match self {
            Harm::TwoLeaders => "two-leaders".to_owned(),
            Harm::RetryStorm => "retry-storm".to_owned(),
            Harm::Outage { .. } => "outage".to_owned(),
            Harm::Asserted { assertion, .. } => slug(&format!("failed {assertion}")),
            Harm::NotWhole => "not-whole".to_owned(),
            Harm::LostWatch { .. } => "lost-watch".to_owned(),
            Harm::Objects { difference, .. } => match difference {
                Difference::NotDeleted { .. } => "hanging-deletion".to_owned(),
                Difference::Count { of, wanted: 0, .. } => format!("orphaned-{}", kind(&of.kind)),
                Difference::Count { of, found, wanted } if found.len() > *wanted => {
                    format!("duplicate-{}", kind(&of.kind))
                }
                Difference::Count { of, .. } => format!("missing-{}", kind(&of.kind)),
                Difference::Missing { object } => format!("missing-{}", kind(&object.kind)),
                Difference::Field { object, .. } => format!("stale-{}", kind(&object.kind)),
                Difference::CreatedAgain { object } => format!("recreated-{}", kind(&object.kind)),
            },
        }
    }

    /// The stream that shows it, if any.
    pub fn stream(&self) -> Option<&str> {
        match self {
            Harm::Outage { stream } | Harm::Asserted { stream, .. } => Some(stream),
            _ => None,
        }
    }

    /// The end of a finding's sentence.
    pub fn describe(&self, application: &str) -> String {
        match self {
            Harm::TwoLeaders => format!("two replicas of {application} act as the leader"),
            Harm::RetryStorm => format!("{application} retries without a back-off"),
            Harm::Outage { .. } => format!("the users of {application} have an outage"),
            Harm::Asserted { assertion, .. } => format!("{application} fails its assertion `{assertion}`"),
            Harm::NotWhole => format!("the pods of {application} do not become ready again"),
            Harm::LostWatch { of } => {
                format!("{application} keeps running without its watch of {}", of.join(" and "))
            }
            Harm::Objects { difference, .. } => match difference {
                Difference::NotDeleted { object, .. } => format!("the deletion of {} hangs", object.kind),
                Difference::Count { of, wanted: 0, .. } => format!("{application} leaves {} behind", of.kind),
                Difference::Count { of, found, wanted } if found.len() > *wanted => {
                    format!("{application} creates too many {}", of.kind)
                }
                Difference::Count { of, .. } => format!("{application} does not create its {}", of.kind),
                Difference::Missing { object } => {
                    format!("one of the {} of {application} is missing", object.kind)
                }
                Difference::Field { object, .. } => {
                    format!("{application} does not bring {} up to date", object.kind)
                }
                Difference::CreatedAgain { object } => {
                    format!("{application} deletes {} and creates them again", object.kind)
                }
            },
        }
    }
}

/// Judges a trial. What it has done to the cluster is not the application's harm.
pub(crate) fn outcome(ran: &Ran, trial: &Trial, known: &Knowledge, only_for: Option<&Harm>) -> Outcome {
    let result = &ran.result;
    if let Some(doubt) = result.typed_reasons().into_iter().find(|reason| reason.kind().is_doubt()) {
        return Outcome::Unmeasured(doubt.text.clone(), doubt.kind() != Kind::NoEffect);
    }
    let whole = result.application.iter().map(|one| &one.whole);
    let is_own =
        |one: &&AssertionResult| !matches!(one.kind(), Kind::NoLostWrites | Kind::Drain | Kind::Step);
    let mut conditions: Vec<&AssertionResult> =
        result.assertions.iter().chain(whole).filter(is_own).collect();
    // The longest outage is the likeliest to exceed its limit again.
    conditions.sort_by_key(|one| Reverse(length(one).unwrap_or(Span(Duration::MAX))));
    let failed = conditions.iter().filter(|one| one.verdict == Verdict::Fail);
    let mut harms: Vec<(Harm, String)> = failed
        .filter_map(|one| Some((harm(one, ran, trial, known, only_for)?, one.detail.clone())))
        .collect();
    harms.sort_by_key(|(harm, _)| match harm {
        Harm::TwoLeaders => 0,
        Harm::RetryStorm => 1,
        Harm::NotWhole => 2,
        Harm::Outage { .. } | Harm::Asserted { .. } => 3,
        Harm::LostWatch { .. } => 4,
        Harm::Objects { .. } => 5,
    });
    let is_close = |one: &AssertionResult| {
        one.verdict == Verdict::Inconclusive
            && one.kind() == Kind::Gap
            && harm(one, ran, trial, known, only_for).is_some()
    };
    match conditions.iter().find(|one| one.cause == Some(Cause::Spoiled) || is_close(one)) {
        _ if !harms.is_empty() => Outcome::Harmed(harms),
        Some(open) => Outcome::Open(format!("{}: {}", open.name, open.detail)),
        None => Outcome::Harmless,
    }
}

/// The length of what a condition has measured, if that has ended.
fn length(condition: &AssertionResult) -> Option<Span> {
    match condition.measure? {
        Measure::Measured { value, .. } => Some(value),
        _ => None,
    }
}

/// True if a container has exited or a pod was replaced.
fn has_restarted(result: &ExperimentResult) -> bool {
    result.application.iter().flat_map(|one| &one.pods).any(|pod| pod.restarts > 0 || pod.status == "Deleted")
}

/// The harm that a failed condition shows. An exit that recovers is correct, with all that follows from it: a short outage,
/// watches that are opened only when they are needed, and writes at the start.
fn harm(
    failed: &AssertionResult,
    ran: &Ran,
    trial: &Trial,
    known: &Knowledge,
    only_for: Option<&Harm>,
) -> Option<Harm> {
    let has_restarted = has_restarted(&ran.result);
    let topic = failed.topic();
    let stream = topic.subject.split('/').next().unwrap_or_default().to_owned();
    match topic.kind {
        Kind::Application => Some(Harm::NotWhole),
        Kind::NoRetryStorm => Some(Harm::RetryStorm),
        Kind::NoWritesWithoutLease => (!has_restarted).then_some(Harm::TwoLeaders),
        Kind::WatchesReturn if has_restarted => None,
        Kind::WatchesReturn => {
            let requests = Requests::of(&ran.records);
            let mut of: Vec<String> = Vec::new();
            for (workload, seen) in trial.clients(known) {
                let open = requests.watched(workload);
                of.extend(seen.watches.keys().filter(|resource| !open.contains_key(*resource)).cloned());
            }
            // Another replica still has it, or a silent one is still open.
            if of.is_empty() {
                let all = trial.clients(known).flat_map(|(_, seen)| seen.watches.keys());
                of.extend(all.filter(|one| trial.watch.as_ref().is_none_or(|hit| hit == *one)).cloned());
            }
            Some(Harm::LostWatch { of })
        }
        Kind::Exercise => {
            let listed = ran.exercises();
            let step = *listed.0.keys().next()?;
            let (action, _, differences) = listed.unmet(step, &trial.exercise(known, only_for))?;
            Some(Harm::Objects { action, difference: differences.into_iter().next()? })
        }
        Kind::Gap => {
            let is_restart = length(failed).is_some_and(|length| length.0 <= Duration::from_secs(RESTART));
            let is_asserted = known.assertions_on(&stream).next().is_some();
            (is_asserted || !(has_restarted && is_restart)).then_some(Harm::Outage { stream })
        }
        _ => Some(Harm::Asserted { stream, assertion: failed.name.clone() }),
    }
}
