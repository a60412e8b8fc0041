//! Runs the `kind` binary. Each call has a time limit, after which kind and its child processes are killed.
//!
//! kind has 15 minutes to create a cluster, 3 minutes to delete one, and 2 minutes to export logs.

use std::{
    env,
    io::ErrorKind,
    path::{Path, PathBuf},
    time::Duration,
};

use recoup_model::time::Span;
use tempfile::TempDir;
use tokio::{process::Command, sync::oneshot};

use super::docker;
use crate::{
    ClusterError, Progress,
    subprocess::{self, ProcessOutput, command_line},
};

/// Lines of a failed command that go into its error.
const ERROR_LINES: usize = 3;
/// The maximum length of each of these lines, in characters.
const LONGEST: usize = 400;
/// Time limit of read-only commands.
const READ_LIMIT: Duration = Duration::from_secs(30);
/// Five nodes take two minutes on two cores. kind waits up to four minutes for kubeadm in each of three
/// steps.
const CREATE_LIMIT: Duration = Duration::from_secs(15 * 60);
/// Deleting a cluster takes seconds, or a minute if Docker is busy.
const DELETE_LIMIT: Duration = Duration::from_secs(3 * 60);
const EXPORT_LIMIT: Duration = Duration::from_secs(2 * 60);
/// The name prefix of temporary folders for kind.
pub const SCRATCH: &str = "recoup-kind-";

pub struct KindCli {
    program: PathBuf,
    /// An upper bound on the time limit of every call.
    limit: Duration,
}

impl Default for KindCli {
    fn default() -> KindCli {
        KindCli::within(Duration::MAX)
    }
}

impl KindCli {
    /// Returns a runner whose calls each take at most `limit`.
    pub fn within(limit: Duration) -> KindCli {
        KindCli { program: PathBuf::from("kind"), limit }
    }

    /// Returns kind's version, for example `v0.27.0`.
    ///
    /// # Errors
    /// Returns [`ClusterError::Missing`] if `kind` is not in the PATH, or is configured for an engine other
    /// than Docker.
    pub async fn version(&self) -> Result<String, ClusterError> {
        check_engine()?;
        let text = self.run(READ_LIMIT, &["version"], &mut |_| ()).await?;
        Ok(text.split_whitespace().nth(1).unwrap_or(text.trim()).to_owned())
    }

    /// Returns a cluster's kubeconfig for use on this host or, with `internal`, in the nodes' Docker network.
    /// Does not modify the user's kubeconfig.
    pub async fn kubeconfig(&self, cluster: &str, internal: bool) -> Result<String, ClusterError> {
        let internal = format!("--internal={internal}");
        self.run(READ_LIMIT, &["get", "kubeconfig", "--name", cluster, &internal], &mut |_| ()).await
    }

    /// Creates a cluster from the configuration `kind.yaml` in `folder`. Sends `prepared` once the nodes' containers
    /// run.
    ///
    /// # Errors
    /// Returns kind's error message, and saves its full output in `kind.log`. The containers are retained, so
    /// that their logs can be read.
    pub async fn create(
        &self,
        cluster: &str,
        folder: &Path,
        progress: Progress<'_>,
        prepared: oneshot::Sender<()>,
    ) -> Result<(), ClusterError> {
        let [config, kubeconfig] =
            ["kind.yaml", "kubeconfig"].map(|file| folder.join(file).display().to_string());
        // recoup waits for all nodes itself, because --wait covers only control plane nodes. See
        // `waitForReady` in
        // <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/create/actions/waitforready/waitforready.go>.
        let arguments = ["create", "cluster", "--name", cluster, "--config", &config];
        let arguments = [&arguments[..], &["--kubeconfig", &kubeconfig, "--retain"]].concat();
        let mut prepared = Some(prepared);
        let mut output = String::new();
        let mut on_line = |line: &str| {
            output.extend([line, "\n"]);
            if line.contains("✓ Preparing nodes")
                && let Some(prepared) = prepared.take()
            {
                // The receiver is gone if the caller was cancelled.
                prepared.send(()).ok();
            }
            if let Some(step) = line.strip_prefix("✓ ") {
                let step = step.trim_end_matches(|c: char| !c.is_ascii_alphanumeric() && c != ')');
                progress(format!("kind: {step}"));
            }
        };
        let created = self.run(CREATE_LIMIT, &arguments, &mut on_line).await;
        let log = folder.join("kind.log");
        created.map(drop).map_err(|error| match std::fs::write(&log, output) {
            Ok(()) => error.with_notes(&format!("\nkind's output: {}", log.display())),
            Err(_) => error,
        })
    }

    pub async fn delete(&self, cluster: &str) -> Result<(), ClusterError> {
        // kind edits a kubeconfig when it deletes a cluster: give it a temporary one instead of the user's.
        let scratch = scratch("delete")?;
        let kubeconfig = scratch.path().join("kubeconfig").display().to_string();
        let arguments = ["delete", "cluster", "--name", cluster, "--kubeconfig", &kubeconfig];
        self.run(DELETE_LIMIT, &arguments, &mut |_| ()).await.map(drop)
    }

    /// Exports the node logs to a directory. Returns a message with their location, or with the error.
    pub async fn export_logs(&self, cluster: &str, logs: &Path) -> String {
        let arguments = ["export", "logs", &logs.to_string_lossy(), "--name", cluster];
        let exported = self.run(EXPORT_LIMIT, &arguments, &mut |_| ()).await;
        // kind fails if any of its many commands fails on any node, which is to be expected with a broken node.
        let any = std::fs::read_dir(logs).is_ok_and(|mut entries| entries.next().is_some());
        match exported {
            Ok(_) => format!("node logs: {}", logs.display()),
            Err(ClusterError::TimedOut { waited, .. }) if any => {
                format!(
                    "node logs, incomplete because kind did not finish within {}: {}",
                    Span(waited),
                    logs.display()
                )
            }
            Err(_) if any => format!("node logs, incomplete because kind failed: {}", logs.display()),
            Err(error) => format!("could not save the node logs: {error}"),
        }
    }

    /// Runs kind and returns its stdout. Passes each line of stderr, where kind reports progress, to
    /// `on_line`.
    async fn run(
        &self,
        limit: Duration,
        arguments: &[&str],
        on_line: &mut (dyn FnMut(&str) + Send),
    ) -> Result<String, ClusterError> {
        let mut command = Command::new(&self.program);
        // The rest of this provider uses Docker; kind would choose podman if only that is installed.
        command
            .args(arguments)
            .env("KIND_EXPERIMENTAL_PROVIDER", "docker")
            .env("DOCKER_HOST", docker::host());
        let line = command_line(&[["kind"].as_slice(), arguments].concat());
        let ended = subprocess::run(command, &line, self.limit.min(limit), on_line).await;
        let ProcessOutput { status, stdout, lines } = ended.map_err(|error| match error {
            ClusterError::File { source, .. } if source.kind() == ErrorKind::NotFound => {
                ClusterError::Missing {
                    missing: "there is no `kind` in the PATH".to_owned(),
                    remedy: "install kind 0.27 or newer (https://kind.sigs.k8s.io)".to_owned(),
                }
            }
            other => other,
        })?;
        if status.success() {
            return Ok(String::from_utf8_lossy(&stdout).into_owned());
        }
        Err(ClusterError::Command { command: line, status: status.to_string(), output: summarize(&lines) })
    }
}

/// Parses the major and minor number of a kind version such as `v0.27.0`. Returns `None` for other formats.
pub fn parse_release(version: &str) -> Option<(u32, u32)> {
    let mut parts = version.trim_start_matches('v').split(['.', '-']).map(|part| part.parse().ok());
    Some((parts.next()??, parts.next()??))
}

/// A temporary folder for the files of one call of kind.
pub fn scratch(token: &str) -> Result<TempDir, ClusterError> {
    tempfile::Builder::new()
        .prefix(&format!("{SCRATCH}{token}-"))
        .tempdir()
        .map_err(|source| ClusterError::File { path: std::env::temp_dir().display().to_string(), source })
}

/// Rejects podman and similar engines, if kind is set to use them or podman's socket is used as Docker's.
pub fn check_engine() -> Result<(), ClusterError> {
    match env::var("KIND_EXPERIMENTAL_PROVIDER") {
        Ok(other) if !["", "docker"].contains(&&*other) => Err(ClusterError::Missing {
            missing: format!("KIND_EXPERIMENTAL_PROVIDER is {other:?}, and recoup supports only Docker"),
            remedy: "install Docker, and unset the variable".to_owned(),
        }),
        _ if docker::host().contains("podman") => Err(ClusterError::Missing {
            missing: format!("the engine is podman ({}), and recoup supports only Docker", docker::host()),
            remedy: "install Docker, and select its engine (`docker context use`, or DOCKER_HOST)".to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Extracts the error lines of kind and its subcommands, without logs and stack traces. Falls back to the
/// last lines of the output.
fn summarize(lines: &[String]) -> String {
    let is_error = |line: &&String| {
        let line = line.trim_start_matches("Command Output:").trim_start().to_lowercase();
        ["error", "docker: ", "[error"].iter().any(|begin| line.starts_with(begin))
    };
    let mut kept: Vec<&String> = lines.iter().filter(is_error).take(ERROR_LINES).collect();
    if kept.is_empty() {
        kept.extend(&lines[lines.len().saturating_sub(ERROR_LINES)..]);
    }
    kept.iter()
        .map(|line| line.trim().chars().take(LONGEST).collect::<String>())
        .collect::<Vec<_>>()
        .join("\n")
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod hanging_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_quotes_the_output_of_kind() {
        let mut lines: Vec<String> =
            vec![" ✓ Preparing nodes".into(), "ERROR: failed to create cluster: no".into()];
        assert_eq!(summarize(&lines), "ERROR: failed to create cluster: no");
        lines.extend((0..100).map(|number| format!("I0101 kubeadm logs {number}")));
        lines.push("error execution phase preflight: no memory".into());
        lines.extend((0..100).map(|number| format!("\tk8s.io/kubeadm/runner.go:{number}")));
        assert_eq!(
            summarize(&lines),
            "ERROR: failed to create cluster: no\nerror execution phase preflight: no memory"
        );
        assert_eq!(summarize(&["only this".into()]), "only this");
    }
}
