//! The way from the proxy of a local client to the API.

use recoup_clusters::cluster::kube::{self, client::Body};
use recoup_proxy::{LocalProxy, Proxy, ProxyError};

/// A client without retries and without a read timeout. It passes on whatever happens, so that its caller decides.
///
/// # Errors
/// If kube refuses the settings.
pub fn transparent_client(mut config: kube::Config) -> Result<kube::Client, kube::Error> {
    config.default_retry = false;
    config.read_timeout = None;
    kube::Client::try_from(config)
}

/// Starts a proxy on this machine that calls `on_request` for each request, and sends it through `api`.
///
/// # Errors
/// If it cannot listen, or write its kubeconfig.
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
