//! `recoup merge`: merges several runs into one report, with a table by Kubernetes version.

use anyhow::{Context, Result};
use recoup_model::{
    result::Verdicts,
    trials::{self, versions::versions},
};
use recoup_report::{untested_terminal, versions_terminal, write_all, write_versions};

use crate::{
    args,
    exit::Exit,
    input::records::read_distinct,
    output::{print, results_text, tell},
};

pub fn merge(args: &args::Merge) -> Result<Exit> {
    let runs = read_distinct(&args.runs.dir, &args.which)?;
    let table = versions(&runs, &args.kubernetes);
    let mut merged = trials::merge::merge(runs).context("there are no runs")?;
    merged.incomplete |= !table.missing.is_empty();
    recoup_judge::conclude(&mut merged);
    let mut written = write_all(&args.out, &merged)?;
    written.extend(write_versions(&args.out, &table)?);
    if table.versions.len() > 1 && merged.exploration.is_some() {
        print(&format!("{}{}", versions_terminal(&table), results_text(&merged)))?;
    } else if table.versions.len() > 1 {
        let verdict = merged.verdict;
        let counts = Verdicts::of(&merged.experiments);
        print(&format!("{}{}{verdict}: {counts}\n", versions_terminal(&table), untested_terminal(&merged)))?;
    } else {
        table.missing.iter().try_for_each(|what| print(&format!("MISSING: {what}.\n")))?;
        print(&results_text(&merged))?;
    }
    written.iter().for_each(|path| tell(&format!("written: {}", path.display())));
    Ok(Exit::of_verdict(merged.verdict))
}
