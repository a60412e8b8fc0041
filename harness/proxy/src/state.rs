//! What all connections of a proxy share: the rules, the open watches, and who is told about requests.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use recoup_model::{
    cluster::request::ApiRequest,
    faults::Harm,
    record::{
        event::Event,
        request::{EndedBy, Exchange, RuleHit},
    },
    time::Offset,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    connection::Connection,
    rule::{Active, Rule},
    watch::Strike,
};

/// The most requests of one experiment that are reported: 20 MB in memory.
const MOST_REQUESTS: u32 = 50_000;

/// The rules for some clients, and the observer of their requests. Clones share them.
#[derive(Clone, Default)]
pub struct Proxy(Arc<Mutex<State>>);

struct Observer {
    clock: Box<dyn Fn(Instant) -> Offset + Send>,
    tell: Box<dyn Fn(Event) + Send>,
    requests: u32,
}

/// A request on its way.
#[derive(Clone)]
pub(crate) struct Seen {
    pub id: u64,
    pub connection: Arc<Connection>,
    pub request: ApiRequest,
    pub sent: Instant,
}

struct OpenWatch {
    seen: Seen,
    /// None once a rule has ended it.
    strikes: Option<mpsc::UnboundedSender<Strike>>,
}

#[derive(Default)]
pub(crate) struct State {
    next: u64,
    observer: Option<Observer>,
    rules: Vec<Active>,
    watches: BTreeMap<u64, OpenWatch>,
    pub connections: BTreeMap<u64, Arc<Connection>>,
    /// Cancelled when the experiment is over. It ends what rules have left hanging.
    pub released: CancellationToken,
}

impl Proxy {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports the watches that are open, and all that happens until the result is dropped. `tell` must not block.
    pub fn observe(
        &self,
        clock: impl Fn(Instant) -> Offset + Send + 'static,
        tell: impl Fn(Event) + Send + 'static,
    ) -> Observing {
        let mut state = self.state();
        state.observer = Some(Observer { clock: Box::new(clock), tell: Box::new(tell), requests: 0 });
        let open: Vec<Seen> = state.watches.values().map(|one| one.seen.clone()).collect();
        open.iter().for_each(|seen| state.answered(seen, Some(200), true));
        Observing(self.clone())
    }

    /// Puts a rule in, and lets it hit the watches and connections that are open. Earlier rules come first.
    pub fn arm(&self, rule: Rule) -> Armed {
        // A step without a harm is refused when its suite is read.
        let harm = rule.settings.harm().unwrap_or(Harm::DeadConnections);
        let active = Active::new(rule.clone(), harm);
        let armed = Armed { proxy: self.clone(), hits: active.hits.subscribe(), rule };
        let mut state = self.state();
        let index = state.rules.len();
        state.rules.push(active);
        Vec::from_iter(state.watches.keys().copied()).into_iter().for_each(|id| state.offer_watch(index, id));
        if harm == Harm::DeadConnections {
            Vec::from_iter(state.connections.values().cloned())
                .iter()
                .for_each(|one| state.offer_connection(index, one));
        }
        armed
    }
}

impl State {
    /// A number that nothing else has.
    pub fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn tell(&self, event: Event) {
        if let Some(observer) = &self.observer {
            (observer.tell)(event);
        }
    }

    /// Reports a request with the status that its client has got.
    pub fn answered(&mut self, seen: &Seen, status: Option<u16>, applied: bool) {
        let Some(observer) = &mut self.observer else { return };
        observer.requests = observer.requests.saturating_add(1);
        if observer.requests <= MOST_REQUESTS {
            let (by, request) = (seen.connection.peer.instance.clone(), seen.request.clone());
            let exchange =
                Exchange { id: seen.id, by, request, sent: (observer.clock)(seen.sent), status, applied };
            (observer.tell)(Event::Requested(Box::new(exchange)));
        } else if observer.requests == MOST_REQUESTS + 1 {
            (observer.tell)(Event::RequestsOverflowed);
        }
    }

    /// The first rule of those `wanted` that takes the request. It has hit once [`State::hit`] is called.
    pub fn take(&mut self, seen: &Seen, wanted: impl Fn(&Active) -> bool) -> Option<(Rule, Harm)> {
        let mut rules = self.rules.iter_mut().filter(|active| wanted(active));
        let peer = &seen.connection.peer;
        rules.find_map(|active| {
            active.take(peer, Some(&seen.request)).then(|| (active.rule.clone(), active.harm))
        })
    }

    /// Reports that the rule of a step has hit a request.
    pub fn hit(&self, step: u32, seen: &Seen) {
        let by = seen.connection.peer.instance.clone();
        self.count(RuleHit { step, by, ids: vec![seen.id], request: Some(seen.request.clone()) });
    }

    fn count(&self, hit: RuleHit) {
        let Some(active) = self.rules.iter().find(|active| active.rule.step == hit.step) else { return };
        if *active.hits.borrow() < MOST_REQUESTS {
            self.tell(Event::RuleHit(Box::new(hit)));
        }
        active.hits.send_modify(|hits| *hits += 1);
    }

    /// Adds a watch that the server has accepted. It gets what rules do to it through the result.
    pub fn open_watch(&mut self, seen: &Seen) -> mpsc::UnboundedReceiver<Strike> {
        let (strikes, received) = mpsc::unbounded_channel();
        self.watches.insert(seen.id, OpenWatch { seen: seen.clone(), strikes: Some(strikes) });
        for index in 0..self.rules.len() {
            // One that has hit what was open is about to be taken out.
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
        let (active, watch) = (&mut self.rules[rule], self.watches.get_mut(&id));
        let (Harm::Watches(fault), Some(watch)) = (active.harm, watch) else { return };
        let Some(strikes) = &watch.strikes else { return };
        if !active.take(&watch.seen.connection.peer, Some(&watch.seen.request)) {
            return;
        }
        let until = active.rule.settings.duration.map(|_| active.over.clone());
        // It fails if the watch is ending at this moment.
        let _ = strikes.send(Strike { fault, until, released: self.released.clone() });
        watch.strikes.take_if(|_| active.harm.ends_watch());
        let (step, seen) = (active.rule.step, watch.seen.clone());
        self.hit(step, &seen);
    }

    fn offer_connection(&mut self, rule: usize, connection: &Connection) {
        let active = &mut self.rules[rule];
        if connection.dead.is_cancelled() || !active.take(&connection.peer, None) {
            return;
        }
        connection.link.deaden();
        connection.dead.cancel();
        let watches = self.watches.values_mut().filter(|one| one.seen.connection.id == connection.id);
        let ids = watches.filter_map(|one| one.strikes.take().map(|_| one.seen.id)).collect();
        let hit =
            RuleHit { step: active.rule.step, by: connection.peer.instance.clone(), ids, request: None };
        self.count(hit);
    }
}

/// An observer of a proxy. Dropping it also ends the requests, watches and connections that rules have left hanging.
pub struct Observing(Proxy);

impl Drop for Observing {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.observer = None;
        std::mem::take(&mut state.released).cancel();
    }
}

/// A rule in a proxy. Dropping it takes the rule out.
pub struct Armed {
    proxy: Proxy,
    rule: Rule,
    hits: watch::Receiver<u32>,
}

impl Armed {
    /// Takes the rule out when it is over or `early` is cancelled, and returns the number of its hits.
    pub async fn finish(mut self, early: &CancellationToken) -> u32 {
        let (settings, hits) = (&self.rule.settings, &mut self.hits);
        let wanted = self.rule.quota().unwrap_or(1);
        let lasting = async {
            let is_hit = timeout(settings.limit().0, hits.wait_for(|hits| *hits >= wanted)).await.is_ok();
            if let Some(duration) = settings.duration.filter(|_| is_hit) {
                sleep(duration.0).await;
            }
        };
        early.run_until_cancelled(lasting).await;
        let hits = self.hits.clone();
        drop(self);
        *hits.borrow()
    }
}

impl Drop for Armed {
    fn drop(&mut self) {
        let (mut state, step) = (self.proxy.state(), self.rule.step);
        state.rules.extract_if(.., |active| active.rule.step == step).for_each(|active| active.over.cancel());
        state.tell(Event::RuleEnded { step });
    }
}
