//! The `process` of a set-up: a controller on this machine, which is started again whenever it ends.

use std::{
    env,
    path::{self, Path},
    sync::{Arc, Mutex},
    time::Duration,
};

use jiff::Timestamp;
use recoup_clusters::{cluster::kube, run_lasting};
use recoup_model::{
    credentials::{Secrets, is_secret_name},
    suite::LocalProcess,
    time::Span,
};
use recoup_proxy::{Proxy, ProxyError};
use tokio::{process::Command, sync::Notify, task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

use super::process_log::ProcessLog;
use crate::{error::ExperimentError, forwarding::start_local_proxy, sync::lock};

/// `go run` may have to compile it first.
const START_LIMIT: Span = Span::seconds(300);
/// One that lacks a port or a certificate ends within this time after its first request.
const SETTLED: Duration = Duration::from_secs(2);
/// The pause before one that has ended by itself is started again.
const BACK_OFF: Duration = Duration::from_secs(2);
/// The time in which the ports of a killed one are free.
const KILLED: Duration = Duration::from_millis(300);
/// The lines that an error shows.
const LAST_LINES: usize = 12;

/// A process under supervision. Dropping this kills it.
pub(crate) struct Supervised {
    supervisor: Arc<Supervisor>,
    _task: JoinSet<()>,
}

struct Supervisor {
    settings: LocalProcess,
    proxy: Proxy,
    api: kube::Client,
    log: Mutex<ProcessLog>,
    restart: Notify,
    /// Cancelled at its first request.
    has_connected: CancellationToken,
    /// Cancelled when it first ends by itself.
    has_ended: CancellationToken,
}

impl Supervised {
    /// Starts it, and waits for its first request.
    pub async fn start(
        settings: &LocalProcess,
        proxy: &Proxy,
        api: kube::Client,
    ) -> Result<Supervised, ExperimentError> {
        let supervisor = Arc::new(Supervisor {
            settings: settings.clone(),
            proxy: proxy.clone(),
            api,
            log: Mutex::new(ProcessLog::new(secrets_of(settings))),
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
            () = supervisor.has_ended.cancelled() => "has ended".to_owned(),
            () = sleep(START_LIMIT.0) => format!("has sent no request with the kubeconfig in KUBECONFIG within {START_LIMIT}"),
        };
        let log = supervised.log_since(Timestamp::MIN);
        let last: Vec<&str> =
            log[log.len().saturating_sub(LAST_LINES)..].iter().map(|(_, line)| line.as_str()).collect();
        Err(ExperimentError::Setup(format!(
            "`{}` {problem}; its last lines:\n{}",
            settings.line_without_secrets(),
            last.join("\n")
        )))
    }

    /// Its output since a moment, without what looks like a secret.
    pub fn log_since(&self, since: Timestamp) -> Vec<(Timestamp, String)> {
        lock(&self.supervisor.log).since(since)
    }

    /// A panic of Go's runtime that it has logged since a moment.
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
                self.end(&format!("it cannot be started: {error}")).await;
            }
            sleep(KILLED).await;
        }
    }

    async fn run_once(&self) -> Result<(), ProxyError> {
        let has_connected = self.has_connected.clone();
        let door = start_local_proxy(&self.proxy, self.api.clone(), move || has_connected.cancel())?;
        let on_line = |line: &str| self.add_line(line);
        tokio::select! {
            status = run_lasting(self.command(door.kubeconfig())?, &on_line) => {
                let status = status?;
                self.end(&status.to_string()).await;
            }
            () = door.killed() => {}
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
        command.args(arguments).current_dir(dir).envs(&self.settings.env);
        // If recoup runs in a pod, the process must not find that pod's cluster.
        command.env("KUBECONFIG", kubeconfig).env_remove("KUBERNETES_SERVICE_HOST");
        Ok(command)
    }

    fn add_line(&self, line: &str) {
        lock(&self.log).add(Timestamp::now(), line);
    }
}

/// The values of its variables that are named like passwords.
fn secrets_of(settings: &LocalProcess) -> Secrets {
    let inherited = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let variables = inherited.chain(settings.env.clone());
    Secrets::new(variables.filter(|(name, _)| is_secret_name(name)).map(|(_, value)| value))
}
