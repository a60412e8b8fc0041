//! Checks the dependency rules between crates, using `cargo tree`.

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::Result;

use crate::output;

/// The forbidden dependencies of one crate.
struct Rule {
    package: &'static str,
    /// If set, only direct dependencies count, not transitive ones.
    direct: bool,
    forbidden: &'static [&'static str],
    why: &'static str,
}

const RULES: &[Rule] = &[
    Rule {
        package: "recoup-judge",
        direct: false,
        // This rule also covers the model, because the judge depends on it.
        forbidden: &["tokio", "kube", "bollard", "reqwest", "etcd-client"],
        why: "the model and the judge are pure: the same record always gives the same verdict",
    },
    Rule {
        package: "recoup-report",
        direct: false,
        forbidden: &[
            "recoup-clusters",
            "recoup-engine",
            "tokio",
            "kube",
            "bollard",
            "reqwest",
            "etcd-client",
        ],
        why: "reports are built from the record, and must not access a cluster",
    },
    Rule {
        package: "recoup-import",
        direct: false,
        forbidden: &["recoup-clusters", "recoup-engine", "tokio", "reqwest"],
        why: "an import only converts files, and must not access a cluster",
    },
    Rule {
        package: "recoup-check",
        direct: false,
        forbidden: &["recoup-clusters", "recoup-engine", "tokio", "reqwest"],
        why: "a check only generates plans for the runner, and must not access a cluster",
    },
    Rule {
        package: "recoup-explore",
        direct: false,
        forbidden: &["recoup-clusters", "recoup-engine", "tokio", "reqwest"],
        why: "a search only generates suites for the runner, and must not access a cluster",
    },
    Rule {
        package: "recoup-clusters",
        direct: false,
        forbidden: &["recoup-engine", "recoup-judge", "recoup-report"],
        why: "providers must be independent of experiments, verdicts and reports",
    },
    Rule {
        package: "recoup-engine",
        direct: true,
        forbidden: &["recoup-report", "kube", "k8s-openapi", "bollard", "etcd-client", "reqwest"],
        why: "the engine must access clusters only through the provider traits, and must not write reports",
    },
    Rule {
        package: "recoup-runner",
        direct: true,
        forbidden: &["clap", "indicatif", "recoup-import", "kube", "k8s-openapi", "bollard", "etcd-client"],
        why: "the runner must be independent of the CLI, and access clusters only through the provider traits",
    },
    Rule {
        package: "recoup",
        direct: true,
        forbidden: &["kube", "k8s-openapi", "bollard", "etcd-client"],
        why: "the CLI must access clusters only through the provider traits",
    },
];

/// Crates that only the CLI needs. Users of the library must not have to compile them.
const CLI_ONLY: [&str; 7] = [
    "clap_complete",
    "clap_mangen",
    "prometheus",
    "recoup-check",
    "recoup-explore",
    "recoup-import",
    "recoup-search",
];

/// The crates of the node agent, each with its allowed dependencies.
const NODE_AGENT_CRATES: &[(&str, &[&str])] = &[
    // Client pods need rustls to send their token to the API, and socket2 to choose their source ports.
    ("recoup-node", &["hmac-sha256", "libc", "recoup-action", "rustls", "serde", "serde_json", "socket2"]),
    ("recoup-action", &["schemars", "serde"]),
];

/// All dependencies that break a rule.
pub fn check(root: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for Rule { package, direct, forbidden, why } in RULES {
        let names = dependencies(root, package, *direct)?;
        let wrong = forbidden.iter().filter(|name| names.contains(**name));
        found.extend(wrong.map(|name| format!("{package} depends on {name}: {why}")));
    }
    for (package, allowed) in NODE_AGENT_CRATES {
        let mut names = dependencies(root, package, true)?;
        names.retain(|name| !allowed.contains(&name.as_str()));
        let why = "the node agent is compiled separately, so each dependency slows down every build";
        found.extend(names.iter().map(|name| format!("{package} depends on {name}: {why}")));
    }
    let library = tree(root, &["--package", "recoup", "--no-default-features"])?;
    let wrong = CLI_ONLY.iter().filter(|name| library.contains(**name));
    found.extend(
        wrong.map(|name| format!("the library depends on {name}: move it behind the `command` feature")),
    );
    // `--invert` needs a version if kube uses another one.
    for member in tree(root, &["--workspace", "--depth", "0"])? {
        if member.starts_with("recoup")
            && member != "recoup-model"
            && dependencies(root, &member, true)?.contains("serde-saphyr")
        {
            found.push(format!("{member} depends on the YAML parser directly: use recoup_model::yaml"));
        }
    }
    Ok(found)
}

/// The direct dependencies of a package, or all transitive ones.
fn dependencies(root: &Path, package: &str, direct: bool) -> Result<BTreeSet<String>> {
    let depth: &[&str] = if direct { &["--depth", "1"] } else { &[] };
    let mut names = tree(root, &[&["--package", package], depth].concat())?;
    names.remove(package);
    Ok(names)
}

/// The names that `cargo tree` prints, without dev-dependencies.
fn tree(root: &Path, arguments: &[&str]) -> Result<BTreeSet<String>> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--target", "all", "--edges", "normal,build", "--prefix", "none"]);
    let text = output(cargo.args(arguments).current_dir(root))?;
    Ok(text.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn direct_and_transitive_dependencies_are_found_but_not_dev_dependencies() {
        let root = crate::root().unwrap();
        let [direct, all] = [true, false].map(|direct| dependencies(&root, "recoup-engine", direct).unwrap());
        assert!(direct.contains("recoup-clusters") && !direct.contains("kube") && all.contains("kube"));
        assert!(!direct.contains("async-trait"), "{direct:?}");
        assert!(dependencies(&root, "recoup-renamed", true).is_err(), "a rule would never fire");
    }
}
