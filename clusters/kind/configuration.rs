//! Reads the settings of a kind cluster: the static pods' flags, the kubelets' files and units, kube-proxy's ConfigMap,
//! and the load balancer's own configuration.

use std::{string::FromUtf8Error, time::Duration};

use futures::future::join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use recoup_model::{
    cluster::{
        configuration::{Balancer, Configuration, Count, Setting, names},
        observation::Failure,
        topology::NodeRole,
    },
    time::Span,
    yaml::{self, SuiteError},
};
use serde_json::Value;
use tokio::time::timeout;

use super::{
    containers::{Container, load_balancer, nodes},
    docker::{Docker, EXEC_LIMIT},
};
use crate::{
    ClusterError,
    kubernetes::{
        client::api::{REQUEST_TIMEOUT, Server},
        host::BalancerFile,
        objects::states::parse_minor,
        settings::{
            merge::{NodeSettings, merge},
            node::parse_duration,
        },
    },
};

const PROXY: &str = "/api/v1/namespaces/kube-system/configmaps/kube-proxy";
/// HAProxy's configuration in the load balancer's container.
pub const HAPROXY: &str = "/usr/local/etc/haproxy/haproxy.cfg";
/// The files that may describe Envoy's clusters.
pub const ENVOY: [&str; 2] = ["/home/envoy/cds.yaml", "/home/envoy/envoy.yaml"];

/// The reason why kube-proxy's configuration cannot be read.
#[derive(Debug, thiserror::Error)]
enum ProxyConfigError {
    #[error(transparent)]
    Request(#[from] Failure),
    #[error("its ConfigMap has no config.conf")]
    MissingKey,
    #[error(transparent)]
    Yaml(#[from] SuiteError),
}

/// The reason why the load balancer's configuration cannot be read.
#[derive(Debug, thiserror::Error)]
enum BalancerConfigError {
    #[error("{path} was not copied within {}", Span(REQUEST_TIMEOUT))]
    Timeout { path: &'static str },
    #[error("{path}: {source}")]
    Docker { path: &'static str, source: Box<ClusterError> },
    #[error("{path}: there is no such file")]
    NotFound { path: &'static str },
    #[error("{path}: {source}")]
    Encoding { path: &'static str, source: FromUtf8Error },
    #[error("{path} describes no health check")]
    NoHealthCheck { path: &'static str },
}

/// Reads all settings. An unreadable setting falls back to its documented default, with an entry in
/// `warnings`.
pub async fn read(docker: &Docker, lb: &Server, containers: &[Container], kubernetes: &str) -> Configuration {
    let read_nodes = join_all(nodes(containers).map(|node| async move {
        let settings = docker.ask_agent(EXEC_LIMIT, &node.name, &["settings"]).await;
        NodeSettings {
            name: node.name.clone(),
            control_plane: node.role == Some(NodeRole::ControlPlane),
            settings,
        }
    }));
    let read_balancer = async {
        match load_balancer(containers) {
            Some(container) => Some(read_balancer(docker, &container.name).await),
            None => None,
        }
    };
    let (nodes, proxy, balancer) = futures::join!(read_nodes, read_proxy(lb), read_balancer);
    let mut config = merge(&nodes, parse_minor(kubernetes));
    match proxy {
        Ok(Some(period)) => {
            let setting = Setting::new(period, "minSyncPeriod of kube-proxy's ConfigMap");
            config.settings.insert(names::PROXY_SYNC.into(), setting);
        }
        Ok(None) => {}
        Err(why) => config.warnings.push(format!("kube-proxy's configuration could not be read: {why}")),
    }
    config.balancer = balancer.map(|read| {
        read.unwrap_or_else(|why| {
            config.warnings.push(format!(
                "the load balancer's configuration could not be read, so recoup assumes HAProxy's \
                 defaults: {why}"
            ));
            Balancer::haproxy()
        })
    });
    config
}

/// Reads kube-proxy's `minSyncPeriod`. Returns `None` if the default applies.
async fn read_proxy(lb: &Server) -> Result<Option<Duration>, ProxyConfigError> {
    let map: ConfigMap = lb.read(PROXY, REQUEST_TIMEOUT).await?;
    let text = map.data.as_ref().and_then(|data| data.get("config.conf"));
    parse_proxy_sync(text.ok_or(ProxyConfigError::MissingKey)?)
}

fn parse_proxy_sync(text: &str) -> Result<Option<Duration>, ProxyConfigError> {
    let file: Value = yaml::parse("config.conf", text)?;
    // An empty mode means iptables, too.
    let mode = file["mode"].as_str().filter(|mode| ["ipvs", "nftables"].contains(mode)).unwrap_or("iptables");
    let period = file[mode]["minSyncPeriod"].as_str().and_then(parse_duration);
    Ok(period.filter(|period| !period.is_zero()))
}

/// Reads the file that lists the load balancer's servers.
pub async fn balancer_file(docker: &Docker, container: &str) -> Option<BalancerFile> {
    for path in [HAPROXY].into_iter().chain(ENVOY) {
        if let Ok(text) = read_file(docker, container, path).await {
            return Some(BalancerFile { place: format!("{path} in {container}"), text });
        }
    }
    None
}

async fn read_balancer(docker: &Docker, container: &str) -> Result<Balancer, BalancerConfigError> {
    let mut last = match read_file(docker, container, HAPROXY).await {
        Ok(text) => return Ok(read_haproxy(&text)),
        Err(error) => error,
    };
    for path in ENVOY {
        last = match read_file(docker, container, path).await.map(|text| read_envoy(&text)) {
            Ok(Some(found)) => return Ok(found),
            Ok(None) => BalancerConfigError::NoHealthCheck { path },
            Err(error) => error,
        };
    }
    Err(last)
}

/// Reads a container's file through Docker's copy API: the load balancer's image may contain no commands.
async fn read_file(
    docker: &Docker,
    container: &str,
    path: &'static str,
) -> Result<String, BalancerConfigError> {
    let copied = timeout(REQUEST_TIMEOUT, docker.copy_files(container, path)).await;
    let files = copied.map_err(|_| BalancerConfigError::Timeout { path })?;
    let (_, bytes) = files
        .map_err(|error| BalancerConfigError::Docker { path, source: Box::new(error) })?
        .pop()
        .ok_or(BalancerConfigError::NotFound { path })?;
    String::from_utf8(bytes).map_err(|source| BalancerConfigError::Encoding { path, source })
}

/// Parses `timeout connect`, in milliseconds, from `haproxy.cfg`. kind leaves the timing of the health checks
/// at HAProxy's defaults:
/// <https://github.com/kubernetes-sigs/kind/blob/v0.27.0/pkg/cluster/internal/loadbalancer/config.go>.
fn read_haproxy(text: &str) -> Balancer {
    let mut balancer = Balancer::haproxy();
    let connect = text.lines().find_map(|line| line.trim().strip_prefix("timeout connect "));
    let connect = connect.and_then(|millis| millis.parse().ok()).map(Duration::from_millis);
    set(&mut balancer.connect, connect, "timeout connect of haproxy.cfg");
    balancer.timeout.source = format!("{}, which limits a check", balancer.interval.source);
    balancer
}

fn set(setting: &mut Setting, value: Option<Duration>, source: &str) {
    if let Some(value) = value {
        *setting = Setting::new(value, source);
    }
}

fn set_count(count: &mut Count, value: Option<u32>, source: &str) {
    if let Some(value) = value {
        *count = Count::new(value, source);
    }
}

/// Parses the settings of Envoy's health check. Returns `None` if the file has no health check.
fn read_envoy(text: &str) -> Option<Balancer> {
    let file: Value = yaml::parse("envoy.yaml", text).ok()?;
    let check = find(&file, "health_checks")?.as_array()?.first()?;
    let mut balancer = Balancer::envoy();
    let time = |value: &Value| value.as_str().and_then(parse_duration);
    let source = |name: &str| format!("{name} of Envoy's health check");
    set(&mut balancer.interval, time(&check["interval"]), &source("interval"));
    set(&mut balancer.timeout, time(&check["timeout"]), &source("timeout"));
    let count = |name: &str| {
        let value = &check[name];
        u32::try_from(value.as_u64().or_else(|| value["value"].as_u64())?).ok()
    };
    set_count(&mut balancer.fall, count("unhealthy_threshold"), &source("unhealthy_threshold"));
    set_count(&mut balancer.rise, count("healthy_threshold"), &source("healthy_threshold"));
    let connect = find(&file, "connect_timeout").and_then(time);
    set(&mut balancer.connect, connect, "connect_timeout of Envoy's cluster");
    Some(balancer)
}

/// Finds the first value with this key, at any depth.
fn find<'v>(value: &'v Value, key: &str) -> Option<&'v Value> {
    match value {
        Value::Object(map) => map.get(key).or_else(|| map.values().find_map(|inner| find(inner, key))),
        Value::Array(list) => list.iter().find_map(|inner| find(inner, key)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sync_period_of_kube_proxy_depends_on_its_mode() {
        let period = |text| parse_proxy_sync(text).expect("YAML").map(|period| period.as_secs());
        assert_eq!(period("mode: iptables\niptables: {minSyncPeriod: 1s}\n"), Some(1));
        let ipvs = "mode: ipvs\niptables: {minSyncPeriod: 1s}\nipvs: {minSyncPeriod: 5s}\n";
        assert_eq!(period(ipvs), Some(5));
        assert_eq!(period("mode: \"\"\niptables: {minSyncPeriod: 0s}\n"), None);
    }

    #[test]
    fn the_haproxy_of_kind_uses_default_health_checks() {
        let read = read_haproxy(include_str!("../tests/settings/haproxy.cfg"));
        assert_eq!((read.interval.value, read.timeout.value), (Span::seconds(2), Span::seconds(2)));
        assert_eq!((read.fall.value, read.rise.value, read.connect.value), (3, 2, Span::seconds(5)));
        assert_eq!(read.interval.source, "default of HAProxy");
        assert_eq!(read.connect.source, "timeout connect of haproxy.cfg");
    }

    #[test]
    fn envoys_health_check_is_read() {
        let text = "resources:\n- \"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster\n  name: kube_apiservers\n  \
                    connect_timeout: 0.25s\n  health_checks:\n  - timeout: 3s\n    interval: 2s\n    unhealthy_threshold: 2\n    \
                    healthy_threshold: 1\n    http_health_check: {path: /healthz}\n";
        let read = read_envoy(text).expect("a check");
        assert_eq!(
            (read.interval.value, read.timeout.value, read.fall.value),
            (Span::seconds(2), Span::seconds(3), 2)
        );
        assert_eq!(read.connect.value, Span::millis(250));
        assert_eq!(read.interval.source, "interval of Envoy's health check");
        assert_eq!(read_envoy("static_resources: {}\n"), None);
    }
}
