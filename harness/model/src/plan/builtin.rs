//! The built-in suites.

pub use recoup_suites::SUITES;

use super::{Plan, from_suite::load};
use crate::yaml::{Problem, SuiteError};

/// The id suffix of variants that reproduce an incident and are expected to fail.
const UNSAFE: &str = "/unsafe";

/// The built-in plans that a healthy cluster passes, in order.
pub fn builtin() -> Result<Vec<Plan>, SuiteError> {
    with_unsafe().map(|all| all.into_iter().filter(|plan| !is_unsafe(plan)).collect())
}

/// Whether a built-in plan is expected to fail, and therefore runs only if it is selected by its full id.
pub fn is_unsafe(plan: &Plan) -> bool {
    plan.id.ends_with(UNSAFE)
}

/// The built-in scenarios of game days.
pub fn scenarios() -> Result<Vec<Plan>, SuiteError> {
    load("suites/gameday/scenarios.yaml", recoup_suites::SCENARIOS)
}

/// All built-in plans, including the unsafe variants.
pub fn with_unsafe() -> Result<Vec<Plan>, SuiteError> {
    let mut plans = Vec::new();
    let mut problems: Vec<Problem> = Vec::new();
    for (name, text) in SUITES {
        match load(&format!("suites/{name}.yaml"), text) {
            Ok(more) => plans.extend(more),
            Err(SuiteError(more)) => problems.extend(more),
        }
    }
    SuiteError::check(problems)?;
    Ok(plans)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn files(dir: &std::path::Path, found: &mut Vec<String>) {
        for entry in std::fs::read_dir(dir).expect("a folder of suites") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                files(&path, found);
            } else if path.extension().is_some_and(|e| e == "yaml") {
                found.push(path.with_extension("").display().to_string());
            }
        }
    }

    #[test]
    fn every_suite_loads() {
        let plans = builtin().unwrap_or_else(|e| panic!("{e}"));
        let ids: BTreeSet<&str> = plans.iter().map(|plan| plan.id.as_str()).collect();
        assert_eq!(ids.len(), plans.len(), "duplicate ids");
        assert!(plans.iter().any(|plan| plan.smoke));
    }

    #[test]
    fn the_suite_with_5000_services_loads() {
        let text = include_str!("../../../../suites/scale/services.yaml");
        load("suites/scale/services.yaml", text).unwrap_or_else(|e| panic!("{e}"));
    }

    #[test]
    fn every_suite_file_is_listed_and_named_as_its_path() {
        let root = std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../suites"));
        let mut found = Vec::new();
        files(root, &mut found);
        let prefix = format!("{}/", root.display());
        let found = found.iter().filter_map(|path| path.strip_prefix(&prefix));
        // Controls are tests of the harness, and acceptance files have suites of their own. Those in `scale` take too
        // long for `--all`, and a game day needs people.
        let others = |name: &&str| {
            ["canaries/", "controls/", "acceptance/", "scale/", "gameday/"]
                .iter()
                .any(|dir| name.starts_with(dir))
        };
        let found: BTreeSet<&str> = found.filter(|name| !others(name)).collect();
        assert_eq!(found, SUITES.iter().map(|(name, _)| *name).collect());
        for (name, text) in SUITES {
            let file: crate::suite::ExperimentFile = crate::yaml::parse(name, text).expect("a suite");
            assert_eq!(file.metadata.name, *name);
        }
    }
}
