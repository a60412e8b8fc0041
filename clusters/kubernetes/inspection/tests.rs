use recoup_model::cluster::topology::{Node, NodeRole};
use serde_json::json;

use super::{facts::Facts, find_risks, host::Host};
use crate::kubernetes::host::BalancerFile;

/// The scripts' output on a sound control plane node.
const SOUND: &str = "
@@ process kubelet
100
--kubeconfig=/etc/kubelet.conf
@@ process kube-apiserver
100
--advertise-address=SELF
--etcd-servers=https://127.0.0.1:2379
--oidc-client-id=first-credential
@@ unit kubelet
LoadState=loaded
UnitFileState=enabled
Restart=always
BindsTo=
@@ manifest /etc/kubernetes/manifests/etcd.yaml
kind: Pod
metadata: {name: etcd}
spec:
  containers:
    - {name: etcd, command: [--data-dir=/data, --trusted-ca-file=/data/ca.crt], volumeMounts: [{name: d, mountPath: /data}]}
  volumes: [{name: d, hostPath: {path: /var/lib/etcd}}]
@@ file /var/lib/etcd
filesystem=ext4
@@ file /var/lib/etcd/ca.crt
hash=first-credential
@@ file /etc/kubelet.conf
age=200
server=https://balancer:6443
@@ name balancer
10.0.0.9 STREAM
";

/// Three control plane nodes. On the last one, `from` is replaced with `to`.
fn cluster(from: &str, to: &str) -> Facts {
    let mut facts = Facts::default();
    for number in 1..=3 {
        let node = Node {
            name: format!("cp{number}"),
            role: NodeRole::ControlPlane,
            zone: None,
            address: [10, 0, 0, number].into(),
        };
        let mut host = Host::default();
        host.add(
            &if number == 3 { SOUND.replace(from, to) } else { SOUND.to_owned() }
                .replace("SELF", &node.address.to_string()),
        );
        facts.hosts.insert(node.name.clone(), host);
        facts.api_endpoints.push(node.address.to_string());
        facts.nodes.push(node);
    }
    facts
}

/// The rule and the trigger's nodes of each risk.
fn risks(facts: &Facts) -> String {
    Vec::from_iter(find_risks(facts).iter().map(|risk| format!("{} {}", risk.rule, risk.nodes.join(" "))))
        .join(", ")
}

#[test]
fn each_defect_of_a_node_is_one_risk() {
    for (from, to, expected) in [
        ("", "", ""),
        ("https://balancer", "https://SELF", ""),
        ("https://balancer", "https://10.0.0.1", "single-api-server cp1"),
        ("10.0.0.9", "10.0.0.2", "single-api-server cp2"),
        ("10.0.0.9", "10.0.0.2 10.0.0.1", ""),
        ("127.0.0.1", "10.0.0.1", "single-etcd-member cp1"),
        ("=SELF", "=10.0.0.1", "api-endpoints cp1"),
        ("ext4", "tmpfs", "volatile-storage cp3"),
        ("hostPath: {path: /var/lib/etcd}", "emptyDir: {}", "volatile-storage cp3"),
        ("=enabled", "=disabled", "unit-disabled cp3"),
        ("=always", "=no", "unit-stays-down cp3"),
        ("BindsTo=", "BindsTo=containerd.service", "unit-stays-down cp3"),
        ("file /etc/kubelet.conf", "file /other", "missing-file cp3"),
        ("age=200", "volatile=/tmp/resolv.conf", "volatile-storage cp3"),
        ("age=200", "age=20", "changed-file cp3"),
        ("kind: Pod", "kind: [", "static-pod cp3"),
        ("{name: etcd, command", "{name: etcd, imagePullPolicy: Always, command", "image-pull cp3"),
        ("@@ name balancer", "@@ swap fstab\n/swapfile\n@@ name balancer", "swap cp3"),
    ] {
        assert_eq!(risks(&cluster(from, to)), expected, "{to}");
    }
}

#[test]
fn differences_and_addresses_do_not_reveal_credentials() {
    let found = [
        cluster("first-credential", "second-credential"),
        cluster("https://balancer", "https://user:credential@10.0.0.1"),
    ]
    .map(|facts| find_risks(&facts))
    .concat();
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(!format!("{found:?}").contains("credential"), "{found:?}");
}

#[test]
fn a_config_map_that_pins_a_daemon_set_is_one_risk() {
    let mut facts = cluster("", "");
    let pod = |node| json!({"spec": {"nodeName": node, "containers": [{"name": "kube-proxy"}], "volumes": [{"configMap": {"name": "kube-proxy"}}]}});
    facts.pods = ["cp1", "cp2", "cp3"].map(pod).to_vec();
    facts.config_maps.insert(
        ("kube-system".into(), "kube-proxy".into()),
        json!({"data": {"k": "  server: https://10.0.0.1:6443"}}),
    );
    assert_eq!(
        Vec::from_iter(find_risks(&facts).iter().map(ToString::to_string)),
        [
            "kube-proxy on all nodes uses only https://10.0.0.1:6443, the API server of cp1 (ConfigMap kube-system/kube-proxy). Point it at the load balancer."
        ]
    );
}

#[test]
fn replicas_and_endpoints_must_not_share_a_node() {
    for (dns, endpoint, expected) in
        [(["cp1", "cp2"], "10.0.0.9", ""), (["cp2", "cp2"], "10.0.0.1", "api-endpoints cp1, single-node cp2")]
    {
        let mut facts = cluster("", "");
        facts.hosts.clear();
        facts.api_endpoints = vec![endpoint.into()];
        facts.dns_services = vec![json!({"metadata": {"namespace": "kube-system", "name": "kube-dns"}})];
        facts.backends.insert(("kube-system".into(), "kube-dns".into()), dns.map(String::from).to_vec());
        assert_eq!(risks(&facts), expected);
    }
}

#[test]
fn an_endpoint_that_is_missing_only_temporarily_is_not_a_risk() {
    for (flag, expected) in [
        ("=SELF", ""),
        ("=SELF\n--endpoint-reconciler-type=none", "api-endpoints cp1, nodes-differ cp1 cp2 cp3"),
    ] {
        let mut facts = cluster("=SELF", flag);
        facts.hosts.remove("cp2");
        facts.api_endpoints.truncate(1);
        assert_eq!(risks(&facts), expected);
    }
}

#[test]
fn the_load_balancer_must_list_and_check_every_server() {
    for (text, expected) in [
        ("server a cp1:6443 check\nserver b cp2:6443 check\nserver c 10.0.0.3:6443 check", ""),
        ("server a cp1:6443 check\n# server b cp2:6443 check", "load-balancer cp1"),
        ("server a cp1:6443 check\nserver b cp2:6443\nserver c cp3:6443 check", "load-balancer cp2"),
        ("health_checks:\n address: cp1\n address: cp2\n address: cp3", ""),
    ] {
        assert_eq!(
            balancer_risks(format!("default-server on-marked-down shutdown-sessions\n{text}")),
            expected,
            "{text}"
        );
    }
}

#[test]
fn the_load_balancer_must_close_connections_to_an_unhealthy_server() {
    for (line, expected) in [
        ("close_connections_on_host_health_failure: true", ""),
        ("close_connections_on_host_health_failure: false", "stale-connections cp1 cp2 cp3"),
        ("# default-server on-marked-down shutdown-sessions", "stale-connections cp1 cp2 cp3"),
    ] {
        let text = format!("{line}\nhealth_checks:\n address: cp1\n address: cp2\n address: cp3");
        assert_eq!(balancer_risks(text), expected, "{line}");
    }
}

fn balancer_risks(text: String) -> String {
    risks(&Facts { balancer: Some(BalancerFile { place: String::new(), text }), ..cluster("", "") })
}

#[test]
fn a_mandatory_webhook_needs_two_nodes_and_must_not_admit_its_own_pods() {
    let selector = json!({"matchLabels": {"policy": "enforced"}});
    for (policy, namespaces, nodes, expected) in [
        ("Fail", &selector, &["cp2", "cp3"][..], ""),
        ("Fail", &selector, &["cp3"], "single-node cp3"),
        ("Fail", &json!({}), &["cp2", "cp3"], "webhook-deadlock cp2 cp3"),
        ("Ignore", &json!({}), &["cp3"], ""),
    ] {
        let mut facts = cluster("", "");
        facts.webhooks = vec![json!({
            "name": "pods.example.com",
            "failurePolicy": policy,
            "namespaceSelector": namespaces,
            "rules": [{"resources": ["pods"]}],
            "clientConfig": {"service": {"namespace": "policy", "name": "webhook"}},
        })];
        facts
            .backends
            .insert(("policy".into(), "webhook".into()), nodes.iter().map(ToString::to_string).collect());
        assert_eq!(risks(&facts), expected, "{policy} {namespaces} {nodes:?}");
    }
}

#[test]
fn new_nodes_must_join_through_the_load_balancer() {
    for (address, expected) in [("10.0.0.9", ""), ("10.0.0.1", "single-api-server cp1")] {
        let mut facts = cluster("", "");
        facts.config_maps.insert(
            ("kube-public".into(), "cluster-info".into()),
            json!({"data": {"kubeconfig": format!("server: https://{address}:6443")}}),
        );
        assert_eq!(risks(&facts), expected);
    }
}

#[test]
fn the_scheduler_needs_a_standby_that_takes_over_in_time() {
    for (instances, flag, expected) in [
        (3, "--leader-elect-lease-duration=60s", ""),
        (3, "--leader-elect-lease-duration=61s", "slow-failover cp1 cp2 cp3"),
        (3, "--leader-elect=false", "leader-election cp1 cp2 cp3"),
        (1, "--leader-elect=true", "single-node cp1"),
    ] {
        let mut facts = cluster("", "");
        for host in facts.hosts.values_mut().take(instances) {
            host.add(&format!("\n@@ process kube-scheduler\n100\n{flag}"));
        }
        assert_eq!(risks(&facts), expected, "{flag}");
    }
}

#[test]
fn no_zone_may_hold_the_quorum_of_etcd() {
    for (zones, expected) in
        [(["a", "b", "c"], ""), (["a", "a", "a"], ""), (["a", "b", "b"], "single-zone cp2 cp3")]
    {
        let mut facts = cluster("", "");
        for (node, zone) in facts.nodes.iter_mut().zip(zones) {
            node.zone = Some(zone.into());
            facts.hosts.get_mut(&node.name).unwrap().add("\n@@ process etcd\n100");
        }
        assert_eq!(risks(&facts), expected, "{zones:?}");
    }
}
