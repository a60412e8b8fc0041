//! The reaper's own side: waits for the end of the run, and cleans up if the run was killed.

use std::{
    fs::OpenOptions,
    io::{Read, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use recoup_clusters::{ClusterError, Holder, Provider, ownership::Role};
use recoup_model::{cluster::topology::ProviderKind, time::Span};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, timeout},
};

use super::{END, WATCHING};
use crate::{
    heal::{heal_from_ledger, lock},
    ledger::{Ledger, LedgerError},
};

/// The reaper's log in the run's directory.
pub const LOG: &str = "reaper.log";

/// The kernel closes a dead process' files one after the other: the ledger's lock may go after the pipe.
const LEDGER_LIMIT: Duration = Duration::from_secs(5);
/// A cluster whose nodes do not answer for this long is healed without its lock.
const LOCK_LIMIT: Duration = Duration::from_secs(40);
/// While Docker does not answer (it may be restarting), the reaper tries again. No attempt begins after this long.
const RETRY_LIMIT: Duration = Duration::from_secs(300);
const RETRY_PERIOD: Duration = Duration::from_secs(2);

/// Watches over a run: reports to `out` that it is ready, reads `from` to its end, and cleans up if the run was killed.
/// Returns how much could not be done, and is left for `recoup heal`. Ignores the signals that end a process at a terminal.
pub async fn watch(
    dir: &Path,
    mut from: impl Read + Send + 'static,
    mut out: impl Write,
    provider: impl Fn(ProviderKind) -> Arc<dyn Provider>,
) -> Result<usize, LedgerError> {
    ignore_signals();
    let log = |message: &str| {
        let line = format!("{} {message}\n", jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S%.3fZ"));
        // A disk that refuses the log must not stop the reaper.
        let file = OpenOptions::new().create(true).append(true).open(dir.join(LOG));
        file.and_then(|mut file| file.write_all(line.as_bytes())).ok();
    };
    log(&format!("watching (process {})", std::process::id()));
    // A harness that does not get this ends the reaper.
    out.write_all(WATCHING.as_bytes()).and_then(|()| out.flush()).ok();
    let reading = move || {
        let mut heard = Vec::new();
        // A pipe that cannot be read has no final message either.
        from.read_to_end(&mut heard).ok();
        heard
    };
    if tokio::task::spawn_blocking(reading).await.unwrap_or_default() == END.as_bytes() {
        log("the run ended normally");
        return Ok(0);
    }
    log("the run ended without undoing its faults");
    let ended = reap(dir, provider, &|message| log(&message)).await;
    match &ended {
        Ok(left) => log(&format!("done; {left} left")),
        Err(error) => log(&format!("failed: {error}")),
    }
    ended
}

/// Does what the ledger of a killed run lists, and returns how much of it could not be done.
pub async fn reap(
    dir: &Path,
    provider: impl Fn(ProviderKind) -> Arc<dyn Provider>,
    tell: &(dyn Fn(String) + Send + Sync),
) -> Result<usize, LedgerError> {
    let began = Instant::now();
    let ledger = loop {
        match Ledger::open(dir) {
            Err(LedgerError::Busy(_)) if began.elapsed() < LEDGER_LIMIT => {
                sleep(Duration::from_millis(20)).await
            }
            opened => break opened?,
        }
    };
    let deadline = Instant::now() + RETRY_LIMIT;
    let holder = Holder::this_process(Role::Reaper, dir);
    loop {
        let clusters = ledger.open_clusters();
        let reaping = clusters.iter().map(|(kind, cluster)| {
            let provider = provider(*kind);
            let (ledger, holder) = (&ledger, &holder);
            async move { reap_cluster(ledger, &*provider, cluster, holder, tell).await }
        });
        let left: usize = join_all(reaping).await.into_iter().sum();
        if left == 0 || Instant::now() >= deadline {
            return Ok(left);
        }
        tell(format!("{left} left; next attempt in {}", Span(RETRY_PERIOD)));
        sleep(RETRY_PERIOD).await;
    }
}

/// Returns how much could not be done.
async fn reap_cluster(
    ledger: &Ledger,
    provider: &dyn Provider,
    cluster: &str,
    holder: &Holder,
    tell: &(dyn Fn(String) + Send + Sync),
) -> usize {
    let _lock = match timeout(LOCK_LIMIT, lock(provider, cluster, holder)).await {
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
            tell(format!("{cluster} could not be locked: no answer"));
            None
        }
    };
    let healed = heal_from_ledger(ledger, provider, cluster, true, tell).await;
    healed.iter().for_each(|healed| tell(healed.to_string()));
    healed.iter().filter(|healed| healed.outcome.is_err()).count()
}

/// A signal to the whole process group of the harness must not end the reaper as well. SIGKILL still does.
fn ignore_signals() {
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()] {
        // Once tokio listens to a signal, it has no other effect for the rest of the process' life.
        if let Err(error) = signal(kind) {
            tracing::warn!(%error, "a signal cannot be ignored");
        }
    }
}
