//! API server settings that shorten outages, but that kubeadm does not set. docs/reference/clusters.md
//! describes their benefits and costs.

use serde::{Deserialize, Serialize};

/// A setting of the API servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Safeguard {
    /// `--etcd-servers` lists every etcd member. kubeadm lists only the local member: see
    /// <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kubeadm/app/phases/controlplane/manifests.go>.
    AllEtcdServers,
    /// An API server does not wait for open watches when it shuts down. See the `shutdown-*` flags in
    /// <https://github.com/kubernetes/apiserver/blob/v0.36.0/pkg/server/options/server_run_options.go>.
    PromptShutdown,
}

impl Safeguard {
    /// All safeguards.
    pub const ALL: [Safeguard; 2] = [Safeguard::AllEtcdServers, Safeguard::PromptShutdown];

    /// Whether an API server lacks this safeguard. `flag` looks up the server's flags, and `members` is the
    /// number of etcd members.
    pub fn is_lacking<'a>(self, flag: impl Fn(&str) -> Option<&'a str>, members: usize) -> bool {
        match self {
            // Only loopback addresses count, because any other single address may be a load balancer.
            Safeguard::AllEtcdServers => {
                let is_local = |url: &str| {
                    ["//127.0.0.1:", "//localhost:", "//[::1]:"].iter().any(|host| url.contains(host))
                };
                members >= 3 && flag("etcd-servers").is_some_and(|urls| urls.split(',').all(is_local))
            }
            Safeguard::PromptShutdown => {
                let ends_watches = flag("shutdown-watch-termination-grace-period")
                    .is_some_and(|time| !["0", "0s"].contains(&time));
                !ends_watches && flag("shutdown-send-retry-after") != Some("true")
            }
        }
    }

    /// The suggested configuration change.
    pub fn setting(self) -> &'static str {
        match self {
            Safeguard::AllEtcdServers => {
                "list every etcd member in --etcd-servers of each API server, not only the local member"
            }
            Safeguard::PromptShutdown => {
                "start the API servers with --shutdown-watch-termination-grace-period=2s and \
                 --shutdown-send-retry-after=true"
            }
        }
    }

    /// The experiment that shows the safeguard's effect.
    pub fn experiment(self) -> &'static str {
        match self {
            Safeguard::AllEtcdServers => "etcd/member-loss",
            Safeguard::PromptShutdown => "apiserver/graceful-restart",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_with_nothing_but_its_own_member_lacks_the_others() {
        let lacks = |urls: &str, members| Safeguard::AllEtcdServers.is_lacking(|_| Some(urls), members);
        assert!(lacks("https://127.0.0.1:2379", 3));
        assert!(!lacks("https://127.0.0.1:2379", 1));
        assert!(!lacks("https://etcd.internal:2379", 3));
        assert!(!lacks("https://127.0.0.1:2379,https://10.0.0.2:2379", 3));
    }
}
