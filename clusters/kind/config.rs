//! Renders a profile as a kind configuration. The output is JSON, which is valid YAML.

use recoup_model::cluster::{configuration::names, topology::NodeRole};
use serde_json::{Value, json};

use super::{audit, containers::TOKENS, docker::Docker};
use crate::{
    ClusterRequest, Profile, ProfileNode,
    kind_config::{JsonPatch, KindConfig, Mount, Node, Patch, Role},
    kubernetes::objects::states::ZONE,
};

/// The part of kubeadm's configuration that recoup patches.
const PATCHED: &str = "ClusterConfiguration";
/// The node label with the profile's name.
const PROFILE_LABEL: &str = "recoup.dev/profile";
/// etcd's quota for built-in profiles. It must match suites/etcd/full-disk.yaml. The quota can be exhausted
/// within 30 s, but exceeds the roughly 130 MB that the longest request load writes between compactions.
const ETCD_QUOTA: u64 = 256 << 20;

/// The text for `kind create cluster --config`, with one of `images` for each node. Every node carries the token from
/// the start, as the name of a mount.
///
/// The user's patches are not modified. kind applies merge patches in order, so recoup's comes first and the
/// user's can override it. A merge patch replaces lists, so recoup appends its volumes with a JSON patch on
/// the node, which kind applies last. See `getKubeadmConfig` in
/// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/create/actions/config/config.go>.
pub fn render(cluster: &str, profile: &Profile, images: &[String], token: &str) -> String {
    let mut config = profile.kind_config.as_deref().cloned().unwrap_or_else(|| built_in(profile));
    config.kubeadm_config_patches.insert(0, Patch(patch(cluster, profile).to_string()));
    let append = |volume| json!({"op": "add", "path": "/apiServer/extraVolumes/-", "value": volume});
    let volumes = Patch(json!(audit::volumes().map(append)).to_string());
    let volumes = JsonPatch { group: None, version: None, kind: PATCHED.to_owned(), patch: volumes };
    let audits = audit::unsupported_reason(profile).is_none();
    for (node, image) in config.nodes.iter_mut().zip(images) {
        node.image = Some(image.clone());
        node.extra_mounts.push(Mount {
            // /dev/null exists on every Docker host, even in a virtual machine.
            host_path: "/dev/null".into(),
            container_path: format!("{TOKENS}{token}").into(),
            read_only: true,
            ..Mount::default()
        });
        if audits && node.role == Role::ControlPlane {
            node.json_patches.push(volumes.clone());
        }
    }
    format!("{:#}\n", json!(config))
}

/// Returns a warning for each of the user's patches that kind silently ignored when it created the cluster.
pub async fn patch_warnings(docker: &Docker, requested: &ClusterRequest) -> Vec<String> {
    let Some(config) = requested.profile.kind_config.as_ref().filter(|_| !requested.adopt) else {
        return Vec::new();
    };
    let file = &requested.profile.name;
    let node = format!("{}-control-plane", requested.name);
    match docker.shell(&node, "grep -E '^(apiVersion:|kind:|---)' /kind/kubeadm.conf").await {
        Ok(generated) => config
            .ignored_patches(&generated)
            .iter()
            .map(|what| format!("warning: {file}: kind ignored {what}"))
            .collect(),
        Err(error) => {
            vec![format!("warning: {file}: could not check whether kind applied the patches: {error}")]
        }
    }
}

fn built_in(profile: &Profile) -> KindConfig {
    let node = |ProfileNode { role, zone }: &ProfileNode| {
        let labels = [(PROFILE_LABEL, &profile.name)].into_iter().chain(zone.iter().map(|zone| (ZONE, zone)));
        Node {
            role: if *role == NodeRole::Worker { Role::Worker } else { Role::ControlPlane },
            labels: labels.map(|(key, value)| (key.to_owned(), value.clone())).collect(),
            ..Node::default()
        }
    };
    let mut config = KindConfig::default();
    config.nodes = profile.nodes.iter().map(node).collect();
    config
}

/// Returns the client URLs of all etcd members. IP addresses are not known yet, so the URLs use the node
/// names, which Docker resolves and the members' certificates include.
fn member_urls(cluster: &str, profile: &Profile) -> String {
    let url = |number: usize| {
        let suffix = if number == 1 { String::new() } else { number.to_string() };
        format!("https://{cluster}-control-plane{suffix}:2379")
    };
    (1..=profile.count(NodeRole::ControlPlane)).map(url).collect::<Vec<_>>().join(",")
}

/// A patch of kubeadm's ClusterConfiguration.
///
/// The patch has no `apiVersion`, so that it works with all supported versions:
///
/// - Up to 0.31, kind merges it into v1beta3 (v1beta2 up to Kubernetes 1.22), where `extraArgs` is a map.
/// - Since 0.32, kind writes v1beta4 for Kubernetes 1.36 and newer, and converts the map into v1beta4's list.
fn patch(cluster: &str, profile: &Profile) -> Value {
    // The controller-manager and the scheduler listen on their node's address and serve metrics without
    // authentication. A scrape then needs no token, and works while the API server is down. With a wildcard
    // bind address, kubeadm lets the kubelet choose the address for its probes.
    let mut arguments = json!({
        "bind-address": "0.0.0.0",
        // The flag's default value, plus /metrics. See `AlwaysAllowPaths` in
        // <https://github.com/kubernetes/apiserver/blob/v0.35.0/pkg/server/options/authorization.go>.
        "authorization-always-allow-paths": "/healthz,/readyz,/livez,/metrics",
    });
    if let Some(election) = &profile.leader_election {
        arguments[names::flags::LEASE_DURATION] = json!(election.lease_duration.written());
        arguments[names::flags::RENEW_DEADLINE] = json!(election.renew_deadline.written());
        arguments[names::flags::RETRY_PERIOD] = json!(election.retry_period.written());
    }
    let mut patch = json!({
        "kind": PATCHED,
        "controllerManager": {"extraArgs": arguments},
        "scheduler": {"extraArgs": arguments},
    });
    if audit::unsupported_reason(profile).is_none() {
        // A JSON patch can append only to a list that exists.
        patch["apiServer"] = json!({"extraArgs": audit::flags(), "extraVolumes": []});
    }
    for (flag, value) in &profile.api_server {
        patch["apiServer"]["extraArgs"][flag] =
            json!(value.replace("ALL_MEMBERS", &member_urls(cluster, profile)));
    }
    if profile.kind_config.is_none() {
        patch["etcd"] = json!({"local": {"extraArgs": {"quota-backend-bytes": ETCD_QUOTA.to_string()}}});
    }
    patch
}

#[cfg(test)]
mod tests {
    use recoup_model::time::Span;

    use super::*;
    use crate::LeaderElection;

    fn parsed(profile: &Profile) -> Value {
        serde_json::from_str(&render("c", profile, &["a".into(), "b".into()], "t-1")).expect("JSON")
    }

    fn rendered(leader_election: Option<LeaderElection>) -> Value {
        let node = |role, zone: Option<&str>| ProfileNode { role, zone: zone.map(str::to_owned) };
        let nodes = vec![node(NodeRole::ControlPlane, Some("zone-a")), node(NodeRole::Worker, None)];
        parsed(&Profile {
            name: "test".into(),
            nodes,
            leader_election,
            api_server: Default::default(),
            kind_config: None,
        })
    }

    #[test]
    fn hardened_api_servers_know_every_member_by_the_name_of_its_node() {
        let text = parsed(&Profile::load("ha-hardened").unwrap()).to_string();
        let urls = ["", "2", "3"].map(|number| format!("https://c-control-plane{number}:2379")).join(",");
        assert!(text.contains(&urls) && !text.contains("ALL_MEMBERS"), "{text}");
    }

    fn of_user(fields: &str) -> Value {
        parsed(&Profile::of_kind_config("./kind.yaml", KindConfig::example(fields).unwrap()))
    }

    #[test]
    fn a_users_settings_stay_and_recoups_patches_come_before_and_after_them() {
        let theirs =
            "{kind: ClusterConfiguration, apiServer: {extraVolumes: [{name: mine}]}} # audit-log-path";
        let config = of_user(&format!(
            "featureGates: {{A: true}}
runtimeConfig: {{api/all: true}}
kubeadmConfigPatches: ['{theirs}']
nodes:
- extraMounts: [{{hostPath: /data, containerPath: /data}}]
  extraPortMappings: [{{containerPort: 80, hostPort: 8080}}]
  kubeadmConfigPatchesJSON6902: [{{kind: ClusterConfiguration, patch: '[]'}}]
- role: worker"
        ));
        let patches = &config["kubeadmConfigPatches"];
        let node = &config["nodes"][0];
        let ours = patches[0].as_str().unwrap();
        assert!(ours.contains("audit-log-path") && !ours.contains("quota"), "{ours}");
        assert_eq!(patches[1], theirs);
        assert_eq!(node["kubeadmConfigPatchesJSON6902"][0]["patch"], "[]");
        assert!(
            node["kubeadmConfigPatchesJSON6902"][1]["patch"].as_str().unwrap().contains("extraVolumes/-")
        );
        assert_eq!(node["extraMounts"][0]["hostPath"], "/data");
        assert_eq!(node["extraMounts"][1]["containerPath"], "/kind/recoup-made/t-1");
        assert_eq!(node["extraPortMappings"][0]["hostPort"], 8080);
        assert_eq!(node["labels"], json!({}), "a path is not a valid label value");
        assert_eq!(config["featureGates"]["A"], true);
        assert_eq!(config["runtimeConfig"]["api/all"], "true");
        assert_eq!(config["nodes"][1]["image"], "b");
    }

    #[test]
    fn a_users_audit_log_and_mounted_files_are_left_alone() {
        for fields in [
            "nodes: [{kubeadmConfigPatches: ['apiServer: {extraArgs: {audit-policy-file: /p}}']}]",
            "nodes: [{extraMounts: [{hostPath: /p, containerPath: /etc/kubernetes/audit/policy.yaml}]}]",
            "nodes: [{extraMounts: [{hostPath: /p, containerPath: /var/log/}]}]",
        ] {
            let config = of_user(fields);
            assert!(!config["kubeadmConfigPatches"].to_string().contains("audit"), "{fields}");
            assert_eq!(config["nodes"][0]["kubeadmConfigPatchesJSON6902"], json!([]), "{fields}");
        }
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
        let default = patched(None);
        let patch = patched(Some(election));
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
            assert_eq!(duration(&default, "lease-duration"), None, "the Kubernetes default applies");
        }
    }
}
