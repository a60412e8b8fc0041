//! `recoup baseline`: writes a baseline file.

use std::path::Path;

use anyhow::{Result, bail};
use recoup_model::{
    humanize::count,
    trials::{
        baseline::{Baseline, DerivedBaseline, MIN_REPETITIONS, derive, shows_doubling},
        simulated,
    },
};
use recoup_report::replace_file;

use crate::{
    args,
    exit::{CliError, Exit},
    input::{baseline::read, records::read_distinct},
    output::{print, tell},
};

pub fn baseline(args: &args::Baseline) -> Result<Exit> {
    let runs = read_distinct(&args.runs.dir, &args.which)?;
    let DerivedBaseline { baseline, omitted } = derive(&runs).map_err(|error| {
        CliError::new(Exit::Usage, error.to_string(), "pass only runs on the same type of cluster")
    })?;
    omitted.iter().for_each(|what| tell(&format!("OMITTED  {what}")));
    if baseline.experiments.is_empty() {
        let help = format!(
            "run experiments with milestones, and with --repeat {MIN_REPETITIONS} or more; nothing was written"
        );
        bail!(CliError::new(Exit::Usage, "no limit could be derived for any milestone", help));
    }
    match &args.out {
        Some(out) => write(out, &baseline)?,
        None => print(&baseline.text())?,
    }
    let limits = baseline.experiments.values().flat_map(|limits| limits.milestones.values());
    let all = limits.clone().count();
    let tight = limits.filter(|limit| shows_doubling(limit)).count();
    let mark = if runs.iter().any(simulated) { "SIMULATED: " } else { "" };
    let experiments = count(baseline.experiments.len(), "experiment");
    tell(&format!(
        "{mark}{} in {experiments}; {tight} of them would detect a recovery that takes twice the median",
        count(all, "limit")
    ));
    Ok(if omitted.is_empty() { Exit::Passed } else { Exit::Inconclusive })
}

fn write(out: &Path, baseline: &Baseline) -> Result<()> {
    if out.exists() && read(out).is_err() {
        let message = format!("{} exists, and is not a baseline file", out.display());
        bail!(CliError::new(Exit::Usage, message, "pass another file to --out; nothing was written"));
    }
    let name = out.file_name().unwrap_or_default().to_string_lossy();
    let written = replace_file(out.parent().unwrap_or(Path::new("")), &name, &baseline.text())?;
    tell(&format!("written: {}", written.display()));
    Ok(())
}
