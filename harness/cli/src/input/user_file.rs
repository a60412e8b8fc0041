//! Reads and creates files that a user names, such as suites, acceptance files and budgets.

use std::{
    fs::{self, File},
    io::{ErrorKind, Read, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use recoup_clusters::kubernetes::RISK_RULES;
use recoup_model::{
    cluster::accepted_risks::{self, AcceptedRisk},
    limits,
    state::known_issues::{self, KnownIssue},
    suite::ApplicationFile,
    yaml::{Problem, SuiteError, decode},
};

use crate::exit::{CliError, Exit};

/// Writes a new file, and never replaces one. `help` says what to do if it exists.
pub fn create(path: &Path, text: &str, help: &str) -> Result<()> {
    let name = || path.display().to_string();
    let mut file = File::create_new(path).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => {
            CliError::new(Exit::Usage, format!("{} already exists", name()), help).into()
        }
        _ => anyhow::Error::new(error).context(name()),
    })?;
    file.write_all(text.as_bytes()).with_context(name)
}

/// Reads a regular file or a pipe in any YAML encoding. Stops reading at the size limit.
///
/// # Errors
/// An I/O error if the file cannot be read. A [`SuiteError`] if it is a directory or device, too large, or
/// not text.
pub fn read(path: &Path) -> Result<String> {
    let name = path.display().to_string();
    let kind = fs::metadata(path).with_context(|| name.clone())?.file_type();
    if !kind.is_file() && !is_pipe(kind) {
        let what = if kind.is_dir() { "a directory" } else { "a device" };
        return Err(SuiteError::from(Problem::of_file(&name, format!("this is {what}, not a file"))).into());
    }
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(limits::FILE_BYTES + 1).read_to_end(&mut bytes));
    read.with_context(|| name.clone())?;
    Ok(decode(&name, &bytes)?)
}

/// Loads an Application file.
pub fn application(path: &Path) -> Result<ApplicationFile> {
    Ok(ApplicationFile::load(&path.display().to_string(), &read(path)?)?)
}

/// Loads and concatenates files of `kind: KnownIssues`.
pub fn known_issues(paths: &[PathBuf]) -> Result<Vec<KnownIssue>> {
    let mut all: Vec<KnownIssue> = Vec::new();
    for path in paths {
        all.extend(known_issues::load(
            &path.display().to_string(),
            &read(path)?,
            recoup_judge::state::symptoms,
        )?);
    }
    Ok(all)
}

/// Loads and concatenates files of `kind: AcceptedRisks`.
pub fn accepted_risks(paths: &[PathBuf]) -> Result<Vec<AcceptedRisk>> {
    let rules: Vec<&str> = RISK_RULES.iter().map(|rule| rule.name).collect();
    let mut all: Vec<AcceptedRisk> = Vec::new();
    for path in paths {
        all.extend(accepted_risks::load(&path.display().to_string(), &read(path)?, &rules)?);
    }
    Ok(all)
}

#[cfg(unix)]
fn is_pipe(kind: fs::FileType) -> bool {
    std::os::unix::fs::FileTypeExt::is_fifo(&kind)
}

#[cfg(not(unix))]
fn is_pipe(_: fs::FileType) -> bool {
    false
}
