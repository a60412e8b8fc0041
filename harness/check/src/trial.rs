//! One fault for the application, what must hold under it, and its suite.

use recoup_model::{
    faults::{Exercise, ExerciseAction},
    time::Span,
};
use serde_json::{Value, json};

use crate::{
    Knowledge, behaviour::Behaviour, expectations::only, harm::Harm, manifests::Workload, suite::Suite,
};

/// Users notice an outage of more than so many seconds. A fault that leaves the pods alone need not cause any.
pub(crate) const OUTAGE: u64 = 1;
/// A container that has exited serves again within so many seconds: a back-off of 10 s, and its start.
pub(crate) const RESTART: u64 = 20;
/// The highest rate of retries. A back-off that doubles from 5 ms stays far below it.
const RETRIES: &str = "20/s";
/// The seconds that an experiment takes beside its steps.
const OVERHEAD: u64 = 20;

/// Faults that have the same cause if they do the same harm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    /// The end of a finding's name, as in `watch-error`.
    pub cause: String,
    /// As in `errors on watches`.
    pub title: &'static str,
}

/// For how long the application's users may go without it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Allowance {
    /// The fault leaves its pods alone.
    #[default]
    None,
    /// The fault kills its containers.
    Restart,
    /// The fault takes pods away, and nothing on so small a cluster stands in for them.
    UntilWhole,
}

/// A fault, and what is checked under it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trial {
    /// One word, which no other trial has.
    pub name: String,
    pub group: Group,
    /// The fault, as it follows the word `after`.
    pub fault: String,
    /// The likeliest to do harm has the lowest.
    pub rank: u32,
    /// The index of the workload that it is aimed at, if any.
    pub workload: Option<usize>,
    /// The steps before the exercise.
    pub steps: Vec<Value>,
    /// The seconds that these take.
    pub lasts: u64,
    /// The seconds that the application gets to react.
    pub patience: u64,
    pub allowance: Allowance,
    /// The exercise causes the requests that it hits.
    pub needs_exercise: bool,
    /// It ends watches, which must return.
    pub ends_watches: bool,
    /// Requests fail for long enough to show a storm of retries.
    pub shows_storm: bool,
    /// It is aimed at the holder of a Lease.
    pub hits_leader: bool,
    /// It takes this Lease from a pod that goes on running.
    pub takes_lease: Option<String>,
    /// Smaller faults that may do the same harm, the smallest first.
    pub smaller: Vec<Trial>,
    /// The resource of the watch that it hits, if it is only one.
    pub watch: Option<String>,
    /// Harm that this does follows plainly from the manifests.
    pub is_plain: bool,
}

impl Trial {
    /// The seconds that it takes if it does no harm.
    pub fn estimate(&self, known: &Knowledge) -> u64 {
        OVERHEAD + self.lasts + 4 * known.exercise.len() as u64
    }

    /// The workloads whose requests are judged.
    pub fn clients<'k>(&self, known: &'k Knowledge) -> impl Iterator<Item = &'k (Workload, Behaviour)> {
        let aimed_at = self.workload;
        let all =
            known.workloads.iter().enumerate().filter(move |(n, _)| aimed_at.is_none_or(|one| one == *n));
        all.map(|(_, one)| one).filter(|(_, seen)| !seen.watches.is_empty())
    }

    /// Its actions: all, or those that a harm needs.
    pub fn exercise(&self, known: &Knowledge, only_for: Option<&Harm>) -> Exercise {
        let mut actions = known.exercise.clone();
        let plain = |action: &ExerciseAction| ExerciseAction { expect: None, ..action.clone() };
        match only_for {
            None => {}
            Some(Harm::Objects { action, difference }) => {
                let expect = actions[*action].expect.as_ref().map(|all| only(all, difference));
                actions = actions[..=*action].iter().map(plain).collect();
                actions[*action].expect = expect;
            }
            Some(_) if self.needs_exercise => actions = actions.iter().map(plain).collect(),
            Some(_) => actions.clear(),
        }
        Exercise { actions, within: Span::seconds(self.patience), records: Vec::new() }
    }

    /// Its suite: with every check, or only with that for one harm.
    pub fn suite(&self, id: String, known: &Knowledge, only_for: Option<&Harm>) -> Suite {
        let wants = |is: &dyn Fn(&Harm) -> bool| only_for.is_none_or(is);
        let mut suite = Suite { id, profile: known.profile, steps: self.steps.clone(), ..Suite::default() };
        suite.hypothesis = format!("{} takes no harm from {}.", known.file.metadata.name, self.fault);
        for (name, stream) in &known.streams {
            let assertions = self.assertions_on(name, known);
            let is_wanted = wants(&|harm| harm.stream() == Some(name));
            let shows_holder = stream.lease.is_some() && self.hits_leader;
            if (is_wanted && !assertions.is_empty()) || shows_holder {
                suite.streams.insert(name.clone(), stream.clone());
                suite.assertions.extend(assertions.into_iter().filter(|_| is_wanted));
            }
        }
        let mut watched: Vec<&String> =
            self.clients(known).flat_map(|(_, seen)| seen.watches.keys()).collect();
        watched.retain(|resource| {
            wants(&|harm| matches!(harm, Harm::LostWatch { of } if of.contains(resource)))
        });
        if self.ends_watches && !watched.is_empty() {
            let within = format!("{}s", self.patience);
            suite
                .assertions
                .push(json!({ "watchesReturn": { "within": within, "match": { "resource": watched } } }));
        }
        if self.shows_storm && known.sees_requests && wants(&|harm| *harm == Harm::RetryStorm) {
            suite.assertions.push(json!({ "noRetryStorm": { "max": RETRIES } }));
        }
        if let Some(lease) = self.takes_lease.as_ref().filter(|_| wants(&|harm| *harm == Harm::TwoLeaders)) {
            suite.assertions.push(json!({ "noWritesWithoutLease": lease }));
        }
        if self.ends_watches && self.workload.is_none() && !watched.is_empty() {
            suite.clients = self.clients(known).map(|(workload, _)| json!(workload.pods)).collect();
        }
        let exercise = self.exercise(known, only_for);
        suite.steps.extend((!exercise.actions.is_empty()).then(|| json!({ "exercise": exercise })));
        if suite.assertions.is_empty() && exercise.actions.is_empty() {
            // An experiment needs an assertion, although every one checks that the application is whole at the end.
            suite.assertions.push(json!({ "noLostWrites": {} }));
        }
        // An application may notice a fault only in the next round of its loop.
        if exercise.actions.is_empty() && !suite.streams.is_empty() {
            suite.times.push(("stable", 12));
        }
        suite.times.push(("observe", self.patience + 30));
        suite
    }

    fn assertions_on(&self, stream: &str, known: &Knowledge) -> Vec<Value> {
        let gap = |seconds: u64| vec![json!({ "gap": { "of": stream, "max": format!("{seconds}s") } })];
        let own: Vec<Value> = known.assertions_on(stream).map(|one| json!(one)).collect();
        let is_served = known.served().any(|name| name == stream);
        match self.allowance {
            Allowance::None if !own.is_empty() => own,
            Allowance::None if is_served => gap(OUTAGE),
            Allowance::Restart if is_served => gap(RESTART),
            _ if is_served || known.streams[stream].reconcile.is_some() => gap(self.lasts + self.patience),
            _ => Vec::new(),
        }
    }
}
