//! `recoup merge`: makes one report of several runs.

use anyhow::{Context, Result};
use recoup_model::trials;
use recoup_report::write_all;

use crate::{
    args,
    exit::Exit,
    output::{find_run, print, read, results_text, tell},
};

pub fn merge(args: &args::Merge) -> Result<Exit> {
    let (mut runs, mut paths) = (Vec::new(), Vec::new());
    for path in &args.which {
        let run = read(&find_run(&args.runs.dir, path)?, false)?.recorded;
        // By content: a copy has another path, and shards that start together with one seed have the same name.
        if let Some((_, first)) = runs.iter().zip(&paths).find(|(known, _)| **known == run) {
            tell(&format!("warning: {} is the same run as {first}, and counts once", path.display()));
        } else {
            runs.push(run);
            paths.push(path.display());
        }
    }
    let merged = trials::merge::merge(runs).context("there are no runs")?;
    let written = write_all(&args.out, &merged)?;
    print(&results_text(&merged))?;
    written.iter().for_each(|path| tell(&format!("written: {}", path.display())));
    Ok(Exit::of_verdict(merged.verdict()))
}
