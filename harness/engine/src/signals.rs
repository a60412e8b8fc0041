//! Handles the signals that stop a run: SIGINT (Ctrl-C), SIGTERM and SIGHUP.

use std::{
    future::pending,
    io,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use recoup_model::{remedy::Remedy, time::Span};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch::{self, Receiver},
};
use tokio_util::sync::CancellationToken;

use crate::{
    error::EngineError,
    sync::lock,
    undo::{
        in_flight::InFlight,
        undo_log::{Entry, State},
    },
};

/// Awaits a future, or returns [`EngineError::Interrupted`] if the run is cancelled first.
pub(crate) async fn unless_cancelled<T>(
    cancel: &CancellationToken,
    wait: impl Future<Output = T>,
) -> Result<T, EngineError> {
    cancel.run_until_cancelled(wait).await.ok_or(EngineError::Interrupted)
}

/// A run's pending undos. Does not keep the undo log file locked: the reaper may need it before this process
/// exits.
#[derive(Clone)]
pub struct PendingUndos {
    pub(crate) undo_log: Arc<Mutex<State>>,
    pub(crate) in_flight: InFlight,
}

impl PendingUndos {
    /// A line for each undo that is left, with how long it has been running.
    pub(crate) fn lines(&self) -> Vec<String> {
        let line = |entry: &Entry| match self.in_flight.undo_sent(entry.id) {
            Some(ago) => format!("{entry}: started {} ago", Span(ago)),
            None => format!("{entry}: not started yet"),
        };
        let pending = lock(&self.undo_log).pending();
        pending.iter().map(line).collect()
    }
}

/// The signals that this process receives. Clones share them.
#[derive(Clone)]
pub struct Signals {
    /// The number of signals so far.
    received: Receiver<u32>,
    undoing: Arc<Mutex<Vec<PendingUndos>>>,
}

/// Listens for signals. The first one cancels the run. Each further one only prints, through `say`, what is
/// still being undone. `say` must not block. Call this within the run's runtime.
pub fn listen(cancel: CancellationToken, say: impl Fn(&str) + Send + Sync + 'static) -> io::Result<Signals> {
    let signals = Signals::receive()?;
    let Signals { mut received, undoing } = signals.clone();
    tokio::spawn(async move {
        if received.changed().await.is_err() {
            return;
        }
        let first = Instant::now();
        say("interrupted: undoing all faults, then writing the reports");
        cancel.cancel();
        while received.changed().await.is_ok() {
            let lines: Vec<String> = lock(&undoing).iter().flat_map(PendingUndos::lines).collect();
            say(&summary(first.elapsed(), lines.len()));
            lines.iter().for_each(|line| say(&format!("  {line}")));
        }
    });
    Ok(signals)
}

impl Signals {
    /// Installs the signal handlers, so that the signals do not terminate this process. Call this within a
    /// runtime.
    pub fn receive() -> io::Result<Signals> {
        let (count, received) = watch::channel(0);
        for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()] {
            let mut signals = signal(kind)?;
            let count = count.clone();
            tokio::spawn(async move {
                while signals.recv().await.is_some() {
                    count.send_modify(|count| *count += 1);
                }
            });
        }
        Ok(Signals { received, undoing: Arc::default() })
    }

    /// Adds a session whose pending undos are printed on a repeated signal, and forgets finished sessions.
    pub fn watch_undos(&self, undoing: PendingUndos) {
        let mut all = lock(&self.undoing);
        all.retain(|earlier| Arc::strong_count(&earlier.undo_log) > 1);
        all.push(undoing);
    }

    /// Waits for the next signal from now on.
    pub fn next(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut received = self.received.clone();
        received.mark_unchanged();
        async move {
            if received.changed().await.is_err() {
                pending::<()>().await;
            }
        }
    }
}

/// The first line that is printed for a repeated signal.
fn summary(since: Duration, left: usize) -> String {
    let since = format!("interrupted {} ago", Span(since));
    let faults = match left {
        0 => {
            return format!(
                "{since}: nothing is left to undo; recoup is writing the reports and deleting any \
                 temporary clusters"
            );
        }
        1 => "1 fault is".to_owned(),
        _ => format!("{left} faults are"),
    };
    format!("{since}: {faults} still being undone (`{}` can finish the cleanup later)", Remedy::Heal(None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_signal_prints_the_number_of_pending_undos() {
        let summary = |left| summary(Duration::from_millis(1420), left);
        assert!(summary(2).starts_with("interrupted 1.42 s ago: 2 faults are still being undone"));
        assert!(summary(1).contains(": 1 fault is still being undone"));
        assert!(summary(0).contains("nothing is left to undo"));
    }
}
