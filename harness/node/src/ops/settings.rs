//! The files and settings of this node that determine recovery times.

use recoup_action::action::Process;
use recoup_node::{CERTIFICATE, Settings};

use super::static_pod::manifest;
use crate::node::{Node, file_name, list};

const PODS: [Process; 4] =
    [Process::Etcd, Process::KubeApiserver, Process::KubeControllerManager, Process::KubeScheduler];

/// Reads the settings, and omits those that do not exist.
pub fn read(node: &Node) -> Settings {
    let mut settings = Settings::new();
    let mut add = |name: String, text: Option<String>| settings.extend(text.map(|text| (name, text)));
    for pod in PODS {
        add(format!("manifest {pod}"), node.text(&manifest(pod)));
        add(format!("{pod} flags"), running_flags(node, pod));
    }
    let scheduler =
        [running_flags(node, Process::KubeScheduler), node.text(&manifest(Process::KubeScheduler))];
    let mut lines = scheduler.iter().flatten().flat_map(|text| text.lines());
    // In a manifest, the flag may be in quotes.
    let file = lines.find_map(|line| Some(line.split_once("--config=")?.1.trim_matches(['"', '\'', ' '])));
    add("scheduler config".into(), file.and_then(|file| node.text(file)));
    add("kubelet config".into(), node.text("/var/lib/kubelet/config.yaml"));
    add("kubelet flags".into(), running_flags(node, Process::Kubelet));
    for process in [Process::Kubelet, Process::Containerd] {
        let unit = format!("{process}.service");
        let found = node.run("systemctl", &["show", &unit, "-p", "Restart", "-p", "RestartUSec"]);
        add(format!("unit {process}"), found.ok());
    }
    add_certificates(node, &mut settings);
    settings
}

/// Returns a component's command line with one argument per line, or `None` if the component is not running.
pub fn running_flags(node: &Node, component: Process) -> Option<String> {
    let found = node.find_component(component);
    found.first().map(|process| node.list_items(process.id.pid, "cmdline").join("\n"))
}

/// Adds the certificates of the control plane and the kubelet, but no private keys. In kubeconfigs they are encoded in base64.
fn add_certificates(node: &Node, settings: &mut Settings) {
    for folder in
        ["/etc/kubernetes", "/etc/kubernetes/pki", "/etc/kubernetes/pki/etcd", "/var/lib/kubelet/pki"]
    {
        for path in list(&node.path(folder)) {
            let file = format!("{folder}/{}", file_name(&path));
            let Some(text) = node.text(&file) else { continue };
            let found = if file.ends_with(".conf") {
                let data =
                    text.lines().find_map(|line| line.trim().strip_prefix("client-certificate-data: "));
                data.unwrap_or_default().to_owned()
            // Skip the kubelet's rotated certificates, and `kubelet.crt`, which is self-signed and never
            // verified.
            } else if file.ends_with("-current.pem")
                || (file.ends_with(".crt") && !file.ends_with("/kubelet.crt"))
            {
                only_certificates(&text)
            } else {
                continue;
            };
            if !found.is_empty() {
                settings.insert(format!("{CERTIFICATE}{file}"), found);
            }
        }
    }
}

/// The certificates of a PEM file, which may also contain a private key.
fn only_certificates(text: &str) -> String {
    let mut found = String::new();
    let mut inside = false;
    for line in text.lines() {
        inside |= line == "-----BEGIN CERTIFICATE-----";
        if inside {
            found += &format!("{line}\n");
        }
        inside &= !line.starts_with("-----END ");
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    #[test]
    fn existing_settings_are_read_and_the_others_are_skipped() {
        let fake = FakeNode::new();
        let manifest_text = "- command:\n  - kube-scheduler\n  - \"--config=/etc/s.yaml\"\n";
        fake.write(&manifest(Process::KubeScheduler), manifest_text);
        let _scheduler = fake.start("kube-scheduler");
        fake.write("/etc/s.yaml", "leaderElection: {}\n");
        let kubelet = fake.start("kubelet");
        let script =
            format!("case $* in *MainPID*) echo {} ;; *) echo Restart=always ;; esac", kubelet.0.id());
        fake.command("systemctl", &script);
        let certificate = "-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----\n";
        let with_key =
            format!("-----BEGIN EC PRIVATE KEY-----\nsecret\n-----END EC PRIVATE KEY-----\n{certificate}");
        fake.write("/var/lib/kubelet/pki/kubelet-client-current.pem", &with_key);
        fake.write(
            "/etc/kubernetes/admin.conf",
            "    client-certificate-data: YWJj\n    client-key-data: c2Vj\n",
        );
        fake.write("/etc/kubernetes/pki/ca.key", "secret");
        let settings = read(&fake.node);
        let names: Vec<&str> = settings.keys().map(String::as_str).collect();
        let expected = [
            "certificate /etc/kubernetes/admin.conf",
            "certificate /var/lib/kubelet/pki/kubelet-client-current.pem",
            "kube-scheduler flags",
            "kubelet flags",
            "manifest kube-scheduler",
            "scheduler config",
            "unit containerd",
            "unit kubelet",
        ];
        assert_eq!(names, expected);
        assert!(settings["kubelet flags"].ends_with("kubelet\n60"), "{settings:?}");
        assert!(settings["kube-scheduler flags"].ends_with("kube-scheduler\n60"), "{settings:?}");
        assert_eq!(settings["scheduler config"], "leaderElection: {}\n", "its flag is in quotes");
        assert_eq!(settings[expected[0]], "YWJj");
        assert_eq!(settings[expected[1]], certificate);
    }
}
