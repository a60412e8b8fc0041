//! `recoup import`: translates a file of another tool into a suite.

use std::path::PathBuf;

use anyhow::{Result, bail};
use recoup_import::{Options, translate};
use recoup_model::figure::count;

use crate::{
    exit::{CliError, Exit},
    output::{print, tell},
    user_file,
};

/// The end of its help.
pub const HELP: &str = "The exit code is 0 if everything is translated, 3 if parts are left out, and 2 if nothing is translated.";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A policy of PowerfulSeal, an experiment of Chaos Toolkit, or a scenario file of krkn.
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Write the suite to this new file instead of stdout.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    /// A value of Chaos Toolkit's `configuration`. The environment is not read. May be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = value)]
    pub set: Vec<(String, String)>,
}

fn value(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write it as in service_url=http://shop.example.com")?;
    Ok((name.to_owned(), value.to_owned()))
}

pub fn import(args: &Args) -> Result<Exit> {
    let (file, text) = (args.file.display().to_string(), user_file::read(&args.file)?);
    let suite_file = args.out.as_ref().map_or("SUITE".into(), |out| out.display().to_string());
    let translation =
        translate(&file, &text, &Options { values: args.set.iter().cloned().collect(), suite_file });
    let help = "docs/import.md lists what is translated";
    let translation = translation.map_err(|error| CliError::new(Exit::Usage, error.to_string(), help))?;
    for part in &translation.untranslated {
        tell(&format!("NOT TRANSLATED  {file}, {part}"));
    }
    if translation.experiments == 0 {
        bail!(CliError::new(
            Exit::Usage,
            format!("{file}: no experiment for {} is translated", translation.tool),
            help
        ));
    }
    match &args.out {
        Some(out) => user_file::create(out, &translation.suite, "name a new file; nothing was written")?,
        None => print(&translation.suite)?,
    }
    let translated =
        format!("{} of {} translated", count(translation.experiments, "experiment"), translation.tool);
    Ok(if translation.untranslated.is_empty() {
        tell(&format!("{translated}; comments say where the meaning differs"));
        Exit::Passed
    } else {
        tell(&format!("{translated}, and {} left out", count(translation.untranslated.len(), "part")));
        Exit::Inconclusive
    })
}
