//! Names and paths in the files that users write.

use crate::yaml::ProblemCollector;
use std::path::{Path, PathBuf};

pub(crate) fn name(name: &str, path: &str, found: &mut ProblemCollector<'_>) {
    let allowed = name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    let bad = !allowed || name.is_empty() || name.starts_with('-') || name.ends_with('-');
    found.reject_if(bad, path, format!("{name:?}: use lower-case letters, digits and dashes"));
}

/// Resolves `path` against the directory of the suite `file`.
pub fn beside(file: &str, path: &str) -> String {
    let joined = Path::new(".").join(Path::new(file).parent().unwrap_or(Path::new(""))).join(path);
    joined.components().collect::<PathBuf>().display().to_string()
}
