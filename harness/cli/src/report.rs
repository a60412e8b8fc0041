//! `recoup report`: prints a recorded run in one of several formats.

use anyhow::{Context, Result};
use recoup_report::{html, json, junit, summary, terminal};

use crate::{
    args::{self, ReportFormat},
    output::{find_run, print, read},
};

pub fn report(args: &args::Report) -> Result<()> {
    let run = &read(&find_run(&args.runs.dir, &args.run)?, false)?.recorded;
    let text = match args.output {
        ReportFormat::Text => terminal(run),
        ReportFormat::Html => html(run),
        ReportFormat::Junit => junit(run)?,
        ReportFormat::Json => json(run)?,
        ReportFormat::Markdown => summary(run),
    };
    match &args.out {
        None => print(&text),
        Some(path) => std::fs::write(path, text).with_context(|| path.display().to_string()),
    }
}
