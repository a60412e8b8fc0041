//! Changes the settings of kind's load balancer.

use super::{
    configuration::{ENVOY, HAPROXY},
    containers::Container,
    docker::{Docker, Stdin},
};
use crate::ClusterError;

/// What happens to open connections when their API server fails its health check. By default, kind keeps them.
/// An API server without etcd still responds to HTTP/2 pings, so kubelets then stay on it until they are NotReady.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnUnhealthy {
    Close,
    Keep,
}

/// A line of a configuration file.
struct Setting {
    line: &'static str,
    /// The start of the line before which it belongs.
    before: &'static str,
}

const HAPROXY_CLOSE: Setting =
    Setting { line: "default-server on-marked-down shutdown-sessions", before: "server " };
const ENVOY_CLOSE: Setting =
    Setting { line: "close_connections_on_host_health_failure: true", before: "health_checks:" };
/// Applies `unhealthy_threshold` to the status 500. Otherwise, one slow response of etcd closes all connections.
const ENVOY_RETRY: Setting =
    Setting { line: "retriable_statuses: [{start: 500, end: 501}]", before: "path: " };
const ENVOY_NEW_CONNECTIONS: Setting =
    Setting { line: "reuse_connection: false", before: "http_health_check:" };

impl Setting {
    /// Returns the file with or without the line. A file with an unknown layout stays as it is, and the inspection
    /// reports the risk.
    fn apply(&self, file: &[u8], is_wanted: bool) -> Vec<u8> {
        let mut is_missing = is_wanted;
        let mut text = String::new();
        for line in String::from_utf8_lossy(file).lines().filter(|line| line.trim() != self.line) {
            let content = line.trim_start();
            if is_missing && content.starts_with(self.before) {
                text.extend([&line[..line.len() - content.len()], self.line, "\n"]);
                is_missing = false;
            }
            text.extend([line, "\n"]);
        }
        text.into_bytes()
    }
}

/// Whether the load balancer is Envoy rather than HAProxy.
fn is_envoy(balancer: &Container) -> bool {
    balancer.image.contains("envoy")
}

/// Sets what happens to connections. `Close` applies only to connections that are opened afterwards.
pub async fn configure(
    docker: &Docker,
    balancer: &Container,
    action: OnUnhealthy,
) -> Result<(), ClusterError> {
    let settings: &[Setting] =
        if is_envoy(balancer) { &[ENVOY_CLOSE, ENVOY_RETRY] } else { &[HAPROXY_CLOSE] };
    set(docker, balancer, settings, action == OnUnhealthy::Close).await
}

/// Makes Envoy open a new connection for each health check, as HAProxy does. On a keep-alive connection, it does not
/// notice that a server rejects new connections.
pub async fn check_on_new_connections(docker: &Docker, balancer: &Container) -> Result<(), ClusterError> {
    if is_envoy(balancer) { set(docker, balancer, &[ENVOY_NEW_CONNECTIONS], true).await } else { Ok(()) }
}

/// Adds or removes settings. Reloads the configuration only if it changes, because a reload resets the health checks.
async fn set(
    docker: &Docker,
    balancer: &Container,
    settings: &[Setting],
    is_wanted: bool,
) -> Result<(), ClusterError> {
    let name = &balancer.name;
    let path = if is_envoy(balancer) { ENVOY[0] } else { HAPROXY };
    let Some((_, file)) = docker.copy_files(name, path).await?.pop() else { return Ok(()) };
    let changed = settings.iter().fold(file.clone(), |text, setting| setting.apply(&text, is_wanted));
    if changed == file {
        return Ok(());
    }
    if is_envoy(balancer) {
        // Envoy reloads a file that is replaced by a rename.
        return docker.write_file(name, path, &changed).await;
    }
    // HAProxy's image has no shell. kind itself uses these two commands.
    docker.run(name, &["cp", "/dev/stdin", path], Stdin::Bytes(changed)).await?;
    docker.run(name, &["kill", "-s", "HUP", "1"], Stdin::Closed).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_is_added_once_and_can_be_removed() {
        for (setting, original, expected) in [
            (
                HAPROXY_CLOSE,
                include_str!("../tests/settings/haproxy.cfg"),
                "\n  default-server on-marked-down shutdown-sessions\n  server recoup-ha-control-plane ",
            ),
            (
                ENVOY_CLOSE,
                "resources:\n- name: kube_apiservers\n  health_checks:\n  - timeout: 3s\n",
                "\n  close_connections_on_host_health_failure: true\n  health_checks:\n",
            ),
            (
                ENVOY_NEW_CONNECTIONS,
                "  health_checks:\n  - timeout: 3s\n    http_health_check:\n      path: /healthz\n",
                "\n    reuse_connection: false\n    http_health_check:\n",
            ),
            (
                ENVOY_RETRY,
                "    event_log_path: /dev/stdout\n    http_health_check:\n      path: /healthz\n",
                "check:\n      retriable_statuses: [{start: 500, end: 501}]\n      path: /healthz\n",
            ),
        ] {
            let changed = setting.apply(original.as_bytes(), true);
            let text = String::from_utf8_lossy(&changed);
            assert!(text.contains(expected), "{text}");
            assert_eq!(text.lines().count(), original.lines().count() + 1);
            assert_eq!(setting.apply(&changed, true), changed);
            assert_eq!(setting.apply(&changed, false), original.as_bytes());
        }
    }
}
