//! Repository rules for files: size limits, banned words, no paths outside the repository, no broken links.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context as _, Result};
use recoup_model::yaml;
use serde::de::IgnoredAny;

use crate::repository_files;

/// The maximum size of README.md in bytes; everything else belongs in docs/.
const README_BYTES: usize = 8192;
/// The only file that may refer to paths outside the repository.
const LOOKS_OUTSIDE: &str = ".ci/run";
/// This file, which has to contain the banned words.
const HERE: &str = "scripts/xtask/src/files.rs";

/// Banned words: the file suffix (empty for all files), the word, and the reason.
const WORDS: &[(&str, &str, &str)] = &[
    (".rs", "todo!(", "implement it or remove it"),
    (".rs", "unimplemented!(", "implement it or remove it"),
    (".rs", "process::exit", "it skips destructors, so faults would not be undone"),
    (".rs", "#[allow(", "use #[expect(…, reason = …)], which warns when it becomes unnecessary"),
    ("", "TODO", "track open work in an issue"),
    ("", "FIXME", "track open work in an issue"),
    ("", "/home/", "this path exists on only one host"),
    ("", "/Users/", "this path exists on only one host"),
    ("", "registry.k8s.io", "recoup must work without a registry"),
    ("", "k8s.gcr.io", "recoup must work without a registry"),
    ("", "quay.io", "recoup must work without a registry"),
    ("", "ghcr.io", "recoup must work without a registry"),
];

/// All rule violations.
pub fn check(root: &Path) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    for path in &repository_files(root)? {
        let bytes = fs::read(root.join(path)).with_context(|| path.to_owned())?;
        // Skip binary files such as images.
        let Ok(text) = String::from_utf8(bytes) else { continue };
        problems.extend(violations(path, &text));
        if path.ends_with(".md") {
            let dead = links(&text).into_iter().filter(|link| !link_exists(&root.join(path), link));
            problems.extend(dead.map(|link| format!("{path}: broken link to {link}")));
        }
    }
    Ok(problems)
}

/// The targets of the local links and images in a Markdown text.
fn links(text: &str) -> Vec<&str> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.is_empty() && !target.contains("://")).collect()
}

/// Whether the target of a link in `file` exists, with its heading if the link names one.
fn link_exists(file: &Path, link: &str) -> bool {
    let (name, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = if name.is_empty() { file.to_owned() } else { file.with_file_name(name) };
    let has_heading = || fs::read_to_string(&target).is_ok_and(|text| anchors(&text).contains(heading));
    target.exists() && (heading.is_empty() || has_heading())
}

/// The anchors that GitHub generates for the headings in a Markdown text.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut in_code = false;
    let headings = text.lines().filter(|line| {
        in_code ^= line.trim_start().starts_with("```");
        !in_code && line.starts_with('#')
    });
    let anchor = |line: &str| {
        let title = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect::<String>()
    };
    headings.map(anchor).collect()
}

fn violations(path: &str, text: &str) -> Vec<String> {
    let mut found = Vec::new();
    if path == "README.md" && text.len() > README_BYTES {
        found
            .push(format!("{path}: {} bytes, more than {README_BYTES}: move something to docs/", text.len()));
    }
    if path.ends_with(".yml") {
        // GitHub does not run a workflow with invalid YAML, so CI could not report the error.
        found.extend(yaml::parse::<IgnoredAny>(path, text).err().map(|error| error.to_string()));
    }
    let depth = path.matches('/').count();
    let outside = "../".repeat(depth + 1);
    for (index, line) in text.lines().enumerate() {
        let mut say = |what: &str| found.push(format!("{path}:{}: {what}", index + 1));
        if path != HERE {
            // This path is inside kind's Envoy image, so it does not depend on the host.
            let line = line.replace("/home/envoy/", "");
            for (_, word, why) in
                WORDS.iter().filter(|(end, word, _)| path.ends_with(end) && line.contains(word))
            {
                say(&format!("{word:?}: {why}"));
            }
        }
        // Paths count as relative to the file. This is lenient for scripts, which usually run from the root.
        if path != LOOKS_OUTSIDE && line.contains(&outside) {
            say("this path points outside the repository");
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_readme_is_reported() {
        let found = violations("README.md", &"x".repeat(README_BYTES + 1));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with("README.md: 8193 bytes"), "{found:?}");
        assert!(violations("README.md", &"x".repeat(README_BYTES)).is_empty());
        // Bytes, not characters.
        assert_eq!(violations("README.md", &"é".repeat(README_BYTES / 2 + 1)).len(), 1);
        assert!(
            violations("docs/internals/measurements.md", &"x".repeat(README_BYTES + 1)).is_empty(),
            "only the README"
        );
    }

    #[test]
    fn a_banned_word_is_reported_with_its_location() {
        let found = violations("a/b.rs", "fine\n// TODO: later\n");
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with("a/b.rs:2: \"TODO\""), "{found:?}");
        assert!(violations("a.md", "no process::exit").is_empty(), "a document may speak of it");
    }

    #[test]
    fn a_workflow_with_invalid_yaml_is_reported() {
        assert_eq!(violations("ci.yml", "run: cargo test | grep 'kill: test'\n").len(), 1);
        assert!(violations("ci.yml", "run: |\n  cargo test | grep 'kill: test'\n").is_empty());
    }

    #[test]
    fn only_local_links_are_checked() {
        let text = "[a](b.md#part) ![p](docs/p.png) [here](#part) [out](https://example.org/x) no (link)";
        assert_eq!(links(text), ["b.md#part", "docs/p.png", "#part"]);
    }

    #[test]
    fn a_link_leads_to_a_heading_that_exists() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("a.md");
        fs::write(&file, "# `recoup run`, and more\n```sh\n# comment\n```\n").unwrap();
        for link in ["a.md", "a.md#recoup-run-and-more", "#recoup-run-and-more"] {
            assert!(link_exists(&file, link), "{link}");
        }
        for link in ["b.md", "a.md#recoup-run", "#comment"] {
            assert!(!link_exists(&file, link), "{link}");
        }
    }

    #[test]
    fn a_path_may_go_up_but_not_leave_the_repository() {
        assert!(violations("a/b/c.rs", "include_str!(\"../../x\")").is_empty());
        assert_eq!(violations("a/b/c.rs", "include_str!(\"../../../x\")").len(), 1);
        assert_eq!(violations("README.md", "see ../other").len(), 1);
    }
}
