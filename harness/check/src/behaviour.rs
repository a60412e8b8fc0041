//! What the application's pods ask of the API, by the record of a run without faults.

use std::collections::{BTreeMap, BTreeSet};

use recoup_model::{
    analysis::exercise::Exercises,
    cluster::{digest::Collection, objects::ObjectRef, request::ApiRequest},
    record::{
        event::{Event, Phase, Record},
        request::Exchange,
    },
    time::Offset,
};
use serde_json::{Value, json};

use crate::manifests::Workload;

/// Requests that a rule can tell from all others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestKind {
    pub verb: String,
    pub resource: String,
    pub subresource: String,
    /// Only for requests that come by themselves; empty for any.
    pub name: String,
}

impl RequestKind {
    fn of(request: &ApiRequest, with_name: bool) -> RequestKind {
        let ApiRequest { verb, resource, subresource, name, .. } = request.clone();
        RequestKind { verb, resource, subresource, name: if with_name { name } else { String::new() } }
    }

    pub fn is_write(&self) -> bool {
        !["get", "list"].contains(&self.verb.as_str())
    }

    /// The `match` of a rule.
    pub fn matching(&self) -> Value {
        // A rule that names no subresource matches all of them.
        let mut matching =
            json!({ "verb": self.verb, "resource": self.resource, "subresource": self.subresource });
        if !self.name.is_empty() {
            matching["name"] = json!(self.name);
        }
        matching
    }

    /// As in `patch pods/status`.
    pub fn title(&self) -> String {
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        format!("{} {}{slash}{} {}", self.verb, self.resource, self.subresource, self.name)
            .trim_end()
            .to_owned()
    }
}

/// The requests of one workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Behaviour {
    /// The resources that it keeps watching, and whether every such watch has a time limit.
    pub watches: BTreeMap<String, bool>,
    /// What it sends again and again by itself, with the longest pause in seconds.
    pub periodic: BTreeMap<RequestKind, u64>,
    /// What it sends during the exercise, in order, with the index of the action. Writes count if they were applied.
    pub exercised: Vec<(RequestKind, usize)>,
    /// The Lease that it holds, as `NAMESPACE/NAME`.
    pub lease: Option<String>,
    /// A pod that does not hold that Lease writes, too.
    pub followers_write: bool,
}

/// The requests in a record.
#[derive(Default)]
pub(crate) struct Requests<'r> {
    /// Up to the end of observation.
    all: Vec<&'r Exchange>,
    ended: BTreeSet<u64>,
    /// The controller of each pod, by its name.
    controllers: BTreeMap<&'r str, &'r ObjectRef>,
    /// When each action of the first exercise began, with the time before it, and when it ended.
    actions: Vec<(Offset, Offset)>,
    /// The times of all exercises.
    busy: Vec<(Offset, Offset)>,
}

impl<'r> Requests<'r> {
    pub fn of(records: &'r [Record]) -> Requests<'r> {
        let (mut found, mut exercises) = (Requests::default(), Exercises::default());
        let is_observed = |one: &&Record| !matches!(one.event, Event::PhaseStarted { phase: Phase::Cleanup });
        for record in records.iter().take_while(is_observed) {
            exercises.push(record);
            match &record.event {
                Event::Requested(one) => found.all.push(one),
                Event::ClientWatchEnded { id, .. } => drop(found.ended.insert(*id)),
                Event::ApplicationSeen { state } => {
                    found.controllers.extend(state.pods.iter().map(|pod| (pod.name.as_str(), &pod.of)));
                }
                _ => {}
            }
        }
        for (number, stages) in exercises.0.values().enumerate() {
            let times = stages.windows(2).map(|pair| (pair[0].ended, pair[1].ended));
            found.busy.extend(times.clone());
            found.actions.extend(times.filter(|_| number == 0));
        }
        found
    }

    /// The names of the application's pods.
    pub fn pods(&self) -> Vec<&'r str> {
        self.controllers.keys().copied().collect()
    }

    /// The resources with an open watch at the end.
    pub fn watched(&self, workload: &Workload) -> BTreeMap<String, bool> {
        let mut watched = BTreeMap::new();
        for one in self.by(workload).filter(|one| one.is_open_watch() && !self.ended.contains(&one.id)) {
            *watched.entry(one.request.resource.clone()).or_insert(true) &= one.request.has_timeout;
        }
        watched
    }

    /// The collections that anybody has changed during an exercise.
    pub fn written(&self) -> BTreeSet<Collection> {
        let writes =
            self.all.iter().filter(|one| self.is_exercised(one) && one.applied && one.request.is_write());
        let each = writes.map(|one| &one.request).filter(|one| !is_bookkeeping(one)).map(|one| Collection {
            namespace: Some(one.namespace.clone()).filter(|name| !name.is_empty()),
            kind: format!("{}.{}", one.resource, one.group).trim_end_matches('.').to_owned(),
        });
        each.collect()
    }

    fn is_exercised(&self, one: &Exchange) -> bool {
        self.busy.iter().any(|(from, to)| (*from..*to).contains(&one.sent))
    }

    fn by(&self, workload: &Workload) -> impl Iterator<Item = &'r Exchange> {
        self.all.iter().copied().filter(move |one| {
            let controller = self.controllers.get(one.by.name.as_str()).copied();
            one.by.namespace == workload.pods.namespace
                && workload.object.as_ref().is_none_or(|object| controller.is_none_or(|of| of == object))
        })
    }

    pub fn behaviour(&self, workload: &Workload) -> Behaviour {
        let is_plain = |one: &&Exchange| {
            let request = &one.request;
            let is_read =
                ["get", "list"].contains(&request.verb.as_str()) && !request.resource.starts_with('/');
            (is_read && one.status.is_some())
                || (request.is_write() && one.applied && request.resource != "events")
        };
        let plain: Vec<&Exchange> = self.by(workload).filter(is_plain).collect();
        let mut times: BTreeMap<RequestKind, Vec<&Exchange>> = BTreeMap::new();
        plain.iter().for_each(|one| times.entry(RequestKind::of(&one.request, true)).or_default().push(one));
        let periodic: BTreeMap<RequestKind, u64> = times
            .into_iter()
            .filter_map(|(kind, all)| {
                let pause = all.windows(2).map(|pair| pair[1].sent.since(pair[0].sent).as_secs()).max()?;
                let mut idle = all.iter().filter(|one| !self.is_exercised(one));
                // Requests that come in one burst are those of a new connection.
                let is_spread = idle.next()?.sent.plus(PERIODIC) <= idle.next_back()?.sent;
                is_spread.then_some((kind, pause + 1))
            })
            .collect();
        let exercised =
            plain.iter().filter(|one| !periodic.contains_key(&RequestKind::of(&one.request, true)));
        let exercised = exercised.filter(|one| !is_bookkeeping(&one.request)).filter_map(|one| {
            let action = self.actions.iter().position(|(from, to)| (*from..*to).contains(&one.sent))?;
            Some((RequestKind::of(&one.request, false), action))
        });
        let writes = plain.iter().filter(|one| one.request.is_write());
        // A Lease that is named after its holder, as a node's is, elects nobody.
        let is_election = |one: &&&Exchange| {
            one.request.resource == "leases"
                && !one.request.name.is_empty()
                && one.request.name != one.by.name
        };
        let held = writes.clone().find(is_election);
        Behaviour {
            watches: self.watched(workload),
            exercised: exercised.collect(),
            periodic,
            lease: held.map(|one| format!("{}/{}", one.request.namespace, one.request.name)),
            followers_write: held.is_some_and(|held| writes.clone().any(|one| one.by != held.by)),
        }
    }
}

/// The least time between the first and the last of some periodic requests.
const PERIODIC: std::time::Duration = std::time::Duration::from_secs(5);

fn is_bookkeeping(request: &ApiRequest) -> bool {
    ["events", "leases"].contains(&request.resource.as_str())
}
