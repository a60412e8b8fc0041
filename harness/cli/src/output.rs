//! Helpers shared by subcommands: printing, and finding recorded runs by name.

use std::{
    fs,
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
};

use anyhow::{Context, Result};
use recoup_engine::{
    EVENTS, EngineError,
    reader::{Reading, read_run},
};
use recoup_model::result::RunResult;
use recoup_report::printable;
use tokio::sync::oneshot;

use crate::exit::{CliError, Exit};

static VERBOSE: AtomicBool = AtomicBool::new(false);

/// Takes over `--verbose`, which applies to all output of the process.
pub fn set_verbose(verbose: bool) {
    VERBOSE.store(verbose, Relaxed);
}

/// True if details are wanted.
pub fn is_verbose() -> bool {
    VERBOSE.load(Relaxed)
}

/// The results of a run as text, with details if they are wanted.
pub fn results_text(run: &RunResult) -> String {
    if is_verbose() { recoup_report::terminal(run) } else { recoup_report::brief(run) }
}

/// Prints the command's result, as [`printable`] text. A closed pipe (`| head`) is not an error.
pub fn print(text: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(printable(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("stdout"),
        _ => Ok(()),
    }
}

/// Writes a line to stderr, as [`printable`] text. It may block: while experiments run, use [`crate::terminal`].
pub fn tell(text: &str) {
    // The command continues even if stderr is closed.
    writeln!(io::stderr(), "{}", printable(text)).ok();
}

/// Writes each message of a log as [`printable`] text.
pub struct Filtered<W>(pub W);

impl<W: Write> Write for Filtered<W> {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        self.0.write_all(printable(&String::from_utf8_lossy(message)).as_bytes())?;
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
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

/// Finds a run that is named, or else the one that began last.
pub fn find_run_or_latest(runs: &Path, run: Option<&Path>) -> Result<PathBuf> {
    if let Some(run) = run {
        return find_run(runs, run);
    }
    let entries = match fs::read_dir(runs) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect),
    };
    let found = entries.with_context(|| runs.display().to_string())?.into_iter().filter_map(|entry| {
        let (dir, name) = (entry.path(), entry.file_name().into_string().ok()?);
        // A run's name begins with its start, as in 20260131T120000Z. Unlike the times of files, that survives copying.
        let began = name.get(..16).filter(|began| began.get(8..9) == Some("T") && began.ends_with('Z'));
        let record = [EVENTS, "events.jsonl"].iter().find_map(|name| dir.join(name).metadata().ok());
        // A run without a record counts, too: an older one must not answer for it.
        let is_run = record.is_some() || began.is_some() && dir.is_dir();
        is_run.then(|| (began.map(str::to_owned), record.and_then(|record| record.modified().ok()), dir))
    });
    let (.., latest) = found.max().ok_or_else(|| {
        let message = format!("there is no run in {}", runs.display());
        CliError::new(
            Exit::Usage,
            message,
            "name a run's directory, or the directory of all runs with --runs",
        )
    })?;
    tell(&format!("the latest run is {}", latest.display()));
    Ok(latest)
}

/// Reads a recorded run, and prints warnings about its record to stderr.
pub fn read(run: &Path, judge_again: bool) -> Result<Reading> {
    let reading = read_run(run, judge_again)?;
    for warning in &reading.warnings {
        tell(&format!("warning: {warning}"));
    }
    Ok(reading)
}

/// Reads recorded runs by their directories or names. A run that is named twice counts once.
pub fn read_distinct(dir: &Path, named: &[PathBuf]) -> Result<Vec<RunResult>> {
    let (mut runs, mut paths) = (Vec::new(), Vec::new());
    for path in named {
        let run = read(&find_run(dir, path)?, false)?.recorded;
        // By content: a copy has another path, and shards that start together with one seed have the same name.
        if let Some((_, first)) = runs.iter().zip(&paths).find(|(known, _)| **known == run) {
            tell(&format!("warning: {} is the same run as {first}, and counts once", path.display()));
        } else {
            runs.push(run);
            paths.push(path.display());
        }
    }
    Ok(runs)
}
