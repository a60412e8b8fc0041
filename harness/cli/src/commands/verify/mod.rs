//! `recoup verify`: checks the files of an acceptance bundle against their checksums and against its record.

mod consistency;

use std::{collections::BTreeMap, fs, io::ErrorKind, path::Path};

use anyhow::{Context, Result};
use recoup_engine::{
    EVENTS,
    reader::{Reading, read_run},
};
use recoup_model::{
    acceptance::{self, AcceptanceFile},
    result::{ExperimentResult, RunResult},
    trials::repetition::group,
    upgrade::{LAST_WITHOUT_VERDICT, restore_former_verdict},
};

use self::consistency::Agreement;
use crate::{
    commands::accept::{QUESTIONS, RESULTS, SUMS, ask, derive_files, sums},
    exit::{CliError, Exit},
    output::{describe::join_lines, print},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The maximum number of entries in a bundle's directory. recoup writes nine.
const MAX_FILES: usize = 1000;
/// The maximum total size of a bundle. A run of all experiments takes about 20 MiB.
const MAX_BYTES: u64 = 1 << 30;

/// The problems found in a bundle, and the parts that cannot be verified.
#[derive(Default)]
struct Findings {
    /// The problems, keyed by file name.
    changed: BTreeMap<String, Vec<String>>,
    open: Vec<String>,
    /// The verdicts of an earlier version that this version corrects.
    corrected: Vec<String>,
    /// Files that another version wrote, whose verdicts and measurements are correct.
    worded_differently: Vec<&'static str>,
}

impl Findings {
    fn change(&mut self, name: &str, what: &str) {
        self.changed.entry(name.to_owned()).or_default().push(format!("{name} {what}"));
    }

    fn add(&mut self, name: &'static str, agreement: Agreement) {
        match agreement {
            Agreement::Agrees if name == RESULTS => {}
            Agreement::Agrees => self.worded_differently.push(name),
            Agreement::Unknown => {
                self.open.push(format!("{name} has verdicts or measurements that cannot be checked"))
            }
            Agreement::Contradicts => self.change(name, "does not match the record"),
        }
    }

    fn print(&self) -> Result<()> {
        let lines = self.changed.values().flatten().chain(&self.corrected).chain(&self.open);
        print(&lines.map(|line| join_lines(line) + "\n").collect::<String>())
    }
}

pub fn verify(dir: &Path) -> Result<Exit> {
    let mut found = Findings::default();
    check_entries(dir, &mut found)?;
    // A symbolic link could lead outside the bundle, and reading a pipe or device could block forever.
    if !found.changed.is_empty() {
        return found.print().map(|()| Exit::Failed);
    }
    compare_checksums(dir, &mut found)?;
    // The other files are derived from these, so these must be intact.
    if [SUMS, EVENTS, QUESTIONS].iter().any(|name| found.changed.contains_key(*name)) {
        return found.print().map(|()| Exit::Failed);
    }
    let intact = found.changed.is_empty();
    // Pass the file itself. Given a directory, the reader would prefer an uncompressed record.
    let mut reading = read_run(&dir.join(EVENTS), true)?;
    let file = read_questions(dir, &reading.judged)?;
    ask(&file, &mut reading.recorded);
    ask(&file, &mut reading.judged);
    let maker = &reading.judged.recoup;
    compare_files(dir, &file, &reading, &mut found)?;
    if reading.judged.incomplete {
        found.open.push("the record is incomplete".to_owned());
    }
    let is_consistent = found.changed.is_empty() && found.open.is_empty();
    if is_consistent && !found.corrected.is_empty() && !is_later(maker) {
        found.open.push(format!(
            "all files match their checksums and what recoup {maker} recorded, but recoup {VERSION} corrects \
             these verdicts: make a new bundle"
        ));
        return found.print().map(|()| Exit::Inconclusive);
    }
    if is_consistent && found.corrected.is_empty() {
        let mut text = "all files match their checksums and the record\n".to_owned();
        if !found.worded_differently.is_empty() {
            text += &format!(
                "recoup {maker} made this bundle, and this is {VERSION}: in {}, verdicts and measurements were compared, \
                 and the wording was not\n",
                found.worded_differently.join(", ")
            );
        }
        let answers = group(reading.judged.answers.iter().map(|one| (one.answer, ())));
        let answers: Vec<String> =
            answers.iter().map(|(answer, all)| format!("{} {answer}", all.len())).collect();
        let simulated = if reading.judged.simulated { "SIMULATED " } else { "" };
        print(&format!("{text}{simulated}answers to the acceptance questions: {}\n", answers.join(", ")))?;
        return Ok(Exit::Passed);
    }
    // The files of a later version may mean something else.
    let is_changed = !intact || !found.changed.is_empty() && !is_later(maker);
    if maker != VERSION && !is_changed {
        found.open.push(format!(
            "this is recoup {VERSION}, whose verdicts and reports may differ: use recoup {maker}, which \
             made this bundle"
        ));
    }
    found.print()?;
    Ok(if is_changed { Exit::Failed } else { Exit::Inconclusive })
}

fn is_later(version: &str) -> bool {
    let numbers =
        |version: &str| version.split(['.', '-']).map_while(|part| part.parse().ok()).collect::<Vec<u64>>();
    numbers(version) > numbers(VERSION)
}

/// Finds links, pipes and devices, and rejects a bundle that is too large. Opens no file.
fn check_entries(dir: &Path, found: &mut Findings) -> Result<()> {
    let place = || dir.display().to_string();
    let mut bytes = 0_u64;
    for (number, entry) in fs::read_dir(dir).with_context(place)?.enumerate() {
        let entry = entry.with_context(place)?;
        // `DirEntry::metadata` does not follow symbolic links.
        let metadata = entry.metadata().with_context(place)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_read = [SUMS, EVENTS, QUESTIONS].contains(&name.as_str());
        if !metadata.is_file() && (is_read || !metadata.is_dir()) {
            found.change(&name, "is not a regular file");
        }
        bytes = bytes.saturating_add(metadata.len());
        if number >= MAX_FILES || bytes > MAX_BYTES {
            let message =
                format!("{}: a bundle has at most {MAX_FILES} files and {} GiB", place(), MAX_BYTES >> 30);
            return Err(CliError::new(Exit::Record, message, "pass the directory that `accept` wrote").into());
        }
    }
    Ok(())
}

fn compare_checksums(dir: &Path, found: &mut Findings) -> Result<()> {
    let path = dir.join(SUMS);
    let text = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            found.change(SUMS, "is missing");
            return Ok(());
        }
        text => text.with_context(|| path.display().to_string())?,
    };
    let text = String::from_utf8_lossy(&text);
    let mut written = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let is_new = line.split_once("  ").is_some_and(|(sum, name)| written.insert(name, sum).is_none());
        if !is_new || number > MAX_FILES {
            found.change(SUMS, &format!("was changed: line {number} is malformed or repeats a file name"));
            return Ok(());
        }
    }
    let present = sums(dir)?;
    let mut names: Vec<&str> = written.keys().copied().chain(present.keys().map(String::as_str)).collect();
    names.extend([EVENTS, QUESTIONS]);
    names.sort_unstable();
    names.dedup();
    for name in names {
        match (written.get(name), present.get(name)) {
            (_, None) => found.change(name, "is missing"),
            (None, Some(_)) => found.change(name, "was added"),
            (Some(then), Some(now)) if then != now => found.change(name, "was changed"),
            _ => {}
        }
    }
    Ok(())
}

fn read_questions(dir: &Path, judged: &RunResult) -> Result<AcceptanceFile> {
    let path = dir.join(QUESTIONS);
    let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    acceptance::load(QUESTIONS, &text).map_err(|error| {
        let help = format!("use recoup {}, which made this bundle", judged.recoup);
        CliError::new(Exit::Record, error.to_string(), help).into()
    })
}

/// Compares each file that has a correct checksum with the file derived from the record. Files of this
/// version must be identical. For other versions, only verdicts and measurements are compared.
fn compare_files(dir: &Path, file: &AcceptanceFile, reading: &Reading, found: &mut Findings) -> Result<()> {
    let read = |name: &str| {
        let path = dir.join(name);
        path.is_file().then(|| fs::read(&path).with_context(|| path.display().to_string())).transpose()
    };
    let is_own = reading.judged.recoup == VERSION;
    let reported = read(RESULTS)?.and_then(|bytes| serde_json::from_slice::<RunResult>(&bytes).ok());
    // The record has the results as the other version judged them.
    let (of_results, mut basis) = match &reported {
        Some(reported) if !is_own => consistency::results(reported, reading),
        _ => (Agreement::Contradicts, reading.judged.clone()),
    };
    if !is_own && reported.as_ref().is_none_or(|reported| reported.format <= LAST_WITHOUT_VERDICT) {
        restore_former_verdict(&mut basis);
    }
    if of_results != Agreement::Contradicts {
        found.corrected = compare_verdicts(&basis, &reading.judged);
        let answers =
            basis.answers.iter().zip(&reading.judged.answers).filter(|(then, now)| then.answer != now.answer);
        found.corrected.extend(answers.map(|(then, now)| {
            format!(
                "README.md has {} for {:?}, and the record gives {}",
                then.answer, then.question.question, now.answer
            )
        }));
    }
    let derived = derive_files(file, &basis)?;
    for entry in fs::read_dir(dir).with_context(|| dir.display().to_string())? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let mut known = derived.iter().map(|(name, _)| *name).chain([SUMS, EVENTS, QUESTIONS]);
        if !known.any(|known| known == name) && !found.changed.contains_key(&name) {
            found.change(&name, "was added");
        }
    }
    for (name, derived) in derived {
        if found.changed.contains_key(name) {
            continue;
        }
        match (read(name)?, &reported) {
            (None, _) => found.change(name, "is missing"),
            (Some(bytes), _) if bytes == derived.as_bytes() => {}
            (Some(_), Some(reported)) if name == RESULTS => {
                let verdicts = compare_verdicts(reported, &reading.judged);
                if of_results == Agreement::Contradicts && !verdicts.is_empty() {
                    found.changed.insert(name.to_owned(), verdicts);
                } else {
                    found.add(name, of_results);
                }
            }
            (Some(_), _) if is_own || name == RESULTS => found.add(name, Agreement::Contradicts),
            (Some(bytes), _) => {
                found.add(name, consistency::file(name, &String::from_utf8_lossy(&bytes), &derived))
            }
        }
    }
    Ok(())
}

/// Describes the verdicts in `results.json` that the record does not support.
fn compare_verdicts(reported: &RunResult, judged: &RunResult) -> Vec<String> {
    let pairs = reported.experiments.iter().zip(&judged.experiments);
    let differ = pairs.filter(|(one, other)| (&one.id, one.verdict) != (&other.id, other.verdict));
    let describe = |(reported, judged): (&ExperimentResult, &ExperimentResult)| {
        format!(
            "{RESULTS} has {}: {}, and the record gives {}: {}",
            reported.id, reported.verdict, judged.id, judged.verdict
        )
    };
    let has = reported.experiments.len();
    let gives = judged.experiments.len();
    let number = (has != gives).then(|| format!("{RESULTS} has {has} results, and the record gives {gives}"));
    differ.map(describe).chain(number).collect()
}
