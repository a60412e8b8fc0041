//! Tells clusters with the same name apart. For example, every k3s cluster has the context `default`.

use serde::{Deserialize, Serialize};

/// What identifies a cluster apart from its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterIdentity {
    /// The UID of the namespace `kube-system`, or the ID of a kind cluster's first container. `None` if it cannot be
    /// read, for example while the API is down.
    pub uid: Option<String>,
    /// The server's URL and a hash of its CA, which the kubeconfig shows without the API.
    pub server: Option<String>,
}

impl ClusterIdentity {
    /// Whether `now` is the cluster that had this identity. The UID decides, because an address can change or be reused.
    pub fn is_same_as(&self, now: &ClusterIdentity) -> bool {
        match (&self.uid, &now.uid) {
            (Some(then), Some(now)) => then == now,
            _ => self.server.is_none() || self.server == now.server,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_decides_only_without_a_uid() {
        let identity = |uid: Option<&str>, server: &str| ClusterIdentity {
            uid: uid.map(Into::into),
            server: Some(server.into()),
        };
        let then = identity(Some("1"), "a");
        for (now, is_same) in [
            (identity(Some("1"), "b"), true),
            (identity(Some("2"), "a"), false),
            (identity(None, "a"), true),
            (identity(None, "b"), false),
        ] {
            assert_eq!(then.is_same_as(&now), is_same, "{now:?}");
        }
    }
}
