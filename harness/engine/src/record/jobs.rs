//! Locates the records of a run's additional workers (`--jobs`).

use std::path::{Path, PathBuf};

/// The subdirectory of a run that contains one directory per additional worker.
pub(crate) const JOBS: &str = "jobs";

/// Returns the directories of a run's additional workers. Does not follow symbolic links.
pub(crate) fn job_dirs(run: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(run.join(JOBS)).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut dirs: Vec<PathBuf> = folders.map(|entry| entry.path()).collect();
    dirs.sort();
    dirs
}
