//! API access for a test through recoup's fault-injecting proxy.

use std::path::Path;

use recoup_clusters::cluster::kube;
use recoup_engine::forwarding::{start_local_proxy, transparent_client};
use recoup_proxy::{LocalProxy, Proxy};
use tokio::runtime::Handle;

use super::Error;

/// An API proxy that `requests: {of: local}` steps act on. The proxy has the RBAC permissions of the
/// cluster's kubeconfig, and stops when its [`Cluster`](crate::Cluster) is closed.
///
/// ```no_run
/// # async fn test(cluster: &mut recoup::Cluster) -> Result<(), Box<dyn std::error::Error>> {
/// let mut operator = tokio::process::Command::new("./bin/manager");
/// operator.env("KUBECONFIG", cluster.proxied()?.kubeconfig()).kill_on_drop(true);
/// let _running = operator.spawn()?;
/// cluster.inject("requests: {of: local, answer: 429, for: 10s}").await?.wait().await?.passed()?;
/// # Ok(()) }
/// ```
pub struct Proxied {
    server: LocalProxy,
    namespace: String,
}

impl Proxied {
    /// Starts the proxy on the experiments' `runtime`, so that it keeps running if the test blocks its own
    /// runtime.
    pub(super) fn start(proxy: &Proxy, runtime: &Handle, config: kube::Config) -> anyhow::Result<Proxied> {
        let _inside = runtime.enter();
        let namespace = config.default_namespace.clone();
        let api = transparent_client(config)?;
        let server = start_local_proxy(proxy, api, || ())?;
        Ok(Proxied { server, namespace })
    }

    /// The settings of a client, with kube's defaults for retries and timeouts.
    ///
    /// # Errors
    /// If the proxy's address is not a valid URL.
    pub fn config(&self) -> Result<kube::Config, Error> {
        let url =
            self.server.url().parse().map_err(|error| Error::Run(format!("invalid proxy URL: {error}")))?;
        let mut config = kube::Config::new(url);
        config.root_cert = Some(vec![self.server.certificate().to_vec()]);
        config.auth_info.token = Some(self.server.token().to_owned().into());
        config.default_namespace.clone_from(&self.namespace);
        Ok(config)
    }

    /// Creates a client from [`Proxied::config`]. Call this within the runtime that will use the client.
    ///
    /// # Errors
    /// If kube rejects the settings.
    pub fn client(&self) -> Result<kube::Client, Error> {
        kube::Client::try_from(self.config()?).map_err(|error| Error::of_run(&error.into()))
    }

    /// A kubeconfig for another process, in any language: pass it as `KUBECONFIG`.
    pub fn kubeconfig(&self) -> &Path {
        self.server.kubeconfig()
    }
}
