//! The test's way to the API through recoup's proxy.

use std::path::Path;

use recoup_clusters::cluster::kube;
use recoup_engine::forwarding::{start_local_proxy, transparent_client};
use recoup_proxy::{LocalProxy, Proxy};
use tokio::runtime::Handle;

use super::Error;

/// A way to the API on which the steps `requests: {of: local}` act. It has the rights of the cluster's kubeconfig, and
/// ends with its [`Cluster`](crate::Cluster).
pub struct Proxied {
    server: LocalProxy,
    namespace: String,
}

impl Proxied {
    /// The proxy runs on the `runtime` of the experiments, whatever the test does to its own.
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
    /// If the proxy's address is no URL.
    pub fn config(&self) -> Result<kube::Config, Error> {
        let url =
            self.server.url().parse().map_err(|error| Error::Run(format!("the proxy's URL: {error}")))?;
        let mut config = kube::Config::new(url);
        config.root_cert = Some(vec![self.server.certificate().to_vec()]);
        config.auth_info.token = Some(self.server.token().to_owned().into());
        config.default_namespace.clone_from(&self.namespace);
        Ok(config)
    }

    /// A client with these settings. Call this within the runtime that will use it.
    ///
    /// # Errors
    /// If kube refuses the settings.
    pub fn client(&self) -> Result<kube::Client, Error> {
        kube::Client::try_from(self.config()?).map_err(|error| Error::of_run(&error.into()))
    }

    /// A kubeconfig for another process, in any language: pass it as `KUBECONFIG`.
    pub fn kubeconfig(&self) -> &Path {
        self.server.kubeconfig()
    }
}
