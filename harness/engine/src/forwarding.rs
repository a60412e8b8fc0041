//! Forwards requests from a local client's proxy to the API server.

use recoup_clusters::cluster::kube::{self, client::Body};
use recoup_proxy::{LocalProxy, Proxy, ProxyError};

/// Creates a client without retries or a read timeout, so that the proxied client sees every error and delay.
///
/// # Errors
/// If kube rejects the configuration.
pub fn transparent_client(mut config: kube::Config) -> Result<kube::Client, kube::Error> {
    config.default_retry = false;
    config.read_timeout = None;
    kube::Client::try_from(config)
}

/// Starts a proxy on this host that calls `on_request` for each request, and forwards the request through
/// `api`.
///
/// # Errors
/// If the proxy cannot listen on a port or write its kubeconfig.
pub fn start_local_proxy(
    proxy: &Proxy,
    api: kube::Client,
    on_request: impl Fn() + Send + Sync + 'static,
) -> Result<LocalProxy, ProxyError> {
    let namespace = api.default_namespace().to_owned();
    LocalProxy::start(proxy, &namespace, move |request| {
        on_request();
        let api = api.clone();
        async move { api.send(request.map(Body::from)).await }
    })
}
