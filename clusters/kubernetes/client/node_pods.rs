//! Reaches recoup's host network pods: at their node's address if possible, and otherwise through the
//! `pods/proxy` subresource of the API server.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use futures::future::join_all;
use hyper::body::Bytes;
use recoup_model::cluster::{
    json::{items, text},
    observation::{Conn, Failure},
    topology::Node,
};
use serde_json::Value;
use tokio::time::Instant;

use super::{
    api::Server,
    failure::observer,
    http::{Call, Http1Client, parse},
    tls::trust,
};
use crate::{ClusterError, kubernetes::workload::names::core};

const CONNECT_LIMIT: Duration = Duration::from_secs(1);
/// The extra time for a request through the API server.
const PROXY_ALLOWANCE: Duration = Duration::from_secs(1);
/// After a request without a response, new connections are used for this long. The keep-alive connection may
/// lead to a lost API server, and its health check needs 45 s to notice.
const NEW_CONNECTIONS: Duration = Duration::from_secs(50);

/// A client for the pods of one DaemonSet. Clones share the route.
#[derive(Clone)]
pub struct NodePods {
    app: &'static str,
    port: u16,
    direct: Http1Client,
    proxy: Arc<OnceLock<PodProxy>>,
}

impl NodePods {
    /// Creates a client for the pods with the label `app`. It connects directly until [`Self::choose_route`].
    pub fn new(app: &'static str, port: u16) -> Result<NodePods, ClusterError> {
        let direct = Http1Client::persistent(trust(Vec::new())?, Some(CONNECT_LIMIT));
        Ok(NodePods { app, port, direct, proxy: Arc::default() })
    }

    /// Whether requests go through the API server.
    pub fn is_proxied(&self) -> bool {
        self.proxy.get().is_some()
    }

    /// The address of the pod on a node, unless requests go through the API server.
    pub fn direct_address(&self, node: IpAddr) -> Option<SocketAddr> {
        (!self.is_proxied()).then(|| SocketAddr::new(node, self.port))
    }

    /// Sends a GET request to the pod on the node with this address.
    pub async fn get(&self, node: IpAddr, path: &str, limit: Duration) -> Result<Bytes, Failure> {
        match self.proxy.get() {
            Some(proxy) => Box::pin(proxy.get(node, path, limit)).await,
            None => self.direct.get(SocketAddr::new(node, self.port), path, limit).await,
        }
    }

    /// Switches to the API server if a pod responds only that way. `path` must not contain a secret, because a
    /// private address may belong to another host in the local network.
    ///
    /// # Errors
    /// If a pod responds on neither route.
    pub async fn choose_route(&self, lb: &Server, nodes: &[Node], path: &str) -> Result<(), Failure> {
        if self.is_proxied() {
            return Ok(());
        }
        let lb = Server { requests: lb.requests.with_own_connections(), ..lb.clone() };
        let proxy = PodProxy { lb, app: self.app, port: self.port, cache: Mutex::default() };
        let checks: Vec<_> = nodes.iter().map(|node| self.needs_proxy(&proxy, node, path)).collect();
        let results = join_all(checks).await;
        if results.iter().any(|result| matches!(result, Ok(true))) {
            self.proxy.get_or_init(|| proxy);
        }
        results.into_iter().try_for_each(|result| result.map(drop))
    }

    async fn needs_proxy(&self, proxy: &PodProxy, node: &Node, path: &str) -> Result<bool, Failure> {
        let direct = || self.get(node.address, path, CONNECT_LIMIT * 2);
        let Err(first) = direct().await else { return Ok(false) };
        if let Err(second) = proxy.get(node.address, path, CONNECT_LIMIT).await {
            let message =
                format!("{}: {}; through the API server: {}", node.name, first.message, second.text());
            return Err(Failure::untruncated(first.class, message));
        }
        // The pod may have started between the two requests.
        Ok(direct().await.is_err())
    }
}

struct PodProxy {
    lb: Server,
    app: &'static str,
    port: u16,
    cache: Mutex<RouteCache>,
}

#[derive(Default)]
struct RouteCache {
    pods: BTreeMap<IpAddr, String>,
    keep_alive_failed: Option<Instant>,
}

impl PodProxy {
    fn cache(&self) -> MutexGuard<'_, RouteCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn get(&self, node: IpAddr, path: &str, limit: Duration) -> Result<Bytes, Failure> {
        let path = format!("{}/{}:{}/proxy{path}", core("pods"), self.pod_on(node).await?, self.port);
        let response = self.send(path, limit).await;
        if response.as_ref().is_err_and(|failure| failure.status == Some(404)) {
            self.cache().pods.remove(&node);
        }
        response
    }

    async fn pod_on(&self, node: IpAddr) -> Result<String, Failure> {
        if !self.cache().pods.contains_key(&node) {
            let path = format!("{}?labelSelector=app%3D{}", core("pods"), self.app);
            let list: Value = parse(&self.send(path, CONNECT_LIMIT).await?)?;
            let pods = items(&list["items"]).filter_map(|pod| {
                Some((
                    text(&pod["status"]["hostIP"]).parse().ok()?,
                    text(&pod["metadata"]["name"]).to_owned(),
                ))
            });
            self.cache().pods = pods.collect();
        }
        self.cache()
            .pods
            .get(&node)
            .cloned()
            .ok_or_else(|| observer(format!("the node has no {} pod", self.app)))
    }

    async fn send(&self, path: String, limit: Duration) -> Result<Bytes, Failure> {
        let has_failed = self.cache().keep_alive_failed.is_some_and(|at| at.elapsed() < NEW_CONNECTIONS);
        let conn = if has_failed { Conn::New } else { Conn::Reused };
        let response = self.lb.call(conn, Call::get(path), limit + PROXY_ALLOWANCE).await;
        if !has_failed && response.as_ref().is_err_and(|failure| failure.status.is_none()) {
            self.cache().keep_alive_failed = Some(Instant::now());
        }
        response
    }
}
