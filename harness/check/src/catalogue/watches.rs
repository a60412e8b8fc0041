//! Trials with faults of watches and connections.

use serde_json::{Value, json};

use super::{Subject, seconds, wait};
use crate::trial::Trial;

/// A client opens a broken watch again within seconds, unless it still has the back-off from an earlier trial. That of
/// client-go is at most 60 s.
const PATIENCE: u64 = 65;
/// client-go notices a dead connection after 45 s, and other clients a silent watch after little more than a minute.
const FOR_SILENCE: u64 = 85;
/// Longer than the minute after which many clients stop retrying.
const FAILING: u64 = 70;
/// The answers to the first request after a cut, with their ranks.
const ANSWERS: [(u16, u32); 7] =
    [(429, 10), (403, 11), (401, 40), (500, 41), (503, 42), (502, 43), (504, 44)];

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let Subject { known, seen, .. } = subject;
    let is_exercised = |resource: &String| {
        let of = |kind: &str| kind.split('.').next().unwrap_or_default().to_lowercase();
        let stem = |kind: &str| of(kind).trim_end_matches(['s', 'y']).to_owned();
        known
            .exercise
            .iter()
            .filter_map(|one| one.object())
            .any(|object| resource.starts_with(&stem(&object.kind)))
    };
    let mut watched: Vec<&String> = seen.watches.keys().collect();
    // The resource that it is there for comes first, and then one that it also writes.
    watched.sort_by_key(|one| (!is_exercised(one), !seen.periodic.keys().any(|kind| kind.resource == **one)));
    let mut all = Vec::new();
    for (place, resource) in (0..).zip(&watched) {
        // Each further resource comes after the variations for the first.
        let later = if place == 0 { 0 } else { 36 + place.min(8) };
        all.extend(
            of_watch(subject, resource).into_iter().map(|one| Trial { rank: one.rank + later, ..one }),
        );
    }
    if !watched.is_empty() {
        all.extend(of_all(subject, watched[0]));
    }
    all
}

fn on_watches(trial: Trial, steps: Vec<Value>) -> Trial {
    Trial { steps, patience: PATIENCE, ends_watches: true, ..trial }
}

/// A cut watch whose next request gets an answer.
fn refused(subject: Subject<'_>, resource: &str, answer: &Value, rank: u32) -> Trial {
    let what = if answer.is_number() { format!("one {answer}") } else { "no answer".to_owned() };
    let fault = format!("a broken watch of {resource} and {what} to the next request for it");
    let trial = subject.trial(
        &format!("watch {resource} {answer}"),
        "watch-error",
        "errors on watches",
        &fault,
        rank,
    );
    let matching = json!({ "verb": ["list", "watch"], "resource": resource });
    let steps = vec![
        subject.rule(json!({ "match": matching, "answer": answer })),
        subject.rule(json!({ "match": { "resource": resource }, "watches": "cut" })),
    ];
    Trial { watch: Some(resource.to_owned()), ..on_watches(trial, steps) }
}

fn of_watch(subject: Subject<'_>, resource: &str) -> Vec<Trial> {
    let mut all: Vec<Trial> =
        ANSWERS.iter().map(|(code, rank)| refused(subject, resource, &json!(code), *rank)).collect();
    let mut add =
        |word: &str, cause: &str, fault: String, rank: u32, mut rule: Value, lasts: u64, patience: u64| {
            let trial = subject.trial(
                &format!("watch {resource} {word}"),
                cause,
                "broken or silent watches",
                &fault,
                rank,
            );
            rule["match"] = json!({ "resource": resource });
            let (ends_watches, watch) = (word != "late", Some(resource.to_owned()));
            // Only the exercise causes events that could be late.
            let needs_exercise = !ends_watches;
            all.push(Trial {
                lasts,
                patience,
                ends_watches,
                needs_exercise,
                watch,
                ..on_watches(trial, vec![subject.rule(rule)])
            });
        };
    let expired = json!({ "watches": "expired", "for": "5s" });
    add(
        "expired",
        "expired-watch",
        format!("a watch of {resource} that ends with 410 Gone"),
        33,
        expired,
        5,
        PATIENCE,
    );
    add(
        "cut",
        "watch-error",
        format!("a broken watch of {resource}"),
        39,
        json!({ "watches": "cut" }),
        0,
        PATIENCE,
    );
    if !subject.known.exercise.is_empty() {
        let late = json!({ "watches": { "late": "3s" }, "for": "15s" });
        add("late", "late-events", format!("events of {resource} that are 3 s late"), 32, late, 15, PATIENCE);
    }
    // One that the server ends after some minutes is silent for that long, by design.
    if !subject.seen.watches[resource] {
        let fault = format!("a watch of {resource} that goes silent");
        add("silent", "silent-watch", fault, 20, json!({ "watches": "silent" }), 60, FOR_SILENCE);
    }
    all
}

/// Cut watches whose requests then fail for long: those of one resource, or all.
fn failing(subject: Subject<'_>, main: &str, only: Option<&str>, rank: u32) -> Trial {
    let (name, fault) = match only {
        Some(one) => (
            format!("watch {one} failing"),
            format!("a broken watch of {one} and {FAILING} s of 500 to the requests for it"),
        ),
        None => (
            "watches-failing".to_owned(),
            format!("broken watches and {FAILING} s of 500 to every list and watch"),
        ),
    };
    let trial = subject.trial(&name, "lasting-watch-errors", "errors on watches", &fault, rank);
    let mut rules = [
        json!({ "match": { "verb": ["list", "watch"] }, "answer": 500, "for": seconds(FAILING) }),
        json!({ "watches": "cut" }),
    ];
    if let Some(resource) = only {
        rules.iter_mut().for_each(|rule| rule["match"]["resource"] = json!(resource));
    }
    let mut steps = Vec::from(rules.map(|rule| subject.rule(rule)));
    steps.extend((!subject.known.exercise.is_empty()).then(|| wait(FAILING)));
    let (smaller, watch) = (vec![refused(subject, main, &json!(500), 0)], only.map(str::to_owned));
    Trial { lasts: FAILING + 20, patience: 75, shows_storm: true, smaller, watch, ..on_watches(trial, steps) }
}

/// The faults that last, or hit all of its connections. `main` is the resource that it is there for.
fn of_all(subject: Subject<'_>, main: &str) -> Vec<Trial> {
    // A client that exits and recovers when all of its watches fail may run on without a single one.
    let mut all = match subject.seen.watches.len() {
        1 => vec![failing(subject, main, None, 21)],
        _ => vec![failing(subject, main, Some(main), 21), failing(subject, main, None, 38)],
    };
    let dead = subject.trial(
        "dead-connections",
        "dead-connection",
        "dead connections",
        "connections to the API that die silently",
        37,
    );
    let dead = on_watches(dead, vec![subject.rule(json!({ "connections": "dead" }))]);
    all.push(Trial { lasts: 50, patience: FOR_SILENCE, ..dead });
    all
}
