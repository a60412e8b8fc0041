//! Queries over the API requests that were recorded in one or more runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use recoup_model::{
    cluster::objects::ObjectRef,
    record::{event::Event, request::Exchange},
    time::Offset,
};

use crate::{ExperimentRun, manifests::Workload};

/// The requests of consecutive runs.
#[derive(Default)]
pub(super) struct Requests<'r> {
    /// The requests by id, which deduplicates watches: a watch is recorded in every run during which it is
    /// open.
    all: BTreeMap<u64, &'r Exchange>,
    /// When each watch was last known to be open.
    open_until: BTreeMap<u64, Offset>,
    /// The controller of each pod, by pod name.
    controllers: BTreeMap<&'r str, &'r ObjectRef>,
    /// The pods whose connections recoup has closed.
    interrupted: BTreeSet<&'r str>,
    /// The time of each action of the exercises.
    actions: Vec<Range<Offset>>,
    /// The end of the last run.
    pub end: Offset,
}

impl<'r> Requests<'r> {
    pub fn of(runs: impl IntoIterator<Item = &'r ExperimentRun>) -> Requests<'r> {
        let mut found = Requests::default();
        for ran in runs {
            found.end = ran.result.ended;
            for record in ran.records.iter().filter(|record| record.at <= ran.result.ended) {
                match &record.event {
                    Event::Requested(exchange) => {
                        found.all.insert(exchange.id, exchange);
                        found.open_until.extend(exchange.is_open_watch().then_some((exchange.id, found.end)));
                    }
                    Event::ClientWatchEnded { id, .. } => drop(found.open_until.insert(*id, record.at)),
                    Event::ClientsInterrupted { pods } => {
                        found.interrupted.extend(pods.iter().map(String::as_str))
                    }
                    Event::ApplicationSeen { state } => {
                        found.controllers.extend(state.pods.iter().map(|pod| (pod.name.as_str(), &pod.of)));
                    }
                    _ => {}
                }
            }
            for stages in ran.exercises().0.values() {
                found.actions.extend(stages.windows(2).map(|pair| pair[0].ended..pair[1].ended));
            }
        }
        found
    }

    /// The names of the application's pods.
    pub fn pods(&self) -> Vec<&'r str> {
        self.controllers.keys().copied().collect()
    }

    pub fn all(&self) -> impl Iterator<Item = &'r Exchange> {
        self.all.values().copied()
    }

    fn is_pod_of(&self, workload: &Workload, pod: &str) -> bool {
        workload
            .object
            .as_ref()
            .zip(self.controllers.get(pod))
            .is_none_or(|(expected, found)| expected == *found)
    }

    /// The requests of `workload`, in the order in which they were sent.
    pub fn by(&self, workload: &Workload) -> impl Iterator<Item = &'r Exchange> {
        self.all().filter(|exchange| {
            exchange.by.namespace == workload.pods.namespace && self.is_pod_of(workload, &exchange.by.name)
        })
    }

    /// True if recoup has closed a connection of the workload.
    pub fn was_interrupted(&self, workload: &Workload) -> bool {
        self.interrupted.iter().any(|pod| self.is_pod_of(workload, pod))
    }

    /// True for a watch that was open at that moment or later.
    pub fn is_open_after(&self, exchange: &Exchange, moment: Offset) -> bool {
        self.open_until.get(&exchange.id).is_some_and(|until| *until >= moment)
    }

    /// The index of the action during which a request was sent.
    pub fn action_of(&self, exchange: &Exchange) -> Option<usize> {
        self.actions.iter().position(|time| time.contains(&exchange.sent))
    }
}
