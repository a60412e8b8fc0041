//! A run's directory, and the first line of its record.

use std::path::{Path, PathBuf};

use recoup_model::{
    plan::Plan,
    record::{
        event::{Event, FORMAT},
        lines::EVENTS,
    },
};

use super::recorder::{Clock, Listener, Recorder};
use crate::error::EngineError;

/// Creates a run's directory and writes the first line of its record.
pub(crate) fn start_record(
    runs: &Path,
    seed: u64,
    experiments: &[Plan],
    listener: Listener,
) -> Result<(PathBuf, Recorder), EngineError> {
    let started = jiff::Timestamp::now();
    let (run, dir) = create_dir(runs, seed, started)?;
    let recorder = Recorder::create(&dir.join(EVENTS), Clock::start(), listener)?;
    recorder.record(Event::RunStarted {
        format: FORMAT,
        run,
        recoup: env!("CARGO_PKG_VERSION").into(),
        started: started.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        seed,
        experiments: experiments.iter().map(|plan| plan.id.clone()).collect(),
    });
    Ok((dir, recorder))
}

/// Creates the run's directory and returns the run's name with it. Runs that start in the same second with
/// the same seed get a number.
fn create_dir(runs: &Path, seed: u64, started: jiff::Timestamp) -> Result<(String, PathBuf), EngineError> {
    std::fs::create_dir_all(runs).map_err(|source| EngineError::Record(runs.to_owned(), source))?;
    let stem = format!("{}-{seed}", started.strftime("%Y%m%dT%H%M%SZ"));
    let mut run = stem.clone();
    let mut number = 1;
    loop {
        let dir = runs.join(&run);
        match std::fs::create_dir(&dir) {
            Ok(()) => return Ok((run, dir)),
            Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
            Err(source) => return Err(EngineError::Record(dir, source)),
        }
        number += 1;
        run = format!("{stem}-{number}");
    }
}
