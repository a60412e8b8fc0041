//! The results of the controls, as a table and for the documentation.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result};
use recoup_model::{cluster::topology::ProviderKind, result::Verdict};

use crate::{control::Control, run::ControlVerdict};

/// The result of one control on one provider.
pub struct Row {
    name: String,
    why: String,
    experiment: String,
    provider: ProviderKind,
    expected: Verdict,
    actual: Option<Verdict>,
    caught: bool,
    kubernetes: String,
}

impl Row {
    /// The row of a control. `outcome` is `None` if the control could not run.
    pub fn new(control: &Control, provider: ProviderKind, outcome: Option<&ControlVerdict>) -> Row {
        Row {
            name: control.name.clone(),
            why: control.spec.why.clone(),
            experiment: control.plan.id.clone(),
            provider,
            expected: control.spec.expect.with(provider),
            actual: outcome.map(|outcome| outcome.actual),
            caught: outcome.is_some_and(|outcome| outcome.caught),
            kubernetes: outcome.map(|outcome| outcome.kubernetes.clone()).unwrap_or_default(),
        }
    }
}

/// Formats the results as a Markdown table, in execution order.
pub fn table(rows: &[Row]) -> String {
    let mut text = String::from(
        "| control | defect that must be noticed | experiment | on | expected verdict | verdict | noticed |\n\
         | --- | --- | --- | --- | --- | --- | --- |\n",
    );
    for row in rows {
        let actual = row.actual.map_or("none".to_owned(), |actual| actual.to_string());
        let caught = if row.caught { "yes" } else { "**no**" };
        let Row { name, why, experiment, provider, expected, .. } = row;
        text +=
            &format!("| {name} | {why} | {experiment} | {provider} | {expected} | {actual} | {caught} |\n");
    }
    let caught = rows.iter().filter(|row| row.caught).count();
    text + &format!("\n{caught} of {} noticed\n", rows.len())
}

/// Saves the results from real clusters for the documentation, by control and Kubernetes version.
///
/// # Errors
/// If the file cannot be read or written.
pub fn save_results(rows: &[Row], file: &Path) -> Result<()> {
    let text = fs::read_to_string(file).unwrap_or_else(|_| "{}".into());
    let mut kept: BTreeMap<String, BTreeMap<String, bool>> =
        serde_json::from_str(&text).with_context(|| file.display().to_string())?;
    for row in rows.iter().filter(|row| row.provider == ProviderKind::Kind && row.actual.is_some()) {
        kept.entry(row.name.clone()).or_default().insert(row.kubernetes.clone(), row.caught);
    }
    let text = serde_json::to_string_pretty(&kept)? + "\n";
    fs::write(file, text).with_context(|| file.display().to_string())
}
