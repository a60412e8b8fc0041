//! Parses the settings that a node's agent returns. Each text has a key such as `manifest etcd`.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    time::Span,
    yaml::{self, SuiteError},
};
use recoup_node::Settings;
use serde_json::Value;

/// The reason why the flags or the configuration file of a component could not be read.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    #[error("there is no manifest {pod}.yaml")]
    NoManifest { pod: String },
    #[error("{pod}.yaml has no flags")]
    NoFlags { pod: String },
    #[error("{file} overrides the flags")]
    OverriddenByFile { file: String },
    #[error("the file does not exist")]
    NoConfigFile,
    #[error("/var/lib/kubelet/config.yaml does not exist")]
    NoKubeletConfig,
    #[error(transparent)]
    Yaml(SuiteError),
}

/// Returns the flags of a running control plane process, or the flags in its static pod manifest if the
/// process is not running. `ETCD_*` environment variables count as flags, as they do for etcd. The manifest
/// is optional, because some distributions store it elsewhere or have no manifests.
///
/// # Errors
/// If there is neither a process nor a manifest, the manifest is invalid or has no flags, or etcd's
/// `--config-file` overrides the flags.
pub fn pod_flags(settings: &Settings, pod: &str) -> Result<Flags, SettingsError> {
    let running = settings.get(&format!("{pod} flags"));
    let manifest = match read_file(settings, &format!("manifest {pod}")) {
        Some(manifest) => manifest?,
        None if running.is_some() => Value::Null,
        None => return Err(SettingsError::NoManifest { pod: pod.to_owned() }),
    };
    let container = &manifest["spec"]["containers"][0];
    let list = |key: &str| container[key].as_array().into_iter().flatten();
    let variables = list("env").filter_map(|variable| {
        let name = variable["name"].as_str()?.strip_prefix("ETCD_")?.to_lowercase().replace('_', "-");
        Some((name, variable["value"].as_str().unwrap_or_default().to_owned()))
    });
    let mut flags = Flags(variables.collect());
    // A flag on the command line has precedence over the environment.
    flags.0.extend(match running {
        Some(running) => Flags::read(running.lines()).0,
        None => Flags::read(list("command").chain(list("args")).filter_map(Value::as_str)).0,
    });
    // Only etcd has this flag, which makes it ignore all other flags.
    if let Some(file) = flags.get("config-file") {
        return Err(SettingsError::OverriddenByFile { file: file.to_owned() });
    }
    if flags.0.is_empty() { Err(SettingsError::NoFlags { pod: pod.to_owned() }) } else { Ok(flags) }
}

/// The running kubelet's flags, which have precedence over its configuration file.
pub fn kubelet_flags(settings: &Settings) -> Flags {
    Flags::read(settings.get("kubelet flags").into_iter().flat_map(|text| text.lines()))
}

/// Parses a configuration file. Returns `None` if the node does not have the file.
pub fn read_file(settings: &Settings, name: &str) -> Option<Result<Value, SettingsError>> {
    let text = settings.get(name)?;
    Some(yaml::parse(name, text).map_err(SettingsError::Yaml))
}

/// The `Restart` policy and the restart delay of a systemd unit.
pub fn unit_restart<'a>(settings: &'a Settings, unit: &str) -> Option<(&'a str, Duration)> {
    let text = settings.get(&format!("unit {unit}"))?;
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    Some((value("Restart=")?, parse_duration(value("RestartUSec=")?)?))
}

/// Flags by their name without dashes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flags(BTreeMap<String, String>);

impl Flags {
    /// Parses `--name=value` and `--name value`. A flag without a value is `true`.
    pub fn read<'a>(words: impl Iterator<Item = &'a str>) -> Flags {
        let mut flags = BTreeMap::new();
        let mut last: Option<&str> = None;
        for word in words {
            let name = last.take();
            let Some(flag) = word.strip_prefix("--") else {
                flags.extend(name.map(|name| (name.to_owned(), word.to_owned())));
                continue;
            };
            let (flag, value) = flag.split_once('=').unwrap_or_else(|| {
                last = Some(flag);
                (flag, "true")
            });
            flags.insert(flag.to_owned(), value.to_owned());
        }
        Flags(flags)
    }

    /// The flags in the `command` and `args` of a container.
    pub fn of_container(container: &Value) -> Flags {
        let words = ["command", "args"].into_iter().filter_map(|key| container[key].as_array()).flatten();
        Flags::read(words.filter_map(Value::as_str))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// All flags with their values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }

    /// Finds a feature gate whose name contains all `words`, and returns its name and value.
    pub fn gate(&self, words: &[&str]) -> Option<(&str, bool)> {
        let gates = self.get("feature-gates")?.split(',');
        let mut gates = gates.filter_map(|gate| gate.split_once('='));
        let (name, value) = gates.find(|(name, _)| words.iter().all(|word| name.contains(word)))?;
        Some((name.trim(), value.trim() == "true"))
    }
}

/// Parses a duration in the format of Go, systemd or HAProxy, for example `1m30s`, `1.5s`, `1min 30s` or `0`.
/// Returns `None` for `infinity`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let text = if text == "0" { "0s" } else { text };
    text.parse().ok().map(|Span(duration)| duration)
}

/// Parses a recorded file, in which each text follows a line with its name.
#[cfg(test)]
pub fn recorded(text: &str) -> Settings {
    let parts = text.split("=== recoup: ").filter_map(|part| part.split_once('\n'));
    parts.map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_come_in_both_forms_and_have_precedence_over_the_environment() {
        let flags = Flags::read(["etcd", "--a=1", "--b", "2", "--c", "--d=x=y", "--e"].into_iter());
        let values = ["a", "b", "c", "d", "e"].map(|name| flags.get(name).unwrap_or_default());
        assert_eq!(values, ["1", "2", "true", "x=y", "true"]);
        let manifest = "spec:\n  containers:\n  - command: [etcd, --election-timeout=2000]\n    env:\n    \
                        - {name: ETCD_ELECTION_TIMEOUT, value: \"9000\"}\n    - {name: ETCD_HEARTBEAT_INTERVAL, value: \"250\"}\n";
        let mut settings = Settings::from([("manifest etcd".to_owned(), manifest.to_owned())]);
        let flags = pod_flags(&settings, "etcd").expect("a manifest");
        assert_eq!(flags.get("election-timeout"), Some("2000"));
        assert_eq!(flags.get("heartbeat-interval"), Some("250"));
        settings.insert("etcd flags".to_owned(), "etcd\n--election-timeout=3000".to_owned());
        let flags = pod_flags(&settings, "etcd").expect("a manifest");
        assert_eq!(flags.get("election-timeout"), Some("3000"), "the flag of the running process wins");
        assert_eq!(flags.get("heartbeat-interval"), Some("250"));
        assert!(
            pod_flags(&settings, "kube-apiserver")
                .is_err_and(|why| why.to_string().contains("kube-apiserver.yaml"))
        );
        settings.remove("manifest etcd");
        let flags = pod_flags(&settings, "etcd").expect("a process");
        assert_eq!(flags.get("election-timeout"), Some("3000"), "the manifest is stored elsewhere");
        settings.insert("etcd flags".to_owned(), "etcd\n--config-file=/db/etcd/config".to_owned());
        assert!(
            pod_flags(&settings, "etcd").is_err_and(|why| why.to_string().starts_with("/db/etcd/config"))
        );
        let gates = Flags::read(["--feature-gates=IPv6DualStack=true,Other=false"].into_iter());
        assert_eq!(gates.gate(&["IPv6"]), Some(("IPv6DualStack", true)));
        assert_eq!(gates.gate(&["Release", "LeaderElection"]), None);
    }

    #[test]
    fn durations_are_read_as_they_are_written() {
        let millis = |text| parse_duration(text).map(|duration| duration.as_millis());
        assert_eq!(["15s", "1m30s", "1.5s", "0"].map(millis), [15_000, 90_000, 1500, 0].map(Some));
        assert_eq!(["1min 30s", "100ms"].map(millis), [90_000, 100].map(Some));
        assert_eq!(["", "15", "soon", "infinity"].map(millis), [None; 4]);
    }
}
