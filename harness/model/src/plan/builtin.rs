//! The built-in suites.

pub use recoup_suites::SUITES;

use super::{Plan, from_suite::load, selects};
use crate::yaml::{Problem, SuiteError};

/// The ID suffixes of the plans that are expected to fail, and of the plan that keeps a node off for many minutes.
const ONLY_BY_NAME: [&str; 2] = ["/unsafe", "failover/eviction"];

/// The built-in plans that a healthy cluster passes, in order.
pub fn builtin() -> Result<Vec<Plan>, SuiteError> {
    with_unsafe().map(|all| all.into_iter().filter(|plan| !runs_only_by_name(plan)).collect())
}

/// Whether a built-in plan runs only if it is selected by its full ID.
pub fn runs_only_by_name(plan: &Plan) -> bool {
    ONLY_BY_NAME.iter().any(|suffix| plan.id.ends_with(suffix))
}

/// The built-in scenarios of game days.
pub fn scenarios() -> Result<Vec<Plan>, SuiteError> {
    load("suites/gameday/scenarios.yaml", recoup_suites::SCENARIOS)
}

/// All built-in plans, including the unsafe variants.
pub fn with_unsafe() -> Result<Vec<Plan>, SuiteError> {
    of_suites(|_| true)
}

/// The plans of the suites in which one of these IDs or ID prefixes can select something, including the unsafe
/// variants. Loading all suites would take most of the time of a short command.
pub fn matching(selectors: &[&str]) -> Result<Vec<Plan>, SuiteError> {
    of_suites(|name| selectors.iter().any(|selector| selects(selector, name) || selects(name, selector)))
}

fn of_suites(is_needed: impl Fn(&str) -> bool) -> Result<Vec<Plan>, SuiteError> {
    let mut plans = Vec::new();
    let mut problems: Vec<Problem> = Vec::new();
    for (name, text) in SUITES.iter().filter(|(name, _)| is_needed(name)) {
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
    fn a_selector_loads_only_its_suites() {
        let ids =
            |selector: &str| Vec::from_iter(matching(&[selector]).unwrap().into_iter().map(|plan| plan.id));
        assert_eq!(ids("failover/control-plane/2"), ["failover/control-plane"]);
        assert_eq!(ids("etcd/leader-loss/kill"), ids("etcd/leader-loss/"));
        assert!(ids("etcd").contains(&"etcd/restore/unsafe".to_owned()));
        assert!(ids("etc").is_empty() && ids("etcd.yaml").is_empty());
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
