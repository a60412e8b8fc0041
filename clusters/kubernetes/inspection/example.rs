//! Facts for the tests of the rules.

use recoup_model::cluster::topology::{Node, NodeRole};
use recoup_model::cluster::workloads::Replica;
use serde_json::{Value, json};

use super::{facts::Facts, find_risks, host::Host};
use crate::kubernetes::{discovery::extensions::Extension, host::BalancerFile};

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
pub fn cluster(from: &str, to: &str) -> Facts {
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

/// A sound cluster, whose first nodes have these further sections.
pub fn cluster_with(sections: &[&str]) -> Facts {
    let mut facts = cluster("", "");
    facts.hosts.values_mut().zip(sections).for_each(|(host, section)| host.add(&format!("\n{section}")));
    facts
}

/// A sound cluster with this configuration of its load balancer.
pub fn behind(balancer: &str) -> Facts {
    Facts {
        balancer: Some(BalancerFile { place: String::new(), text: balancer.to_owned() }),
        ..cluster("", "")
    }
}

/// Adds the Service `kube-system/NAME` with a pod on each of the nodes, and returns the reference to it.
pub fn add_service(facts: &mut Facts, name: &str, nodes: &[&str]) -> Value {
    let pods = nodes.iter().map(|node| Replica {
        name: format!("{name}-abc-{node}"),
        node: node.to_string(),
        is_ready: true,
    });
    facts.backends.insert(("kube-system".into(), name.into()), pods.collect());
    json!({"namespace": "kube-system", "name": name})
}

/// A sound cluster with a mandatory webhook for a resource.
pub fn with_webhook(group: &str, resource: &str, namespaces: Value, nodes: &[&str]) -> Facts {
    let mut facts = cluster("", "");
    let service = add_service(&mut facts, "webhook", nodes);
    facts.extensions = vec![Extension::Admission(json!({
        "name": "policy.example.com", "namespaceSelector": namespaces,
        "rules": [{"apiGroups": [group], "resources": [resource]}], "clientConfig": {"service": service},
    }))];
    facts
}

/// The rule and the trigger's nodes of each risk that any rule finds.
pub fn risks(facts: &Facts) -> String {
    Vec::from_iter(find_risks(facts).iter().map(|risk| format!("{} {}", risk.rule, risk.nodes.join(" "))))
        .join(", ")
}

/// The risks after `from` is replaced with `to` on one node.
pub fn risks_with(from: &str, to: &str) -> String {
    risks(&cluster(from, to))
}
