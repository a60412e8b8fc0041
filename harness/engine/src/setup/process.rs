//! The setup step `process`: runs a controller on this host, and restarts it whenever it exits.

use std::{
    env,
    path::{self, Path},
    sync::{Arc, Mutex},
    time::Duration,
};

use jiff::Timestamp;
use recoup_clusters::{cluster::kube, run_until_exit};
use recoup_model::{suite::LocalProcess, time::Span};
use recoup_proxy::{Proxy, ProxyError};
use tempfile::TempDir;
use tokio::{process::Command, sync::Notify, task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

use super::{process_environment::inherited, process_log::ProcessLog};
use crate::{error::ExperimentError, forwarding::start_local_proxy, sync::lock};

/// The timeout for the process' first API request. `go run` may have to compile it first.
const START_LIMIT: Span = Span::seconds(300);
/// How long the process must keep running after its first request. A process that lacks a port or a
/// certificate exits within this time.
const SETTLED: Duration = Duration::from_secs(2);
/// The delay before restarting a process that exited by itself.
const BACK_OFF: Duration = Duration::from_secs(2);
/// The time until the ports of a killed process are free.
const KILLED: Duration = Duration::from_millis(300);
/// The number of log lines that an error message includes.
const LAST_LINES: usize = 12;

/// A process under supervision. Dropping this kills it.
pub(crate) struct Supervised {
    supervisor: Arc<Supervisor>,
    _task: JoinSet<()>,
}

struct Supervisor {
    settings: LocalProcess,
    /// An empty home directory, without the credentials of clouds or clusters.
    home: TempDir,
    proxy: Proxy,
    api: kube::Client,
    log: Mutex<ProcessLog>,
    restart: Notify,
    /// Cancelled when the process sends its first request.
    has_connected: CancellationToken,
    /// Cancelled when the process first exits by itself.
    has_ended: CancellationToken,
}

impl Supervised {
    /// Starts the process, and waits for its first API request.
    pub async fn start(
        settings: &LocalProcess,
        proxy: &Proxy,
        api: kube::Client,
    ) -> Result<Supervised, ExperimentError> {
        let supervisor = Arc::new(Supervisor {
            settings: settings.clone(),
            home: tempfile::tempdir()
                .map_err(|error| ExperimentError::Setup(format!("a temporary home directory: {error}")))?,
            proxy: proxy.clone(),
            api,
            log: Mutex::new(ProcessLog::default()),
            restart: Notify::new(),
            has_connected: CancellationToken::new(),
            has_ended: CancellationToken::new(),
        });
        let mut task = JoinSet::new();
        task.spawn(Arc::clone(&supervisor).keep_running());
        let supervised = Supervised { supervisor: Arc::clone(&supervisor), _task: task };
        let settling = async {
            supervisor.has_connected.cancelled().await;
            sleep(SETTLED).await;
        };
        let problem = tokio::select! {
            () = settling => return Ok(supervised),
            () = supervisor.has_ended.cancelled() => "exited during startup".to_owned(),
            () = sleep(START_LIMIT.0) => format!("sent no API request within {START_LIMIT} (it must use $KUBECONFIG)"),
        };
        let log = supervised.log_since(Timestamp::MIN);
        let last: Vec<&str> =
            log[log.len().saturating_sub(LAST_LINES)..].iter().map(|(_, line)| line.as_str()).collect();
        Err(ExperimentError::Setup(format!(
            "`{}` {problem}; last lines of its output:\n{}",
            settings.line_without_secrets(),
            last.join("\n")
        )))
    }

    /// Returns the process' output after `since`, with secrets redacted.
    pub fn log_since(&self, since: Timestamp) -> Vec<(Timestamp, String)> {
        lock(&self.supervisor.log).since(since)
    }

    /// Returns the last Go runtime panic that the process logged after `since`.
    pub fn panic_since(&self, since: Timestamp) -> Option<&'static str> {
        lock(&self.supervisor.log).panic_since(since)
    }

    pub fn restart(&self) {
        self.supervisor.restart.notify_waiters();
    }
}

impl Supervisor {
    async fn keep_running(self: Arc<Self>) {
        loop {
            if let Err(error) = self.run_once().await {
                self.end(&format!("failed to start the process: {error}")).await;
            }
            sleep(KILLED).await;
        }
    }

    async fn run_once(&self) -> Result<(), ProxyError> {
        let has_connected = self.has_connected.clone();
        let endpoint = start_local_proxy(&self.proxy, self.api.clone(), move || has_connected.cancel())?;
        let on_line = |line: &str| self.add_line(line);
        tokio::select! {
            status = run_until_exit(self.command(endpoint.kubeconfig())?, &on_line) => {
                let status = status?;
                self.end(&status.to_string()).await;
            }
            () = endpoint.killed() => {}
            () = self.restart.notified() => {}
        }
        Ok(())
    }

    async fn end(&self, how: &str) {
        self.add_line(&format!("({how})"));
        self.has_ended.cancel();
        sleep(BACK_OFF).await;
    }

    fn command(&self, kubeconfig: &Path) -> std::io::Result<Command> {
        let dir = path::absolute(Path::new(".").join(&self.settings.dir))?;
        let (program, arguments) =
            self.settings.command.split_first().ok_or(std::io::ErrorKind::InvalidInput)?;
        let mut command =
            if program.contains('/') { Command::new(dir.join(program)) } else { Command::new(program) };
        command.args(arguments).current_dir(dir).env_clear().envs(inherited(env::vars_os()));
        command.env("HOME", self.home.path()).envs(&self.settings.env).env("KUBECONFIG", kubeconfig);
        Ok(command)
    }

    fn add_line(&self, line: &str) {
        lock(&self.log).add(Timestamp::now(), line);
    }
}
