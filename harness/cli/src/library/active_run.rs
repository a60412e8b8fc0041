//! A run that outlives single tests, and so has its own runtime.

use std::{
    fs::{self, File, TryLockError},
    path::Path,
    thread,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use recoup_clusters::Discarded;
use recoup_engine::{EngineError, Listener, Settings, runtime};
use recoup_model::result::RunResult;
use recoup_runner::{Options, Prepared, Run, Runner, RunnerError};
use tokio::runtime::Runtime;

use super::{environment::reworded, error::describe};
use crate::output::terminal::{say, terminal};

/// How often to poll whether the other tests have finished.
const TURN_PERIOD: Duration = Duration::from_millis(100);

/// Why the tests have no cluster to run on. The message includes the cause and the fix.
#[derive(Debug, thiserror::Error)]
pub enum NoClusterError {
    /// The kubeconfig context in `RECOUP_DISRUPT` is unusable.
    #[error(
        "there is no cluster to run on: {}\n  \
         help: RECOUP_DISRUPT must name a context in KUBECONFIG or ~/.kube/config",
        describe(.0)
    )]
    UnusableContext(#[source] anyhow::Error),
    /// kind cannot provide a cluster on this host.
    #[error(
        "there is no cluster to run on: {}\n  \
         help: these tests need Docker and kind, or RECOUP_DISRUPT=CONTEXT for a cluster that they may break",
        describe(.0)
    )]
    KindUnavailable(#[source] anyhow::Error),
}

/// Selects the runner for `plans`. The outer error means invalid settings, and the inner one a missing cluster.
pub fn choose(options: &Options, plans: &[Prepared]) -> Result<Result<Runner, NoClusterError>> {
    match Runner::choose(options.clone(), plans) {
        Err(RunnerError::NoCluster(error)) => Ok(Err(match options.existing.context() {
            Some(_) => NoClusterError::UnusableContext(error.into()),
            None => NoClusterError::KindUnavailable(error.into()),
        })),
        chosen => chosen.map(Ok).map_err(reworded),
    }
}

/// A run with its runtime.
pub struct ActiveRun {
    // Dropped before the runtime that its tasks live in.
    pub run: Run,
    pub runtime: Runtime,
    /// The lock from [`wait_for_turn`].
    _turn: Option<File>,
}

impl ActiveRun {
    /// Starts a run once no other test uses a real cluster. With `listens`, Ctrl-C cancels the run instead of
    /// terminating the process.
    pub fn start(
        runner: &Runner,
        plans: &[Prepared],
        listener: Listener,
        listens: bool,
    ) -> Result<ActiveRun> {
        let kind = runner.selected().kind;
        let _turn = if kind.simulated() { None } else { Some(wait_for_turn(&runner.options().settings)?) };
        let runtime = runtime::of(kind)?;
        let inside = runtime.enter();
        let signals = listens.then(|| runner.listen(say)).transpose()?;
        let run = runner.start(plans, listener, signals.as_ref())?;
        drop(inside);
        Ok(ActiveRun { run, runtime, _turn })
    }

    /// Writes the reports, passes the results to `show`, and deletes the clusters that are not to be kept.
    pub fn finish(self, show: impl Fn(&RunResult)) -> Result<()> {
        let place = format!("record and reports: {}", self.run.dir().display());
        let finished = self.runtime.block_on(self.run.finish());
        finished.recorded.iter().for_each(show);
        say(&place);
        let ended = self.runtime.block_on(finished.tear_down(say, name_created));
        terminal().finish();
        Ok(ended.map(drop)?)
    }
}

fn name_created(name: &str, what: Discarded) {
    match what {
        Discarded::Complete => {
            say(&format!("cluster {name} is kept; to delete it: kind delete cluster --name {name}"))
        }
        Discarded::Deleted => say(&format!("cluster {name} is deleted; RECOUP_KEEP=1 keeps it")),
        Discarded::Nothing | Discarded::Foreign => {}
    }
}

/// Locks the directory of all runs. libtest's threads and nextest's processes start at the same time, and all but one
/// would find the cluster in use, or create it a second time.
fn wait_for_turn(settings: &Settings) -> Result<File> {
    let runs: &Path = &settings.runs;
    let name = || runs.display().to_string();
    let dir = fs::create_dir_all(runs).and_then(|()| File::open(runs)).with_context(name)?;
    let mut is_told = false;
    loop {
        match dir.try_lock() {
            Ok(()) => return Ok(dir),
            Err(TryLockError::Error(error)) => return Err(error).with_context(name),
            Err(TryLockError::WouldBlock) if settings.cancel.is_cancelled() => {
                bail!(EngineError::Interrupted)
            }
            Err(TryLockError::WouldBlock) => {}
        }
        if !std::mem::replace(&mut is_told, true) {
            terminal().say(&format!("waiting for the other tests that record in {}", name()));
        }
        thread::sleep(TURN_PERIOD);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_gets_its_turn_only_when_no_other_has_it() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Settings { runs: dir.path().join("runs"), ..Settings::default() };
        let first = wait_for_turn(&settings).unwrap();
        let cancelled = Settings { runs: settings.runs.clone(), ..Settings::default() };
        cancelled.cancel.cancel();
        assert!(wait_for_turn(&cancelled).is_err());
        let second = thread::spawn(move || wait_for_turn(&settings));
        drop(first);
        second.join().unwrap().unwrap();
    }
}
