//! `recoup report`: prints a recorded run in one of several formats.

use std::path::Path;

use anyhow::{Context, Result};
use clap::ValueEnum;
use recoup_report::{html, json, junit, printable, summary};

use crate::{
    args::{self, ReportFormat},
    exit::{CliError, Exit},
    input::records::{find_run_or_latest, read},
    output::{print, results_text, tell},
};

/// Succeeds if the report was written, regardless of the run's verdict.
pub fn report(args: &args::Report) -> Result<()> {
    let (format, file) = destination(args)?;
    let run = &read(&find_run_or_latest(&args.runs.dir, args.run.as_deref())?, false)?.recorded;
    let text = match format {
        ReportFormat::Text => printable(&results_text(run)),
        ReportFormat::Html => html(run),
        ReportFormat::Junit => junit(run)?,
        ReportFormat::Json => json(run)?,
        ReportFormat::Markdown => summary(run),
    };
    let Some(file) = file else { return print(&text) };
    std::fs::write(file, text).with_context(|| file.display().to_string())?;
    // A mistyped format is treated as a file name, so tell the user where the report went.
    tell(&format!("written: {}", file.display()));
    Ok(())
}

/// The format, and the file if there is one. `--output` may be either.
fn destination(args: &args::Report) -> Result<(ReportFormat, Option<&Path>), CliError> {
    let output = args.output.as_deref();
    let named = output.and_then(|output| ReportFormat::from_str(output.to_str()?, false).ok());
    let (format, file) = match (args.format, named) {
        (None, Some(format)) => (format, None),
        (format, _) => (format.unwrap_or(ReportFormat::Text), output),
    };
    if let (Some(file), Some(_)) = (file, &args.out) {
        let message =
            format!("--output {} is not a format, and --out already specifies a file", file.display());
        return Err(CliError::new(
            Exit::Usage,
            message,
            "the formats are text, html, junit, json and markdown",
        ));
    }
    Ok((format, file.or(args.out.as_deref())))
}
