//! Sets whether kind's load balancer closes its connections to an unhealthy API server. By default, it keeps them. An
//! API server without etcd still responds to HTTP/2 pings, so kubelets then stay on it until they are NotReady.

use super::{
    configuration::{ENVOY, HAPROXY},
    containers::Container,
    docker::{Docker, Stdin},
};
use crate::ClusterError;

/// What happens to open connections when their API server fails its health check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OnUnhealthy {
    Close,
    Keep,
}

/// The line of a configuration file that closes the connections.
struct Setting {
    line: &'static str,
    /// The start of the line before which it belongs.
    before: &'static str,
}

const HAPROXY_SETTING: Setting =
    Setting { line: "default-server on-marked-down shutdown-sessions", before: "server " };
const ENVOY_SETTING: Setting =
    Setting { line: "close_connections_on_host_health_failure: true", before: "health_checks:" };

impl Setting {
    /// Returns the file with or without the line. A file with an unknown layout stays as it is, and the inspection
    /// reports the risk.
    fn apply(&self, file: &[u8], action: OnUnhealthy) -> Vec<u8> {
        let mut is_missing = action == OnUnhealthy::Close;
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
pub fn is_envoy(balancer: &Container) -> bool {
    balancer.image.contains("envoy")
}

/// Changes and reloads the configuration. `Close` applies only to connections that are opened afterwards.
pub async fn configure(
    docker: &Docker,
    balancer: &Container,
    action: OnUnhealthy,
) -> Result<(), ClusterError> {
    let name = &balancer.name;
    let path = if is_envoy(balancer) { ENVOY[0] } else { HAPROXY };
    let Some((_, file)) = docker.copy_files(name, path).await?.pop() else { return Ok(()) };
    if is_envoy(balancer) {
        // Envoy reloads a file that is replaced by a rename.
        return docker.write_file(name, path, &ENVOY_SETTING.apply(&file, action)).await;
    }
    // HAProxy's image has no shell. kind itself uses these two commands.
    docker.run(name, &["cp", "/dev/stdin", path], Stdin::Bytes(HAPROXY_SETTING.apply(&file, action))).await?;
    docker.run(name, &["kill", "-s", "HUP", "1"], Stdin::Closed).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_is_added_once_and_can_be_removed() {
        for (setting, original, expected) in [
            (
                HAPROXY_SETTING,
                include_str!("../tests/settings/haproxy.cfg"),
                "\n  default-server on-marked-down shutdown-sessions\n  server recoup-ha-control-plane ",
            ),
            (
                ENVOY_SETTING,
                "resources:\n- name: kube_apiservers\n  health_checks:\n  - timeout: 3s\n",
                "\n  close_connections_on_host_health_failure: true\n  health_checks:\n",
            ),
        ] {
            let closing = setting.apply(original.as_bytes(), OnUnhealthy::Close);
            let text = String::from_utf8_lossy(&closing);
            assert!(text.contains(expected), "{text}");
            assert_eq!(text.lines().count(), original.lines().count() + 1);
            assert_eq!(setting.apply(&closing, OnUnhealthy::Close), closing);
            assert_eq!(setting.apply(&closing, OnUnhealthy::Keep), original.as_bytes());
        }
    }
}
