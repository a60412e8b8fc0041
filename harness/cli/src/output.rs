//! Helpers shared by subcommands: printing to stdout, and finding recorded runs by name.

use std::{
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
    thread,
};

use anyhow::{Context, Result};
use recoup_engine::{
    EngineError,
    reader::{Reading, read_run},
};
use tokio::sync::oneshot;

use crate::exit::{CliError, Exit};

/// Prints the command's result. A closed pipe (`| head`) is not an error.
pub fn print(text: &str) -> Result<()> {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("stdout"),
        _ => Ok(()),
    }
}

/// Prints on a separate thread, so that a slow reader cannot block the exit. `interrupted` ends the wait.
pub async fn print_until(text: String, interrupted: impl Future<Output = ()>) -> Result<()> {
    let (done, printed) = oneshot::channel();
    // The receiver is gone after an interrupt.
    thread::spawn(move || drop(done.send(print(&text))));
    tokio::select! {
        printed = printed => printed.unwrap_or(Ok(())),
        () = interrupted => Err(EngineError::Interrupted.into()),
    }
}

/// Finds a run by its directory or record, or by its name in the directory of all runs.
pub fn find_run(runs: &Path, run: &Path) -> Result<PathBuf> {
    let found = [run.to_owned(), runs.join(run)].into_iter().find(|path| path.exists());
    found.ok_or_else(|| {
        let message = format!("there is no run {} here, nor in {}", run.display(), runs.display());
        CliError::new(Exit::Usage, message, "give a run's directory, or its name in the --runs directory")
            .into()
    })
}

/// Reads a recorded run, and prints warnings about its record to stderr.
pub fn read(run: &Path, judge_again: bool) -> Result<Reading> {
    let reading = read_run(run, judge_again)?;
    for warning in &reading.warnings {
        eprintln!("warning: {warning}");
    }
    Ok(reading)
}
