//! Selects experiments by id, id prefix, file or directory.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use recoup_clusters::Profile;
use recoup_engine::requirements::{profile_lacks, with_needed_nodes};
use recoup_model::{
    plan::{
        Plan,
        builtin::{self, runs_only_by_name, with_unsafe},
        from_suite::load,
        selects,
    },
    remedy::Remedy,
    similar::{nearest, similar},
    yaml::SuiteError,
};

use crate::{
    exit::{CliError, Exit},
    input::{
        suite_file::{is_json_suite, is_suite},
        user_file,
    },
    output::terminal::terminal,
};

/// Returns the selected experiments in order, without duplicates, or all built-in experiments if `suites` is
/// empty.
///
/// An experiment from a file replaces the built-in one with the same ID. An unsafe variant is selected only
/// by its full ID.
///
/// # Errors
/// Reports the problems of all suite files together.
pub fn select(suites: &[String], smoke: bool) -> Result<Vec<Plan>> {
    let selectors: Vec<&str> = suites.iter().map(String::as_str).collect();
    let loaded: Vec<Plan> = if suites.is_empty() { with_unsafe()? } else { builtin::matching(&selectors)? };
    let (incidents, known): (Vec<Plan>, Vec<Plan>) = loaded.into_iter().partition(runs_only_by_name);
    let mut plans: Vec<Plan> = Vec::new();
    let mut files = Vec::new();
    for requested in suites {
        let named = incidents.iter().filter(|plan| plan.id == *requested);
        let matching: Vec<&Plan> =
            known.iter().filter(|plan| selects(requested, &plan.id)).chain(named).collect();
        let path = Path::new(requested);
        if !matching.is_empty() && !looks_like_path(requested) {
            // A directory of that name may hold anything, such as the data of etcd.
            let own = if path.is_dir() { find_suite_files(path).unwrap_or_default() } else { Vec::new() };
            if !own.is_empty() && requested.ends_with('/') {
                let name = requested.trim_end_matches('/');
                terminal().say(&format!(
                    "note: {requested} selects your directory; to select the built-in experiments, pass {name}"
                ));
                files.extend(own);
                continue;
            }
            if !own.is_empty() {
                terminal().say(&format!(
                    "note: {requested} selects built-in experiments; to select your directory, pass {requested}/"
                ));
            }
            plans.extend(matching.into_iter().cloned());
        } else if let Some(turn) = known.iter().find_map(|plan| plan.turn_with_id(requested)) {
            plans.push(turn);
        } else if path.exists() {
            files.extend(require_suite_files(path)?);
        } else {
            return Err(unknown(requested, &builtin::builtin()?).into());
        }
    }
    for (file, own) in load_by_file(&files)? {
        let mut replaced = Vec::new();
        for plan in own {
            if let Some(built_in) = plans.iter_mut().find(|other| other.id == plan.id) {
                replaced.push(plan.id.clone());
                *built_in = plan;
            } else {
                plans.push(plan);
            }
        }
        if !replaced.is_empty() {
            let file = file.display();
            let ids = replaced.join(", ");
            terminal().say(&format!("note: {file} replaces the built-in {ids}"));
        }
    }
    if suites.is_empty() {
        plans = known;
    }
    let mut seen = BTreeSet::new();
    plans.retain(|plan| seen.insert(plan.id.clone()));
    if smoke {
        plans.retain(|plan| plan.smoke);
    }
    if plans.is_empty() {
        let help = format!("remove --smoke, or see `{}`", Remedy::List);
        return Err(CliError::new(Exit::Usage, "none of the experiments is in the quick set", help).into());
    }
    for plan in &plans {
        if let Some(warning) = plan.budget_warning() {
            terminal().say(&format!("warning: {}: {warning}", plan.id));
        }
    }
    Ok(plans)
}

/// The suite files that an argument selects. Empty if the argument selects built-in experiments.
pub fn files_named(requested: &str) -> Result<Vec<PathBuf>> {
    let is_built_in = !looks_like_path(requested)
        && builtin::matching(&[requested])?.iter().any(|plan| selects(requested, &plan.id));
    let path = Path::new(requested);
    if !path.exists() || is_built_in && !requested.ends_with('/') {
        Ok(Vec::new())
    } else {
        find_suite_files(path)
    }
}

/// `etcd` selects built-in experiments even if a directory has that name. `./etcd` selects the directory.
fn looks_like_path(requested: &str) -> bool {
    requested.starts_with(['.', '/']) || has_extension(Path::new(requested), &["yaml", "yml", "json"])
}

fn has_extension(path: &Path, known: &[&str]) -> bool {
    path.extension().is_some_and(|extension| known.iter().any(|one| extension.eq_ignore_ascii_case(one)))
}

fn unknown(requested: &str, known: &[Plan]) -> CliError {
    let mut help =
        format!("`{}` shows all experiments; the name of a suite file ends in .yaml", Remedy::List);
    if looks_like_path(requested) {
        return CliError::new(Exit::Usage, format!("{requested}: there is no such file or directory"), help);
    }
    let similar = similar_ids(requested.trim_end_matches('/'), known);
    if !similar.is_empty() {
        help = format!("similar experiments: {}", similar.join(", "));
    }
    CliError::new(Exit::Usage, format!("{requested:?} is neither an experiment nor a suite file"), help)
}

/// Suggests up to three IDs or ID prefixes for a mistyped argument.
fn similar_ids<'a>(requested: &str, known: &'a [Plan]) -> Vec<&'a str> {
    let ids = known.iter().map(|plan| plan.id.as_str());
    let containing: Vec<&str> = ids.clone().filter(|id| id.contains(requested)).take(3).collect();
    if !containing.is_empty() {
        return containing;
    }
    let beginnings = ids.clone().flat_map(|id| id.match_indices('/').map(move |(end, _)| &id[..end]));
    let mistyped = similar(requested, beginnings.chain(ids.clone()).collect::<BTreeSet<&str>>());
    if !mistyped.is_empty() {
        return mistyped;
    }
    nearest(requested, ids.filter(|id| id.split('/').any(|part| requested.split('/').any(|one| one == part))))
}

/// As [`find_suite_files`], but a directory without any is an error.
pub fn require_suite_files(path: &Path) -> Result<Vec<PathBuf>> {
    let found = find_suite_files(path)?;
    if found.is_empty() {
        let message =
            format!("{}: the directory has no suite file (*.yaml with `kind: Experiment`)", path.display());
        return Err(CliError::new(Exit::Usage, message, "pass another directory").into());
    }
    Ok(found)
}

/// The file, or all suite files in the directory and below, sorted.
fn find_suite_files(path: &Path) -> Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    search(path, &mut BTreeSet::new(), &mut found)?;
    Ok(found)
}

/// Adds the suite files below `dir`. Skips directories that were already visited through a symbolic link.
fn search(dir: &Path, searched: &mut BTreeSet<PathBuf>, found: &mut Vec<PathBuf>) -> Result<()> {
    if !searched.insert(identity(dir)) {
        return Ok(());
    }
    let entries = fs::read_dir(dir).and_then(|entries| entries.collect::<Result<Vec<_>, _>>());
    let mut entries = entries.with_context(|| dir.display().to_string())?;
    // Skip hidden entries, in which editors, macOS and mounted ConfigMaps keep copies.
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries.iter().map(fs::DirEntry::path) {
        if entry.is_dir() {
            search(&entry, searched, found)?;
        } else if has_extension(&entry, &["yaml", "yml"]) {
            // Reading a FIFO could block forever. A broken link is reported when it is read.
            if entry.exists() && !entry.is_file() {
                let message = format!("{}: this is not a regular file", entry.display());
                return Err(CliError::new(Exit::Usage, message, "move it out of the directory").into());
            }
            if is_suite(&entry) {
                found.push(entry);
            }
        } else if has_extension(&entry, &["json"]) && entry.is_file() && is_json_suite(&entry) {
            found.push(entry);
        }
    }
    Ok(())
}

/// The canonical path, or `path` itself if it cannot be resolved.
fn identity(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Loads each file once, and reports the problems of all files together.
pub fn load_files(files: &[PathBuf]) -> Result<Vec<Plan>> {
    Ok(load_by_file(files)?.into_iter().flat_map(|(_, plans)| plans).collect())
}

fn load_by_file(files: &[PathBuf]) -> Result<Vec<(&Path, Vec<Plan>)>> {
    let mut all = Vec::new();
    let mut problems = Vec::new();
    let mut read = BTreeSet::new();
    let mut origins: BTreeMap<String, &Path> = BTreeMap::new();
    for path in files.iter().filter(|path| read.insert(identity(path))) {
        let name = path.display().to_string();
        let plans = match user_file::read(path).and_then(|text| Ok(load(&name, &text)?)) {
            Ok(plans) => plans,
            Err(error) => {
                problems.extend(error.downcast::<SuiteError>()?.0);
                continue;
            }
        };
        for plan in &plans {
            let lacks = profile_lacks(plan, &with_needed_nodes(&Profile::load(&plan.profile)?, [plan]));
            let id = &plan.id;
            let profile = &plan.profile;
            // This is an error in the file, not a reason to skip the experiment.
            if !lacks.is_empty() {
                let message = format!(
                    "{name}: {id} cannot run on profile {profile:?}: {}",
                    recoup_model::result::Reason::join(&lacks)
                );
                let help = "set spec.profile to one with more nodes; nothing was run";
                return Err(CliError::new(Exit::Usage, message, help).into());
            }
            if let Some(other) = origins.insert(id.clone(), path) {
                let message = format!("{} and {name} both contain the experiment {id}", other.display());
                return Err(CliError::new(Exit::Usage, message, "change metadata.name in one of them").into());
            }
        }
        all.push((path.as_path(), plans));
    }
    if problems.is_empty() { Ok(all) } else { Err(SuiteError(problems).into()) }
}
