//! Generates a request load on the API servers: the connections, the requests, and the objects that the
//! requests create.
//!
//! All objects are in a dedicated namespace, so `ApiAction::RemoveLoad` can delete them with two requests.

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
    error::while_doing,
    kubernetes::{
        client::{
            api::{Api, REQUEST_TIMEOUT, parse_base},
            h2_connection::H2Connection,
            http::{Call, JSON, MERGE, read, successful},
            resend::resend_if_unprocessed,
        },
        objects::namespace,
        state::KubernetesCluster,
        workload::names::Manifest,
    },
};

/// The number of objects per page in a paginated list.
const PAGE: u32 = 20;
/// The `continue` token is within this many bytes of the start or the end of a list response.
const EDGE: usize = 4096;
/// The number of concurrent requests that create the load's initial objects.
const AT_ONCE: usize = 8;
/// The `timeoutSeconds` of a watch request.
const WATCH_SECONDS: u32 = 1;
/// The client closes a watch after this time if the server has not closed it.
const WATCH_LIMIT: Duration = Duration::from_secs(5);

/// The keep-alive connections of a load. There is no connection pool. This minimises the CPU cost on the
/// host, which the cluster may share, and determines which connection each request uses.
pub struct LoadConnections(Vec<H2Connection>);

impl LoadConnections {
    /// Opens `count` HTTPS connections, distributed round-robin over `addresses`.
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
        opened.map_err(while_doing("open the connections for the request load"))?;
        Ok(LoadConnections(connections))
    }

    /// Selects a connection round-robin by `number`.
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

/// Extracts the `continue` token from a list response. Parsing the entire list would take CPU time from the
/// API servers that are being measured.
fn find_continue(list: &[u8]) -> Option<String> {
    let edge = list.len().min(EDGE);
    [&list[..edge], &list[list.len() - edge..]].into_iter().find_map(|part| {
        let text = String::from_utf8_lossy(part);
        let (token, _) = text.split_once(r#""continue":""#)?.1.split_once('"')?;
        (!token.is_empty()).then(|| token.to_owned())
    })
}

pub struct ApiLoad {
    api: Arc<Api>,
    connections: LoadConnections,
    services: Option<ApiServices>,
    settings: LoadSettings,
    /// Numbers of objects that were created and not yet deleted, the oldest first.
    created: Mutex<VecDeque<u64>>,
}

impl ApiLoad {
    /// Creates the namespace and the initial objects, and opens every connection.
    pub async fn prepare(
        cluster: &KubernetesCluster,
        addresses: &[SocketAddr],
        tls: &ClientConfig,
        requested: &LoadSettings,
    ) -> Result<ApiLoad, ClusterError> {
        let api = &cluster.api;
        let deadline = Instant::now() + LOAD_SETUP_TIMEOUT;
        namespace::wait_until_available(&api.lb, LOAD_NAMESPACE, deadline).await?;
        namespace::manifest(LOAD_NAMESPACE).apply(&api.lb, deadline).await?;
        let names: Vec<String> = (0..requested.objects).map(|number| format!("standing-{number}")).collect();
        for some in names.chunks(AT_ONCE) {
            let created = some.iter().map(|name| {
                let path = format!("{}/{name}", config_maps());
                let manifest = Manifest { path, object: config_map(name, requested.size) };
                async move { manifest.apply(&api.lb, deadline).await }
            });
            try_join_all(created).await?;
        }
        let connections = LoadConnections::open(addresses, tls, requested.connections).await?;
        let api = Arc::clone(api);
        let services = ApiServices::new(cluster);
        Ok(ApiLoad { api, connections, services, settings: requested.clone(), created: Mutex::default() })
    }

    fn as_user(&self, call: Call) -> Call {
        Call { user: self.settings.user.clone(), ..call }
    }

    async fn list_pages(&self, connection: &H2Connection) -> Result<(), Failure> {
        let mut next = Some(String::new());
        while let Some(token) = next {
            let call = self.as_user(Call::get(format!("{}?limit={PAGE}&continue={token}", config_maps())));
            next = find_continue(
                &read(successful(resend_if_unprocessed(|| connection.send(call.clone())).await?).await?)
                    .await?,
            );
        }
        Ok(())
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
        let standing = format!("standing-{}", number % u64::from(self.settings.objects.max(1)));
        let path_of = |name: &str| format!("{}/{name}", config_maps());
        let call = match request.verb {
            LoadVerb::List => Call::get(config_maps()),
            LoadVerb::ListPaged => return self.list_pages(connection).await,
            LoadVerb::Get => Call::get(path_of(&standing)),
            LoadVerb::Watch => {
                // A watch of one object from the cache, which every Kubernetes version handles alike.
                let path = format!(
                    "{}?watch=true&resourceVersion=0&timeoutSeconds={WATCH_SECONDS}&fieldSelector=metadata.name%3D{standing}",
                    config_maps(),
                );
                let mut body = successful(connection.send(self.as_user(Call::get(path))).await?).await?;
                // The watch stays open until the server closes it; how it ends is not measured.
                tokio::spawn(tokio::time::timeout(WATCH_LIMIT, async move {
                    while let Some(Ok(_)) = body.frame().await {}
                }));
                return Ok(());
            }
            LoadVerb::Create => {
                Call::post(config_maps(), &config_map(&format!("made-{number}"), self.settings.size))
            }
            LoadVerb::Update => {
                Call::patch(path_of(&standing), MERGE, format!(r#"{{"data":{{"number":"{number}"}}}}"#))
            }
            LoadVerb::Delete => {
                let oldest = self.created().pop_front();
                let name = oldest.map_or_else(|| "none-left".to_owned(), |number| format!("made-{number}"));
                Call::delete(path_of(&name)).accept(JSON)
            }
        };
        match connection.exchange_and_discard(self.as_user(call)).await {
            // A 404 counts as a success, because the server processed the request.
            Err(failure) if request.verb == LoadVerb::Delete && failure.status == Some(404) => Ok(()),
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
