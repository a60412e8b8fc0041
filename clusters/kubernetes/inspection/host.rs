//! Reads a node's processes, systemd units and static pod manifests, and the files that they need.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    path::Path,
};

use recoup_model::yaml;
use reqwest::Url;
use serde_json::Value;

use crate::{
    ClusterError,
    kubernetes::{
        host::Hosts,
        objects::json::{items, text},
        settings::node::Flags,
    },
};

/// What recoup read on one node.
#[derive(Default)]
pub(super) struct Host {
    /// The running components, by name.
    pub processes: BTreeMap<String, RunningProcess>,
    /// The output of `systemctl show`, by unit.
    pub units: BTreeMap<String, Properties>,
    /// The static pod manifests, by path. An invalid manifest is null.
    pub manifests: BTreeMap<String, Value>,
    /// The [needed files](Host::needed_files) that exist, by path. files.sh describes the properties.
    pub files: BTreeMap<String, Properties>,
    /// The addresses of the servers' host names, as this node resolves them.
    pub addresses: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The images in the container runtime. Empty if they cannot be listed.
    pub images: Vec<String>,
    /// Whether /etc/fstab enables swap, although the kubelet's configuration file does not allow swap.
    pub enables_swap: bool,
    /// Whether an enabled service of the node's image starts the kubelet and the container runtime at boot.
    pub has_bootstrapper: bool,
}

pub(super) struct RunningProcess {
    /// The seconds since the process started.
    pub age: i64,
    pub flags: Flags,
}

/// Lines of the form `NAME=VALUE`. A name may be repeated.
pub(super) struct Properties(pub String);

impl Properties {
    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix('='))
    }

    /// The first value, or an empty string.
    pub fn get<'a>(&'a self, name: &'a str) -> &'a str {
        self.all(name).next().unwrap_or_default()
    }
}

/// A file or directory that a component reads when it starts.
pub(super) struct NeededFile {
    pub component: String,
    /// The flag or setting that refers to the file, for example `--data-dir`.
    pub setting: String,
    /// The path on the node. `None` if the file is in a container, and no `hostPath` volume provides it.
    pub path: Option<String>,
    /// Whether the component fails to start without the file.
    pub is_required: bool,
}

/// A path without its extension, which the two files of a key pair share.
pub(super) fn stem(path: &str) -> &str {
    [".key", ".pub", ".crt"].iter().find_map(|extension| path.strip_suffix(extension)).unwrap_or(path)
}

/// Whether a flag's value is a path that must exist. A kubelet deletes its bootstrap kubeconfig.
fn is_input(flag: &str, value: &str) -> bool {
    let is_read = ["file", "config", "-key", "-certificate", "-authority", "data-dir", "wal-dir"]
        .iter()
        .any(|suffix| flag.ends_with(suffix));
    is_read
        && value.starts_with('/')
        && !value.contains([',', '$'])
        && !["bootstrap-kubeconfig", "log-file", "lock-file"].contains(&flag)
}

/// Translates a path in a static pod's container to the path on the node.
fn path_on_node(pod: &Value, container: &Value, path: &str) -> Option<String> {
    let mounts = items(&container["volumeMounts"])
        .filter_map(|mount| Some((mount, Path::new(path).strip_prefix(text(&mount["mountPath"])).ok()?)));
    let (mount, rest) = mounts.min_by_key(|(_, rest)| rest.as_os_str().len())?;
    let volume = items(&pod["spec"]["volumes"]).find(|volume| volume["name"] == mount["name"])?;
    let joined = Path::new(volume["hostPath"]["path"].as_str()?).join(text(&mount["subPath"])).join(rest);
    Some(joined.to_str()?.trim_end_matches('/').to_owned())
}

/// A script that starts with these positional parameters.
pub(super) fn with_arguments(arguments: &BTreeSet<String>, script: &str) -> String {
    let quoted: Vec<String> =
        arguments.iter().map(|argument| format!("'{}'", argument.replace('\'', r"'\''"))).collect();
    format!("set -- {}\n{script}", quoted.join(" "))
}

impl Host {
    /// Reads a node. `servers` are further server addresses whose names the node should resolve.
    pub async fn read(hosts: &dyn Hosts, node: &str, servers: &[String]) -> Result<Host, ClusterError> {
        const RESOLVE: &str =
            r#"for name; do printf '\n@@ name %s\n' "$name"; timeout 1 getent ahosts -- "$name"; done; true"#;
        let mut host = Host::default();
        host.add(&hosts.shell(node, include_str!("overview.sh")).await?);
        let paths = host.needed_files().into_iter().filter_map(|file| file.path).collect();
        host.add(&hosts.shell(node, &with_arguments(&paths, include_str!("files.sh"))).await?);
        let names = host.server_names(servers);
        host.add(&hosts.shell(node, &with_arguments(&names, RESOLVE)).await?);
        Ok(host)
    }

    fn server_names(&self, others: &[String]) -> BTreeSet<String> {
        let servers =
            self.files.values().flat_map(|file| file.all("server")).chain(others.iter().map(String::as_str));
        servers.filter_map(host_of).filter(|name| name.parse::<IpAddr>().is_err()).collect()
    }

    /// Adds the sections of a script's output.
    pub fn add(&mut self, output: &str) {
        for section in output.split("\n@@ ") {
            let (head, body) = section.split_once('\n').unwrap_or((section, ""));
            let Some((section_type, name)) = head.split_once(' ') else { continue };
            let name = name.to_owned();
            match section_type {
                "process" => {
                    let age = body.lines().next().and_then(|age| age.trim().parse().ok()).unwrap_or_default();
                    self.processes.insert(name, RunningProcess { age, flags: Flags::read(body.lines()) });
                }
                "unit" if body.contains("LoadState=") && !body.contains("LoadState=not-found") => {
                    self.units.insert(name, Properties(body.to_owned()));
                }
                "manifest" => {
                    drop(self.manifests.insert(name, yaml::parse("manifest", body).unwrap_or_default()))
                }
                "file" => drop(self.files.insert(name, Properties(body.to_owned()))),
                "name" => {
                    self.addresses
                        .insert(name, body.split_whitespace().filter_map(|word| word.parse().ok()).collect());
                }
                "images" => self.images = body.lines().map(str::to_owned).collect(),
                "bootstrapper" => self.has_bootstrapper = true,
                "swap" => self.enables_swap = !body.trim().is_empty(),
                _ => {}
            }
        }
    }

    /// Whether a component's file has changed since the component started, and the component does not reload it.
    pub fn has_changed(&self, file: &NeededFile) -> bool {
        /// Installers write some files up to this many seconds after they start a component.
        const NEWER: i64 = 5;
        let Some(path) = &file.path else { return false };
        // Components reload certificates and their keys while they run.
        let is_reloaded = [".crt", ".key", ".pem"].iter().any(|suffix| path.ends_with(suffix))
            && !file.setting.contains("service-account");
        let age: Option<i64> = self.files.get(path).and_then(|found| found.get("age").parse().ok());
        let process = self.processes.get(&file.component);
        !is_reloaded && age.zip(process).is_some_and(|(age, process)| (0..process.age - NEWER).contains(&age))
    }

    /// The files that the static pods and the systemd units need at their next start.
    pub fn needed_files(&self) -> Vec<NeededFile> {
        let mut files = Vec::new();
        let mut add = |component: &str, setting: &str, path: Option<String>, is_required: bool| {
            files.push(NeededFile {
                component: component.to_owned(),
                setting: setting.to_owned(),
                path,
                is_required,
            });
        };
        for pod in self.manifests.values() {
            for container in items(&pod["spec"]["containers"]) {
                for (flag, value) in
                    Flags::of_container(container).iter().filter(|(flag, value)| is_input(flag, value))
                {
                    add(
                        text(&container["name"]),
                        &format!("--{flag}"),
                        path_on_node(pod, container, value),
                        true,
                    );
                }
            }
        }
        for (name, unit) in &self.units {
            let flags = self.processes.get(name).into_iter().flat_map(|process| process.flags.iter());
            for (flag, value) in flags.filter(|(flag, value)| is_input(flag, value)) {
                add(name, &format!("--{flag}"), Some(value.to_owned()), true);
            }
            for setting in ["FragmentPath", "DropInPaths", "EnvironmentFiles"] {
                for path in
                    unit.all(setting).flat_map(str::split_whitespace).filter(|word| word.starts_with('/'))
                {
                    add(name, "systemd unit", Some(path.to_owned()), setting != "EnvironmentFiles");
                }
            }
            for binary in
                unit.get("ExecStart").split_whitespace().filter_map(|word| word.strip_prefix("path=/"))
            {
                add(name, "ExecStart", Some(format!("/{binary}")), true);
            }
        }
        add("containerd", "--config", Some("/etc/containerd/config.toml".to_owned()), false);
        files
    }
}

/// The host name or IP address in a URL, or in `HOST:PORT`.
pub(super) fn host_of(server: &str) -> Option<String> {
    let server = server.trim_matches(['"', '\'']);
    if server.parse::<IpAddr>().is_ok() {
        return Some(server.to_owned());
    }
    let url = Url::parse(&format!("https://{}", server.rsplit("://").next()?)).ok()?;
    Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
}
