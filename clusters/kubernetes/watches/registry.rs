//! Starts each watch when it is first needed, and shares it among its readers.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use kube::api::ApiResource;
use recoup_model::{
    cluster::digest::Collection,
    history::{ObjectState, Resource, WatchTarget},
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use super::{
    connection::{self, ConnectionState},
    reflector::Reflector,
    store::{HistorySink, ObjectSink, Store},
};
use crate::{
    Poll,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        objects::api::{ObjectApi, is_rejection, lock},
    },
};

/// How long recoup waits for the initial lists before it starts the history without them.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);
/// A reader of the cache tries to start a rejected watch again after this time.
const RETRY_REJECTED: Duration = Duration::from_secs(60);

/// The watches of a cluster, which stop when this value is dropped.
pub struct Watches {
    server: Server,
    discovery: ObjectApi,
    running: Mutex<Running>,
}

#[derive(Default)]
struct Running {
    tasks: JoinSet<()>,
    /// One connection per namespace, because an API server may allow only 100 HTTP/2 streams per connection;
    /// see `MaxConcurrentStreams` in
    /// <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/secure_serving.go>.
    connections: BTreeMap<Option<String>, watch::Sender<ConnectionState>>,
    /// The watches, keyed by namespace, `apiVersion` and plural name.
    watches: BTreeMap<(Option<String>, String, String), Watch>,
}

struct Watch {
    store: Arc<Mutex<Store>>,
    task: AbortHandle,
    started: Instant,
}

/// Records the history until this value is dropped.
#[must_use]
pub struct Subscription(Vec<Arc<Mutex<Store>>>);

impl Drop for Subscription {
    fn drop(&mut self) {
        self.0.iter().for_each(|store| lock(store).set_sink(None));
    }
}

fn api_resource(resource: Resource) -> ApiResource {
    let (api_version, kind, plural) = resource.names();
    ApiResource {
        group: resource.group().to_owned(),
        version: api_version.rsplit('/').next().unwrap_or_default().to_owned(),
        api_version: api_version.to_owned(),
        kind: kind.to_owned(),
        plural: plural.to_owned(),
    }
}

fn parse_all<T: DeserializeOwned>(store: &Mutex<Store>) -> Option<Vec<T>> {
    lock(store).current()?.map(|object| serde_json::from_str(object.json.as_ref()?).ok()).collect()
}

impl Watches {
    pub(crate) fn new(server: &Server) -> Watches {
        Watches { server: server.clone(), discovery: ObjectApi::new(server), running: Mutex::default() }
    }

    /// Returns the store of a watch, and starts the watch if it is not running. A rejected watch is restarted
    /// only after `retry_after`.
    fn store(
        &self,
        resource: ApiResource,
        namespace: Option<String>,
        retry_after: Duration,
    ) -> Arc<Mutex<Store>> {
        let Running { tasks, connections, watches } = &mut *lock(&self.running);
        let key = (namespace.clone(), resource.api_version.clone(), resource.plural.clone());
        if let Some(watch) =
            watches.get(&key).filter(|one| !one.task.is_finished() || one.started.elapsed() < retry_after)
        {
            return Arc::clone(&watch.store);
        }
        while tasks.try_join_next().is_some() {}
        let open =
            connections.get(&namespace).filter(|sender| !sender.is_closed()).map(watch::Sender::subscribe);
        let receiver = open.unwrap_or_else(|| {
            let (sender, receiver) = watch::channel(None);
            tasks.spawn(connection::maintain(self.server.clone(), namespace.clone(), sender.clone()));
            connections.insert(namespace.clone(), sender);
            receiver
        });
        let known = Resource::find(&resource.api_version, &resource.kind);
        let target = known.map(|resource| WatchTarget { resource, namespace: namespace.clone() });
        let store = Arc::new(Mutex::new(Store::new(target)));
        let task = tasks.spawn(Reflector { resource, namespace, store: Arc::clone(&store) }.run(receiver));
        watches.insert(key, Watch { store: Arc::clone(&store), task, started: Instant::now() });
        store
    }

    /// Starts the watches, and waits until the first list of each has succeeded or failed.
    async fn start(&self, targets: &[WatchTarget]) -> Vec<Arc<Mutex<Store>>> {
        let start = |target: &WatchTarget| {
            self.store(api_resource(target.resource), target.namespace.clone(), Duration::ZERO)
        };
        let stores: Vec<Arc<Mutex<Store>>> = targets.iter().map(start).collect();
        let poll = Poll::new(Duration::from_millis(20), SYNC_TIMEOUT);
        while stores.iter().any(|store| lock(store).status.is_none()) && poll.again().await {}
        stores
    }

    /// Starts the watches, and returns those that the API server rejects.
    pub async fn rejected(&self, targets: &[WatchTarget]) -> Vec<WatchTarget> {
        let stores = self.start(targets).await;
        let is_rejected =
            |store: &Mutex<Store>| matches!(&lock(store).status, Some(Err(failure)) if is_rejection(failure));
        targets
            .iter()
            .zip(stores)
            .filter(|(_, store)| is_rejected(store))
            .map(|(target, _)| target.clone())
            .collect()
    }

    /// Sends the current objects of the targets to `sink`, and then every change and every gap.
    pub async fn subscribe(&self, targets: &[WatchTarget], sink: HistorySink) -> Subscription {
        let stores = self.start(targets).await;
        stores.iter().for_each(|store| lock(store).set_sink(Some(Arc::clone(&sink))));
        Subscription(stores)
    }

    /// Watches `resources` in all namespaces on a new connection, until the returned tasks are dropped.
    pub fn follow(&self, resources: &[Resource], history: &HistorySink, objects: &ObjectSink) -> JoinSet<()> {
        let mut tasks: JoinSet<()> = JoinSet::new();
        let (sender, receiver) = watch::channel(None);
        tasks.spawn(connection::maintain(self.server.clone(), None, sender));
        for resource in resources {
            let mut store = Store::new(Some(resource.in_cluster()));
            store.set_sink(Some(Arc::clone(history)));
            store.object_sink = Some(Arc::clone(objects));
            let reflector = Reflector {
                resource: api_resource(*resource),
                namespace: None,
                store: Arc::new(store.into()),
            };
            tasks.spawn(reflector.run(receiver.clone()));
        }
        tasks
    }

    /// Stops the watches of a namespace that is about to be deleted.
    pub fn stop(&self, namespace: &str) {
        let Running { connections, watches, .. } = &mut *lock(&self.running);
        let namespace = Some(namespace.to_owned());
        watches.extract_if(.., |(own, ..), _| *own == namespace).for_each(|(_, watch)| watch.task.abort());
        connections.remove(&namespace);
    }

    /// The cached objects of any kind, or `None` if the caller has to list them.
    pub async fn cached(&self, collection: &Collection) -> Option<Vec<Value>> {
        let resource = self.discovery.resource(&collection.kind, None, REQUEST_TIMEOUT).await.ok()?.api;
        parse_all(&self.store(resource, collection.namespace.clone(), RETRY_REJECTED))
    }

    /// The cached pods of a namespace, or `None` if the caller has to list them.
    pub(crate) fn cached_pods<T: DeserializeOwned>(&self, namespace: &str) -> Option<Vec<T>> {
        parse_all(&self.store(api_resource(Resource::Pod), Some(namespace.to_owned()), RETRY_REJECTED))
    }

    /// The states of a target that is already being watched, or `None` if the caller has to list the objects.
    pub(crate) fn cached_states(&self, target: &WatchTarget) -> Option<Vec<ObjectState>> {
        let (api_version, _, plural) = target.resource.names();
        let key = (target.namespace.clone(), api_version.to_owned(), plural.to_owned());
        let store = Arc::clone(&lock(&self.running).watches.get(&key)?.store);
        Some(lock(&store).current()?.map(|object| object.state.clone()).collect())
    }
}
