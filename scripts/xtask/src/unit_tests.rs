//! Finds unit tests that `cargo test` never runs, because their library has `test = false`.

use std::{fs, path::Path};

use anyhow::Result;

use crate::repository_files;

/// Returns one problem for each file whose unit tests never run.
pub fn check(root: &Path) -> Result<Vec<String>> {
    let files = repository_files(root)?;
    let mut problems = Vec::new();
    for manifest in &files {
        let Some(folder) = manifest.strip_suffix("Cargo.toml") else { continue };
        if !skips_unit_tests(&fs::read_to_string(root.join(manifest))?) {
            continue;
        }
        for source in files.iter().filter(|file| file.starts_with(folder) && file.ends_with(".rs")) {
            if fs::read_to_string(root.join(source))?.contains("#[cfg(test)]") {
                problems
                    .push(format!("{source}: its tests never run: remove `test = false` from {manifest}"));
            }
        }
    }
    Ok(problems)
}

fn skips_unit_tests(manifest: &str) -> bool {
    let after_heading = manifest.lines().skip_while(|line| *line != "[lib]").skip(1);
    after_heading.take_while(|line| !line.starts_with('[')).any(|line| line == "test = false")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_setting_of_the_library_counts() {
        assert!(skips_unit_tests("[lib]\ndoctest = false\ntest = false\n"));
        assert!(!skips_unit_tests("[lib]\ndoctest = false\n\n[[bin]]\ntest = false\n"));
    }
}
