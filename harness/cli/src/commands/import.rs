//! `recoup import`: translates a file of another tool into a suite.

use anyhow::{Result, bail};
use recoup_import::{Options, translate};
use recoup_model::humanize::count;

use crate::{
    args,
    exit::{CliError, Exit},
    input::user_file,
    output::{print, tell},
};

pub fn import(args: &args::Import) -> Result<Exit> {
    let file = args.file.display().to_string();
    let text = user_file::read(&args.file)?;
    let suite_file = args.out.as_ref().map_or("SUITE".into(), |out| out.display().to_string());
    let translation =
        translate(&file, &text, &Options { values: args.set.iter().cloned().collect(), suite_file });
    let help = "docs/reference/import.md lists what is translated";
    let translation = translation.map_err(|error| CliError::new(Exit::Usage, error.to_string(), help))?;
    for part in &translation.untranslated {
        tell(&format!("NOT TRANSLATED  {file}, {part}"));
    }
    if translation.experiments == 0 {
        bail!(CliError::new(
            Exit::Usage,
            format!("{file}: no {} experiment could be translated", translation.tool),
            help
        ));
    }
    match &args.out {
        Some(out) => {
            user_file::create(out, &translation.suite, "pass a new file to --out; nothing was written")?
        }
        None => print(&translation.suite)?,
    }
    let translated =
        format!("{} of {} translated", count(translation.experiments, "experiment"), translation.tool);
    Ok(if translation.untranslated.is_empty() {
        tell(&format!("{translated}; comments in the suite explain differences in behaviour"));
        Exit::Passed
    } else {
        tell(&format!("{translated}, and {} skipped", count(translation.untranslated.len(), "part")));
        Exit::Inconclusive
    })
}
