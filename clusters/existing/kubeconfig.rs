//! Reads the kubeconfig as kubectl does, to find the cluster and the user.

use std::{env, error::Error, ffi::OsStr, net::IpAddr, path::PathBuf};

use async_trait::async_trait;
use hyper::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use jiff::Timestamp;
use kube::{
    Config,
    config::{ExecInteractiveMode, KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use recoup_model::{
    cluster::observation::{Failure, FailureClass},
    secrets,
};

use crate::{
    ClusterError,
    kubernetes::{client::http::authority, objects::helm, settings::certificates::first_expiry},
};

/// The directory with a pod's service account files. See `InClusterConfig` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/rest/config.go>.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Selects a kubeconfig and one of its contexts.
#[derive(Clone, Debug, Default)]
pub struct KubeconfigOptions {
    /// The kubeconfig file. By default, recoup uses the first that exists of: the merged files in
    /// `KUBECONFIG`, `~/.kube/config`, and the pod's service account.
    pub file: Option<PathBuf>,
    /// The context; by default the current one.
    pub context: Option<String>,
}

/// A validated context of a kubeconfig.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub context: String,
    /// The file or files, for messages.
    pub place: String,
    /// The settings of the context's cluster and user.
    pub config: Config,
    /// The proxy through which the server is reached, with its credentials.
    pub proxy: Option<Intercept>,
    /// The user's credential plugin, as a command line.
    pub plugin: Option<String>,
}

impl KubeconfigOptions {
    fn place(&self) -> String {
        match (&self.file, env::var("KUBECONFIG")) {
            (Some(file), _) => file.display().to_string(),
            (None, Ok(files)) if !files.is_empty() => format!("KUBECONFIG={files}"),
            _ => "~/.kube/config".to_owned(),
        }
    }

    fn load(&self) -> Result<Kubeconfig, KubeconfigError> {
        match (&self.file, env::var_os("KUBECONFIG").filter(|files| !files.is_empty())) {
            (Some(file), _) => Kubeconfig::read_from(file),
            (None, Some(files)) => merge_files(&files),
            (None, None) => Kubeconfig::read(),
        }
    }

    /// The kubeconfig's `current-context`. `None` if it has none, or if there is no kubeconfig.
    ///
    /// # Errors
    /// If the kubeconfig cannot be read.
    pub fn current_context(&self) -> Result<Option<String>, ClusterError> {
        match self.load() {
            Ok(kubeconfig) => Ok(kubeconfig.current_context.filter(|name| !name.is_empty())),
            Err(error) if is_missing(&error) => Ok(None),
            Err(error) => Err(unreadable(&self.place(), &error)),
        }
    }

    /// Reads and validates the kubeconfig. Runs no credential plugin yet.
    pub(super) async fn read(&self) -> Result<Target, ClusterError> {
        let mut place = self.place();
        let kubeconfig = self.load();
        let host = env::var("KUBERNETES_SERVICE_HOST").ok().filter(|_| self.file.is_none());
        let kubeconfig = match (kubeconfig, host) {
            // Like kubectl, fall back to the in-cluster configuration. Do so only if the file is missing,
            // because an unreadable file may point to another cluster.
            (Err(error), Some(host)) if is_missing(&error) => {
                place = SERVICE_ACCOUNT.to_owned();
                let port = env::var("KUBERNETES_SERVICE_PORT").unwrap_or_else(|_| "443".to_owned());
                service_account(SERVICE_ACCOUNT, &host, &port)
            }
            (read, _) => read,
        };
        let mut kubeconfig = kubeconfig.map_err(|error| unreadable(&place, &error))?;
        secrets::register_in(serde_json::to_value(&kubeconfig).unwrap_or_default());
        let contexts = names(kubeconfig.contexts.iter().map(|one| one.name.as_str()));
        let context = self
            .context
            .clone()
            .or_else(|| kubeconfig.current_context.clone().filter(|name| !name.is_empty()))
            .ok_or_else(|| {
                unusable(format!("{place} has no `current-context`; choose one with --context: {contexts}"))
            })?;
        let undefined = |by: &str, kind: &str, name: &str, known: &str| {
            unusable(format!(
                "{place}: {by} refers to the {kind} {name:?}, which is not defined; available: {known}"
            ))
        };
        let by = if self.context.is_some() { "the command line" } else { "`current-context`" };
        let found = kubeconfig.contexts.iter().find(|one| one.name == context);
        let found = found
            .and_then(|one| one.context.as_ref())
            .ok_or_else(|| undefined(by, "context", &context, &contexts))?;
        let by = format!("context {context:?}");
        let Some(cluster) = kubeconfig.clusters.iter().find(|one| one.name == found.cluster) else {
            let known = names(kubeconfig.clusters.iter().map(|one| one.name.as_str()));
            return Err(undefined(&by, "cluster", &found.cluster, &known));
        };
        let proxy_url = cluster.cluster.as_ref().and_then(|cluster| cluster.proxy_url.clone());
        let mut plugin = None;
        if let Some(user) = found.user.as_deref().filter(|user| !user.is_empty()) {
            let Some(named) = kubeconfig.auth_infos.iter().find(|one| one.name == user) else {
                let known = names(kubeconfig.auth_infos.iter().map(|one| one.name.as_str()));
                return Err(undefined(&by, "user", user, &known));
            };
            let rejected =
                |field: &str, why: &str| unusable(format!("{place}: user {user:?}: `{field}`: {why}"));
            let info = named.auth_info.clone().unwrap_or_default();
            if info.username.is_some() {
                return Err(rejected(
                    "username",
                    "Kubernetes 1.19 removed password authentication; use a token or a client certificate",
                ));
            }
            if let Some(exec) = &info.exec {
                if matches!(exec.interactive_mode, Some(ExecInteractiveMode::Always)) {
                    return Err(rejected(
                        "exec.interactiveMode",
                        "`Always` needs an interactive terminal; log in first and use a plugin mode without \
                         prompts, or use a service account token",
                    ));
                }
                let command = exec.command.clone().unwrap_or_default();
                if !on_path(&command) {
                    let hint = exec
                        .install_hint
                        .as_deref()
                        .unwrap_or("install it, or put its directory on the PATH");
                    return Err(rejected(
                        "exec.command",
                        &format!("{command:?} was not found: {}", hint.trim()),
                    ));
                }
                plugin = Some(
                    std::iter::once(command)
                        .chain(exec.args.clone().unwrap_or_default())
                        .collect::<Vec<_>>()
                        .join(" "),
                );
            }
        }
        // Like kubectl, accept a server address without a scheme.
        let servers = kubeconfig.clusters.iter_mut().filter_map(|one| one.cluster.as_mut()?.server.as_mut());
        servers.filter(|server| !server.contains("://")).for_each(|server| server.insert_str(0, "https://"));
        let options = KubeConfigOptions { context: Some(context.clone()), ..KubeConfigOptions::default() };
        let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
        let config = config.map_err(|error| failed(&place, error))?;
        let rejected = || {
            unusable(format!(
                "{place}: `proxy-url` or HTTPS_PROXY: recoup supports only http:// and socks5:// proxies"
            ))
        };
        // Resolve the proxy here, because kube drops its password and matches `NO_PROXY` against the proxy's
        // address.
        let proxy = match proxy_url.filter(|url| !url.is_empty()) {
            Some(url) => {
                let proxy = Matcher::builder().all(url).build_lossy().intercept(&config.cluster_url);
                Some(proxy.ok_or_else(rejected)?)
            }
            None => proxy_of(&config.cluster_url, &Matcher::from_env()),
        };
        let scheme = proxy.as_ref().and_then(|proxy| proxy.uri().scheme_str());
        if !matches!(scheme, None | Some("http" | "socks5")) {
            return Err(rejected());
        }
        Ok(Target { context, place, config, proxy, plugin })
    }
}

#[async_trait]
impl helm::KubeconfigSource for KubeconfigOptions {
    async fn kubeconfig(&self) -> Result<helm::Kubeconfig, ClusterError> {
        let Target { context, place, .. } = self.read().await?;
        // Helm finds a pod's service account by itself.
        Ok(helm::Kubeconfig::Named {
            file: self.file.clone(),
            context: (place != SERVICE_ACCOUNT).then_some(context),
        })
    }
}

impl Target {
    /// When the user's client certificate expires, if there is one.
    pub fn client_certificate_expires(&self) -> Option<Timestamp> {
        let user = &self.config.auth_info;
        let text = user.client_certificate_data.clone();
        let text = text.or_else(|| std::fs::read_to_string(user.client_certificate.as_ref()?).ok());
        first_expiry(&text?)
    }

    /// Builds the error for a failed connection to the server, with a suggested fix.
    pub fn unreachable(&self, failure: &Failure) -> ClusterError {
        let expired = self.client_certificate_expires().filter(|end| *end < Timestamp::now());
        let has_responded = !matches!(failure.class, FailureClass::Refused | FailureClass::Timeout);
        let advice = match expired.filter(|_| has_responded) {
            Some(end) => format!("the user's client certificate expired on {}", end.strftime("%Y-%m-%d")),
            None if failure.class == FailureClass::Observer => {
                "log in again, or replace the user's token or certificate".to_owned()
            }
            None => "check the address, and whether it needs a VPN or a proxy".to_owned(),
        };
        let Target { context, place, config, .. } = self;
        unusable(format!(
            "{place}: context {context:?}: cannot connect to {}: {}; {advice}",
            config.cluster_url, failure.message
        ))
    }
}

/// Merges a list of kubeconfig files as kubectl does. Missing files are skipped, and the first non-empty
/// `current-context` wins. See `ClientConfigLoadingRules.Load` in
/// <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/clientcmd/loader.go>.
fn merge_files(files: &OsStr) -> Result<Kubeconfig, KubeconfigError> {
    env::split_paths(files).filter(|file| file.exists()).try_fold(Kubeconfig::default(), |merged, file| {
        let mut next = Kubeconfig::read_from(file)?;
        next.current_context = next.current_context.filter(|name| !name.is_empty());
        merged.merge(next)
    })
}

/// A kubeconfig for the service account with its files in this directory. Its context is called `in-cluster`.
fn service_account(directory: &str, host: &str, port: &str) -> Result<Kubeconfig, KubeconfigError> {
    let server = authority(host, port);
    let namespace = std::fs::read_to_string(format!("{directory}/namespace"));
    let namespace = namespace.unwrap_or_else(|_| "default".to_owned());
    Kubeconfig::from_yaml(&format!(
        "current-context: in-cluster\n\
         contexts: [{{name: in-cluster, context: {{cluster: c, user: u, namespace: '{namespace}'}}}}]\n\
         clusters: [{{name: c, cluster: {{server: 'https://{server}', \
         certificate-authority: '{directory}/ca.crt'}}}}]\n\
         users: [{{name: u, user: {{tokenFile: '{directory}/token'}}}}]\n"
    ))
}

/// Returns the proxy that environment variables select for this server. Like kubectl, uses no proxy for
/// loopback addresses.
fn proxy_of(server: &Uri, environment: &Matcher) -> Option<Intercept> {
    let host = server.host()?.trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    environment.intercept(server).filter(|_| !is_local)
}

pub(super) fn unusable(why: String) -> ClusterError {
    ClusterError::Kubeconfig { why, source: None }
}

/// The error for a kubeconfig at `place` that could not be read or used.
pub(super) fn failed(place: &str, error: impl Into<Box<dyn Error + Send + Sync>>) -> ClusterError {
    let source = error.into();
    ClusterError::Kubeconfig { why: format!("{place}: {source}"), source: Some(source) }
}

/// The error for a kubeconfig that could not be loaded. The parser's further lines quote the file, with its tokens.
fn unreadable(place: &str, error: &KubeconfigError) -> ClusterError {
    unusable(format!("{place}: {}", error.to_string().lines().next().unwrap_or_default()))
}

fn is_missing(error: &KubeconfigError) -> bool {
    match error {
        KubeconfigError::FindPath => true,
        KubeconfigError::ReadConfig(source, _) => source.kind() == std::io::ErrorKind::NotFound,
        _ => false,
    }
}

fn names<'a>(all: impl Iterator<Item = &'a str>) -> String {
    let all: Vec<&str> = all.collect();
    if all.is_empty() { "none".to_owned() } else { all.join(", ") }
}

/// Whether a shell would find the command.
fn on_path(command: &str) -> bool {
    if command.contains('/') {
        return std::path::Path::new(command).is_file();
    }
    env::var_os("PATH")
        .is_some_and(|path| env::split_paths(&path).any(|directory| directory.join(command).is_file()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn files_of_a_list_are_merged_without_missing_ones_and_empty_contexts() {
        let directory = tempfile::tempdir().unwrap();
        let files = ["cluster", "missing", "context", "user"].map(|name| directory.path().join(name));
        let [cluster, _, context, user] = &files;
        let server = "clusters: [{name: c, cluster: {server: 'https://mine'}}]";
        std::fs::write(cluster, format!("current-context: ''\n{server}")).unwrap();
        let it = "contexts: [{name: it, context: {cluster: c, user: u}}]";
        std::fs::write(context, format!("current-context: it\n{it}")).unwrap();
        std::fs::write(user, "users: [{name: u, user: {as: me}}]").unwrap();
        let merged = merge_files(&env::join_paths(&files).unwrap()).unwrap();
        let config = Config::from_custom_kubeconfig(merged, &KubeConfigOptions::default()).await.unwrap();
        assert_eq!(config.cluster_url.to_string(), "https://mine/");
        assert_eq!(config.auth_info.impersonate.as_deref(), Some("me"));
    }

    #[tokio::test]
    async fn a_pod_has_the_server_the_namespace_and_the_token_of_its_service_account() {
        let files = tempfile::tempdir().unwrap();
        std::fs::write(files.path().join("namespace"), "123").unwrap();
        std::fs::write(files.path().join("ca.crt"), "").unwrap();
        let directory = files.path().to_str().unwrap();
        let kubeconfig = service_account(directory, "fd00::1", "6443").unwrap();
        let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.unwrap();
        assert_eq!(config.cluster_url.to_string(), "https://[fd00::1]:6443/");
        assert_eq!(config.default_namespace, "123");
        assert_eq!(config.auth_info.token_file, Some(format!("{directory}/token")));
    }

    #[test]
    fn no_proxy_names_the_servers_that_are_reached_directly() {
        let environment =
            Matcher::builder().https("http://proxy.corp:3128").no("10.0.0.0/8,.corp").build_lossy();
        let proxy = |server: &'static str| proxy_of(&Uri::from_static(server), &environment);
        for direct in
            ["https://10.1.2.3:6443", "https://api.corp", "https://127.0.0.1:6443", "https://[::1]:6443"]
        {
            assert!(proxy(direct).is_none(), "{direct}");
        }
        assert_eq!(proxy("https://1.2.3.4:6443").unwrap().uri().host(), Some("proxy.corp"));
    }
}
