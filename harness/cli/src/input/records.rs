//! Finds recorded runs by name, and reads them.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use recoup_engine::{
    EVENTS,
    reader::{Reading, read_run},
};
use recoup_model::result::RunResult;

use crate::{
    exit::{CliError, Exit},
    output::tell,
};

/// Finds a run by its directory or record, or by its name in the directory of all runs.
pub fn find_run(runs: &Path, run: &Path) -> Result<PathBuf> {
    let found = [run.to_owned(), runs.join(run)].into_iter().find(|path| path.exists());
    found.ok_or_else(|| {
        let message =
            format!("there is no run {} in the current directory or in {}", run.display(), runs.display());
        CliError::new(Exit::Usage, message, "pass a run directory, or a run name under --runs").into()
    })
}

/// Finds `run`, or the most recently started run if `run` is `None`.
pub fn find_run_or_latest(runs: &Path, run: Option<&Path>) -> Result<PathBuf> {
    if let Some(run) = run {
        return find_run(runs, run);
    }
    let entries = match fs::read_dir(runs) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect),
    };
    let found = entries.with_context(|| runs.display().to_string())?.into_iter().filter_map(|entry| {
        let dir = entry.path();
        let name = entry.file_name().into_string().ok()?;
        // A run's name begins with its start time, for example 20260131T120000Z. Unlike file times, the name
        // survives copying.
        let began = name.get(..16).filter(|began| began.get(8..9) == Some("T") && began.ends_with('Z'));
        let record = [EVENTS, "events.jsonl"].iter().find_map(|name| dir.join(name).metadata().ok());
        // Include runs without a record, so that an older run is never reported in their place.
        let is_run = record.is_some() || began.is_some() && dir.is_dir();
        is_run.then(|| (began.map(str::to_owned), record.and_then(|record| record.modified().ok()), dir))
    });
    let (.., latest) = found.max().ok_or_else(|| {
        let message = format!("there is no run in {}", runs.display());
        CliError::new(
            Exit::Usage,
            message,
            "pass a run directory, or use --runs to select the directory that contains your runs",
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
    let mut runs = Vec::new();
    let mut paths = Vec::new();
    for path in named {
        let run = read(&find_run(dir, path)?, false)?.recorded;
        // Compare by content: a copy has another path, and shards that start together with one seed have the
        // same name.
        if let Some((_, first)) = runs.iter().zip(&paths).find(|(known, _)| **known == run) {
            tell(&format!("warning: {} is the same run as {first}, and counts once", path.display()));
        } else {
            runs.push(run);
            paths.push(path.display());
        }
    }
    Ok(runs)
}
