//! Trials in which the application loses its leader. Their durations are derived from the leader election
//! lock.

use std::time::Duration;

use recoup_model::{
    action::Signal,
    cluster::{client::Client, request::RequestMatch},
    faults::{Answer, Kill, KillPods, RequestsStep, Step},
    suite::Assertion,
    time::Span,
};

use super::{Subject, WRITE_TIMEOUT, any_of, before_exercise};
use crate::{
    learn::Election,
    trial::{Downtime, FaultType, Trial},
};

/// How long a former leader stays cut off from its lock after the takeover, to see whether it keeps writing.
const DEPOSED: Duration = Duration::from_secs(12);
/// The recovery timeout. It includes the restart backoff of a leader that exits.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let mut all = match &subject.seen.election {
        Some(election) => vec![
            cut_off(subject, election, None),
            crash(subject, election),
            cut_off(subject, election, Some(WRITE_TIMEOUT)),
        ],
        // The replicas may elect a leader without using the Kubernetes API.
        None if subject.workload.replicas > Some(1) => vec![crash_of_replica(subject)],
        None => Vec::new(),
    };
    for trial in &mut all {
        trial.downtime = Downtime::UntilReady;
        trial.recovery_timeout = RECOVERY_TIMEOUT;
    }
    all
}

fn next_renewal(election: &Election) -> Option<Span> {
    Some(Span(election.pause * 2 + RECOVERY_TIMEOUT))
}

/// Kills the replica that next renews the lock. This finds the leader without interpreting its holder
/// identity.
fn crash(subject: Subject<'_>, election: &Election) -> Trial {
    let rule = RequestsStep {
        kill: Some(Kill::AfterWrite),
        within: next_renewal(election),
        ..subject.rule(election.renewal.matching())
    };
    let steps = before_exercise(subject.known, vec![Step::Requests(rule)], election.pause);
    let trial =
        subject.trial(FaultType::LeaderLoss, "leader-killed", "leader-loss", "a crash of the leader", steps);
    Trial { lasts: election.takeover(), ..trial }
}

fn crash_of_replica(subject: Subject<'_>) -> Trial {
    let kill = KillPods {
        of: Some(subject.workload.pods.clone()),
        count: Some(1),
        signal: Some(Signal::Kill),
        ..KillPods::default()
    };
    let steps = vec![Step::KillPods(kill)];
    let trial = subject.trial(
        FaultType::LeaderLoss,
        "replica-killed",
        "replica-loss",
        "a crash of one replica",
        steps,
    );
    Trial { lasts: subject.known.restart.0, ..trial }
}

/// Fails the leader's requests for the lock, immediately or after `delay`. Its other requests succeed.
fn cut_off(subject: Subject<'_>, election: &Election, delay: Option<Span>) -> Trial {
    let lock = &election.lock;
    let matching = RequestMatch {
        resource: any_of([&*lock.resource]),
        name: any_of([&*lock.name]),
        ..RequestMatch::default()
    };
    let expired = if election.has_standby { election.takeover() } else { election.duration + election.pause };
    let length = if election.has_standby { expired + DEPOSED } else { expired };
    let mut leader = subject.workload.client();
    if let Client::Pods(pods) = &mut leader {
        // The lock may be in another namespace than the pods.
        pods.holder_of = Some(lock.to_string());
    }
    let rule = RequestsStep {
        of: leader,
        answer: Some(Answer::Status(if delay.is_some() { 504 } else { 500 })),
        delay,
        duration: Some(Span(length)),
        within: next_renewal(election),
        ..subject.rule(matching)
    };
    let name = if delay.is_some() { "leader-hanging" } else { "leader-cut-off" };
    let verb = if delay.is_some() { "hanging" } else { "failed" };
    let fault = format!("{} s of {verb} renewals of {}", length.as_secs(), lock.title());
    let steps = before_exercise(subject.known, vec![Step::Requests(rule)], expired);
    let mut trial = subject.trial(FaultType::LeaderLoss, name, "leader-cut-off", &fault, steps);
    if election.has_standby {
        trial.lasts = length + election.pause;
        trial.assertions.push(Assertion::NoWritesWithoutLease(lock.to_string()));
    } else {
        trial.lasts = length + election.takeover();
        // Without a second replica, a renewal that hangs cannot lead to two leaders.
        trial.class.take_if(|_| delay.is_some());
    }
    trial
}
