//! kube-proxy's mode on all nodes. Its DaemonSet reads a changed copy of its settings meanwhile; the settings themselves stay
//! as they are.
//!
//! When kube-proxy starts, it removes its rules of other modes, with one exception: in iptables mode, those of ipvs
//! stay. So there is no clean undo from ipvs.

use recoup_action::action::{ActionReport, KubeProxyMode};
use serde_json::{Value, json};

use crate::node::{Node, Result};

/// kubeadm's name for the DaemonSet, its ConfigMap, and the volume with that.
const OWN: &str = "kube-proxy";
/// The ConfigMap with the changed settings.
const CHANGED: &str = "recoup-kube-proxy";

fn kubectl(node: &Node, arguments: &[&str], input: &str) -> Result<String> {
    // A hanging call must not change anything after the undo.
    let limit = ["--request-timeout", "5s"];
    let config = ["--kubeconfig", "/etc/kubernetes/admin.conf", "--namespace", "kube-system"];
    node.run_with_input("kubectl", &[limit.as_slice(), &config, arguments].concat(), input)
}

/// The name of the ConfigMap that the DaemonSet reads.
fn read_source(node: &Node) -> Result<String> {
    let path = format!("jsonpath={{.spec.template.spec.volumes[?(@.name==\"{OWN}\")].configMap.name}}");
    kubectl(node, &["get", "daemonset", OWN, "--ignore-not-found", "--output", &path], "")
}

/// Lets the DaemonSet read this ConfigMap, which restarts its pods.
fn set_source(node: &Node, name: &str) -> Result<String> {
    let volumes = json!([{ "name": OWN, "configMap": { "name": name } }]);
    let patch = json!({ "spec": { "template": { "spec": { "volumes": volumes } } } }).to_string();
    kubectl(node, &["patch", "daemonset", OWN, "--patch", &patch], "")
}

pub fn set(node: &Node, mode: KubeProxyMode) -> Result<ActionReport> {
    if read_source(node)? != OWN {
        return Err(format!("the DaemonSet {OWN} does not read its settings from the ConfigMap {OWN}"));
    }
    let found = kubectl(node, &["get", "configmap", OWN, "--output", "json"], "")?;
    let mut data = serde_json::from_str::<Value>(&found).unwrap_or_default()["data"].take();
    let config = data["config.conf"].as_str().ok_or("the ConfigMap of kube-proxy has no config.conf")?;
    if config.lines().any(|line| line == format!("mode: {mode}")) {
        return Err(format!(
            "{mode} is kube-proxy's own mode, but not every node's kube-proxy answers in it"
        ));
    }
    let others: Vec<&str> = config.lines().filter(|line| !line.starts_with("mode:")).collect();
    data["config.conf"] = format!("{}\nmode: {mode}\n", others.join("\n")).into();
    let metadata = json!({ "name": CHANGED });
    let copy = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
    kubectl(node, &["apply", "--filename", "-"], &copy.to_string())?;
    set_source(node, CHANGED)?;
    Ok(ActionReport { changed: true, ..ActionReport::default() })
}

/// Pods that still have the copy keep it until they are replaced.
pub fn restore(node: &Node) -> Result<ActionReport> {
    let is_changed = read_source(node)? == CHANGED;
    if is_changed {
        set_source(node, OWN)?;
    }
    let deleted = kubectl(node, &["delete", "configmap", CHANGED, "--ignore-not-found"], "")?;
    Ok(ActionReport { changed: is_changed || deleted.contains(CHANGED), ..ActionReport::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::Lab;

    /// A node with a `kubectl` for a DaemonSet that reads the ConfigMap of this name.
    fn lab(source: &str) -> Lab {
        let lab = Lab::new();
        lab.write("/source", source);
        let config = "iptables:\n  syncPeriod: 30s\nmode: iptables\nnodePortAddresses: null\n";
        let map = json!({ "data": { "config.conf": config, "kubeconfig.conf": "kind: Config\n" } });
        lab.write("/settings", &map.to_string());
        let kubectl = r#"shift 6
            case "$1 $2" in
                'get daemonset') cat "$LAB/source" ;;
                'get configmap') cat "$LAB/settings" ;;
                'apply --filename') cat > "$LAB/copy" ;;
                'patch daemonset')
                    case "$5" in
                        *'"configMap":{"name":"recoup-kube-proxy"}'*) printf recoup-kube-proxy ;;
                        *'"configMap":{"name":"kube-proxy"}'*) printf kube-proxy ;;
                    esac > "$LAB/source" ;;
                'delete configmap') if rm "$LAB/copy"; then echo "configmap \"$3\" deleted"; fi ;;
            esac"#;
        lab.command("kubectl", kubectl);
        lab
    }

    #[test]
    fn kube_proxy_reads_a_copy_with_another_mode_until_it_is_restored() {
        let lab = lab("kube-proxy");
        let source = || lab.node.text("/source").unwrap();
        assert!(!restore(&lab.node).unwrap().changed, "nothing was changed yet");
        assert!(set(&lab.node, KubeProxyMode::Nftables).unwrap().changed);
        assert_eq!(source(), CHANGED);
        let copy: Value = serde_json::from_str(&lab.node.text("/copy").unwrap()).unwrap();
        let config = "iptables:\n  syncPeriod: 30s\nnodePortAddresses: null\nmode: nftables\n";
        assert_eq!(copy["data"], json!({ "config.conf": config, "kubeconfig.conf": "kind: Config\n" }));
        assert!(restore(&lab.node).unwrap().changed && !restore(&lab.node).unwrap().changed);
        assert!(source() == OWN && !lab.node.path("/copy").exists());
    }

    #[test]
    fn a_daemon_set_with_other_settings_is_left_alone() {
        let lab = lab("kube-proxy-config");
        let refused = set(&lab.node, KubeProxyMode::Nftables).unwrap_err();
        assert!(refused.contains("from the ConfigMap kube-proxy"), "{refused}");
        assert!(!restore(&lab.node).unwrap().changed);
        assert_eq!(lab.node.text("/source").unwrap(), "kube-proxy-config");
    }
}
