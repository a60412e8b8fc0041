//! `recoup verify`: checks the files of an acceptance bundle against their checksums and against its record.

use std::{collections::BTreeMap, fs, io::ErrorKind, path::Path};

use anyhow::{Context, Result};
use recoup_engine::{EVENTS, reader::read_run};
use recoup_model::{
    acceptance,
    result::{ExperimentResult, RunResult},
};

use crate::{
    accept::{QUESTIONS, RESULTS, SUMS, derive_files, sums},
    exit::{CliError, Exit},
    output::print,
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub fn verify(dir: &Path) -> Result<Exit> {
    let changed = compare_checksums(dir)?;
    let mut text: String = changed.values().map(|problem| format!("{problem}\n")).collect();
    // The other files are derived from these, so these must be intact.
    let sources = [SUMS, EVENTS, QUESTIONS];
    if sources.iter().any(|name| changed.contains_key(*name)) {
        print(&text)?;
        return Ok(Exit::Failed);
    }
    let judged = read_run(dir, true)?.judged;
    let differences = find_differences(dir, &judged, &changed)?;
    text.extend(differences.iter().map(|difference| format!("{difference}\n")));
    let exit = match (changed.is_empty(), differences.is_empty()) {
        (true, true) => {
            text = "all files match their checksums and the record\n".to_owned();
            Exit::Passed
        }
        (intact, false) if judged.recoup != VERSION => {
            text += &format!(
                "this is recoup {VERSION}, which may judge and write differently: use recoup {}, which made this \
                 bundle\n",
                judged.recoup
            );
            if intact { Exit::Inconclusive } else { Exit::Failed }
        }
        _ => Exit::Failed,
    };
    print(&text)?;
    Ok(exit)
}

/// The checksum problems, by file.
fn compare_checksums(dir: &Path) -> Result<BTreeMap<String, String>> {
    let found = sums(dir)?;
    let path = dir.join(SUMS);
    let written = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok([(SUMS.to_owned(), format!("{SUMS} is missing"))].into());
        }
        written => written.with_context(|| path.display().to_string())?,
    };
    let lines = written.lines().filter_map(|line| line.split_once("  "));
    let written: BTreeMap<&str, &str> = lines.map(|(sum, name)| (name, sum)).collect();
    let names = written.keys().copied().chain(found.keys().map(String::as_str)).chain([EVENTS, QUESTIONS]);
    let problem = |name: &str| match (written.get(name), found.get(name)) {
        (_, None) => Some(format!("{name} is missing")),
        (None, Some(_)) => Some(format!("{name} was added")),
        (Some(then), Some(now)) => (then != now).then(|| format!("{name} was changed")),
    };
    Ok(names.filter_map(|name| Some((name.to_owned(), problem(name)?))).collect())
}

/// Files that have correct checksums but differ from what is derived from the record.
fn find_differences(
    dir: &Path,
    judged: &RunResult,
    changed: &BTreeMap<String, String>,
) -> Result<Vec<String>> {
    let path = dir.join(QUESTIONS);
    let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let file = acceptance::load(QUESTIONS, &text).map_err(|error| {
        let help = format!("use recoup {}, which made this bundle", judged.recoup);
        CliError::new(Exit::Record, error.to_string(), help)
    })?;
    let mut differences = Vec::new();
    for (name, derived) in derive_files(&file, judged)? {
        if changed.contains_key(name) {
            continue;
        }
        let path = dir.join(name);
        let claimed = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                differences.push(format!("{name} is missing"));
                continue;
            }
            claimed => claimed.with_context(|| path.display().to_string())?,
        };
        if claimed != derived.as_bytes() {
            let verdicts = if name == RESULTS { compare_verdicts(&claimed, judged) } else { Vec::new() };
            if verdicts.is_empty() {
                differences.push(format!("{name} does not follow from the record"));
            }
            differences.extend(verdicts);
        }
    }
    Ok(differences)
}

/// Claimed verdicts that the record does not support.
fn compare_verdicts(claimed: &[u8], judged: &RunResult) -> Vec<String> {
    let Ok(claimed) = serde_json::from_slice::<RunResult>(claimed) else { return Vec::new() };
    let pairs = claimed.experiments.iter().zip(&judged.experiments);
    let differ = pairs.filter(|(one, other)| (&one.id, one.verdict) != (&other.id, other.verdict));
    let describe = |(claimed, judged): (&ExperimentResult, &ExperimentResult)| {
        format!(
            "{RESULTS} has {}: {}, and the record gives {}: {}",
            claimed.id, claimed.verdict, judged.id, judged.verdict
        )
    };
    differ.map(describe).collect()
}
