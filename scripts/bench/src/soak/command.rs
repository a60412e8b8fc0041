//! `soak`: parses the arguments, writes the results file and prints the table.

use std::{
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail};
use clap::Args;

use super::{choose::Candidate, kill::Kill, kind, table};

/// Arguments of `soak`.
#[derive(Args)]
pub struct Soak {
    /// Number of runs to kill.
    #[arg(long, default_value_t = 100)]
    pub kills: u64,
    /// Random seed for experiments, kill times and targets.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Name of the kind cluster. It must have been created by recoup, and be healthy and otherwise unused.
    #[arg(long, default_value = "recoup-ha")]
    pub name: String,
    /// The recoup binary to run and kill [default: target/debug/recoup].
    #[arg(long)]
    pub recoup: Option<PathBuf>,
    /// On every Nth kill, also kill the reaper, so that cleanup depends on the nodes' own deadlines. 0 disables this.
    /// Experiments that change API objects keep their reaper.
    #[arg(long, default_value_t = 5)]
    pub alone: u64,
    /// On every Nth kill, kill the harness, the reaper and local timers, and delete the run directory, so that `recoup
    /// heal` has only the cluster's state to work from. 0 disables this.
    #[arg(long, default_value_t = 3)]
    pub whole_tree: u64,
    /// Output file, with one line of JSON per kill [default: target/soak-SEED.jsonl].
    #[arg(long)]
    pub out: Option<PathBuf>,
    /// Resume with the same seed, and append the remaining kills to the output file.
    #[arg(long, conflicts_with = "out")]
    pub resume: Option<PathBuf>,
    /// Run only experiments whose ID starts with this prefix.
    #[arg(long, default_value = "")]
    pub only: String,
}

/// Runs the soak test and prints the table.
///
/// # Errors
/// If there is no usable cluster, or something was left behind.
pub fn run(soak: &Soak) -> Result<()> {
    let default = || PathBuf::from(format!("target/soak-{}.jsonl", soak.seed));
    let path = soak.resume.clone().or_else(|| soak.out.clone()).unwrap_or_else(default);
    let mut kills = if soak.resume.is_some() { read(&path)? } else { Vec::new() };
    if soak.resume.is_none() && path.exists() {
        fs::rename(&path, path.with_extension("jsonl.old")).with_context(|| path.display().to_string())?;
    }
    let mut file = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&path)
        .with_context(|| path.display().to_string())?;
    let first = kills.len() as u64;
    let done = kills.iter().filter(|kill| kill.happened()).count() as u64;
    let mut on_kill = |kill: Kill| -> Result<()> {
        let line = serde_json::to_string(&kill)?;
        writeln!(file, "{line}")?;
        kills.push(kill);
        Ok(())
    };
    kind::soak(soak, first..first + soak.kills.saturating_sub(done), &mut on_kill)?;
    print!("{}", table::table(&kills));
    eprintln!("kills: {}", path.display());
    let bad = kills.iter().filter(|kill| !kill.failures().is_empty()).count();
    if bad > 0 {
        bail!("{bad} of {} kills were not cleaned up completely", kills.len());
    }
    Ok(())
}

fn read(path: &Path) -> Result<Vec<Kill>> {
    let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let lines = text.lines().enumerate();
    lines
        .map(|(index, line)| {
            serde_json::from_str(line).with_context(|| format!("{}:{}", path.display(), index + 1))
        })
        .collect()
}

impl Soak {
    /// Whether `--whole-tree` and `--alone` apply to a kill. At most one of them does.
    pub(super) fn kill_scope(&self, number: u64, candidate: &Candidate) -> (bool, bool) {
        let is_due = |every: u64| every > 0 && (number + 1).is_multiple_of(every);
        let whole_tree = is_due(self.whole_tree);
        (whole_tree, !whole_tree && is_due(self.alone) && candidate.has_only_node_faults())
    }
}
