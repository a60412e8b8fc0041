//! Trials with faults of single requests: those that come by themselves, and those that the exercise causes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Subject, seconds};
use crate::{
    behaviour::RequestKind,
    trial::{Allowance, RESTART, Trial},
};

/// Some controllers try again only a minute after an error.
pub(super) const PATIENCE: u64 = 75;
/// The most writes of one kind that are interrupted, each in a trial of its own.
const MOST_WRITES: usize = 6;

/// What a single request gets, as a name, words and the fields of a rule, with the rank for a write that comes by itself.
/// Clients expect an API server to be overloaded, and seldom to refuse them.
fn harms(kind: &RequestKind) -> Vec<(String, String, Value, u32)> {
    let statuses = [(403, 6), (401, 7), (500, 26), (429, 27), (409, 28), (503, 45), (502, 46), (504, 47)];
    let statuses = statuses.into_iter().filter(|(code, _)| *code != 409 || kind.is_write());
    let answered = statuses
        .map(|(code, rank)| (code.to_string(), format!("one {code} to"), json!({ "answer": code }), rank));
    let others = [
        ("slow", "a delay of 5 s of", json!({ "delay": "5s" }), 48),
        ("hanging", "no answer to", json!({ "answer": "never" }), 49),
    ];
    answered
        .chain(others.map(|(name, words, rule, rank)| (name.to_owned(), words.to_owned(), rule, rank)))
        .collect()
}

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let mut all = Vec::new();
    for (kind, period) in &subject.seen.periodic {
        let mut harms = harms(kind);
        let lost = ("lost".to_owned(), "a lost answer to".to_owned(), json!({ "answer": "lost" }), 29);
        harms.extend(kind.is_write().then_some(lost));
        // Libraries for leader election retry, and a failed read is seldom acted on.
        let later = if kind.is_write() && kind.resource != "leases" { 0 } else { 40 };
        for harm in harms {
            let trial = single(subject, kind, harm, period * 2 + 10);
            all.push(Trial { rank: trial.rank + later, lasts: *period, ..trial });
        }
    }
    let exercised: BTreeSet<&RequestKind> = subject.seen.exercised.iter().map(|(kind, _)| kind).collect();
    let limit = 20 + 10 * subject.known.exercise.len() as u64;
    for kind in &exercised {
        for harm in harms(kind) {
            let trial = single(subject, kind, harm, limit);
            let later = if kind.is_write() { 0 } else { 20 };
            all.push(Trial { rank: trial.rank.max(25) + 15 + later, needs_exercise: true, ..trial });
        }
    }
    all.extend(failing_writes(subject, &exercised));
    all.extend(interrupted_writes(subject, limit));
    all.extend(old_view(subject, limit));
    all
}

/// `limit` is the time in which the request comes.
fn single(subject: Subject<'_>, kind: &RequestKind, harm: (String, String, Value, u32), limit: u64) -> Trial {
    let ((name, words, mut rule, rank), title) = (harm, kind.title());
    (rule["match"], rule["within"]) = (kind.matching(), seconds(limit));
    let verb = if name == "hanging" { "hanging" } else { "failed" };
    let (cause, fault) = (format!("{verb} {} {}", kind.verb, kind.resource), format!("{words} `{title}`"));
    let trial = subject.trial(&format!("{title} {name}"), &cause, "faults of single requests", &fault, rank);
    Trial { steps: vec![subject.rule(rule)], patience: PATIENCE, ..trial }
}

/// Every write of the exercise fails for some time.
fn failing_writes(subject: Subject<'_>, kinds: &BTreeSet<&RequestKind>) -> Option<Trial> {
    let writes = kinds.iter().filter(|kind| kind.is_write());
    let (verbs, resources): (BTreeSet<_>, BTreeSet<_>) =
        writes.map(|kind| (&kind.verb, &kind.resource)).unzip();
    verbs.first()?;
    let rule = json!({ "match": { "verb": verbs, "resource": resources }, "answer": 500, "for": "10s" });
    let trial = subject.trial(
        "writes-failing",
        "lasting-write-errors",
        "lasting errors",
        "10 s of 500 to its writes",
        13,
    );
    Some(Trial {
        steps: vec![subject.rule(rule)],
        lasts: 15,
        patience: PATIENCE,
        needs_exercise: true,
        shows_storm: true,
        ..trial
    })
}

/// A crash after each write of the exercise, and a lost answer to each.
fn interrupted_writes(subject: Subject<'_>, limit: u64) -> Vec<Trial> {
    let (mut all, mut counts) = (Vec::new(), BTreeMap::<&RequestKind, usize>::new());
    let writes: Vec<_> = subject.seen.exercised.iter().filter(|(kind, _)| kind.is_write()).collect();
    for (place, (kind, action)) in writes.iter().enumerate() {
        let nth = *counts.entry(kind).and_modify(|count| *count += 1).or_insert(1);
        if nth > MOST_WRITES {
            continue;
        }
        let (title, action_done) = (kind.title(), &subject.known.exercise[*action]);
        // Work that is half done is the risk: after a creation, or in a deletion that has further writes.
        let is_unfinished = writes.get(place + 1).is_some_and(|(_, next)| next == action);
        let rank =
            if kind.verb == "create" || (action_done.delete.is_some() && is_unfinished) { 14 } else { 24 };
        let is_only = writes.iter().filter(|(other, _)| other == kind).count() == 1;
        let write = if is_only { format!("`{title}`") } else { format!("`{title}` number {nth}") };
        let mut add = |name: &str,
                       group: &'static str,
                       fault: String,
                       mut rule: Value,
                       rank: u32,
                       allowance: Allowance| {
            (rule["match"], rule["within"]) = (kind.matching(), seconds(limit));
            if nth > 1 {
                rule["nth"] = json!(nth);
            }
            let trial =
                subject.trial(&format!("{name} {title} {nth}"), "interrupted-write", group, &fault, rank);
            let (steps, lasts) =
                (vec![subject.rule(rule)], if allowance == Allowance::Restart { 25 } else { 5 });
            all.push(Trial { steps, lasts, patience: PATIENCE, allowance, needs_exercise: true, ..trial });
        };
        add(
            "lost",
            "lost answers",
            format!("a lost answer to {write}"),
            json!({ "answer": "lost" }),
            rank,
            Allowance::None,
        );
        let crash = json!({ "kill": "afterWrite" });
        add(
            "crash",
            "crashes after writes",
            format!("a crash right after {write}"),
            crash,
            rank + 1,
            Allowance::Restart,
        );
    }
    all
}

/// A crash after the last write of the first action, and then a list without what that action has done. Only informers
/// accept such a list, and their watches have a timeout.
fn old_view(subject: Subject<'_>, limit: u64) -> Option<Trial> {
    let writes = subject.seen.exercised.iter().filter(|(kind, action)| kind.is_write() && *action == 0);
    let (last, _) = writes.clone().next_back()?;
    let listed = subject.seen.watches.iter().filter(|(_, has_timeout)| **has_timeout);
    let listed: Vec<&String> = listed.map(|(resource, _)| resource).collect();
    let (within, nth) = (seconds(limit + RESTART), writes.filter(|(kind, _)| kind == last).count());
    let matching = json!({ "verb": "list", "resource": listed });
    let steps = vec![
        subject.rule(json!({ "match": matching, "view": "old", "times": listed.len(), "within": within })),
        subject.rule(json!({ "match": last.matching(), "nth": nth, "kill": "afterWrite", "within": within })),
    ];
    let fault = format!("a crash right after `{}` and a start with outdated lists", last.title());
    let trial = subject.trial("old-view", "old-view", "outdated lists", &fault, 50);
    let allowance = Allowance::Restart;
    let trial = Trial { steps, lasts: 25, patience: PATIENCE, allowance, needs_exercise: true, ..trial };
    (!listed.is_empty()).then_some(trial)
}
