//! `recoup compare`: compares two recorded runs.

use std::path::Path;

use anyhow::Result;
use recoup_model::{result::RunResult, trials::compare};
use recoup_report::{comparison_json, comparison_markdown, comparison_terminal};

use crate::{
    args::{self, ComparisonFormat},
    exit::Exit,
    output::{find_run, print, read},
};

pub fn compare(args: &args::Compare) -> Result<Exit> {
    let results =
        |run: &Path| -> Result<RunResult> { Ok(read(&find_run(&args.runs.dir, run)?, false)?.recorded) };
    let comparison = compare::compare(&results(&args.before)?, &results(&args.after)?);
    print(&match args.output {
        ComparisonFormat::Json => comparison_json(&comparison)?,
        ComparisonFormat::Text => comparison_terminal(&comparison),
        ComparisonFormat::Markdown => comparison_markdown(&comparison),
    })?;
    Ok(if args.fail_on_slower && comparison.slower() { Exit::Failed } else { Exit::Passed })
}
