//! Runs `helm` against the cluster. The binary always comes from the `PATH`, and names are passed so that
//! Helm cannot mistake them for flags.

use std::{collections::BTreeSet, io::Write, path::PathBuf, time::Duration};

use async_trait::async_trait;
use recoup_model::{
    actions::{Helm, Release},
    cluster::observation::Failure,
    faults::check_manifest,
    yaml::parse_manifests,
};
use serde_json::Value;
use tempfile::NamedTempFile;
use tokio::process::Command;

use crate::{
    ClusterError,
    kubernetes::objects::api::{ObjectApi, rejection},
    subprocess,
};

/// The kubeconfig with which an external command accesses a cluster.
pub enum Kubeconfig {
    /// The content of a kubeconfig.
    Text(String),
    /// The user's kubeconfig file and context. `None` selects the default.
    Named { file: Option<PathBuf>, context: Option<String> },
}

/// Provides the kubeconfig of a cluster when an external command needs it.
#[async_trait]
pub trait KubeconfigSource: Send + Sync {
    async fn kubeconfig(&self) -> Result<Kubeconfig, ClusterError>;
}

/// The last arguments of `helm install` and `helm template`.
pub fn chart_arguments(Helm { chart, release, version, values, set, hooks }: &Helm) -> Vec<String> {
    let mut words = Vec::from_iter(version.iter().map(|version| format!("--version={version}")));
    words.extend(values.iter().map(|file| format!("--values={file}")));
    words.extend(set.iter().map(|(key, value)| format!("--set={key}={}", one_value(value))));
    words.extend((*hooks == Some(false)).then(|| "--no-hooks".to_owned()));
    words.extend(["--", release, chart].map(str::to_owned));
    words
}

/// Escapes the commas in a `--set` value, which Helm would treat as separators between keys. A list such as
/// `{a,b}` is not escaped.
fn one_value(value: &str) -> String {
    if value.starts_with('{') && value.ends_with('}') {
        return value.to_owned();
    }
    let mut escaped = String::new();
    let mut is_escaped = false;
    for c in value.chars() {
        escaped.extend((c == ',' && !is_escaped).then_some('\\').into_iter().chain([c]));
        is_escaped = c == '\\' && !is_escaped;
    }
    escaped
}

/// Strips the `Pulled:` and `Digest:` lines that some Helm versions print for a chart from a registry.
pub fn without_preamble(output: &[u8]) -> &[u8] {
    let lines = output.split_inclusive(|byte| *byte == b'\n');
    let preamble = lines.take_while(|line| line.starts_with(b"Pulled: ") || line.starts_with(b"Digest: "));
    &output[preamble.map(<[u8]>::len).sum::<usize>()..]
}

/// Inserts `---` between the files that `helm show crds` concatenates without separators in Helm 3. A new
/// file starts where a top-level key repeats, or at the opening brace of a JSON file.
pub(super) fn with_separators(output: &str) -> String {
    let mut separated = String::new();
    let mut keys = BTreeSet::new();
    for line in output.lines() {
        let key = line.split_once(':').map(|(key, _)| key).filter(|key| key.starts_with(char::is_alphabetic));
        let is_json = line.starts_with('{');
        if line.starts_with("---") {
            keys.clear();
        } else if is_json || key.is_some_and(|key| keys.contains(key) || keys.contains("{")) {
            separated.push_str("---\n");
            keys.clear();
        }
        keys.extend(if is_json { Some("{") } else { key });
        separated.extend([line, "\n"]);
    }
    separated
}

/// Creates the failure of a Helm command, which recoup does not retry.
pub(super) fn failed(why: impl std::fmt::Display) -> Failure {
    rejection(424, why)
}

/// Parses the manifests in Helm's output. A manifest may have a `generateName` instead of a name.
pub(super) fn manifests(output: &str) -> Result<Vec<Value>, Failure> {
    let check = |manifest: &Value| match manifest["metadata"]["generateName"] {
        Value::String(_) if !has_name(manifest) => Ok(()),
        _ => check_manifest(manifest),
    };
    parse_manifests("the output of helm", output, check).map_err(failed)
}

pub(super) fn has_name(manifest: &Value) -> bool {
    manifest["metadata"]["name"].is_string()
}

impl ObjectApi {
    /// Runs a subcommand in a release's namespace, and returns its output.
    pub(super) async fn helm(
        &self,
        release: &Release,
        words: &[&str],
        last: &[String],
        limit: Duration,
    ) -> Result<String, Failure> {
        let source =
            self.source.as_ref().ok_or_else(|| failed("recoup has no kubeconfig to pass to helm"))?;
        let kubeconfig = self.kubeconfig.get_or_try_init(|| source.kubeconfig()).await.map_err(failed)?;
        let mut command = Command::new("helm");
        command.args(words).arg(format!("--namespace={}", release.namespace));
        // The `HELM_KUBE*` variables could point Helm at another cluster, and `HELM_DRIVER` could store the
        // release where the undo cannot find it.
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"HELM_KUBE"))
        {
            command.env_remove(name);
        }
        command.env("HELM_DRIVER", "secret");
        let mut scratch = None;
        match kubeconfig {
            Kubeconfig::Text(text) => {
                let file = scratch.insert(NamedTempFile::new().map_err(failed)?);
                file.write_all(text.as_bytes()).map_err(failed)?;
                command.arg("--kubeconfig").arg(file.path());
            }
            Kubeconfig::Named { file, context } => {
                command.args(file.iter().flat_map(|file| ["--kubeconfig".as_ref(), file.as_os_str()]));
                command.args(context.iter().map(|context| format!("--kube-context={context}")));
            }
        }
        command.args(last);
        let line = format!("helm {}", words.first().unwrap_or(&""));
        let scratch = scratch.as_ref().map(NamedTempFile::path);
        let ended = subprocess::run_tethered(command, &line, limit, scratch).await.map_err(failed)?;
        if !ended.status.success() {
            let error = ended.lines.iter().position(|line| line.starts_with("Error: ")).unwrap_or(0);
            let said = ended.lines[error..].join("\n");
            return Err(failed(format!("`{line}` failed: {}", said.trim_start_matches("Error: ").trim())));
        }
        Ok(String::from_utf8_lossy(without_preamble(&ended.stdout)).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_crd_is_lost_if_helm_joins_their_files_without_separators() {
        let crd = |name: &str| format!("apiVersion: a/v1\nkind: A\nmetadata:\n  name: {name}\n\n");
        let json = r#"{"apiVersion": "a/v1", "kind": "A", "metadata": {"name": "d"}}"#;
        let shown = format!("{}# b\n{}---\n{}{json}\n{}", crd("a"), crd("b"), crd("c"), crd("e"));
        let found = manifests(&with_separators(&shown)).unwrap();
        assert_eq!(
            Vec::from_iter(found.iter().map(|crd| &crd["metadata"]["name"])),
            ["a", "b", "c", "d", "e"]
        );
    }

    #[test]
    fn a_comma_does_not_split_a_value() {
        assert_eq!(
            ["a,b=c", r"a\,b", r"a\\,b", "{a,b}"].map(one_value),
            [r"a\,b=c", r"a\,b", r"a\\\,b", "{a,b}"]
        );
    }

    #[test]
    fn what_helm_says_about_a_pull_is_no_manifest() {
        assert_eq!(
            without_preamble(b"Pulled: r/c:1\nDigest: sha256:0\n---\nDigest: 1\n"),
            b"---\nDigest: 1\n"
        );
    }
}
