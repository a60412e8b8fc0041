//! `recoup baseline`, which writes a baseline file, and the option `--baseline`, which reads one.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use recoup_model::{
    figure::count,
    plan::Plan,
    trials::{
        baseline::{Baseline, Derived, LEAST_TRIALS, derive, shows_doubling},
        simulated,
    },
};
use recoup_report::replace_file;

use crate::{
    args::Runs,
    exit::{CliError, Exit},
    output::{print, read_distinct, tell},
    terminal::terminal,
    user_file,
};

/// The end of the command's help.
pub const HELP: &str = include_str!("baseline-help.txt");

/// `recoup baseline`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Runs with at least five trials of each experiment in all: their directories, or their names in the --runs directory.
    #[arg(value_name = "RUN", required = true)]
    which: Vec<PathBuf>,
    #[command(flatten)]
    runs: Runs,
    /// Write to this file instead of stdout. It is replaced only if it is a baseline file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub fn baseline(args: &Args) -> Result<Exit> {
    let runs = read_distinct(&args.runs.dir, &args.which)?;
    let Derived { baseline, left_out } = derive(&runs).map_err(|error| {
        CliError::new(Exit::Usage, error.to_string(), "name only runs of one kind of cluster")
    })?;
    left_out.iter().for_each(|what| tell(&format!("LEFT OUT  {what}")));
    if baseline.experiments.is_empty() {
        let help = format!(
            "run experiments with milestones, and with --repeat {LEAST_TRIALS} or more; nothing was written"
        );
        bail!(CliError::new(Exit::Usage, "no milestone has a limit", help));
    }
    match &args.out {
        Some(out) => write(out, &baseline)?,
        None => print(&baseline.text())?,
    }
    let limits = baseline.experiments.values().flat_map(|limits| limits.milestones.values());
    let (all, tight) = (limits.clone().count(), limits.filter(|limit| shows_doubling(limit)).count());
    let mark = if runs.iter().any(simulated) { "SIMULATED: " } else { "" };
    let experiments = count(baseline.experiments.len(), "experiment");
    tell(&format!(
        "{mark}{} in {experiments}; twice the median exceeds {tight} of them",
        count(all, "limit")
    ));
    Ok(if left_out.is_empty() { Exit::Passed } else { Exit::Inconclusive })
}

fn write(out: &Path, baseline: &Baseline) -> Result<()> {
    if out.exists() && read(out).is_err() {
        let message = format!("{} exists, and is not a baseline file", out.display());
        bail!(CliError::new(Exit::Usage, message, "name another file; nothing was written"));
    }
    let name = out.file_name().unwrap_or_default().to_string_lossy();
    let written = replace_file(out.parent().unwrap_or(Path::new("")), &name, &baseline.text())?;
    tell(&format!("written: {}", written.display()));
    Ok(())
}

fn read(file: &Path) -> Result<Baseline> {
    Ok(Baseline::parse(&file.display().to_string(), &user_file::read(file)?)?)
}

/// Gives the plans the limits of a baseline file, and names those that it does not cover.
///
/// # Errors
/// If the file is wrong, or covers none of them.
pub fn apply(file: &Path, plans: &mut [Plan]) -> Result<()> {
    let name = file.display().to_string();
    let help = "docs/regressions.md describes baseline files; nothing was run";
    let unlimited = read(file).and_then(|baseline| Ok(baseline.apply(&name, plans)?));
    let unlimited = unlimited.map_err(|error| CliError::new(Exit::Usage, format!("{error:#}"), help))?;
    if plans.iter().all(|plan| plan.regression.is_none()) {
        bail!(CliError::new(Exit::Usage, format!("{name} has no limit for any of these experiments"), help));
    }
    if !unlimited.is_empty() {
        terminal().say(&format!(
            "warning: {name} has no limit for {}: only their budgets apply",
            unlimited.join(", ")
        ));
    }
    Ok(())
}
