//! Detects leader election from requests: a leader keeps writing an object that the other replicas only read.

use std::time::Duration;

use recoup_model::{
    actions::{ApiAction, Part},
    cluster::{lock::Lock, objects::ObjectRef},
    record::request::Exchange,
};
use serde_json::Value;

use super::{Behaviour, RequestType, exercise::collection_of, requests::Requests};
use crate::{TestEnvironment, manifests::Workload};

/// The lease duration that Kubernetes components use by default. See `LeaderElectionConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
pub(crate) const USUAL_DURATION: Duration = Duration::from_secs(15);
/// The typical number of renewals per lease duration.
const RENEWALS: u32 = 5;
/// The keys under which locks store their duration in seconds.
const DURATION_KEYS: [&str; 3] = ["leaseDurationSeconds", "leaseDuration", "ttl"];

/// How the replicas of a workload elect their leader.
#[derive(Clone, Debug)]
pub(crate) struct Election {
    pub lock: Lock,
    /// The request that renews the lock.
    pub renewal: RequestType,
    /// The longest time between two renewals.
    pub pause: Duration,
    /// The time after the last renewal when another replica may acquire the lock.
    pub duration: Duration,
    /// Whether another replica is waiting for the lock, and writes nothing else while it waits.
    pub has_standby: bool,
}

impl Election {
    /// The time from the last renewal until another instance leads.
    ///
    /// A candidate may see both that renewal and the expiry one retry late, and jitter can roughly double the
    /// retry period. See `JitterFactor` in
    /// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.
    pub fn takeover(&self) -> Duration {
        self.duration + self.pause * 3
    }
}

/// Evidence that an object is a leader election lock, from weakest to strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sign {
    WatchedByOthers,
    PolledByOthers,
    StatesDuration,
    IsLease,
}

/// The election of a workload, if it has one.
pub(super) async fn find<L: TestEnvironment>(
    workload: &Workload,
    seen: &Behaviour,
    requests: &Requests<'_>,
    environment: &mut L,
) -> Option<Election> {
    let all: Vec<&Exchange> = requests.by(workload).collect();
    let mut best: Option<(Sign, Election)> = None;
    for renewal in renewals(&all, seen) {
        let lock = Lock::of(&renewal.request);
        let kind = RequestType::of(renewal);
        let object =
            ObjectRef::namespaced(&lock.namespace, &collection_of(&renewal.request).kind, &lock.name);
        let read = environment.read(ApiAction::Get { object, part: Part::Whole }).await;
        let stated = read.and_then(|report| stated_duration(&report.found.now?));
        let others = || all.iter().filter(|other| other.by != renewal.by);
        let sign = if lock.is_lease() {
            Sign::IsLease
        } else if stated.is_some() {
            Sign::StatesDuration
        } else if others().any(|other| lock.is_subject_of(&other.request)) {
            Sign::PolledByOthers
        } else if others().any(|other| other.request.is_watch() && other.request.resource == lock.resource) {
            Sign::WatchedByOthers
        } else {
            continue;
        };
        let pause = seen.regular.get(&kind).map(|cadence| cadence.pause);
        let duration = stated.unwrap_or(USUAL_DURATION.max(pause.unwrap_or_default() * RENEWALS));
        let is_work = |other: &&Exchange| {
            let is_ongoing =
                requests.action_of(other).is_some() || seen.regular.contains_key(&RequestType::of(other));
            is_ongoing
                && other.applied
                && other.request.is_write()
                && !other.request.is_bookkeeping()
                && !other.is_about_sender()
        };
        let has_replicas =
            workload.replicas > Some(1) || (workload.replicas.is_none() && others().next().is_some());
        let has_standby = has_replicas && !others().any(is_work);
        if best.as_ref().is_none_or(|(known, _)| *known < sign) {
            let pause = pause.unwrap_or(Duration::from_secs((duration / RENEWALS).as_secs() + 1));
            best = Some((sign, Election { lock, renewal: kind, pause, duration, has_standby }));
        }
    }
    best.map(|(_, election)| election)
}

/// Returns the last write to each object that exactly one instance writes periodically. A Lease counts even
/// if its renewals were too rare to look periodic.
fn renewals<'r>(all: &[&'r Exchange], seen: &Behaviour) -> Vec<&'r Exchange> {
    let mut found: Vec<&Exchange> = Vec::new();
    for exchange in all.iter().rev().filter(|exchange| exchange.applied && exchange.request.is_write()) {
        let lock = Lock::of(&exchange.request);
        let kind = RequestType::of(exchange);
        let is_renewed = seen.regular.get(&kind).map_or(lock.is_lease(), |cadence| cadence.senders == 1);
        // An object that is named after its writer, such as a node's Lease, is a heartbeat and not a lock.
        let is_of_node = !exchange.by.node.is_empty() && lock.name.contains(&exchange.by.node);
        let is_shared = !kind.name.is_empty() && !lock.namespace.is_empty() && !is_of_node;
        if is_renewed && is_shared && !found.iter().any(|known| lock.is_subject_of(&known.request)) {
            found.push(exchange);
        }
    }
    found
}

/// Reads the lease duration from the lock's `spec`, from an annotation, or from JSON inside an annotation.
fn stated_duration(lock: &Value) -> Option<Duration> {
    let annotations = &lock["metadata"]["annotations"];
    let texts = annotations.as_object().into_iter().flatten().filter_map(|(_, value)| value.as_str());
    let records: Vec<Value> = texts.filter_map(|text| serde_json::from_str(text).ok()).collect();
    let places = [&lock["spec"], annotations].into_iter().chain(&records);
    let mut values = places.flat_map(|place| DURATION_KEYS.map(|key| &place[key]));
    let seconds = values.find_map(|value| value.as_u64().or_else(|| value.as_str()?.parse().ok()))?;
    Some(Duration::from_secs(u16::try_from(seconds).ok()?.into()))
}
