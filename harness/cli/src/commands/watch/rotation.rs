//! Deletes the records of old rounds to stay within `--max-size`.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use recoup_engine::undo_log;
use recoup_model::objective::RoundOutcome;

/// The marker file that holds a round's result. Directories without this file are never deleted.
const MARK: &str = "round";

/// Marks a directory as a round. `ending` is `None` while the round runs, and stays so if the process is
/// killed.
pub fn mark(dir: &Path, ending: Option<RoundOutcome>) -> Result<()> {
    let file = dir.join(MARK);
    fs::write(&file, ending.map_or("unfinished", RoundOutcome::label))
        .with_context(|| file.display().to_string())
}

/// The retention priority of a round. Rounds with lower values are deleted first.
fn retention_priority(mark: &str) -> u8 {
    let is = |ending: RoundOutcome| ending.label() == mark;
    match () {
        () if is(RoundOutcome::Unstarted) || is(RoundOutcome::Skipped) => 0,
        () if is(RoundOutcome::Pass) => 1,
        () if is(RoundOutcome::Fail) => 3,
        () => 2,
    }
}

fn size(dir: &Path) -> io::Result<u64> {
    let each = fs::read_dir(dir)?.map(|entry| {
        let entry = entry?;
        let found = entry.metadata()?;
        if found.is_dir() { size(&entry.path()) } else { Ok(found.len()) }
    });
    each.sum()
}

/// Deletes rounds, by lowest priority and then by age, until the rest fit into `limit` bytes. Keeps the
/// latest round, and every round with faults to undo.
pub fn rotate(runs: &Path, limit: u64, latest: &Path) -> Result<()> {
    let name = || runs.display().to_string();
    let dirs = fs::read_dir(runs).with_context(name)?.flatten().map(|entry| entry.path());
    let marked = dirs.filter_map(|dir| {
        Some((retention_priority(&fs::read_to_string(dir.join(MARK)).ok()?), size(&dir).ok()?, dir))
    });
    let mut rounds: Vec<(u8, u64, PathBuf)> = marked.collect();
    let mut total: u64 = rounds.iter().map(|(_, size, _)| size).sum();
    if total <= limit {
        return Ok(());
    }
    let found = undo_log::find(runs)?;
    let is_needed = |dir: &Path| {
        found.unhealed.iter().any(|(other, _)| other == dir)
            || found.unreadable.iter().any(|one| one.path.starts_with(dir))
    };
    // A run's name begins with its start time.
    rounds.sort_by(|a, b| (a.0, &a.2).cmp(&(b.0, &b.2)));
    // The latest round's reaper may still lock its undo log, which `undo_log::find` then omits.
    for (_, size, dir) in rounds.iter().filter(|(.., dir)| dir != latest && !is_needed(dir)) {
        if total > limit {
            fs::remove_dir_all(dir).with_context(|| dir.display().to_string())?;
            total -= size;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_rounds_go_last_and_other_runs_never() {
        let runs = tempfile::tempdir().unwrap();
        let endings = [
            Some(RoundOutcome::Fail),
            None,
            Some(RoundOutcome::Pass),
            Some(RoundOutcome::Inconclusive),
            Some(RoundOutcome::Pass),
            Some(RoundOutcome::Pass),
        ];
        for (n, ending) in endings.iter().enumerate() {
            let dir = runs.path().join(n.to_string());
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join("record"), [0; 1000]).unwrap();
            ending.iter().for_each(|ending| mark(&dir, Some(*ending)).unwrap());
        }
        let left = |limit| {
            rotate(runs.path(), limit, &runs.path().join("5")).unwrap();
            (0..6).filter(|n| runs.path().join(n.to_string()).exists()).collect::<Vec<_>>()
        };
        assert_eq!(left(4100), [0, 1, 3, 4, 5]);
        assert_eq!(left(2100), [0, 1, 5]);
        assert_eq!(left(1), [1, 5]);
    }
}
