//! What the pods of a workload ask of the API without faults.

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

/// The least time between the first and the last of some regular requests. Those of a start come in one burst.
const SPREAD: Duration = Duration::from_secs(5);
/// A watch that has timed out is open again within this time.
const REOPENED: Duration = Duration::from_secs(2);

/// Requests that a rule can tell from all others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestKind {
    pub verb: String,
    pub resource: String,
    pub subresource: String,
    /// Empty for any.
    pub name: String,
}

impl RequestKind {
    /// Another installation has other pods, so a name that is made from theirs is left out.
    pub(super) fn of(exchange: &Exchange) -> RequestKind {
        let request = &exchange.request;
        RequestKind {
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
        RequestKind { name: String::new(), ..self.clone() }.title()
    }

    /// As in `patch pods/status web`.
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
    /// How many different ones are open.
    pub count: u32,
    /// The longest of their timeouts; none if one has no timeout.
    pub timeout: Option<Duration>,
    /// When the first one was opened.
    pub since: Offset,
    /// They are open before any exercise.
    pub is_standing: bool,
}

/// How a regular request is sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rhythm {
    /// The longest pause of an instance, rounded up to seconds.
    pub pause: Duration,
    /// The number of instances that send it.
    pub senders: u32,
}

/// A request that an action causes. Its number in the whole exercise is not stable, because work queues merge events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExercisedRequest {
    pub kind: RequestKind,
    /// The index of the action.
    pub action: usize,
    /// Its number among the requests of that kind in that action, from 1.
    pub nth: u32,
}

/// The requests of one workload.
#[derive(Clone, Debug, Default)]
pub(crate) struct Behaviour {
    /// By resource.
    pub watches: BTreeMap<String, Watched>,
    /// What it sends again and again by itself.
    pub regular: BTreeMap<RequestKind, Rhythm>,
    /// What it sends in every exercise, in order.
    pub exercised: Vec<ExercisedRequest>,
    pub election: Option<Election>,
}

/// True for a read of objects that was answered, and for a write that was applied.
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

/// The rhythm of the instances that have sent a request again and again, up to the end.
pub(super) fn rhythm(kind: &RequestKind, workload: &Workload, requests: &Requests<'_>) -> Option<Rhythm> {
    let mut times: BTreeMap<&Instance, Vec<Offset>> = BTreeMap::new();
    for exchange in
        requests.by(workload).filter(|exchange| is_work(exchange) && RequestKind::of(exchange) == *kind)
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
    Some(Rhythm { pause: *pauses.iter().max()?, senders: u32::try_from(pauses.len()).ok()? })
}

impl Behaviour {
    /// What a workload does while nobody acts on its objects.
    pub(super) fn at_rest(workload: &Workload, requests: &Requests<'_>) -> Behaviour {
        let watches = watches(workload, requests);
        let mut kinds: BTreeSet<RequestKind> = requests.by(workload).map(RequestKind::of).collect();
        // Such a list belongs to its watch.
        kinds.retain(|kind| !(kind.verb == "list" && watches.contains_key(&kind.resource)));
        let regular =
            kinds.into_iter().filter_map(|kind| Some((kind.clone(), rhythm(&kind, workload, requests)?)));
        Behaviour { regular: regular.collect(), watches, ..Behaviour::default() }
    }

    /// Keeps what has gone on through all runs, and adds the watches that the exercise has made it open.
    pub(super) fn confirm(&mut self, workload: &Workload, requests: &Requests<'_>) {
        self.regular.retain(|kind, _| rhythm(kind, workload, requests).is_some());
        let standing = std::mem::replace(&mut self.watches, watches(workload, requests));
        for (resource, watched) in &mut self.watches {
            match standing.get(resource) {
                Some(earlier) => *watched = Watched { count: watched.count.min(earlier.count), ..*earlier },
                None => watched.is_standing = false,
            }
        }
    }

    /// True if it neither watches nor polls.
    pub fn is_silent(&self) -> bool {
        self.watches.is_empty() && self.regular.is_empty()
    }

    /// True if it was seen neither to watch nor to poll.
    pub fn follows_nothing(&self) -> bool {
        self.watches.is_empty() && self.regular_work().next().is_none()
    }

    /// True if it watches or polls that resource.
    pub fn follows(&self, resource: &str) -> bool {
        self.watches.contains_key(resource)
            || self.regular.keys().any(|kind| kind.resource == resource && !kind.is_write())
    }

    /// True for a request about a Lease or its lock.
    pub fn is_of_election(&self, kind: &RequestKind) -> bool {
        kind.resource == "leases"
            || self.election.as_ref().is_some_and(|election| {
                // client-go's multi-lock keeps a ConfigMap or Endpoints object beside its Lease.
                [election.lock.resource.as_str(), "configmaps", "endpoints"].contains(&kind.resource.as_str())
                    && election.lock.name == kind.name
            })
    }

    /// Its regular requests, without those of the election.
    pub fn regular_work(&self) -> impl Iterator<Item = (&RequestKind, &Rhythm)> {
        self.regular.iter().filter(|(kind, _)| !self.is_of_election(kind))
    }

    /// Its requests that an action has caused, each with the index of that action.
    pub(super) fn reactions<'r>(
        &self,
        workload: &Workload,
        requests: &Requests<'r>,
    ) -> Vec<(usize, &'r Exchange)> {
        let is_reaction = |exchange: &&Exchange| {
            is_work(exchange)
                && !exchange.request.is_bookkeeping()
                && !self.regular.contains_key(&RequestKind::of(exchange))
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
                let mut kind = RequestKind::of(exchange);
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
