//! Checks that the paths in workflows and in the action exist. Otherwise, a renamed file would be noticed
//! only after a push.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context as _, Result};

use crate::repository_files;

/// Prefixes that stand for the root of the repository.
const ROOTS: [&str; 4] = ["$GITHUB_ACTION_PATH/", "$GITHUB_WORKSPACE/", "./.recoup/", "./"];

/// Returns one problem for each referenced path that is not in the repository.
pub fn check(root: &Path) -> Result<Vec<String>> {
    let listed = repository_files(root)?;
    let files: BTreeSet<&str> = listed.iter().map(String::as_str).collect();
    let is_workflow =
        |path: &&&str| path.starts_with(".github/") && path.contains(".y") || **path == "action.yml";
    let mut problems = Vec::new();
    for path in files.iter().filter(is_workflow) {
        let text = fs::read_to_string(root.join(path)).with_context(|| (*path).to_owned())?;
        problems.extend(missing(path, &text, &files));
    }
    Ok(problems)
}

/// A word is a path if it begins with a prefix for the root, or with one of the repository's top folders.
fn missing(name: &str, text: &str, files: &BTreeSet<&str>) -> Vec<String> {
    let folders: BTreeSet<&str> = files.iter().filter_map(|path| Some(path.split_once('/')?.0)).collect();
    let mut problems = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        for word in line.split(|c: char| c.is_whitespace() || "\"'`()[],;:=|<>".contains(c)) {
            let rooted = ROOTS.iter().find_map(|root| word.strip_prefix(root));
            let is_path = word.split_once('/').is_some_and(|(top, _)| folders.contains(top));
            let Some(path) = rooted.or(is_path.then_some(word)) else { continue };
            // Only the part before a pattern or a variable is known.
            let (known, open) = match path.find(['*', '$', '{']) {
                Some(at) => (&path[..at], true),
                None => (path.trim_end_matches(['.', '/']), false),
            };
            let fits = |file: &&str| {
                file.strip_prefix(known).is_some_and(|rest| open || rest.is_empty() || rest.starts_with('/'))
            };
            if !known.is_empty() && !files.iter().any(fits) {
                problems.push(format!("{name}:{number}: there is no {path} in the repository"));
            }
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_file_is_reported_with_its_line() {
        let files = ["scripts/setup", "docs/a.md", ".ci/run"].into();
        let fine = "run: ./scripts/setup && \"$GITHUB_ACTION_PATH/.ci/run\" docs/*.md target/debug/x \"./$PROGRAM\"\n\
                    uses: actions/cache@1 ./ # See docs/a.md.\n";
        assert_eq!(missing("ci.yml", fine, &files), [""; 0]);
        for path in ["scripts/set", "./gone.sh", "$GITHUB_ACTION_PATH/scripts/run", "docs/old/*.md"] {
            let found = missing("ci.yml", &format!("{fine}run: sed -n 'p' \"{path}\" > x\n"), &files);
            assert!(found.len() == 1 && found[0].starts_with("ci.yml:3: there is no "), "{path}: {found:?}");
        }
    }

    #[test]
    fn the_workflows_of_this_repository_name_files_that_exist() {
        assert_eq!(check(&crate::root().unwrap()).unwrap(), [""; 0]);
    }
}
