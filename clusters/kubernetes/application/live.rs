//! The [`Application`] of a real cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use async_trait::async_trait;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use recoup_model::{
    cluster::{
        application::{ApplicationPod, ApplicationState, Scope},
        objects::ObjectRef,
        observation::Failure,
    },
    faults::Hazard,
};
use tokio::sync::{Mutex, OnceCell};

use super::{
    collect::{Archive, Sources, collect},
    data,
    logs::{NodeLogs, of_pod_since},
    members::Members,
    owners::Reader,
    state::{self, PartHistory},
};
use crate::{
    application::{Application, Collected, Component},
    kubernetes::{host::Hosts, objects::api::ObjectApi, watches::Watches},
};

pub struct LiveApplication {
    api: ObjectApi,
    watches: Option<Arc<Watches>>,
    scope: Scope,
    nodes: Option<NodeLogs>,
    since: Timestamp,
    members: OnceCell<Members>,
    earlier: Mutex<BTreeMap<ObjectRef, PartHistory>>,
    /// The last known state of every pod that the application had, keyed by UID.
    pods: Mutex<BTreeMap<String, Pod>>,
    archive: Mutex<Archive>,
}

impl LiveApplication {
    /// Creates a view of the application in `scope`. With `hosts`, logs are read from the files on `nodes`
    /// instead of through the API.
    pub fn new(
        api: ObjectApi,
        scope: Scope,
        hosts: Option<Arc<dyn Hosts>>,
        nodes: Vec<String>,
    ) -> LiveApplication {
        LiveApplication {
            api,
            watches: None,
            scope,
            nodes: hosts.map(|hosts| NodeLogs { hosts, nodes }),
            since: Timestamp::now(),
            members: OnceCell::new(),
            earlier: Mutex::default(),
            pods: Mutex::default(),
            archive: Mutex::default(),
        }
    }

    /// Uses the cache of the cluster's watches to read pods.
    pub fn with_watches(self, watches: &Arc<Watches>) -> LiveApplication {
        LiveApplication { watches: Some(Arc::clone(watches)), ..self }
    }

    async fn read_state(&self, watches: Option<&Watches>) -> Result<ApplicationState, Failure> {
        let mut reader = Reader::new(&self.api);
        let members = self.members.get_or_try_init(|| Members::find(&mut reader, &self.scope)).await?;
        let pods = members.pods(&reader, watches).await?;
        let state = state::read(&mut reader, members, &pods, &mut *self.earlier.lock().await).await;
        self.pods
            .lock()
            .await
            .extend(pods.into_iter().map(|pod| (pod.metadata.uid.clone().unwrap_or_default(), pod)));
        state
    }

    fn sources(&self) -> Sources<'_> {
        Sources { api: &self.api, nodes: self.nodes.as_ref(), since: self.since }
    }
}

#[async_trait]
impl Application for LiveApplication {
    async fn state(&self) -> Result<ApplicationState, Failure> {
        self.read_state(None).await
    }

    async fn watched_state(&self) -> Result<ApplicationState, Failure> {
        self.read_state(self.watches.as_deref()).await
    }

    async fn namespaces(&self) -> BTreeSet<String> {
        let Scope { objects, pods, releases } = &self.scope;
        let mut all: BTreeSet<String> = releases.iter().map(|(namespace, _)| namespace.clone()).collect();
        all.extend(pods.iter().map(|selector| selector.namespace.clone()).filter(|name| !name.is_empty()));
        for object in objects {
            if let Ok(Some(object)) = Reader::new(&self.api).canonical(object).await {
                all.extend(if object.kind == "Namespace" { Some(object.name) } else { object.namespace });
            }
        }
        all
    }

    async fn endangered(&self, hazard: &Hazard) -> Result<Option<String>, Failure> {
        data::endangered(Reader::new(&self.api), &self.scope, hazard).await
    }

    async fn log_since(&self, pod: &ApplicationPod, since: Timestamp) -> Result<Vec<String>, Failure> {
        let known = self.pods.lock().await.get(&pod.uid).cloned().unwrap_or_default();
        of_pod_since(&self.api, &known, since).await
    }

    async fn hold_logs(&self) {
        if let Some(nodes) = &self.nodes {
            nodes.hold().await;
        }
    }

    async fn save_logs(&self, pods: &[ApplicationPod]) {
        if let Some(nodes) = &self.nodes {
            let theirs: BTreeSet<String> =
                pods.iter().map(|pod| pod.node.clone()).filter(|node| !node.is_empty()).collect();
            return nodes.update(&Vec::from_iter(theirs)).await;
        }
        for ApplicationPod { uid, .. } in pods {
            let Some(pod) = self.pods.lock().await.get(uid).cloned() else { continue };
            self.archive.lock().await.add_pod(self.sources(), &pod).await;
        }
    }

    async fn release_logs(&self) {
        if let Some(nodes) = &self.nodes {
            nodes.release().await;
        }
    }

    async fn collect(&self, components: &[Component]) -> Collected {
        let unread = self
            .state()
            .await
            .err()
            .map(|failure| format!("could not read the application's pods: {}", failure.message));
        let parts = self
            .members
            .get()
            .map(|all| Vec::from_iter(&all.with_pods | &all.with_condition))
            .unwrap_or_default();
        let pods = self.pods.lock().await.values().cloned().collect();
        let archive = std::mem::take(&mut *self.archive.lock().await);
        let mut collected = collect(self.sources(), archive, parts, pods, components).await;
        collected.missing.extend(unread);
        collected
    }
}
