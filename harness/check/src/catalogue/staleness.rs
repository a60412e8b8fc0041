//! Trials with a stale cache: the client receives watch events late, misses them, or starts from a stale
//! list.

use std::time::Duration;

use recoup_model::{
    cluster::request::RequestMatch,
    faults::{Exercise, ExerciseAction, Expectation, Kill, RequestsStep, Step, View, WatchFault},
    suite::{Assertion, AtMost},
    time::Span,
};
use serde_json::json;

use super::{
    Subject, action_number, any_of,
    requests::{CRASH, crash_after_last_write},
    watches::{ON_DEMAND, watch_rule},
};
use crate::{
    AppModel, Ownership,
    learn::verb_of,
    manifests::{holds_data, is_cheap, is_resource, without_group},
    pruning::Pruning,
    trial::{Downtime, FaultType, Miss, Trial},
};

const LATE: Span = Span::seconds(3);
/// Longer than the few seconds for which some controllers wait for their cache.
const VERY_LATE: Span = Span::seconds(15);
/// A gap in a watch that is long enough to hide one action.
const GAP: Span = Span::seconds(2);
/// A gap in a watch that is long enough to hide the deletion and recreation of an object.
const LONG_GAP: Span = Span::seconds(10);
/// How long the cache stays stale after a restart. A new process may list immediately, but act only once it
/// holds the Lease.
const BEHIND: Span = Span::seconds(20);
const BEHIND_WITHOUT_LEASE: Span = Span::seconds(6);
const STALE_LIST_REJECTED: Miss = Miss::Always("the application's client does not accept stale lists");

pub(super) fn trials(subject: Subject<'_>) -> Vec<Trial> {
    let known = subject.known;
    let mut all = Vec::new();
    for resource in known.watched_by(subject.seen) {
        let mut trials = expired(subject, resource);
        trials.extend(late(subject, resource));
        trials.extend(missed_while_dead(subject, resource));
        trials.extend(
            actions_on(known, resource)
                .into_iter()
                .filter_map(|action| view_of_former_state(subject, resource, action)),
        );
        if known.is_watched_on_demand(resource) {
            for trial in &mut trials {
                trial.may_miss.get_or_insert(ON_DEMAND);
            }
        }
        all.extend(trials);
    }
    if known.variation.is_none() {
        all.extend(view_of_creation(subject));
    }
    // A stale cache is most dangerous where the application creates objects. Those trials assert a limit on
    // creates, and come first.
    all.sort_by_key(|trial| (trial.race.is_none(), trial.assertions.is_empty()));
    all
}

/// Returns the indices of the actions on `resource` during which faults are injected.
fn actions_on(known: &AppModel, resource: &str) -> Vec<usize> {
    let is_on = |index: &usize| {
        known.exercise[*index].object().is_some_and(|object| is_resource(&object.kind, resource))
    };
    known.own_actions().filter(is_on).collect()
}

/// Whether `action` recreates the object that the previous action deleted.
fn recreates(known: &AppModel, action: usize) -> bool {
    let created = known.exercise[action].created();
    action > 0 && created.is_some() && created == known.exercise[action - 1].delete
}

/// Returns a rule for the watches of `resource` that takes effect when `action` starts.
fn from_action(
    subject: Subject<'_>,
    resource: &str,
    fault: WatchFault,
    action: usize,
    duration: Span,
) -> RequestsStep {
    let mut rule = RequestsStep { duration: Some(duration), ..watch_rule(subject, Some(resource), fault) };
    rule.matching.from_action = action_number(action);
    rule
}

/// Limits the matching writes in `action` to the highest count of any run without faults.
fn usual_limit(known: &AppModel, verb: &str, resource: &str, action: usize) -> AtMost {
    let matching = RequestMatch {
        verb: any_of([verb]),
        resource: any_of([resource]),
        subresource: any_of([""]),
        ..RequestMatch::default()
    };
    let counts = known.usual_writes.iter().map(|writes| {
        writes
            .in_action(action)
            .iter()
            .filter(|write| write.applied && matching.matches(&write.request))
            .count()
    });
    let count = u32::try_from(counts.max().unwrap_or_default()).unwrap_or(u32::MAX);
    AtMost { matching, count, in_action: action_number(action) }
}

/// Returns trials in which a watch misses events and then expires with 410 Gone, so that the client sees the
/// changes only when it relists.
fn expired(subject: Subject<'_>, resource: &str) -> Vec<Trial> {
    let known = subject.known;
    let trial = |word: &str, missed: &str, steps: Vec<Step>| {
        let fault = format!("a watch of {resource} that {missed}expires with 410 Gone");
        subject.trial(
            FaultType::ExpiredWatch,
            &format!("watch {resource} expired {word}"),
            "expired-watch",
            &fault,
            steps,
        )
    };
    let rule =
        |action: usize| Step::Requests(from_action(subject, resource, WatchFault::Expired, action, GAP));
    let during = |action: usize| Trial {
        class: subject.class(&format!(
            "expired {resource} {} {}",
            verb_of(&known.exercise[action]),
            if actions_on(known, resource).contains(&action) { "itself" } else { "owner" }
        )),
        ..trial(
            &(action + 1).to_string(),
            &format!("misses {} and ", known.exercise[action].title()),
            vec![rule(action)],
        )
    };
    // Reversed, because the deletion at the end is the most likely to be missed permanently.
    let mut all: Vec<Trial> = actions_on(known, resource).into_iter().rev().map(during).collect();
    // The relist shows a different object under a known name, which an informer reports as an update. See
    // `SharedInformer` in
    // <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/shared_informer.go>.
    if let Some(creation) = actions_on(known, resource).into_iter().find(|action| recreates(known, *action)) {
        let deletion = creation - 1;
        let rule = from_action(subject, resource, WatchFault::Expired, deletion, LONG_GAP);
        let missed = format!("misses both {} and its recreation, and ", known.exercise[deletion].title());
        let mut replaced = trial("replaced", &missed, vec![Step::Requests(rule)]);
        replaced.lasts = LONG_GAP.0;
        replaced.recovery_timeout += LONG_GAP.0;
        all.insert(0, replaced);
    }
    if !all.is_empty() || known.variation.is_some() {
        return all;
    }
    if let Some(exercise) = dummy_object(subject, resource) {
        all.push(trial("other", "misses the deletion of an unrelated object and ", vec![rule(1), exercise]));
    }
    if known.writes(resource) {
        all.extend(
            known
                .exercise
                .iter()
                .enumerate()
                .position(|(index, action)| {
                    action.delete.is_some() && Some(index) >= known.first_action_with(resource)
                })
                .map(during),
        );
    }
    let at_any_time =
        RequestsStep { duration: Some(GAP), ..watch_rule(subject, Some(resource), WatchFault::Expired) };
    let mut plain = trial("", "", vec![Step::Requests(at_any_time)]);
    plain.class.take_if(|_| !all.is_empty());
    all.push(plain);
    all
}

/// Returns a step that creates and deletes an empty dummy object, which passes through the application's
/// cache.
fn dummy_object(subject: Subject<'_>, resource: &str) -> Option<Step> {
    let kind = ["Secret", "ConfigMap"].into_iter().find(|kind| is_resource(kind, resource))?;
    if subject.known.ownership == Ownership::Foreign {
        return None;
    }
    let of_exercise = subject.known.exercise.iter().find_map(|action| action.object()?.namespace);
    let namespace = of_exercise.unwrap_or_else(|| subject.workload.pods.namespace.clone());
    if namespace.is_empty() {
        return None;
    }
    let manifest = json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": "recoup-bystander", "namespace": namespace } });
    let unjudged = ExerciseAction { expect: Some(Expectation::default()), ..ExerciseAction::default() };
    let creation = ExerciseAction { create: Some(manifest), ..unjudged.clone() };
    let deletion = ExerciseAction { delete: creation.object(), ..unjudged };
    Some(Step::Exercise(Exercise {
        actions: vec![creation, deletion],
        within: Span::seconds(60),
        records: Vec::new(),
    }))
}

/// Returns trials that delay the watch events of `resource`, while other watches stay current.
fn late(subject: Subject<'_>, resource: &str) -> Vec<Trial> {
    let known = subject.known;
    // Deletions do not count: any controller recreates a child until it sees that the owner is gone.
    let creating = known.own_actions().filter(|action| known.exercise[*action].delete.is_none());
    let limit = creating
        .map(|action| (action, usual_limit(known, "create", resource, action)))
        .find(|(_, limit)| limit.count > 0);
    let trial = |delay: Span, word: &str| {
        let first = known.first_action_with(resource).unwrap_or_default().max(known.own_actions().start);
        let action = limit.as_ref().map_or(first, |(action, _)| *action);
        let rule = from_action(subject, resource, WatchFault::Late(delay), action, VERY_LATE);
        let fault = format!("a {delay} delay of watch events for {resource}");
        let name = format!("watch {resource} {word}");
        let mut trial =
            subject.trial(FaultType::LateEvents, &name, "late-events", &fault, vec![Step::Requests(rule)]);
        trial.lasts = delay.0 * 2;
        trial.race = known.races.iter().find(|race| race.action == action).cloned();
        trial.recovery_timeout += delay.0 * 2;
        if !is_cheap(resource) {
            trial.assertions.extend(limit.clone().map(|(_, limit)| Assertion::AtMost(limit)));
        }
        trial
    };
    let mut all = vec![trial(LATE, "late")];
    if !has_events(subject, resource) {
        all[0].pruned = Some(Pruning::NoEvents);
    } else if known.variation.is_none() && (known.writes(resource) || known.exercises(resource)) {
        let mut very_late = trial(VERY_LATE, "very late");
        // A controller that gives up waiting for its cache can duplicate only objects with generated names.
        let mut generated = known.own_actions().flat_map(|action| known.generated_in(action));
        very_late.class.take_if(|_| !generated.any(|of| is_resource(&of.kind, resource)));
        all.push(very_late);
    }
    all
}

fn has_events(subject: Subject<'_>, resource: &str) -> bool {
    let known = subject.known;
    if known.variation.is_none() {
        return known.writes(resource)
            || known.exercises(resource)
            || (resource == "pods" && !known.written.is_empty());
    }
    let mut own =
        subject.seen.exercised.iter().filter(|request| known.own_actions().contains(&request.action));
    !actions_on(known, resource).is_empty()
        || own.any(|request| request.kind.is_write() && request.kind.resource == resource)
}

/// Returns a trial that kills the process at its next Lease renewal, before it receives the event for a
/// change or a deletion. The restart trial covers creations.
fn missed_while_dead(subject: Subject<'_>, resource: &str) -> Option<Trial> {
    let known = subject.known;
    let election = subject.seen.election.as_ref().filter(|election| election.pause < VERY_LATE.0)?;
    let action =
        actions_on(known, resource).into_iter().find(|action| known.exercise[*action].created().is_none())?;
    let unheard = Span(election.pause + Duration::from_secs(1));
    let renewal = RequestMatch { from_action: action_number(action), ..election.renewal.matching() };
    let rules = [
        RequestsStep { kill: Some(Kill::AfterWrite), ..subject.rule(renewal) },
        from_action(subject, resource, WatchFault::Late(unheard), action, Span::seconds(1)),
    ];
    let fault = format!("a crash before the application sees {}", known.exercise[action].title());
    let name = format!("watch {resource} dead {}", action + 1);
    Some(Trial {
        class: subject.class(&format!("dead {resource} {}", verb_of(&known.exercise[action]))),
        lasts: CRASH,
        downtime: Downtime::Restart,
        ..subject.trial(
            FaultType::MissedChange,
            &name,
            "change-during-crash",
            &fault,
            rules.map(Step::Requests).into(),
        )
    })
}

/// Returns a rule that serves the next list of each resource from the state right after `action`.
fn old_lists(subject: Subject<'_>, resources: &[&str], action: usize) -> Option<Step> {
    let matching = RequestMatch {
        verb: any_of(["list"]),
        resource: Some(any_of(resources.iter().copied())?),
        from_action: action_number(action),
        ..RequestMatch::default()
    };
    let times = u32::try_from(resources.len()).ok();
    Some(Step::Requests(RequestsStep { view: Some(View::Old), times, ..subject.rule(matching) }))
}

/// Returns a trial that kills the application late in the first action, and then serves lists that lack its
/// writes.
///
/// Only informers accept such a list, and they are recognized by the timeout on their watches. See
/// `relistResourceVersion` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/cache/reflector.go>.
fn view_of_creation(subject: Subject<'_>) -> Option<Trial> {
    let crash = crash_after_last_write(subject, 0)?;
    let informed = subject.seen.watches.iter().filter(|(_, watched)| watched.timeout.is_some());
    let informed: Vec<&str> = informed.map(|(resource, _)| resource.as_str()).collect();
    let fault = format!("{} and a restart with a stale cache", crash.fault);
    let steps = [vec![old_lists(subject, &informed, 0)?], crash.steps].concat();
    Some(Trial {
        lasts: CRASH,
        downtime: Downtime::Restart,
        parts: vec![crash.name],
        may_miss: Some(STALE_LIST_REJECTED),
        fault,
        ..subject.trial(FaultType::StaleCache, "old-view", "old-view", "", steps)
    })
}

/// Returns a trial in which a restarted process sees an object as it was before `action`: still terminating
/// although it was recreated, or without a change to its spec.
fn view_of_former_state(subject: Subject<'_>, resource: &str, action: usize) -> Option<Trial> {
    let known = subject.known;
    let watched = subject.seen.watches.get(resource).filter(|watched| watched.timeout.is_some())?;
    let is_final = recreates(known, action)
        || known.variation.as_ref().is_some_and(|variation| variation.is_irreversible);
    // The operator reverts a change to a child, so the stale state of a child would be the correct one.
    let is_change = known.exercise[action].patch.is_some()
        && known.samples.iter().any(|sample| is_resource(&sample.object.kind, resource));
    if !is_final && !is_change {
        return None;
    }
    let delay = if subject.seen.election.is_some() { BEHIND } else { BEHIND_WITHOUT_LEASE };
    let crash = crash_after_last_write(subject, action)?;
    let viewed = if recreates(known, action) { action - 1 } else { action };
    // Skip the watches that are already open, which match first.
    let behind = RequestsStep {
        nth: Some(watched.count + 1),
        ..from_action(subject, resource, WatchFault::Late(delay), action, GAP)
    };
    let steps =
        [vec![old_lists(subject, &[resource], viewed)?], crash.steps, vec![Step::Requests(behind)]].concat();
    let costly = known.written.iter().map(|collection| without_group(&collection.kind)).filter(|kind| {
        // Any operator follows a stale spec for a moment. That is a bug if it deletes data or a cluster IP for it.
        let is_created = usual_limit(known, "create", kind, action).count > 0;
        if is_final { holds_data(kind) } else { is_created && (holds_data(kind) || *kind == "services") }
    });
    let assertions: Vec<Assertion> =
        costly.map(|kind| Assertion::AtMost(usual_limit(known, "delete", kind, action))).collect();
    let has_earlier =
        actions_on(known, resource).into_iter().any(|other| other < action && recreates(known, other));
    let name = if is_final && !has_earlier {
        format!("old-view {resource}")
    } else {
        format!("old-view {resource} {}", action + 1)
    };
    let class = format!("old-view {resource} {} {}", verb_of(&known.exercise[action]), assertions.len());
    let view: String = match known.exercise[action].created() {
        Some(object) => format!("that still shows the deleted {}", object.name),
        None => format!("from before {}", known.exercise[action].title()),
    };
    let fault = format!("a restart with a stale cache of {resource} {view}");
    let trial = subject.trial(FaultType::StaleCache, &name, "old-view", &fault, steps);
    Some(Trial {
        class: subject.class(&class),
        lasts: CRASH + delay.0,
        recovery_timeout: trial.recovery_timeout + BEHIND.0,
        downtime: Downtime::Restart,
        may_miss: Some(STALE_LIST_REJECTED),
        assertions,
        ..trial
    })
}
