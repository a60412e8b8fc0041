//! kind's configuration of a cluster, from a profile. It is written as JSON, which is YAML.

use recoup_model::cluster::configuration::names;
use serde_json::{Map, Value, json};

use super::{
    audit,
    containers::{TOKENS, role_name},
};
use crate::{LeaderElection, Profile};

/// The node label with the profile's name.
const PROFILE_LABEL: &str = "recoup.dev/profile";
/// etcd's quota in clusters that recoup creates: used up within half a minute (suites/etcd/full-disk.yaml names the
/// same), and more than the longest request load writes before the API servers compact (some 130 MB).
const ETCD_QUOTA: u64 = 256 << 20;

/// The text for `kind create cluster --config`. Every node carries the token from the start, as the name of a mount.
pub fn render(profile: &Profile, token: &str) -> String {
    let nodes = profile.nodes.iter().map(|node| {
        let mut labels = Map::from_iter([(PROFILE_LABEL.to_owned(), json!(profile.name))]);
        if let Some(zone) = &node.zone {
            labels.insert("topology.kubernetes.io/zone".to_owned(), json!(zone));
        }
        // Every Docker host has /dev/null, also if it is a virtual machine.
        let mount =
            json!({"hostPath": "/dev/null", "containerPath": format!("{TOKENS}{token}"), "readOnly": true});
        json!({"role": role_name(node.role), "labels": labels, "extraMounts": [mount]})
    });
    let config = json!({
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "nodes": nodes.collect::<Vec<Value>>(),
        "kubeadmConfigPatches": [patch(profile.leader_election.as_ref()).to_string()],
    });
    format!("{config:#}\n")
}

/// A patch of kubeadm's ClusterConfiguration.
///
/// Without a version: kind up to 0.31 merges it into v1beta3 (v1beta2 for Kubernetes up to 1.22), where
/// extraArgs is a map; kind from 0.32 on, which writes v1beta4 for Kubernetes 1.36 and newer,
/// turns the map of an unversioned patch into v1beta4's list. A versioned one would fit only some of them.
fn patch(election: Option<&LeaderElection>) -> Value {
    // Both components also listen on their node's address, and serve metrics without authentication: a scrape then
    // needs neither a secret nor the API server, which would have to authenticate it. With a wildcard bind address,
    // kubeadm leaves the probes' address to the kubelet.
    let mut arguments = json!({
        "bind-address": "0.0.0.0",
        // The flag's default value, plus /metrics.
        "authorization-always-allow-paths": "/healthz,/readyz,/livez,/metrics",
    });
    if let Some(election) = election {
        arguments[names::flags::LEASE_DURATION] = json!(election.lease_duration.written());
        arguments[names::flags::RENEW_DEADLINE] = json!(election.renew_deadline.written());
        arguments[names::flags::RETRY_PERIOD] = json!(election.retry_period.written());
    }
    json!({
        "kind": "ClusterConfiguration",
        "apiServer": audit::api_server_settings(),
        "etcd": {"local": {"extraArgs": {"quota-backend-bytes": ETCD_QUOTA.to_string()}}},
        "controllerManager": {"extraArgs": arguments},
        "scheduler": {"extraArgs": arguments},
    })
}

#[cfg(test)]
mod tests {
    use recoup_model::{cluster::topology::NodeRole, time::Span};

    use super::*;
    use crate::ProfileNode;

    fn rendered(leader_election: Option<LeaderElection>) -> Value {
        let node = |role, zone: Option<&str>| ProfileNode { role, zone: zone.map(str::to_owned) };
        let nodes = vec![node(NodeRole::ControlPlane, Some("zone-a")), node(NodeRole::Worker, None)];
        let profile = Profile { name: "test".into(), nodes, leader_election };
        serde_json::from_str(&render(&profile, "t-1")).expect("JSON")
    }

    #[test]
    fn nodes_have_role_profile_zone_and_token() {
        let config = rendered(None);
        assert_eq!(config["nodes"][0]["role"], "control-plane");
        assert_eq!(config["nodes"][0]["labels"]["topology.kubernetes.io/zone"], "zone-a");
        assert_eq!(config["nodes"][1]["labels"], json!({PROFILE_LABEL: "test"}));
        for node in config["nodes"].as_array().expect("nodes") {
            assert_eq!(node["extraMounts"][0]["containerPath"], "/kind/recoup-made/t-1");
        }
    }

    #[test]
    fn leader_election_reaches_both_components_in_units_that_go_reads() {
        let patched = |election| -> Value {
            let config = rendered(election);
            serde_json::from_str(config["kubeadmConfigPatches"][0].as_str().expect("text")).expect("JSON")
        };
        let election = LeaderElection {
            lease_duration: Span::seconds(5),
            renew_deadline: Span::millis(3500),
            retry_period: Span::seconds(60),
        };
        let (default, patch) = (patched(None), patched(Some(election)));
        assert_eq!(patch.get("apiVersion"), None, "versioned patches fit only some of kind's releases");
        for component in ["apiServer", "controllerManager", "scheduler"] {
            let arguments = patch[component]["extraArgs"].as_object().expect("a map");
            assert!(arguments.values().all(Value::is_string), "kubeadm accepts text only: {arguments:?}");
        }
        for component in ["controllerManager", "scheduler"] {
            let duration = |patch: &Value, flag: &str| {
                patch[component]["extraArgs"][format!("leader-elect-{flag}")].as_str().map(str::to_owned)
            };
            let elected =
                ["lease-duration", "renew-deadline", "retry-period"].map(|flag| duration(&patch, flag));
            assert_eq!(elected.map(Option::unwrap_or_default), ["5s", "3500ms", "1m"]);
            assert_eq!(duration(&default, "lease-duration"), None, "Kubernetes' own");
        }
    }
}
