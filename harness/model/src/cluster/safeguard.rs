//! Settings that shorten outages, and that kubeadm does not make. docs/guides/incidents.md has their gains and costs.

use serde::{Deserialize, Serialize};

/// A setting of the API servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Safeguard {
    /// Each API server knows every etcd member.
    AllEtcdServers,
    /// An API server that shuts down does not wait for its watches.
    PromptShutdown,
}

impl Safeguard {
    /// All of them.
    pub const ALL: [Safeguard; 2] = [Safeguard::AllEtcdServers, Safeguard::PromptShutdown];

    /// True if an API server with these flags lacks it, in a cluster with that number of members.
    pub fn is_lacking<'a>(self, flag: impl Fn(&str) -> Option<&'a str>, members: usize) -> bool {
        match self {
            // Any other single address may be that of a load balancer.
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

    /// What to change.
    pub fn setting(self) -> &'static str {
        match self {
            Safeguard::AllEtcdServers => {
                "list every etcd member in --etcd-servers of each API server, which has only its own"
            }
            Safeguard::PromptShutdown => {
                "give the API servers --shutdown-watch-termination-grace-period=2s and --shutdown-send-retry-after=true"
            }
        }
    }

    /// The experiment that shows its effect.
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
