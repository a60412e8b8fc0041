//! A request load: the connection of each request, what it asks for, and the objects that it creates.
//!
//! Everything is in a namespace of its own, so that two requests empty and remove it (`ApiAction::RemoveLoad`).

use std::{
    collections::VecDeque,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use futures::future::try_join_all;
use http_body_util::BodyExt;
use recoup_model::{cluster::observation::Failure, faults::LoadVerb};
use recoup_node::LOAD_LABEL;
use rustls::ClientConfig;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::services::ApiServices;
use crate::{
    ClusterError, LOAD_SETUP_TIMEOUT, LoadRequest, LoadSettings, LoadTarget, ServiceTarget,
    cluster::LOAD_NAMESPACE,
    kubernetes::{
        client::{
            api::{Api, REQUEST_TIMEOUT},
            failure::{status, while_doing},
            h2_connection::H2Connection,
            http::{Call, JSON, MERGE, parse_base, successful},
        },
        objects::namespace,
        state::KubernetesCluster,
        workload::manifests::Manifest,
    },
};

/// The number of objects created in advance, which the load reads, lists, watches and updates.
const STANDING: u64 = 32;
/// Requests under way at a time while they are created.
const AT_ONCE: usize = 8;
/// The server ends a watch after this time, in seconds.
const WATCH_SECONDS: u32 = 1;
/// A watch that its server does not end is given up.
const WATCH_LIMIT: Duration = Duration::from_secs(5);

/// The persistent connections of a load. They have no pool, which minimises the CPU cost of a request on the machine
/// shared with the cluster, and fixes which connection a request uses.
pub struct LoadConnections(Vec<H2Connection>);

impl LoadConnections {
    /// Opens `count` HTTPS connections, to all of the addresses in turn.
    pub async fn open(
        addresses: &[SocketAddr],
        tls: &ClientConfig,
        count: u32,
    ) -> Result<LoadConnections, ClusterError> {
        let connections = addresses.iter().cycle().take(count as usize).map(|address| {
            Ok(H2Connection::new(parse_base(&format!("https://{address}"))?, tls, "recoup-load"))
        });
        let connections: Vec<H2Connection> = connections.collect::<Result<_, ClusterError>>()?;
        let opened = try_join_all(connections.iter().map(H2Connection::connect)).await;
        opened.map_err(while_doing("connect for the load"))?;
        Ok(LoadConnections(connections))
    }

    /// The connection of that number modulo their count.
    pub fn get(&self, number: u32) -> &H2Connection {
        &self.0[number as usize % self.0.len()]
    }
}

fn config_maps() -> String {
    format!("/api/v1/namespaces/{LOAD_NAMESPACE}/configmaps")
}

/// A ConfigMap of about `size` bytes.
fn config_map(name: &str, size: u64) -> Value {
    let filler = "x".repeat(usize::try_from(size).unwrap_or_default());
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": name, "labels": { (LOAD_LABEL): "true" } },
        "data": { "filler": filler },
    })
}

pub struct ApiLoad {
    api: Arc<Api>,
    connections: LoadConnections,
    services: Option<ApiServices>,
    size: u64,
    /// Numbers of objects that were created and not yet deleted, the oldest first.
    created: Mutex<VecDeque<u64>>,
}

impl ApiLoad {
    /// Creates the namespace and the standing objects, and opens every connection.
    pub async fn prepare(
        cluster: &KubernetesCluster,
        addresses: &[SocketAddr],
        tls: &ClientConfig,
        wanted: &LoadSettings,
    ) -> Result<ApiLoad, ClusterError> {
        let (api, deadline) = (&cluster.api, Instant::now() + LOAD_SETUP_TIMEOUT);
        namespace::claim(&api.lb, LOAD_NAMESPACE, deadline).await?;
        namespace::manifest(LOAD_NAMESPACE).apply(&api.lb, deadline).await?;
        let names: Vec<String> = (0..STANDING).map(|number| format!("standing-{number}")).collect();
        for some in names.chunks(AT_ONCE) {
            let created = some.iter().map(|name| {
                let path = format!("{}/{name}", config_maps());
                let manifest = Manifest { path, object: config_map(name, wanted.size) };
                async move { manifest.apply(&api.lb, deadline).await }
            });
            try_join_all(created).await?;
        }
        let connections = LoadConnections::open(addresses, tls, wanted.connections).await?;
        let (api, services) = (Arc::clone(api), ApiServices::new(cluster));
        Ok(ApiLoad { api, connections, services, size: wanted.size, created: Mutex::default() })
    }

    fn created(&self) -> std::sync::MutexGuard<'_, VecDeque<u64>> {
        self.created.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl LoadTarget for ApiLoad {
    async fn send(&self, request: LoadRequest) -> Result<(), Failure> {
        let connection = self.connections.get(request.connection);
        let number = request.number;
        let standing = format!("standing-{}", number % STANDING);
        let path_of = |name: &str| format!("{}/{name}", config_maps());
        let call = match request.verb {
            LoadVerb::List => Call::get(config_maps()),
            LoadVerb::Get => Call::get(path_of(&standing)),
            LoadVerb::Watch => {
                // A watch of one object from the cache, which every Kubernetes version handles alike.
                let path = format!(
                    "{}?watch=true&resourceVersion=0&timeoutSeconds={WATCH_SECONDS}&fieldSelector=metadata.name%3D{standing}",
                    config_maps(),
                );
                let mut body = successful(connection.send(Call::get(path)).await?).await?;
                // The watch stays open until the server closes it; how it ends is not measured.
                tokio::spawn(tokio::time::timeout(WATCH_LIMIT, async move {
                    while let Some(Ok(_)) = body.frame().await {}
                }));
                return Ok(());
            }
            LoadVerb::Create => Call::post(config_maps(), &config_map(&format!("made-{number}"), self.size)),
            LoadVerb::Update => {
                Call::patch(path_of(&standing), MERGE, format!(r#"{{"data":{{"number":"{number}"}}}}"#))
            }
            LoadVerb::Delete => {
                let oldest = self.created().pop_front();
                let name = oldest.map_or_else(|| "none-left".to_owned(), |number| format!("made-{number}"));
                Call::delete(path_of(&name)).accept(JSON)
            }
        };
        match connection.exchange_and_discard(call).await {
            // The server did its work: there is no object of that name.
            Err(failure) if request.verb == LoadVerb::Delete && status(&failure) == Some(404) => Ok(()),
            Ok(()) if request.verb == LoadVerb::Create => {
                self.created().push_back(number);
                Ok(())
            }
            other => other,
        }
    }

    async fn left(&self) -> Result<u64, Failure> {
        let path = format!("{}?labelSelector={}", config_maps(), LOAD_LABEL.replace('/', "%2F"));
        Ok(self.api.lb.list::<IgnoredAny>(path, REQUEST_TIMEOUT).await?.len() as u64)
    }

    fn services(&self) -> Option<&dyn ServiceTarget> {
        self.services.as_ref().map(|services| services as &dyn ServiceTarget)
    }
}
