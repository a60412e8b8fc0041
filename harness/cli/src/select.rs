//! Selects experiments by id, id prefix, file or directory.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use recoup_clusters::Profile;
use recoup_engine::requirements::profile_lacks;
use recoup_model::{
    acceptance::selects,
    plan::{Plan, builtin::builtin, from_suite::load},
    remedy::Remedy,
    suite::yaml::SuiteError,
};

use crate::{
    args::Selection,
    exit::{CliError, Exit},
};

/// The named experiments in their order, each once; all built-in ones if none is named.
///
/// # Errors
/// All problems of all suite files at once.
pub fn select(selection: &Selection) -> Result<Vec<Plan>> {
    let known = builtin()?;
    let mut plans: Vec<Plan> = Vec::new();
    let mut files = Vec::new();
    for wanted in &selection.suites {
        let mut matching = known.iter().filter(|plan| selects(wanted, &plan.id)).peekable();
        let path = Path::new(wanted);
        if matching.peek().is_some() && !looks_like_path(wanted) {
            plans.extend(matching.cloned());
        } else if path.exists() {
            let found = find_suite_files(path)?;
            if found.is_empty() {
                let message = format!("{wanted}: the directory has no suite file (*.yaml)");
                return Err(CliError::new(Exit::Usage, message, "name another directory").into());
            }
            files.extend(found);
        } else {
            return Err(unknown(wanted, &known).into());
        }
    }
    plans.extend(load_files(&files)?);
    if selection.suites.is_empty() {
        plans = known;
    }
    let mut seen = BTreeSet::new();
    plans.retain(|plan| seen.insert(plan.id.clone()));
    if selection.smoke {
        plans.retain(|plan| plan.smoke);
    }
    if plans.is_empty() {
        let help = format!("leave --smoke out, or see `{}`", Remedy::List);
        return Err(CliError::new(Exit::Usage, "none of the experiments is in the quick set", help).into());
    }
    Ok(plans)
}

/// Repeats every plan in rounds, so that drift in the machine's performance does not look like a difference between
/// experiments. Each profile finishes its rounds first, because a second cluster on the machine would affect timings.
pub fn in_rounds(plans: &[Plan], times: u32) -> Vec<Plan> {
    let profiles = plans.chunk_by(|a, b| a.profile == b.profile);
    let round = |trial: u32, plans: &[Plan]| -> Vec<Plan> {
        plans.iter().map(|plan| Plan { trial, ..plan.clone() }).collect()
    };
    profiles.flat_map(|plans| (1..=times).flat_map(move |trial| round(trial, plans))).collect()
}

/// `etcd` is an area even if there is a directory of that name; `./etcd` is the directory.
fn looks_like_path(wanted: &str) -> bool {
    wanted.starts_with(['.', '/']) || wanted.ends_with(".yaml") || wanted.ends_with(".yml")
}

fn unknown(wanted: &str, known: &[Plan]) -> CliError {
    let mut help =
        format!("`{}` shows all experiments; the name of a suite file ends in .yaml", Remedy::List);
    if looks_like_path(wanted) {
        return CliError::new(Exit::Usage, format!("{wanted}: there is no such file or directory"), help);
    }
    let ids = known.iter().map(|plan| plan.id.as_str());
    let mut similar: Vec<&str> = ids.clone().filter(|id| id.contains(wanted)).collect();
    if similar.is_empty() {
        similar =
            ids.filter(|id| id.split('/').any(|part| wanted.split('/').any(|one| one == part))).collect();
    }
    if !similar.is_empty() {
        help = format!("similar experiments: {}", similar.join(", "));
    }
    CliError::new(Exit::Usage, format!("{wanted:?} is neither an experiment nor a suite file"), help)
}

/// The file, or all suite files in the directory and below, sorted.
fn find_suite_files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = fs::read_dir(path).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
    let entries = entries.with_context(|| path.display().to_string())?;
    let mut entries: Vec<PathBuf> = entries.into_iter().map(|entry| entry.path()).collect();
    entries.sort();
    let mut found = Vec::new();
    for entry in entries {
        if entry.is_dir() {
            found.extend(find_suite_files(&entry)?);
        } else if entry.extension().is_some_and(|extension| extension == "yaml" || extension == "yml") {
            found.push(entry);
        }
    }
    Ok(found)
}

/// Loads all files before it reports their problems.
pub fn load_files(files: &[PathBuf]) -> Result<Vec<Plan>> {
    let mut plans: Vec<Plan> = Vec::new();
    let mut problems = Vec::new();
    for path in files {
        let name = path.display().to_string();
        let text = fs::read(path).with_context(|| name.clone())?;
        let text = String::from_utf8(text).map_err(|_| {
            CliError::new(Exit::Usage, format!("{name}: is not UTF-8 text"), "suite files are YAML")
        })?;
        let loaded = match load(&name, &text) {
            Ok(loaded) => loaded,
            Err(SuiteError(found)) => {
                problems.extend(found);
                continue;
            }
        };
        for plan in loaded {
            let lacks = profile_lacks(&plan, &Profile::load(&plan.profile)?);
            let (id, profile) = (&plan.id, &plan.profile);
            // This is an error in the file, not a reason to skip the experiment.
            if !lacks.is_empty() {
                let message = format!("{name}: {id} cannot run on profile {profile:?}: {}", lacks.join("; "));
                let help = "set spec.profile to one with more nodes; nothing was run";
                return Err(CliError::new(Exit::Usage, message, help).into());
            }
            if plans.iter().any(|other| other.id == *id) {
                let message = format!("two of the files contain the experiment {id}");
                return Err(CliError::new(Exit::Usage, message, "rename one of them").into());
            }
            plans.push(plan);
        }
    }
    if problems.is_empty() { Ok(plans) } else { Err(SuiteError(problems).into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_come_in_rounds_within_a_profile() {
        let known = builtin().unwrap();
        let mut plans: Vec<_> = known.into_iter().take(3).collect();
        plans[2].profile = "another".to_owned();
        let rounds = in_rounds(&plans, 2);
        let trials: Vec<(&str, u32)> = rounds.iter().map(|plan| (plan.id.as_str(), plan.trial)).collect();
        let (a, b, c) = (plans[0].id.as_str(), plans[1].id.as_str(), plans[2].id.as_str());
        assert_eq!(trials[..5], [(a, 1), (b, 1), (a, 2), (b, 2), (c, 1)]);
        assert_eq!(in_rounds(&plans, 1), plans);
    }

    #[test]
    fn an_experiment_is_selected_by_whole_segments_of_its_id() {
        assert!(selects("etcd", "etcd/leader-loss/kill"));
        assert!(selects("etcd/leader-loss/", "etcd/leader-loss/kill"));
        assert!(selects("etcd/leader-loss/kill", "etcd/leader-loss/kill"));
        assert!(!selects("etcd/leader", "etcd/leader-loss/kill"));
        assert!(!selects("kube", "kubelet/down"));
    }
}
