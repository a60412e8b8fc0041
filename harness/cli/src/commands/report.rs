//! `recoup report`: prints a recorded run in one of several formats.

use anyhow::{Context, Result};
use recoup_report::{html, json, junit, printable, summary};

use crate::{
    args::{self, ReportFormat},
    input::records::{find_run_or_latest, read},
    output::{print, results_text, tell},
};

/// Succeeds if the report was written, regardless of the run's verdict.
pub fn report(args: &args::Report) -> Result<()> {
    let run = &read(&find_run_or_latest(&args.runs.dir, args.run.as_deref())?, false)?.recorded;
    let text = match args.output {
        ReportFormat::Text => printable(&results_text(run)),
        ReportFormat::Html => html(run),
        ReportFormat::Junit => junit(run)?,
        ReportFormat::Json => json(run)?,
        ReportFormat::Markdown => summary(run),
    };
    let Some(file) = &args.out else { return print(&text) };
    std::fs::write(file, text).with_context(|| file.display().to_string())?;
    tell(&format!("written: {}", file.display()));
    Ok(())
}
