//! `recoup merge`: makes one report of several runs.

use anyhow::{Context, Result};
use recoup_model::trials;
use recoup_report::{terminal, write_all};

use crate::{
    args,
    exit::Exit,
    output::{find_run, print, read},
};

pub fn merge(args: &args::Merge) -> Result<Exit> {
    let runs = args.which.iter().map(|run| Ok(read(&find_run(&args.runs.dir, run)?, false)?.recorded));
    let merged = trials::merge::merge(runs.collect::<Result<_>>()?).context("there are no runs")?;
    let written = write_all(&args.out, &merged)?;
    print(&terminal(&merged))?;
    written.iter().for_each(|path| eprintln!("written: {}", path.display()));
    Ok(Exit::of_verdict(merged.verdict()))
}
