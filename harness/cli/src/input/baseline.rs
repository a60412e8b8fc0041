//! Reads baseline files.

use std::path::Path;

use anyhow::{Result, bail};
use recoup_model::{plan::Plan, trials::baseline::Baseline};

use crate::{
    exit::{CliError, Exit},
    input::user_file,
    output::terminal::terminal,
};

pub fn read(file: &Path) -> Result<Baseline> {
    Ok(Baseline::parse(&file.display().to_string(), &user_file::read(file)?)?)
}

/// Adds the limits of a baseline file to the plans, and warns about plans that the file does not cover.
///
/// # Errors
/// If the file is invalid, or covers none of the plans.
pub fn apply(file: &Path, plans: &mut [Plan]) -> Result<()> {
    let name = file.display().to_string();
    let help = "docs/reference/baselines.md describes baseline files; nothing was run";
    let unlimited = read(file).and_then(|baseline| Ok(baseline.apply(&name, plans)?));
    let unlimited = unlimited.map_err(|error| CliError::new(Exit::Usage, format!("{error:#}"), help))?;
    if plans
        .iter()
        .all(|plan| plan.regression.is_none() && plan.turns.iter().all(|turns| turns.limits.is_empty()))
    {
        bail!(CliError::new(Exit::Usage, format!("{name} has no limit for any of these experiments"), help));
    }
    if !unlimited.is_empty() {
        terminal().say(&format!(
            "warning: {name} has no limit for {}: only their budgets apply",
            unlimited.join(", ")
        ));
    }
    Ok(())
}
