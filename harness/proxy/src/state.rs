//! The state that all connections of a proxy share: the rules, the open watches and the observer.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use recoup_model::{
    cluster::{
        lock::Lock,
        objects::ObjectRef,
        request::{ApiRequest, RequestMatch},
    },
    faults::RequestFault,
    record::{
        event::Event,
        request::{EndedBy, Exchange, Instance, RuleMatch},
    },
    time::Offset,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    creation::NewObject,
    peer::Connection,
    rule::{ActiveRule, Rule, WatchInjection},
};

/// The maximum number of requests reported per experiment. They take 20 MB of memory.
const MOST_REQUESTS: u32 = 50_000;
/// The maximum number of distinct requests whose last sender is remembered.
const MOST_REMEMBERED: usize = 2_000;

/// The resources in which a controller keeps state that outlasts its installation.
const STORES: [&str; 3] = ["secrets", "configmaps", "leases"];

/// The rules for some clients, and the observer of their requests. Clones share them.
#[derive(Clone, Default)]
pub struct Proxy(Arc<Mutex<State>>);

struct Observer {
    clock: Box<dyn Fn(Instant) -> Offset + Send>,
    tell: Box<dyn Fn(Event) + Send>,
    /// The number of reported requests, or `None` if there is no limit.
    requests: Option<u32>,
}

/// A request in flight.
#[derive(Clone)]
pub(crate) struct ProxiedRequest {
    pub id: u64,
    pub connection: Arc<Connection>,
    pub request: ApiRequest,
    pub sent: Instant,
    pub new_object: Option<NewObject>,
    /// The request's `timeoutSeconds`.
    pub timeout: Option<u32>,
}

struct OpenWatch {
    seen: ProxiedRequest,
    /// Sends faults to the watch. `None` once a rule has ended the watch.
    injections: Option<mpsc::UnboundedSender<WatchInjection>>,
}

#[derive(Default)]
pub(crate) struct State {
    next: u64,
    observer: Option<Observer>,
    rules: Vec<ActiveRule>,
    /// When each request last succeeded, and who sent it. Persists across experiments.
    senders: BTreeMap<ApiRequest, (Instant, Instance)>,
    /// The named objects of [`STORES`] that clients have created.
    created: BTreeSet<ObjectRef>,
    watches: BTreeMap<u64, OpenWatch>,
    pub connections: BTreeMap<u64, Arc<Connection>>,
    /// Cancelled when the experiment finishes. Releases the requests, watches and connections that rules left
    /// hanging.
    pub released: CancellationToken,
}

impl Proxy {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `tell` for each open watch, and then for every event until the returned guard is dropped. `tell`
    /// must not block.
    pub fn observe(
        &self,
        clock: impl Fn(Instant) -> Offset + Send + 'static,
        tell: impl Fn(Event) + Send + 'static,
    ) -> ObserverGuard {
        let mut state = self.state();
        state.observer = Some(Observer { clock: Box::new(clock), tell: Box::new(tell), requests: Some(0) });
        let unaffected = state.watches.values().filter(|watch| watch.injections.is_some());
        let open: Vec<ProxiedRequest> = unaffected.map(|watch| watch.seen.clone()).collect();
        open.iter().for_each(|seen| state.answered(seen, Some(200), true));
        ObserverGuard(self.clone())
    }

    /// Adds a rule, and applies it to the open watches and connections. Earlier rules take precedence.
    pub fn arm(&self, rule: Rule) -> RuleGuard {
        // The fallback is never used: loading a suite rejects a step without a fault.
        let request_fault = rule.settings.harm().unwrap_or(RequestFault::DeadConnections);
        let active = ActiveRule::new(rule.clone(), request_fault);
        let exercised = active.exercised.clone();
        let armed = RuleGuard { proxy: self.clone(), hits: active.hits.subscribe(), rule, exercised };
        let mut state = self.state();
        let index = state.rules.len();
        state.rules.push(active);
        state.offer_open(index);
        armed
    }

    /// Activates the rules whose `fromAction` is `action`. Returns true if there were any.
    pub fn begin_action(&self, action: u32) -> bool {
        let mut state = self.state();
        let mut has_woken = false;
        for index in 0..state.rules.len() {
            let active = &mut state.rules[index];
            if active.is_dormant && active.rule.settings.matching.from_action == Some(action) {
                active.is_dormant = false;
                has_woken = true;
                state.offer_open(index);
            }
        }
        has_woken
    }

    /// Sets the revision for stale lists in the rules whose `fromAction` is `action`.
    pub fn set_view(&self, action: u32, revision: u64) {
        for active in &mut self.state().rules {
            if active.rule.settings.matching.from_action == Some(action) {
                active.rule.revision = revision;
                active.has_view.cancel();
            }
        }
    }

    /// Ends all rules that have a `fromAction`.
    pub fn end_exercise(&self) {
        let state = self.state();
        let bound = state.rules.iter().filter(|active| active.rule.settings.matching.from_action.is_some());
        bound.for_each(|active| active.exercised.cancel());
    }

    /// Returns the instance that last wrote a leader election lock through this proxy.
    pub fn holder(&self, lock: &Lock) -> Option<Instance> {
        let state = self.state();
        let writes =
            state.senders.iter().filter(|(request, _)| request.is_write() && lock.is_subject_of(request));
        writes.map(|(_, sender)| sender).max().map(|(_, instance)| instance.clone())
    }

    /// Returns the Leases whose last writer is `instance`.
    pub fn leases_of(&self, instance: &Instance) -> Vec<Lock> {
        let state = self.state();
        let writes = state.senders.iter().filter(|(request, (_, by))| request.is_write() && by == instance);
        writes
            .map(|(request, _)| Lock::of(request))
            .filter(|lock| lock.is_lease() && !lock.name.is_empty())
            .collect()
    }

    /// True if a matching watch is open, or another matching request has succeeded.
    pub fn has_seen(&self, matching: &RequestMatch) -> bool {
        let state = self.state();
        let watches = state.watches.values().map(|watch| &watch.seen.request);
        watches.chain(state.senders.keys()).any(|request| matching.matches(request))
    }

    /// The Secrets, ConfigMaps and Leases with fixed names that clients have created since the last call.
    pub fn take_created(&self) -> BTreeSet<ObjectRef> {
        std::mem::take(&mut self.state().created)
    }

    /// Forgets the requests of an installation that was removed.
    pub fn forget_requests(&self) {
        self.state().senders.clear();
    }
}

impl State {
    /// Applies a rule to the open watches and connections.
    fn offer_open(&mut self, rule: usize) {
        for id in Vec::from_iter(self.watches.keys().copied()) {
            self.offer_watch(rule, id);
        }
        if self.rules[rule].request_fault == RequestFault::DeadConnections {
            // An upgraded WebSocket connection is not in `connections`, so find it through its watch.
            let of_watches = self.watches.values().map(|watch| &watch.seen.connection);
            let mut open = self.connections.clone();
            open.extend(of_watches.map(|connection| (connection.id, Arc::clone(connection))));
            for connection in open.into_values() {
                self.offer_connection(rule, &connection);
            }
        }
    }

    fn remember(&mut self, seen: &ProxiedRequest) {
        if self.senders.len() >= MOST_REMEMBERED {
            let mut times: Vec<Instant> = self.senders.values().map(|(sent, _)| *sent).collect();
            let median = *times.select_nth_unstable(MOST_REMEMBERED / 2).1;
            self.senders.retain(|_, (sent, _)| *sent > median);
        }
        self.senders.insert(seen.request.clone(), (seen.sent, seen.connection.peer.instance.clone()));
    }

    fn note_creation(&mut self, seen: &ProxiedRequest) {
        let ApiRequest { namespace, resource, group, name, dry_run, .. } = &seen.request;
        let name = seen.new_object.as_ref().map_or(name.as_str(), NewObject::name);
        if STORES.contains(&resource.as_str())
            && !name.is_empty()
            && !dry_run
            && self.created.len() < MOST_REMEMBERED
        {
            self.created.insert(ObjectRef::namespaced(
                namespace,
                format!("{resource}.{group}").trim_end_matches('.'),
                name,
            ));
        }
    }

    /// Returns the `has_view` token of an active rule that is still waiting for the revision of its stale
    /// lists.
    pub fn pending_view(&self) -> Option<CancellationToken> {
        let begun = self.rules.iter().filter(|active| {
            active.request_fault == RequestFault::OldView
                && active.rule.settings.matching.from_action.is_some()
                && !active.is_dormant
        });
        begun.map(|active| active.has_view.clone()).find(|signal| !signal.is_cancelled())
    }

    /// Returns a new unique id.
    pub fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn tell(&self, event: Event) {
        if let Some(observer) = &self.observer {
            (observer.tell)(event);
        }
    }

    /// Reports a request, with the status that the client received.
    pub fn answered(&mut self, seen: &ProxiedRequest, status: Option<u16>, applied: bool) {
        // A server-side apply can also create an object.
        if status == Some(201) || (applied && seen.request.verb == "create") {
            self.note_creation(seen);
        }
        let finds_nothing = status == Some(404) && !seen.request.is_write();
        if (applied || finds_nothing) && !seen.request.is_watch() {
            self.remember(seen);
        }
        let Some(observer) = &mut self.observer else { return };
        observer.requests = observer.requests.map(|count| count.saturating_add(1));
        if observer.requests <= Some(MOST_REQUESTS) {
            let exchange = Exchange {
                id: seen.id,
                by: seen.connection.peer.instance.clone(),
                container: seen.connection.link.container(),
                request: seen.request.clone(),
                new_object: seen.new_object.as_ref().map(NewObject::number),
                timeout: seen.timeout,
                sent: (observer.clock)(seen.sent),
                status,
                applied,
            };
            (observer.tell)(Event::Requested(Box::new(exchange)));
        } else if observer.requests == Some(MOST_REQUESTS + 1) {
            (observer.tell)(Event::RequestsOverflowed);
        }
    }

    /// Returns the first rule that passes the filter and selects the request. The request counts as affected
    /// only once [`State::hit`] is called.
    pub fn take(
        &mut self,
        seen: &ProxiedRequest,
        expected: impl Fn(&ActiveRule) -> bool,
    ) -> Option<(Rule, RequestFault)> {
        let mut rules = self.rules.iter_mut().filter(|active| expected(active));
        let peer = &seen.connection.peer;
        rules.find_map(|active| {
            active.take(peer, Some(&seen.request)).then(|| (active.rule.clone(), active.request_fault))
        })
    }

    /// Reports that the rule of a step affected a request.
    pub fn hit(&self, step: u32, seen: &ProxiedRequest) {
        let by = seen.connection.peer.instance.clone();
        self.count(RuleMatch { step, by, ids: vec![seen.id], request: Some(seen.request.clone()) });
    }

    fn count(&self, hit: RuleMatch) {
        let Some(active) = self.rules.iter().find(|active| active.rule.step == hit.step) else { return };
        if *active.hits.borrow() < MOST_REQUESTS {
            self.tell(Event::RuleMatch(Box::new(hit)));
        }
        active.hits.send_modify(|hits| *hits += 1);
    }

    /// Registers a watch that the server accepted. Returns the channel on which the watch receives faults.
    pub fn open_watch(&mut self, seen: &ProxiedRequest) -> mpsc::UnboundedReceiver<WatchInjection> {
        let (injections, received) = mpsc::unbounded_channel();
        self.watches.insert(seen.id, OpenWatch { seen: seen.clone(), injections: Some(injections) });
        for index in 0..self.rules.len() {
            // A rule for all open watches is about to be removed once it has matched, and must not affect new
            // watches.
            let active = &self.rules[index];
            if !active.rule.settings.hits_all_open() || *active.hits.borrow() == 0 {
                self.offer_watch(index, seen.id);
            }
        }
        received
    }

    pub fn close_watch(&mut self, id: u64, by: EndedBy) {
        self.watches.remove(&id);
        self.tell(Event::ClientWatchEnded { id, by });
    }

    fn offer_watch(&mut self, rule: usize, id: u64) {
        let active = &mut self.rules[rule];
        let RequestFault::Watches(fault) = active.request_fault else { return };
        let Some(watch) = self.watches.get_mut(&id) else { return };
        let Some(injections) = &watch.injections else { return };
        if !active.take(&watch.seen.connection.peer, Some(&watch.seen.request)) {
            return;
        }
        let until = active.rule.settings.duration.map(|_| active.over.clone());
        // Sending fails only if the watch is just closing.
        let _ = injections.send(WatchInjection { fault, until, released: self.released.clone() });
        if active.request_fault.ends_watch() {
            watch.injections = None;
        }
        let step = active.rule.step;
        let seen = watch.seen.clone();
        self.hit(step, &seen);
    }

    fn offer_connection(&mut self, rule: usize, connection: &Connection) {
        let active = &mut self.rules[rule];
        if connection.dead.is_cancelled() || !active.take(&connection.peer, None) {
            return;
        }
        connection.link.blackhole();
        connection.dead.cancel();
        let mut ids = Vec::new();
        for watch in self.watches.values_mut() {
            if watch.seen.connection.id == connection.id && watch.injections.take().is_some() {
                ids.push(watch.seen.id);
            }
        }
        let hit =
            RuleMatch { step: active.rule.step, by: connection.peer.instance.clone(), ids, request: None };
        self.count(hit);
    }
}

/// An observer of a proxy. Dropping it also ends the requests, watches and connections that rules have left
/// hanging.
pub struct ObserverGuard(Proxy);

impl ObserverGuard {
    /// Reports any number of requests, for an observer that does not keep them.
    pub fn without_limit(self) -> ObserverGuard {
        self.0.state().observer.iter_mut().for_each(|observer| observer.requests = None);
        self
    }
}

impl Drop for ObserverGuard {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.observer = None;
        std::mem::take(&mut state.released).cancel();
    }
}

/// A guard for an installed rule. Dropping it removes the rule from the proxy.
pub struct RuleGuard {
    proxy: Proxy,
    rule: Rule,
    hits: watch::Receiver<u32>,
    exercised: CancellationToken,
}

impl RuleGuard {
    /// The number of affected requests so far. The channel closes when the rule is removed.
    pub fn matches(&self) -> watch::Receiver<u32> {
        self.hits.clone()
    }

    /// Removes the rule once it has finished or `early` is cancelled. Returns the number of requests or
    /// connections that it affected.
    pub async fn finish(mut self, early: &CancellationToken) -> u32 {
        let settings = &self.rule.settings;
        let hits = &mut self.hits;
        let expected = self.rule.quota().unwrap_or(1);
        let running = async {
            let limit =
                if settings.matching.from_action.is_some() { Duration::MAX } else { settings.limit().0 };
            let is_affected = timeout(limit, hits.wait_for(|hits| *hits >= expected)).await.is_ok();
            if is_affected && let Some(duration) = settings.duration {
                sleep(duration.0).await;
            }
        };
        early.run_until_cancelled(self.exercised.run_until_cancelled(running)).await;
        let hits = self.hits.clone();
        drop(self);
        *hits.borrow()
    }
}

impl Drop for RuleGuard {
    fn drop(&mut self) {
        let mut state = self.proxy.state();
        let step = self.rule.step;
        state.rules.extract_if(.., |active| active.rule.step == step).for_each(|active| active.over.cancel());
        state.tell(Event::RuleEnded { step });
    }
}
