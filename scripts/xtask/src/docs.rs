//! `cargo xtask docs`: regenerates parts of the documentation, or reports the stale files.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context as _, Result, bail};
use recoup_model::{
    cluster::configuration::Configuration,
    plan::{Plan, builtin::builtin, predict::predict},
    suite::{Milestone, Since, When, Within},
    trials::repetition::group,
};

use crate::{
    reference, rules,
    tables::{replace, table},
};

/// Writes every generated part, or with `check` fails if one would change.
///
/// # Errors
/// If a source cannot be read, a marker is missing, or (with `check`) a part is stale.
pub fn run(root: &Path, check: bool) -> Result<()> {
    let read = |path: &str| fs::read_to_string(root.join(path)).with_context(|| path.to_owned());
    let exit_rs = read("harness/cli/src/exit.rs")?;
    let codes = reference::exit_codes(&exit_rs)?.into_iter().map(|(code, what)| vec![code, what]);
    let plans = builtin()?;
    // The file, marker name and content of each generated block.
    let blocks = [
        ("README.md", "experiments", areas(&plans)),
        ("docs/reference/experiments.md", "suites", suites(&plans)),
        ("docs/reference/experiments.md", "times", times(&plans)),
        ("docs/reference/rules.md", "rules", rules::rules()),
        ("docs/reference/risks.md", "risks", rules::risks()),
        ("docs/reference/rules.md", "canaries", rules::canaries()),
        ("docs/reference/exit-codes.md", "exit codes", table(&["code", "meaning"], codes)),
    ];
    let mut pages = BTreeMap::from([("docs/reference/fields.md", reference::page()?)]);
    for (path, name, block) in blocks {
        // A page may have several blocks.
        let old = pages.remove(path).map_or_else(|| read(path), Ok)?;
        pages.insert(path, replace(&old, name, &block).context(path)?);
    }

    let mut stale = Vec::new();
    for (path, new) in pages {
        let file = root.join(path);
        if fs::read_to_string(&file).is_ok_and(|old| old == new) {
            continue;
        }
        stale.push(path);
        if !check {
            fs::write(&file, new).with_context(|| path.to_owned())?;
            println!("wrote {path}");
        }
    }
    match (stale.is_empty(), check) {
        (true, _) => println!("the generated documentation is up to date"),
        (false, true) => bail!("stale: {}; run `cargo xtask docs`", stale.join(", ")),
        (false, false) => {}
    }
    Ok(())
}

/// Groups the variants by experiment name, for example `etcd/leader-loss`.
fn experiments(plans: &[Plan]) -> Vec<(&str, Vec<&Plan>)> {
    let named = plans.iter().map(|plan| {
        let end = plan.id.match_indices('/').nth(1).map_or(plan.id.len(), |(end, _)| end);
        (&plan.id[..end], plan)
    });
    group(named)
}

/// One row per area with its experiments, in bold if a variant is in the quick set. Links are relative to the root.
fn areas(plans: &[Plan]) -> String {
    let names = experiments(plans).into_iter().filter_map(|(experiment, variants)| {
        let (area, name) = experiment.split_once('/')?;

        let smoke = variants.iter().any(|plan| plan.smoke);
        Some((area, if smoke { format!("**{name}**") } else { name.to_owned() }))
    });
    let rows = group(names)
        .into_iter()
        .map(|(area, names)| vec![format!("[{area}](suites/{area})"), names.join(", ")]);
    table(&["area", "experiments"], rows)
}

/// One row per experiment with its variants; those in the quick set are marked. Links are relative to a folder in docs/.
fn suites(plans: &[Plan]) -> String {
    let variant = |plan: &&Plan| {
        let variant = plan.id.splitn(3, '/').nth(2).unwrap_or("default");
        if plan.smoke { format!("**{variant}**") } else { variant.to_owned() }
    };
    let rows = experiments(plans).into_iter().map(|(name, variants)| {
        let file = format!("[{name}](../../suites/{name}.yaml)");
        let Plan { profile, hypothesis, .. } = variants[0];
        let variants: Vec<String> = variants.iter().map(variant).collect();
        vec![file, profile.clone(), variants.join(", "), hypothesis.clone()]
    });
    table(&["experiment", "profile", "variants", "hypothesis"], rows)
}

/// The time limit for the first milestone of each variant's recovery, one row per variant. The columns are Kubernetes
/// versions whose defaults differ.
fn times(plans: &[Plan]) -> String {
    const MINORS: [u32; 3] = [33, 36, 37];
    // An experiment that sets flags does not use the defaults.
    let plans = plans.iter().filter(|plan| plan.flags.is_empty()).map(|plan| plan.for_control_planes(3));
    let rows = plans.filter_map(|plan| {
        let is_recovery = |one: &&Milestone| {
            one.decides() && !matches!(one.when, When::Fails(_) | When::NoLeader | When::Deleted)
        };
        let milestone = plan.milestones.iter().find(is_recovery)?;
        let since = if milestone.since == Since::Undo { ", after the undo" } else { "" };
        let times = MINORS.map(|minor| match milestone.within {
            Some(Within::Span(budget)) => format!("up to {budget}"),
            _ => {
                let predictions = predict(&plan, &Configuration::documented(minor, 3));
                predictions.get(&milestone.name).map_or_else(|| "–".to_owned(), ToString::to_string)
            }
        });
        let head = [plan.id.clone(), format!("{}{since}", milestone.name)];
        Some(head.into_iter().chain(times).collect::<Vec<String>>())
    });
    let versions = MINORS.map(|minor| format!("1.{minor}"));
    let head: Vec<&str> =
        ["variant", "milestone"].into_iter().chain(versions.iter().map(String::as_str)).collect();
    table(&head, rows)
}

#[cfg(test)]
mod tests {

    use recoup_model::{
        acceptance, plan::from_suite, state::known_issues, suite::ApplicationFile,
        trials::baseline::Baseline, yaml::SuiteError,
    };

    use super::*;

    /// Reports stale documentation in `cargo test`, where developers look first.
    #[test]
    fn the_generated_parts_are_fresh() {
        let update = std::env::var_os("UPDATE_DOCS").is_some();
        run(&crate::root().unwrap(), !update).expect("run the tests once with UPDATE_DOCS=1");
    }

    /// Loads a file of any kind.
    fn load(page: &str, text: &str) -> Result<(), SuiteError> {
        match text.lines().find_map(|line| line.strip_prefix("kind: ")) {
            Some("Application") => ApplicationFile::load(page, text).map(drop),
            Some("Acceptance") => acceptance::load(page, text).map(drop),
            Some("KnownIssues") => known_issues::load(page, text, recoup_judge::state::symptoms).map(drop),
            Some("AcceptedRisks") => {
                let rules = recoup_clusters::kubernetes::RISK_RULES.each_ref().map(|rule| rule.name);
                recoup_model::cluster::accepted_risks::load(page, text, &rules).map(drop)
            }
            Some("PowerDriver") => recoup_model::power_driver::load(page, text, None).map(drop),
            Some("Baseline") => Baseline::parse(page, text).map(drop),
            _ => from_suite::load(page, text).map(drop),
        }
    }

    #[test]
    fn every_complete_file_in_the_documentation_loads() {
        let root = crate::root().unwrap();
        let files = crate::repository_files(&root).unwrap();
        let mut loaded = 0;
        for page in files.iter().filter(|file| file.ends_with(".md")) {
            let text = fs::read_to_string(root.join(page)).unwrap();
            let blocks = text.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
            for block in blocks.filter(|block| block.contains("apiVersion: recoup/v1")) {
                load(page, block).unwrap_or_else(|error| panic!("{error}\n{block}"));
                loaded += 1;
            }
        }
        assert!(loaded >= 5, "only {loaded} files were found");
    }

    #[test]
    fn expected_times_follow_the_defaults_of_each_version() {
        let table = times(&builtin().unwrap());
        let row = table.lines().find(|line| line.starts_with("| scheduler/lease-expiry/term |")).unwrap();
        let cells: Vec<&str> = row.split(" | ").collect();
        // From 1.37 on, the scheduler always releases its Lease when it exits.
        assert!(cells[2] == cells[3] && cells[3] != cells[4], "{row}");
        assert!(cells[3] == "up to 30 s" && cells[4].starts_with("up to 9.6 s"), "{row}");
    }

    #[test]
    fn every_builtin_experiment_is_in_each_table_once() {
        let plans = builtin().unwrap();
        let areas = areas(&plans);
        let suites = suites(&plans);
        // The text of the page describes the one suite that runs only by name.
        for (name, _) in
            recoup_model::plan::builtin::SUITES.iter().filter(|(name, _)| *name != "failover/eviction")
        {
            let (area, own) = name.split_once('/').unwrap();
            let row = areas.lines().find(|row| row.starts_with(&format!("| [{area}]("))).unwrap();
            assert_eq!(row.split([' ', ',', '*']).filter(|word| *word == own).count(), 1, "{name}\n{areas}");
            assert_eq!(suites.matches(&format!("| [{name}](")).count(), 1, "{name}\n{suites}");
        }
        for table in [areas, suites] {
            assert!(table.contains("**"), "no experiment of the quick set is marked:\n{table}");
        }
    }
}
