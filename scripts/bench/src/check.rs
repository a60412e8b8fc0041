//! `check`: breaks down the duration of `recoup check`, to compare several builds of recoup.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use recoup_engine::reader::read_run;
use recoup_model::{
    result::{RunResult, Verdict},
    stats::special::median,
    time::Offset,
};
use serde::Serialize;

use crate::{machine::HostInfo, table::write};

/// Arguments of `check`.
#[derive(clap::Args, Clone, Debug)]
pub struct Args {
    /// recoup binaries to run one after another, or the run directories of finished checks.
    #[arg(required = true)]
    builds: Vec<PathBuf>,
    /// Output directory for check.md, check.json and the runs.
    #[arg(long, default_value = "target/bench")]
    out: PathBuf,
    /// The arguments of `recoup check`.
    #[arg(last = true)]
    arguments: Vec<String>,
}

/// The times of one check, in seconds.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Profile {
    version: String,
    #[serde(rename = "whole")]
    total: u64,
    /// The time from the application's installation to the first trial.
    learning: f64,
    /// Experiment durations in ascending order. Passed trials are grouped by type, and other experiments by
    /// purpose.
    experiments: BTreeMap<String, Vec<f64>>,
}

/// Runs the builds, and writes a table for each.
pub fn run(args: &Args) -> Result<()> {
    let mut text = format!("{}\n", HostInfo::read().describe());
    let mut profiles = Vec::new();
    for build in &args.builds {
        let dir = if build.is_dir() { build.clone() } else { run_check(build, args)? };
        let profile = Profile::of(&read_run(&dir, false)?.recorded)
            .with_context(|| format!("{} is not a check, or has no trials", dir.display()))?;
        profile.describe(&mut text)?;
        profiles.push(profile);
    }
    write(&args.out, "check", &text, &serde_json::to_string_pretty(&profiles)?)
}

/// Runs a check with the given binary, and returns the run directory.
fn run_check(program: &Path, args: &Args) -> Result<PathBuf> {
    fs::create_dir_all(&args.out)?;
    let runs = tempfile::Builder::new().prefix("check-").tempdir_in(&args.out)?.keep();
    let mut command = Command::new(program);
    command.args(["check", "--runs"]).arg(&runs).args(&args.arguments);
    let status = command.status().with_context(|| program.display().to_string())?;
    ensure!(matches!(status.code(), Some(0 | 1 | 3)), "{} has no verdict: {status}", program.display());
    Ok(fs::read_dir(&runs)?.next().context("the check wrote no run directory")??.path())
}

impl Profile {
    /// Counts each experiment until the next one starts on the same cluster, to include the time for repairs.
    fn of(run: &RunResult) -> Option<Profile> {
        let check = run.check.as_ref()?;
        let mut next_starts: BTreeMap<&str, Offset> = BTreeMap::new();
        let mut experiments: BTreeMap<String, Vec<f64>> = BTreeMap::new();
        for experiment in run.experiments.iter().rev() {
            let end =
                next_starts.insert(&experiment.instance, experiment.started).unwrap_or(experiment.ended);
            let group = match check.trials.iter().find(|trial| trial.id == experiment.id) {
                Some(trial) if experiment.verdict == Verdict::Pass => &trial.group,
                Some(_) => "trials that did not pass",
                None => experiment.id.split('/').next()?,
            };
            experiments
                .entry(group.to_owned())
                .or_default()
                .push(end.since(experiment.started).as_secs_f64());
        }
        experiments.values_mut().for_each(|times| times.sort_by(f64::total_cmp));
        let first_trial = run.experiments.iter().find(|experiment| experiment.id.starts_with("check/"))?;
        let first_run =
            run.experiments.iter().find(|experiment| experiment.instance == first_trial.instance)?;
        Some(Profile {
            version: run.recoup.clone(),
            total: check.took.0.as_secs(),
            learning: first_trial.started.since(first_run.started).as_secs_f64(),
            experiments,
        })
    }

    fn describe(&self, text: &mut String) -> Result<()> {
        let Profile { version, total, learning, experiments } = self;
        writeln!(text, "\n## recoup {version}\n")?;
        writeln!(
            text,
            "The check took {total} s. Its first trial began {learning:.0} s after the installation.\n"
        )?;
        writeln!(text, "| experiments | number | median | sum |\n| --- | ---: | ---: | ---: |")?;
        for (group, times) in experiments {
            let number = times.len();
            let median = median(times);
            let sum: f64 = times.iter().sum();
            writeln!(text, "| {group} | {number} | {median:.1} s | {sum:.0} s |")?;
        }
        Ok(())
    }
}
