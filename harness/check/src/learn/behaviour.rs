//! The API requests that a workload sends without faults.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::{
    cluster::request::{AnyOf, RequestMatch},
    record::request::{Exchange, Instance},
    time::Offset,
};

use super::{Election, requests::Requests};
use crate::manifests::Workload;

/// Requests count as periodic only if they span at least this time. Requests at startup come in one burst.
const SPREAD: Duration = Duration::from_secs(5);
/// The time within which a client reopens a watch that timed out.
const REOPENED: Duration = Duration::from_secs(2);

/// A type of request that a proxy rule can distinguish from all others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestType {
    pub verb: String,
    pub resource: String,
    pub subresource: String,
    /// The object's name. Empty matches any name.
    pub name: String,
}

impl RequestType {
    /// Classifies a request. An object name derived from the sender's pod name is omitted, because it changes
    /// with each installation.
    pub(super) fn of(exchange: &Exchange) -> RequestType {
        let request = &exchange.request;
        RequestType {
            verb: request.verb.clone(),
            resource: request.resource.clone(),
            subresource: request.subresource.clone(),
            name: if exchange.is_about_sender() { String::new() } else { request.name.clone() },
        }
    }

    pub fn is_write(&self) -> bool {
        !["get", "list"].contains(&self.verb.as_str())
    }

    /// The `match` of a rule.
    pub fn matching(&self) -> RequestMatch {
        let word = |text: &String| Some(AnyOf::One(text.clone()));
        RequestMatch {
            verb: word(&self.verb),
            resource: word(&self.resource),
            // A rule that names no subresource matches all of them.
            subresource: word(&self.subresource),
            name: if self.name.is_empty() { None } else { word(&self.name) },
            ..RequestMatch::default()
        }
    }

    /// The verb and the resource, for example `patch pods/status`.
    pub fn operation(&self) -> String {
        RequestType { name: String::new(), ..self.clone() }.title()
    }

    /// The verb, resource and name, for example `patch pods/status web`.
    pub fn title(&self) -> String {
        let slash = if self.subresource.is_empty() { "" } else { "/" };
        format!("{} {}{slash}{} {}", self.verb, self.resource, self.subresource, self.name)
            .trim_end()
            .to_owned()
    }
}

/// The watches of one resource.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Watched {
    /// The number of distinct open watches.
    pub count: u32,
    /// The longest timeout of the watches, or `None` if any watch has no timeout.
    pub timeout: Option<Duration>,
    /// When the first watch was opened.
    pub since: Offset,
    /// Whether the watches were open before any exercise ran.
    pub is_standing: bool,
}

/// The timing of a periodic request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cadence {
    /// The longest interval between two requests of one instance, rounded up to seconds.
    pub pause: Duration,
    /// The number of instances that send the request.
    pub senders: u32,
}

/// A request that an action causes. It is numbered within the action: work queues merge events, so its
/// position in the entire exercise varies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExercisedRequest {
    pub kind: RequestType,
    /// The index of the action.
    pub action: usize,
    /// The position among the requests of this type in the action, counted from 1.
    pub nth: u32,
}

/// The requests of one workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Behaviour {
    /// The open watches, by resource.
    pub watches: BTreeMap<String, Watched>,
    /// The periodic requests.
    pub regular: BTreeMap<RequestType, Cadence>,
    /// The requests that occur in every run of the exercise, in order.
    pub exercised: Vec<ExercisedRequest>,
    pub election: Option<Election>,
}

/// Whether `exchange` is a successful read of objects, or an applied write of anything but an Event.
fn is_work(exchange: &Exchange) -> bool {
    let request = &exchange.request;
    let is_read = ["get", "list"].contains(&request.verb.as_str()) && !request.resource.starts_with('/');
    (is_read && !exchange.has_failed())
        || (request.is_write() && exchange.applied && request.resource != "events")
}

/// The watches that are open at the end.
fn watches(workload: &Workload, requests: &Requests<'_>) -> BTreeMap<String, Watched> {
    let mut found = BTreeMap::new();
    let mut different = BTreeSet::new();
    for watch in requests
        .by(workload)
        .filter(|exchange| requests.is_open_after(exchange, requests.end.minus(REOPENED)))
    {
        let timeout = watch.timeout.map(|seconds| Duration::from_secs(seconds.into()));
        let first = Watched { count: 0, timeout, since: watch.sent, is_standing: true };
        let watched = found.entry(watch.request.resource.clone()).or_insert(first);
        watched.count += u32::from(different.insert((&watch.by, &watch.request)));
        watched.timeout = watched.timeout.zip(timeout).map(|(known, new)| known.max(new));
    }
    found
}

/// Whether the last pauses double, as they do between the retries of a reconciliation that keeps failing.
fn is_backoff(times: &[Offset]) -> bool {
    /// Requests that are closer together belong to one reconciliation.
    const BURST_SECONDS: f64 = 0.5;
    let pauses = times.windows(2).rev().map(|pair| pair[1].since(pair[0]).as_secs_f64());
    let last: Vec<f64> = pauses.filter(|pause| *pause > BURST_SECONDS).take(3).collect();
    last.len() == 3 && last.windows(2).all(|pair| (1.5..2.6).contains(&(pair[0] / pair[1])))
}

/// Returns the timing of a request, if any instance sent it periodically until the end of the runs.
pub(super) fn cadence(kind: &RequestType, workload: &Workload, requests: &Requests<'_>) -> Option<Cadence> {
    let mut times: BTreeMap<&Instance, Vec<Offset>> = BTreeMap::new();
    for exchange in
        requests.by(workload).filter(|exchange| is_work(exchange) && RequestType::of(exchange) == *kind)
    {
        times.entry(&exchange.by).or_default().push(exchange.sent);
    }
    let pause_of = |times: &Vec<Offset>| {
        let longest = times.windows(2).map(|pair| pair[1].since(pair[0])).max()?;
        let pause = Duration::from_secs(longest.as_secs() + 1);
        let last = *times.last()?;
        (!is_backoff(times) && last.since(times[0]) >= SPREAD && requests.end.since(last) <= pause * 2)
            .then_some(pause)
    };
    let pauses: Vec<Duration> = times.values().filter_map(pause_of).collect();
    Some(Cadence { pause: *pauses.iter().max()?, senders: u32::try_from(pauses.len()).ok()? })
}

impl Behaviour {
    /// Learns the watches and periodic requests of an idle workload.
    pub(super) fn while_idle(workload: &Workload, requests: &Requests<'_>) -> Behaviour {
        let watches = watches(workload, requests);
        let mut kinds: BTreeSet<RequestType> = requests.by(workload).map(RequestType::of).collect();
        // A list of a watched resource is a relist, not polling.
        kinds.retain(|kind| !(kind.verb == "list" && watches.contains_key(&kind.resource)));
        let regular =
            kinds.into_iter().filter_map(|kind| Some((kind.clone(), cadence(&kind, workload, requests)?)));
        Behaviour { regular: regular.collect(), watches, ..Behaviour::default() }
    }

    /// Keeps the periodic requests that continued through all runs, and adds the watches opened during the
    /// exercise.
    pub(super) fn confirm(&mut self, workload: &Workload, requests: &Requests<'_>) {
        self.regular.retain(|kind, _| cadence(kind, workload, requests).is_some());
        let standing = std::mem::replace(&mut self.watches, watches(workload, requests));
        for (resource, watched) in &mut self.watches {
            match standing.get(resource) {
                Some(earlier) => *watched = Watched { count: watched.count.min(earlier.count), ..*earlier },
                None => watched.is_standing = false,
            }
        }
    }

    /// Whether the workload has no watches and no periodic requests.
    pub fn is_silent(&self) -> bool {
        self.watches.is_empty() && self.regular.is_empty()
    }

    /// Whether the workload neither watches nor polls anything, apart from leader election.
    pub fn follows_nothing(&self) -> bool {
        self.watches.is_empty() && self.regular_work().next().is_none()
    }

    /// Whether the workload watches or polls `resource`.
    pub fn follows(&self, resource: &str) -> bool {
        self.watches.contains_key(resource)
            || self.regular.keys().any(|kind| kind.resource == resource && !kind.is_write())
    }

    /// Whether the request targets a Lease or the workload's leader election lock.
    pub fn is_of_election(&self, kind: &RequestType) -> bool {
        kind.resource == "leases"
            || self.election.as_ref().is_some_and(|election| {
                // client-go's `MultiLock` keeps a ConfigMap or Endpoints object in addition to the Lease:
                // <https://github.com/kubernetes/client-go/blob/v0.26.0/tools/leaderelection/resourcelock/interface.go>
                [election.lock.resource.as_str(), "configmaps", "endpoints"].contains(&kind.resource.as_str())
                    && election.lock.name == kind.name
            })
    }

    /// The periodic requests, excluding leader election.
    pub fn regular_work(&self) -> impl Iterator<Item = (&RequestType, &Cadence)> {
        self.regular.iter().filter(|(kind, _)| !self.is_of_election(kind))
    }

    /// Returns the workload's requests that the exercise caused, each with the index of its action.
    pub(super) fn reactions<'r>(
        &self,
        workload: &Workload,
        requests: &Requests<'r>,
    ) -> Vec<(usize, &'r Exchange)> {
        let is_reaction = |exchange: &&Exchange| {
            is_work(exchange)
                && !exchange.request.is_bookkeeping()
                && !self.regular.contains_key(&RequestType::of(exchange))
        };
        requests
            .by(workload)
            .filter(is_reaction)
            .filter_map(|exchange| Some((requests.action_of(exchange)?, exchange)))
            .collect()
    }

    /// Notes the requests that two runs of the exercise have in common. A name counts only if an `earlier` run has it
    /// too, because one run may create an object with a generated name that the next run uses.
    pub(super) fn note_exercised(
        &mut self,
        workload: &Workload,
        runs: [&Requests<'_>; 2],
        earlier: &Requests<'_>,
    ) {
        let reactions = runs.map(|requests| self.reactions(workload, requests));
        let is_stable = |name: &str| {
            earlier.all().any(|exchange| exchange.request.name == name)
                && reactions.iter().all(|run| run.iter().any(|(_, exchange)| exchange.request.name == name))
        };
        let [first, second] = reactions.each_ref().map(|run| {
            let mut numbered: Vec<ExercisedRequest> = Vec::new();
            for (action, exchange) in run {
                let mut kind = RequestType::of(exchange);
                if !is_stable(&kind.name) {
                    kind.name.clear();
                }
                let earlier =
                    numbered.iter().rfind(|request| request.kind == kind && request.action == *action);
                let nth = earlier.map_or(1, |request| request.nth + 1);
                numbered.push(ExercisedRequest { kind, action: *action, nth });
            }
            numbered
        });
        self.exercised = first.into_iter().filter(|request| second.contains(request)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_are_no_regular_requests() {
        let at = |millis: u64| Offset::default().plus(Duration::from_millis(millis));
        assert!(is_backoff(&[0, 1300, 1400, 4300, 4400, 9600].map(at)));
        assert!(!is_backoff(&[0, 2500, 5000, 15_000, 25_000].map(at)));
    }
}
