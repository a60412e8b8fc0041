//! The reaper process: waits for the run to exit, and cleans up if the run was killed.

use std::{
    fs::OpenOptions,
    io::{Read, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use recoup_clusters::{ClusterError, Holder, Provider, ownership::Role};
use recoup_model::{cluster::topology::ProviderKind, secrets, time::Span};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, timeout},
};

use super::{END, WATCHING};
use crate::undo::{
    belonging::other_cluster,
    heal::{heal_from_undo_log, lock},
    undo_log::{UndoLog, UndoLogError},
};

/// The reaper's log in the run's directory.
pub const LOG: &str = "reaper.log";

/// The kernel closes a dead process' files one by one, so the undo log may still be locked after the pipe has
/// closed.
const UNDO_LOG_LIMIT: Duration = Duration::from_secs(5);
/// A cluster whose nodes do not respond for this long is healed without its lock.
const LOCK_LIMIT: Duration = Duration::from_secs(40);
/// How long the reaper keeps retrying, for example while Docker restarts.
const RETRY_LIMIT: Duration = Duration::from_secs(300);
const RETRY_PERIOD: Duration = Duration::from_secs(2);

/// Watches a run: reports readiness to `out`, reads `from` to its end, and cleans up if the run was killed.
/// Returns the number of cleanup tasks left for `recoup heal`. Ignores SIGINT, SIGTERM, SIGHUP and SIGQUIT.
pub async fn watch(
    dir: &Path,
    mut from: impl Read + Send + 'static,
    mut out: impl Write,
    provider: impl Fn(ProviderKind) -> Arc<dyn Provider>,
) -> Result<usize, UndoLogError> {
    ignore_signals();
    let log = |message: &str| {
        let message = secrets::hide(message);
        let line = format!("{} {message}\n", jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S%.3fZ"));
        // A failure to write the log must not stop the reaper.
        let file = OpenOptions::new().create(true).append(true).open(dir.join(LOG));
        file.and_then(|mut file| file.write_all(line.as_bytes())).ok();
    };
    log(&format!("watching (process {})", std::process::id()));
    // If the harness does not receive this line, it kills the reaper.
    out.write_all(WATCHING.as_bytes()).and_then(|()| out.flush()).ok();
    let reading = move || {
        let mut heard = Vec::new();
        // A read error counts as a missing final message.
        from.read_to_end(&mut heard).ok();
        heard
    };
    if tokio::task::spawn_blocking(reading).await.unwrap_or_default() == END.as_bytes() {
        log("the run ended normally");
        return Ok(0);
    }
    log("the run exited without undoing its faults");
    let ended = reap(dir, provider, &|message| log(&message)).await;
    match &ended {
        Ok(left) => log(&format!("done; {left} left")),
        Err(error) => log(&format!("failed: {error}")),
    }
    ended
}

/// Runs the pending work in a killed run's undo log. Returns the number of tasks that could not be done.
pub async fn reap(
    dir: &Path,
    provider: impl Fn(ProviderKind) -> Arc<dyn Provider>,
    tell: &(dyn Fn(String) + Send + Sync),
) -> Result<usize, UndoLogError> {
    let began = Instant::now();
    let undo_log = loop {
        match UndoLog::open(dir) {
            Err(UndoLogError::Busy(_)) if began.elapsed() < UNDO_LOG_LIMIT => {
                sleep(Duration::from_millis(20)).await
            }
            opened => break opened?,
        }
    };
    let deadline = Instant::now() + RETRY_LIMIT;
    let holder = Holder::this_process(Role::Reaper, dir);
    // Even the lock would change another cluster. Retrying would only keep the undo log from `recoup heal`.
    let mut elsewhere: Vec<String> = Vec::new();
    for (kind, cluster) in undo_log.open_clusters().into_iter().filter(|(kind, _)| kind.needs_context()) {
        if let Some(error) = other_cluster(&undo_log, &*provider(kind), &cluster).await {
            tell(format!("the undo log is not applied, because {error}"));
            elsewhere.push(cluster);
        }
    }
    loop {
        let mut clusters = undo_log.open_clusters();
        clusters.retain(|(_, cluster)| !elsewhere.contains(cluster));
        let reaping = clusters.iter().map(|(kind, cluster)| {
            let provider = provider(*kind);
            let undo_log = &undo_log;
            let holder = &holder;
            async move { reap_cluster(undo_log, &*provider, cluster, holder, tell).await }
        });
        let left: usize = join_all(reaping).await.into_iter().sum();
        if left == 0 || Instant::now() >= deadline {
            return Ok(left + elsewhere.len());
        }
        tell(format!("{left} cleanup tasks left; next attempt in {}", Span(RETRY_PERIOD)));
        sleep(RETRY_PERIOD).await;
    }
}

/// Locks and cleans up one cluster. Returns the number of tasks that could not be done.
async fn reap_cluster(
    undo_log: &UndoLog,
    provider: &dyn Provider,
    cluster: &str,
    holder: &Holder,
    tell: &(dyn Fn(String) + Send + Sync),
) -> usize {
    // The lock would recreate recoup's namespace if `recoup heal` has just removed it. No run uses such a cluster.
    let locking = async {
        let is_clean: bool =
            provider.kind().needs_context() && matches!(provider.has_traces(cluster).await, Ok(false));
        if is_clean { Ok(None) } else { lock(provider, cluster, holder).await }
    };
    let _lock = match timeout(LOCK_LIMIT, locking).await {
        Ok(Ok(lock)) => lock,
        // A run that has started since heals the cluster itself.
        Ok(Err(error @ ClusterError::InUse { .. })) => {
            tell(error.to_string());
            return 1;
        }
        Ok(Err(error)) => {
            tell(format!("{cluster} could not be locked: {error}"));
            None
        }
        Err(_) => {
            tell(format!("{cluster} could not be locked: no response"));
            None
        }
    };
    let healed = heal_from_undo_log(undo_log, provider, cluster, true, tell).await;
    healed.iter().for_each(|healed| tell(healed.to_string()));
    healed.iter().filter(|healed| healed.outcome.is_err()).count()
}

/// Ignores termination signals, so that a signal meant for recoup does not also terminate the reaper. SIGKILL
/// still does.
fn ignore_signals() {
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()] {
        // Once tokio handles a signal, its default action stays disabled for the life of the process.
        if let Err(error) = signal(kind) {
            tracing::warn!(%error, "a signal cannot be ignored");
        }
    }
}
