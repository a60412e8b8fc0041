//! Where the further jobs of a run have their records.

use std::path::{Path, PathBuf};

/// The folder in a run's directory that has the directories of its further jobs.
pub(crate) const JOBS: &str = "jobs";

/// The directories of a run's further jobs. Links are not followed.
pub(crate) fn job_dirs(run: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(run.join(JOBS)).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut dirs: Vec<PathBuf> = folders.map(|entry| entry.path()).collect();
    dirs.sort();
    dirs
}
