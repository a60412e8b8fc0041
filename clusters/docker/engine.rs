//! The Docker engine that runs the nodes: commands and files in containers, and the containers themselves.

use std::{
    env,
    error::Error as StdError,
    io::{self, Read as _},
    pin::Pin,
    process::Command,
    sync::OnceLock,
    time::Duration,
};

use bollard::{
    container::LogOutput,
    errors::Error,
    exec::{CreateExecOptions, StartExecResults},
    models::SystemInfo,
    query_parameters::{
        DownloadFromContainerOptionsBuilder, InspectContainerOptions, InspectImageOptions,
        StopContainerOptionsBuilder,
    },
};
use futures::{Stream, StreamExt, TryStreamExt};
use recoup_model::action::NodeAction;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    time::timeout,
};

use super::boot::BOOT_LIMIT;
use crate::{ClusterError, subprocess};

/// Time limit of a command on a node. A healthy node responds in 0.1 s, and a node under load in seconds.
pub const EXEC_LIMIT: Duration = Duration::from_secs(30);
/// Time limit for the engine's first response.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stdin {
    Closed,
    Bytes(Vec<u8>),
    /// Empty, and open for as long as the caller waits; end of input then tells the command to stop.
    Open,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    pub status: i64,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

/// A running command in a container, with its streams.
pub struct Attached {
    pub exec_id: String,
    pub output: Pin<Box<dyn Stream<Item = Result<LogOutput, Error>> + Send>>,
    pub input: Pin<Box<dyn AsyncWrite + Send>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContainerRun {
    /// True for a paused container as well.
    pub running: bool,
    pub paused: bool,
}

/// The address of the Docker engine, for recoup and kind: `DOCKER_HOST`, or that of the selected `docker context`.
pub fn host() -> &'static str {
    static HOST: OnceLock<String> = OnceLock::new();
    let inspect = || {
        let arguments = ["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"];
        let output = Command::new("docker").args(arguments).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let is_set = |host: &String| !host.is_empty();
    HOST.get_or_init(|| {
        let host = env::var("DOCKER_HOST").ok().filter(is_set).or_else(inspect).filter(is_set);
        host.unwrap_or_else(|| "unix:///var/run/docker.sock".to_owned())
    })
}

/// A connection to the Docker engine. Cheap to clone.
#[derive(Clone)]
pub struct Docker {
    pub engine: bollard::Docker,
}

impl Docker {
    /// Connects to the engine at [`host`].
    ///
    /// # Errors
    /// Returns [`ClusterError::Missing`] if no engine is reachable. Returns another error if an engine
    /// exists, but rejects the request or does not respond in time.
    pub async fn connect() -> Result<Docker, ClusterError> {
        Docker::connect_to(host()).await
    }

    async fn connect_to(host: &str) -> Result<Docker, ClusterError> {
        let missing = |error: &Error| {
            // Only the innermost error has the cause. The outer ones read like "client error (Connect)".
            let mut cause: &dyn StdError = error;
            while let Some(source) = cause.source() {
                cause = source;
            }
            ClusterError::Missing {
                missing: format!("cannot connect to Docker ({cause})"),
                remedy: "start Docker, give this user access to its socket (the `docker` group), or select \
                         another engine with `docker context use` or DOCKER_HOST"
                    .to_owned(),
            }
        };
        let engine = bollard::Docker::connect_with_host(host).map_err(|error| missing(&error))?;
        let late = |_| ClusterError::TimedOut {
            waited: CONNECT_LIMIT,
            what: "the Docker engine".to_owned(),
            last: "it accepts connections but does not respond".to_owned(),
        };
        match timeout(CONNECT_LIMIT, engine.negotiate_version()).await.map_err(late)? {
            Ok(engine) => Ok(Docker { engine }),
            Err(error @ Error::DockerResponseServerError { .. }) => {
                Err(failed("negotiate the API version")(error))
            }
            Err(error) => Err(missing(&error)),
        }
    }

    pub async fn info(&self) -> Result<SystemInfo, ClusterError> {
        self.engine.info().await.map_err(failed("read the system information"))
    }

    /// Returns the ID of a local image, or `None` if the image does not exist.
    pub async fn image_id(&self, name: &str) -> Result<Option<String>, ClusterError> {
        if !self.has_image(name).await? {
            return Ok(None);
        }
        Ok(self
            .engine
            .inspect_image(name, None::<InspectImageOptions>)
            .await
            .map_err(failed(format!("inspect the image {name}")))?
            .id)
    }

    pub async fn has_image(&self, name: &str) -> Result<bool, ClusterError> {
        match self.engine.inspect_image(name, None::<InspectImageOptions>).await {
            Ok(_) => Ok(true),
            Err(Error::DockerResponseServerError { status_code: 404, .. }) => Ok(false),
            Err(error) => Err(failed(format!("look for image {name}"))(error)),
        }
    }

    /// Runs a command in a container. A command that exceeds the limit keeps running, because Docker cannot
    /// kill an exec process. The limit does not include the time until a booting node accepts commands.
    ///
    /// # Errors
    /// Fails if the command cannot be started or times out. A non-zero exit code is not an error.
    pub async fn exec(
        &self,
        container: &str,
        argv: &[&str],
        stdin: Stdin,
        limit: Duration,
    ) -> Result<Output, ClusterError> {
        let command = command_line(container, argv, stdin != Stdin::Closed);
        // `attach` waits too, and reports any error.
        timeout(BOOT_LIMIT, self.await_boot(container)).await.ok();
        timeout(limit, self.exec_unlimited(container, argv, stdin))
            .await
            .map_err(|_| ClusterError::TimedOut {
                waited: limit,
                what: format!("`{command}`"),
                last: "the command is still running".to_owned(),
            })?
            .map_err(failed(format!("run `{command}`")))
    }

    /// Starts a command in a container, but not before a node has [booted](super::boot). Every command starts here.
    pub async fn attach(&self, container: &str, argv: &[&str], stdin: bool) -> Result<Attached, Error> {
        let options = CreateExecOptions {
            attach_stdin: Some(stdin),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            cmd: Some(argv.to_vec()),
            ..CreateExecOptions::default()
        };
        let exec_id = self.engine.create_exec(container, options).await?.id;
        // If the node restarts after this check, Docker discards the command.
        self.await_boot(container).await?;
        match self.engine.start_exec(&exec_id, None).await? {
            StartExecResults::Attached { output, input } => Ok(Attached { exec_id, output, input }),
            StartExecResults::Detached => Err(io::Error::other("the command is detached").into()),
        }
    }

    async fn exec_unlimited(&self, container: &str, argv: &[&str], stdin: Stdin) -> Result<Output, Error> {
        let Attached { exec_id, mut output, mut input } =
            self.attach(container, argv, stdin != Stdin::Closed).await?;
        let mut stdout = Vec::new();
        let mut stderr = Vec::new();
        // Writes while reading: otherwise a command that produces output during its input would block on a full pipe.
        let feed = async {
            // An open stdin is closed when `input` is dropped: after the command exits, or on cancellation.
            // A command may exit without reading all input, so ignore a broken pipe and rely on the exit
            // code.
            if let Stdin::Bytes(bytes) = stdin
                && input.write_all(&bytes).await.is_ok()
            {
                input.shutdown().await.ok();
            }
            Ok::<(), Error>(())
        };
        let read = async {
            while let Some(part) = output.next().await {
                match part? {
                    LogOutput::StdErr { message } => stderr.extend_from_slice(&message),
                    LogOutput::StdOut { message } | LogOutput::Console { message } => {
                        stdout.extend_from_slice(&message);
                    }
                    LogOutput::StdIn { .. } => {}
                }
            }
            Ok::<(), Error>(())
        };
        futures::future::try_join(feed, read).await?;
        drop((output, input));
        Ok(Output { status: self.exit_status(&exec_id).await?, stdout, stderr })
    }

    /// Polls for a command's exit code, because its streams can close just before the engine records the
    /// code.
    pub(super) async fn exit_status(&self, exec_id: &str) -> Result<i64, Error> {
        loop {
            let state = self.engine.inspect_exec(exec_id).await?;
            match state.exit_code {
                Some(status) if state.running != Some(true) => return Ok(status),
                _ => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    }

    /// Runs a command that must succeed within 30 s, and returns its stdout.
    pub async fn run(&self, container: &str, argv: &[&str], stdin: Stdin) -> Result<Vec<u8>, ClusterError> {
        Ok(succeeded(container, argv, self.exec(container, argv, stdin, EXEC_LIMIT).await?)?.stdout)
    }

    /// Runs a POSIX shell script that must succeed, and returns its stdout.
    pub async fn shell(&self, container: &str, script: &str) -> Result<String, ClusterError> {
        let stdout = self.run(container, &["sh", "-c", script], Stdin::Closed).await?;
        Ok(String::from_utf8_lossy(&stdout).into_owned())
    }

    pub async fn read_file(&self, container: &str, path: &str) -> Result<Vec<u8>, ClusterError> {
        self.run(container, &["cat", "--", path], Stdin::Closed).await
    }

    /// Writes a file with mode 0644. The write is an atomic rename, so that no reader sees a partial file.
    pub async fn write_file(&self, container: &str, path: &str, bytes: &[u8]) -> Result<(), ClusterError> {
        const SCRIPT: &str =
            r#"cat > "$1.recoup-new" && chmod 644 "$1.recoup-new" && mv "$1.recoup-new" "$1""#;
        let argv = ["sh", "-c", SCRIPT, "recoup", path];
        self.run(container, &argv, Stdin::Bytes(bytes.to_vec())).await.map(drop)
    }

    /// Copies a file, or the files directly in a directory, out of a container, and returns names and
    /// contents. The list is empty if the path or container does not exist. Also works on paused and stopped
    /// containers, and on images without a shell.
    pub async fn copy_files(
        &self,
        container: &str,
        path: &str,
    ) -> Result<Vec<(String, Vec<u8>)>, ClusterError> {
        let doing = || format!("copy {path} out of {container}");
        let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
        let parts =
            self.engine.download_from_container(container, Some(options)).try_collect::<Vec<_>>().await;
        let archive = match parts {
            Ok(parts) => parts.concat(),
            Err(Error::DockerResponseServerError { status_code: 404, .. }) => return Ok(Vec::new()),
            Err(error) => return Err(failed(doing())(error)),
        };
        let unpack = || -> io::Result<Vec<(String, Vec<u8>)>> {
            let mut files = Vec::new();
            for entry in tar::Archive::new(archive.as_slice()).entries()? {
                let mut entry = entry?;
                if entry.header().entry_type().is_file() {
                    let name = entry.path()?.file_name().unwrap_or_default().to_string_lossy().into_owned();
                    let mut bytes = Vec::new();
                    entry.read_to_end(&mut bytes)?;
                    files.push((name, bytes));
                }
            }
            Ok(files)
        };
        unpack().map_err(failed(doing()))
    }

    pub async fn state(&self, container: &str) -> Result<ContainerRun, ClusterError> {
        let found = self.engine.inspect_container(container, None::<InspectContainerOptions>).await;
        let state = found.map_err(failed(format!("inspect {container}")))?.state.unwrap_or_default();
        Ok(ContainerRun { running: state.running.unwrap_or(false), paused: state.paused.unwrap_or(false) })
    }

    /// Pauses, unpauses, kills, stops or starts a container; false if it was in that state already, or for another action.
    pub async fn change_state(&self, container: &str, action: &NodeAction) -> Result<bool, ClusterError> {
        let ContainerRun { running, paused } = self.state(container).await?;
        let (verb, done) = match action {
            NodeAction::Pause if !paused => ("pause", self.engine.pause_container(container).await),
            NodeAction::Unpause if paused => ("unpause", self.engine.unpause_container(container).await),
            NodeAction::StopNode if running => ("kill", self.engine.kill_container(container, None).await),
            NodeAction::ShutDownNode if running => {
                // The stop signal of a kind node makes systemd shut down. Docker kills it after this many seconds.
                let options = StopContainerOptionsBuilder::default().t(100).build();
                ("stop", self.engine.stop_container(container, Some(options)).await.map(drop))
            }
            NodeAction::StartNode if !running => {
                ("start", self.engine.start_container(container, None).await.map(drop))
            }
            _ => return Ok(false),
        };
        done.map_err(failed(format!("{verb} {container}")))?;
        Ok(true)
    }
}

/// Wraps the error of a Docker request.
pub fn failed<E: Into<Box<dyn StdError + Send + Sync>>>(
    doing: impl Into<String>,
) -> impl FnOnce(E) -> ClusterError {
    move |error| ClusterError::Docker { doing: doing.into(), source: error.into() }
}

pub fn succeeded(container: &str, argv: &[&str], output: Output) -> Result<Output, ClusterError> {
    if output.status == 0 {
        return Ok(output);
    }
    let mut text = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if text.is_empty() {
        text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    }
    Err(ClusterError::Command {
        command: command_line(container, argv, false),
        status: format!("exit status {}", output.status),
        output: text,
    })
}

/// Returns the equivalent `docker exec` command line, for error messages.
fn command_line(container: &str, argv: &[&str], stdin: bool) -> String {
    format!("docker exec {}{container} {}", if stdin { "-i " } else { "" }, subprocess::command_line(argv))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Otherwise, recoup would simulate a cluster although there is an engine.
    #[tokio::test(start_paused = true)]
    async fn an_engine_that_does_not_respond_is_not_taken_for_a_missing_one() {
        let dir = tempfile::tempdir().expect("a folder");
        let socket = dir.path().join("docker.sock");
        let _accepts = UnixListener::bind(&socket).expect("a socket");
        let connected = Docker::connect_to(&format!("unix://{}", socket.display())).await;
        let error = connected.map(drop).expect_err("the engine does not respond");
        assert!(matches!(error, ClusterError::TimedOut { waited, .. } if waited == CONNECT_LIMIT), "{error}");
        assert!(error.to_string().contains("accepts connections but does not respond"), "{error}");
    }

    #[test]
    fn the_error_of_a_failed_command_can_be_pasted_into_a_shell() {
        let output = Output { status: 3, stdout: b"out".to_vec(), stderr: b"no such file\n".to_vec() };
        let error = succeeded("node1", &["sh", "-c", "cat 'a b'"], output).expect_err("it failed");
        assert_eq!(
            error.to_string(),
            r"`docker exec node1 sh -c 'cat '\''a b'\'''` failed (exit status 3): no such file"
        );
    }
}
