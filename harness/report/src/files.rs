//! All reports of a run in one directory.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use recoup_model::{result::RunResult, trials::versions::Versions};

/// The files that [`write_all`] writes, in order.
pub const FILES: [&str; 4] = ["results.json", "junit.xml", "summary.md", "report.html"];

/// Why a report could not be written.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// Serializing to JSON failed.
    #[error("cannot serialize the results as JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// Serializing to JUnit XML failed.
    #[error("cannot serialize the results as JUnit XML: {0}")]
    Junit(#[from] quick_junit::SerializeError),
    /// A file could not be written.
    #[error("{path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Writes all [`FILES`] into a directory, which is created if necessary. Existing files are replaced atomically.
/// All reports are rendered first, so that a rendering error does not leave a mix of old and new files.
pub fn write_all(dir: &Path, run: &RunResult) -> Result<Vec<PathBuf>, ReportError> {
    let texts = [crate::json(run)?, crate::junit(run)?, crate::summary(run), crate::html(run)];
    fs::create_dir_all(dir).map_err(|source| ReportError::File { path: dir.into(), source })?;
    FILES.iter().zip(texts).map(|(name, text)| replace_file(dir, name, &text)).collect()
}

/// Writes `versions.json`, `versions.md` and `versions.html` into a directory that exists.
///
/// # Errors
/// If a file cannot be written.
pub fn write_versions(dir: &Path, table: &Versions) -> Result<Vec<PathBuf>, ReportError> {
    let json = serde_json::to_string_pretty(table)? + "\n";
    let files = [
        ("versions.json", json),
        ("versions.md", crate::versions::markdown(table)),
        ("versions.html", crate::html::versions(table)),
    ];
    files.iter().map(|(name, text)| replace_file(dir, name, text)).collect()
}

/// Writes a temporary file and renames it, so that nobody reads a partial file.
///
/// # Errors
/// If the file cannot be written. An existing file is then left unchanged.
pub fn replace_file(dir: &Path, name: &str, text: &str) -> Result<PathBuf, ReportError> {
    let path = dir.join(name);
    let temporary = dir.join(format!(".{name}.{}.part", std::process::id()));
    let written = File::create(&temporary).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, &path)
    });
    if let Err(source) = written {
        let _ = fs::remove_file(&temporary);
        return Err(ReportError::File { path, source });
    }
    Ok(path)
}
