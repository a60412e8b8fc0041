//! Keeps a store in sync with the API server.
//!
//! After any error, the reflector lists again and marks a gap. A resumed watch would deliver the missed events late, and
//! the rules would take their arrival for the time of the change.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::StreamExt as _;
use kube::{
    Api,
    api::{ApiResource, DynamicObject},
    runtime::watcher::{self, Event},
};
use recoup_model::cluster::observation::{Conn, Failure, FailureClass};
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

use super::{
    connection::{CHECK_TIMEOUT, Connection, ConnectionState, NO_OBJECT},
    store::{Key, Store},
};
use crate::kubernetes::{
    client::{
        failure::timed_out,
        http::{Call, successful},
        kube::{client, from_kube},
    },
    objects::api::{is_rejection, lock},
};

/// A parsed page of this many pods takes about 15 MiB.
const PAGE_SIZE: u32 = 200;
const SHORTEST_BACKOFF: Duration = Duration::from_millis(250);
const LONGEST_BACKOFF: Duration = Duration::from_secs(8);

pub(super) struct Reflector {
    pub resource: ApiResource,
    pub namespace: Option<String>,
    pub store: Arc<Mutex<Store>>,
}

impl Reflector {
    /// Runs until the resource does not exist, or the API server rejects the first attempt.
    pub async fn run(self, mut connections: watch::Receiver<ConnectionState>) {
        let mut has_synced = false;
        let mut backoff = SHORTEST_BACKOFF;
        loop {
            let state = connections.borrow_and_update().clone();
            let Some(Ok(connection)) = state else {
                state
                    .and_then(Result::err)
                    .into_iter()
                    .for_each(|failure| lock(&self.store).interrupt(failure));
                if connections.changed().await.is_err() {
                    return;
                }
                continue;
            };
            let started = Instant::now();
            let failure = tokio::select! {
                Err(failure) = self.list_and_watch(&connection, &mut has_synced) => failure,
                _ = connections.changed() => {
                    let failure = connections.borrow().clone().and_then(Result::err);
                    failure.unwrap_or_else(|| Failure::new(FailureClass::Reset, "the connection was replaced"))
                }
            };
            let is_final = !has_synced && is_rejection(&failure) && failure.status != Some(410);
            let is_removed = failure.status == Some(404) && lock(&self.store).is_only_cache();
            lock(&self.store).interrupt(failure);
            if is_final || is_removed {
                return;
            }
            backoff = if started.elapsed() > LONGEST_BACKOFF {
                SHORTEST_BACKOFF
            } else {
                LONGEST_BACKOFF.min(backoff * 2)
            };
            sleep(backoff).await;
        }
    }

    async fn list_and_watch(
        &self,
        connection: &Arc<Connection>,
        has_synced: &mut bool,
    ) -> Result<Infallible, Failure> {
        let requests = &connection.server.requests;
        let api: Api<DynamicObject> = match &self.namespace {
            Some(namespace) => Api::namespaced_with(client(Arc::clone(requests)), namespace, &self.resource),
            None => Api::all_with(client(Arc::clone(requests)), &self.resource),
        };
        // The list is useless if the user may not watch, or if the watch cache is not ready.
        let test_watch = Call::get(format!(
            "{}?watch=true&resourceVersion=0&timeoutSeconds=1&{NO_OBJECT}",
            api.resource_url()
        ));
        let opening = async { successful(requests.send(Conn::Reused, test_watch).await?).await.map(drop) };
        timeout(CHECK_TIMEOUT, opening).await.map_err(|_| timed_out(CHECK_TIMEOUT))??;

        let mut events = watcher::watcher(api, watcher::Config::default().page_size(PAGE_SIZE)).boxed();
        let mut listed: BTreeSet<Key> = BTreeSet::new();
        // The items of a list have no `apiVersion` and no `kind`.
        let types = DynamicObject::new("", &self.resource).types;
        let has_object_sink = lock(&self.store).object_sink.is_some();
        let to_json = |mut object: DynamicObject| -> Value {
            // The field managers are half of an object's size.
            if has_object_sink {
                object.metadata.managed_fields = None;
            }
            json!(DynamicObject { types: types.clone(), ..object })
        };
        while let Some(event) = events.next().await {
            match event.map_err(to_failure)? {
                Event::Init => {}
                Event::InitApply(object) => listed.extend([lock(&self.store).apply(&to_json(object))]),
                Event::InitDone => {
                    *has_synced = true;
                    lock(&self.store).finish_list(&std::mem::take(&mut listed), Arc::clone(connection));
                }
                Event::Apply(object) => drop(lock(&self.store).apply(&to_json(object))),
                Event::Delete(object) => lock(&self.store).remove(&to_json(object)),
            }
            // A page of objects is ready all at once, and must not delay the probes.
            tokio::task::yield_now().await;
        }
        Err(Failure::new(FailureClass::Reset, "the watch was closed"))
    }
}

fn to_failure(error: watcher::Error) -> Failure {
    use watcher::Error::{InitialListFailed, NoResourceVersion, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(source) | WatchStartFailed(source) | WatchFailed(source) => from_kube(source),
        WatchError(status) => from_kube(kube::Error::Api(status)),
        NoResourceVersion => Failure::new(FailureClass::Rejected, error),
    }
}
