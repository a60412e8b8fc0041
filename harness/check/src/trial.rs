//! One fault for the application, and the plan that says what must hold under it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    faults::{Exercise, ExerciseAction, RequestsStep, Step, Wait},
    plan::Plan,
    suite::{Assertion, Gap, Nothing, Resumes},
    time::Span,
};

use crate::{
    Knowledge,
    knowledge::{NO_PANIC, is_about},
    learn::{Behaviour, Election, RequestKind},
    pruning::Pruning,
};

/// A takeover with the usual Lease of 15 s, for which every trial's patience has room.
const USUAL_TAKEOVER: Duration = Duration::from_secs(25);
/// The longest duration of a quick trial.
const QUICK: Duration = Duration::from_secs(20);
/// For how long an experiment observes beyond its limits.
const OVERTIME: Duration = Duration::from_secs(20);
/// An application may notice a fault only in the next round of its loop.
const NEXT_ROUND: Span = Span::seconds(12);
/// A client that gives up after a fault does that within this time.
const GIVEN_UP: Span = Span::seconds(1);
/// The time in which an untouched object may return to its state.
const RESTORED: Span = Span::seconds(30);

/// The kinds of faults, the quickest and the likeliest to do harm first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    BrokenWatch,
    FailedRequest,
    LostAnswer,
    CrashAfterWrite,
    WatchError,
    ExpiredWatch,
    LateEvents,
    LateAnswer,
    LastingErrors,
    MissedChange,
    Restart,
    OldView,
    LeaderLoss,
    SlowRequest,
    SilentWatch,
    DeadConnections,
    LastingWatchErrors,
    ApiOutage,
    RestartWithoutApi,
    Drain,
    Pair,
}

impl FaultKind {
    /// Its name in reports.
    pub fn title(self) -> &'static str {
        match self {
            FaultKind::BrokenWatch => "broken watches",
            FaultKind::FailedRequest => "failed requests",
            FaultKind::LostAnswer => "lost answers",
            FaultKind::CrashAfterWrite => "crashes after writes",
            FaultKind::WatchError => "errors on watches",
            FaultKind::ExpiredWatch => "expired watches",
            FaultKind::LateEvents => "late events",
            FaultKind::LastingErrors => "lasting errors",
            FaultKind::LateAnswer => "late answers",
            FaultKind::MissedChange => "changes during a crash",
            FaultKind::Restart => "restarts",
            FaultKind::OldView => "outdated lists",
            FaultKind::LeaderLoss => "losses of the leader",
            FaultKind::SlowRequest => "slow requests",
            FaultKind::SilentWatch => "silent watches",
            FaultKind::DeadConnections => "dead connections",
            FaultKind::LastingWatchErrors => "lasting errors on watches",
            FaultKind::ApiOutage => "outages of the API",
            FaultKind::RestartWithoutApi => "restarts without the API",
            FaultKind::Drain => "drains",
            FaultKind::Pair => "pairs of faults",
        }
    }

    /// False if the kubelet's back-off or the wait for a Lease is a part of what is tried.
    fn allows_shortcuts(self) -> bool {
        !matches!(
            self,
            FaultKind::LeaderLoss | FaultKind::Restart | FaultKind::ApiOutage | FaultKind::RestartWithoutApi
        )
    }
}

/// Why a sound client may not send what a fault waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    /// A second try may hit.
    Sometimes(&'static str),
    /// Its library decides that, so a second try would miss too.
    Always(&'static str),
}

/// For how long the application's users may go without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Downtime {
    /// The fault leaves its pods alone.
    None,
    /// The fault kills its containers.
    Restart,
    /// The fault takes its leader or its pods away, and nothing on so small a cluster stands in for them.
    UntilReady,
}

/// A fault for the application.
#[derive(Clone, Debug)]
pub(crate) struct Trial {
    /// One word, which no other trial has.
    pub name: String,
    pub kind: FaultKind,
    /// The end of a finding's name, as in `watch-error`. Faults that have the same and do the same harm are one finding.
    pub cause: String,
    /// The fault, as it follows the word `after`.
    pub fault: String,
    /// The steps before the exercise.
    pub steps: Vec<Step>,
    /// About how long the fault and the recovery take.
    pub lasts: Duration,
    /// The time that an application with the usual timing gets to react.
    pub patience: Duration,
    pub downtime: Downtime,
    /// What must hold beside the assertions of all trials.
    pub assertions: Vec<Assertion>,
    /// The names of the trials with a part of its fault. They come first, and a harm that they do is theirs.
    pub parts: Vec<String>,
    pub may_miss: Option<Miss>,
    /// The rule by which another trial stands for it.
    pub pruned: Option<Pruning>,
    /// A wait at the end, after which the exercise is run again.
    pub aftermath: Option<Span>,
    /// Why it must not be tried.
    pub refusal: Option<&'static str>,
    /// The name of its exercise, unless that is the main one.
    pub variation: Option<String>,
}

impl Trial {
    /// A trial with a short fault that leaves the pods alone.
    pub fn new(kind: FaultKind, name: String, cause: String, fault: String, steps: Vec<Step>) -> Trial {
        Trial {
            name,
            kind,
            cause,
            fault,
            steps,
            lasts: Duration::from_secs(2),
            // Some controllers try again only a minute after an error, and client-go's back-off grows to a minute.
            patience: Duration::from_secs(70),
            downtime: Downtime::None,
            assertions: Vec::new(),
            parts: Vec::new(),
            may_miss: None,
            pruned: None,
            aftermath: None,
            refusal: None,
            variation: None,
        }
    }

    /// About how long it takes if it does no harm.
    pub fn estimate(&self, known: &Knowledge) -> Duration {
        self.lasts + known.reaction * 2
    }

    /// True if it mostly waits, and so leaves the machine to other jobs.
    pub fn is_long(&self) -> bool {
        self.lasts > QUICK
    }

    /// The cheapest experiment that shows its harm. It has the same steps and assertions as the ordinary one.
    pub fn screening(&self, id: String, known: &Knowledge) -> Plan {
        let mut plan = self.experiment(id, known);

        if plan.declared.is_empty() && self.downtime == Downtime::None {
            plan.stable = GIVEN_UP;
        }
        known.screening(plan, self.kind.allows_shortcuts())
    }

    /// The ordinary experiment, which is also its replay.
    pub fn experiment(&self, id: String, known: &Knowledge) -> Plan {
        let patience = Span(self.patience + known.slowness());
        let mut assertions = self.on_streams(known, patience);
        let mut streams = known.streams.clone();
        streams.retain(|name, _| assertions.iter().any(|assertion| is_about(assertion, name)));
        assertions.extend(self.assertions.iter().cloned());
        assertions.extend(known.watches_resume(patience).map(Assertion::Resumes));
        assertions.extend(self.requests_resume(known, patience).map(Assertion::Resumes));
        assertions.extend(known.untouched_assertion(RESTORED));
        // Other faults take the pods or the API away, and the logs with them.
        if known.seeks_panics && self.rules().next().is_some() {
            assertions.push(NO_PANIC);
        }
        assertions.retain(|assertion| !known.given_up.contains(assertion));
        let mut plan = known.plan(id, self.steps.clone(), streams);
        plan.hypothesis = format!("{} takes no harm from {}.", known.name(), self.fault);
        plan.observe = Span(patience.0 + OVERTIME);
        let exercise = |actions| Step::Exercise(Exercise { actions, within: patience, records: Vec::new() });
        if !known.exercise.is_empty() {
            // After a fault in the last action, only more work shows that the application still does any.
            let is_in_last = self.action().is_some_and(|number| number as usize == known.exercise.len());
            let rounds = if is_in_last && is_repeatable(&known.exercise) { 2 } else { 1 };
            plan.steps.push(exercise(vec![known.exercise.clone(); rounds].concat()));
        } else if assertions.is_empty() {
            // An experiment needs an assertion, although every one checks that the application is ready at the end.
            assertions.push(Assertion::NoLostWrites(Nothing {}));
        } else if !plan.declared.is_empty() && known.behaviours().all(|seen| seen.regular.is_empty()) {
            plan.stable = NEXT_ROUND;
        }
        if let Some(aftermath) = self.aftermath {
            plan.steps.push(Step::Wait(Wait(aftermath)));
            plan.steps.extend(is_repeatable(&known.exercise).then(|| exercise(known.exercise.clone())));
        }
        Plan { assertions, ..plan }
    }

    fn rules(&self) -> impl Iterator<Item = &RequestsStep> {
        self.steps.iter().filter_map(|step| match step {
            Step::Requests(rule) => Some(rule),
            _ => None,
        })
    }

    /// The number of the action with which its last rule begins, if it is bound to one.
    pub fn action(&self) -> Option<u32> {
        self.rules().filter_map(|rule| rule.matching.from_action).max()
    }

    /// The requests that its last rule hits, as in `create pods`, if they have one verb and one resource.
    pub fn request(&self) -> Option<String> {
        let rule = self.rules().last()?;
        let mut matching = RequestMatch { name: None, ..rule.matching.clone() };
        if rule.watches.is_some() {
            matching.verb = Some(AnyOf::One("watch".to_owned()));
        }
        let is_single =
            [&matching.verb, &matching.resource].iter().all(|field| matches!(field, Some(AnyOf::One(_))));
        is_single.then(|| matching.title())
    }

    fn on_streams(&self, known: &Knowledge, patience: Span) -> Vec<Assertion> {
        let usual = known.stream_assertions();
        let until_ready = Span(self.lasts + patience.0);
        let mut assertions = if self.downtime == Downtime::None { usual.clone() } else { Vec::new() };
        for (name, stream) in &known.streams {
            let is_served = known.served().any(|served| served == name);
            if !(is_served || stream.reconcile.is_some())
                || assertions.iter().any(|assertion| is_about(assertion, name))
            {
                continue;
            }
            let limit =
                if is_served && self.downtime == Downtime::Restart { known.restart } else { until_ready };
            let own_limits = usual.iter().filter_map(|assertion| match assertion {
                Assertion::Gap(gap) if is_about(assertion, name) => Some(gap.max),
                _ => None,
            });
            assertions.push(Assertion::Gap(Gap::at_most(name, own_limits.fold(limit, Span::max))));
        }
        assertions
    }

    /// A fault of an action spares the election, and the rest of the exercise shows that there is a leader. So such a trial
    /// does not wait for the next renewal.
    fn requests_resume(&self, known: &Knowledge, patience: Span) -> impl Iterator<Item = Resumes> {
        let mut all: BTreeMap<&RequestKind, Resumes> = BTreeMap::new();
        for seen in known.behaviours() {
            for (kind, rhythm) in &seen.regular {
                if self.action().is_some() && seen.is_of_election(kind) {
                    continue;
                }
                let first = Resumes {
                    matching: kind.matching(),
                    within: Span(patience.0 + rhythm.pause),
                    count: 0,
                    on_demand: false,
                };
                all.entry(kind).or_insert(first).count += rhythm.senders;
            }
        }
        all.into_values()
    }
}

/// True for an exercise that leaves no new object, and patches no other only once.
fn is_repeatable(actions: &[ExerciseAction]) -> bool {
    let last = actions.last().and_then(|last| last.expect.as_ref());
    let is_taken_back = |action: &ExerciseAction| {
        let mut others = actions.iter().filter(|other| *other != action && other.object() == action.object());
        others.any(|other| action.created().is_none() || other.delete.is_some())
    };
    last.is_some_and(|expect| expect.created.values().all(|count| *count == 0))
        && actions.iter().all(is_taken_back)
}

impl Knowledge {
    /// How much longer than usual the application may take, by its own times: a long Lease, and slow reactions.
    pub(crate) fn slowness(&self) -> Duration {
        let takeovers = self.behaviours().flat_map(|seen| &seen.election).map(Election::takeover);
        takeovers.max().unwrap_or_default().saturating_sub(USUAL_TAKEOVER)
            + Duration::from_secs(self.reaction.as_secs() * 2)
    }

    /// The resources that a workload watches: first those that it is there for, and then in the order of its start.
    pub(crate) fn watched_by<'b>(&self, seen: &'b Behaviour) -> Vec<&'b str> {
        let mut watches = Vec::from_iter(&seen.watches);
        watches.sort_by_key(|(resource, watched)| {
            let is_written = seen.regular.keys().any(|kind| kind.resource == **resource);
            (!watched.is_standing, !self.exercises(resource), !is_written, watched.since)
        });
        watches.into_iter().map(|(resource, _)| resource.as_str()).collect()
    }

    /// Clients open some watches only when they first read such an object. Every new container needs its main ones.
    pub(crate) fn is_watched_on_demand(&self, resource: &str) -> bool {
        self.behaviours().any(|seen| {
            let is_main = self.exercises(resource) || self.watched_by(seen).first() == Some(&resource);
            seen.watches.get(resource).is_some_and(|watched| !(watched.is_standing && is_main))
        })
    }

    fn watches_resume(&self, within: Span) -> impl Iterator<Item = Resumes> {
        let resources: BTreeSet<&String> = self.behaviours().flat_map(|seen| seen.watches.keys()).collect();
        resources.into_iter().map(move |resource| Resumes {
            matching: RequestMatch {
                verb: Some(AnyOf::One("watch".to_owned())),
                resource: Some(AnyOf::One(resource.clone())),
                ..RequestMatch::default()
            },
            within,
            count: self.behaviours().filter_map(|seen| Some(seen.watches.get(resource)?.count)).sum(),
            on_demand: self.is_watched_on_demand(resource),
        })
    }
}
