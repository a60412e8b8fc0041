//! Inspects a cluster that does not exist yet, as far as its kind configuration shows it.

use recoup_model::cluster::{
    risk::Inspection,
    topology::{Node, NodeRole},
};

use super::{facts::Facts, find_risks, host::Host};
use crate::{Profile, kind_config::Patch};

/// Returns the risks in the number of nodes, and in the data directory of etcd.
pub fn inspect_profile(profile: &Profile) -> Inspection {
    let cluster: String = profile.cluster_name();
    let patches = profile.kind_config.iter().flat_map(|config| &config.kubeadm_config_patches);
    let mut documents = patches.flat_map(|patch: &Patch| patch.documents().unwrap_or_default());
    let data: String = documents
        .find_map(|document| Some(document["etcd"]["local"]["dataDir"].as_str()?.to_owned()))
        .unwrap_or_else(|| "/var/lib/etcd".to_owned());
    // kind mounts a tmpfs at these paths.
    let filesystem: &str =
        if ["/tmp/", "/run/"].iter().any(|path| data.starts_with(path)) { "tmpfs" } else { "disk" };
    let mut facts = Facts::default();
    for (role, title) in [(NodeRole::ControlPlane, "control-plane"), (NodeRole::Worker, "worker")] {
        for number in 1..=profile.count(role) {
            let name: String =
                if number == 1 { format!("{cluster}-{title}") } else { format!("{cluster}-{title}{number}") };
            if role == NodeRole::ControlPlane {
                let mut host = Host::default();
                host.add(&format!(
                    "\n@@ process etcd\n0\n--data-dir={data}\n@@ unit etcd\nLoadState=loaded\n@@ file {data}\nfilesystem={filesystem}"
                ));
                facts.hosts.insert(name.clone(), host);
            }
            facts.nodes.push(Node { name, role, zone: None, address: [0, 0, 0, 0].into() });
        }
    }
    let mut uninspected: Vec<String> = vec![
        "everything except the number of nodes and etcd's data directory: the cluster does not exist yet, and a run \
         inspects it before the first fault"
            .to_owned(),
    ];
    uninspected.extend(profile.has_own_pod_network().then(|| {
        "the pod network: the configuration has disableDefaultCNI, so a run needs a CNI plugin; pass its manifests \
         with --setup"
            .to_owned()
    }));
    Inspection { cluster, risks: find_risks(&facts), uninspected, ..Inspection::default() }
}
