//! Generates the table of controls: each deliberate defect, and whether recoup detected it.

use recoup_model::{cluster::topology::ProviderKind, result::Verdict, yaml};
use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context as _, Result};
use serde::Deserialize;

use crate::tables::table;

/// Results on real clusters, by control and Kubernetes version, as saved by `UPDATE_CONTROLS=1`.
const CAUGHT: &str = "suites/controls/caught.json";

/// The fields of a control's file that the table shows; tests/controls/control.rs defines all of them.
#[derive(Deserialize)]
struct Control {
    spec: Spec,
}

#[derive(Deserialize)]
struct Spec {
    why: String,
    experiment: String,
    on: Vec<ProviderKind>,
    expect: Expect,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Expect {
    verdict: Verdict,
    on_kind: Option<Verdict>,
}

/// One row per control, by name. Links are relative to a folder in docs/.
///
/// # Errors
/// If a control's file is invalid, or the saved results cannot be read or name an unknown control.
pub fn rows(root: &Path) -> Result<String> {
    let read = |path: &Path| fs::read_to_string(path).with_context(|| path.display().to_string());
    let mut caught: BTreeMap<String, BTreeMap<String, bool>> =
        serde_json::from_str(&read(&root.join(CAUGHT))?)?;
    let entries = fs::read_dir(root.join("suites/controls"))?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|extension| extension == "yaml"));
    files.sort();
    let mut rows = Vec::new();
    for file in files {
        let Control { spec } = yaml::parse(&file.display().to_string(), &read(&file)?)?;
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        rows.push(row(&name, spec, caught.remove(&*name).unwrap_or_default()));
    }
    anyhow::ensure!(caught.is_empty(), "{CAUGHT} lists unknown controls: {:?}", caught.keys());
    Ok(table(
        &["control", "defect that must be noticed", "experiment", "expected verdict", "noticed on"],
        rows,
    ))
}

/// `real` has the results on real clusters, by Kubernetes version.
fn row(name: &str, Spec { why, experiment, on, expect }: Spec, real: BTreeMap<String, bool>) -> Vec<String> {
    let mut due = expect.verdict.to_string();
    if let Some(kind) = expect.on_kind.filter(|_| on.contains(&ProviderKind::Kind)) {
        due = format!("{due} (kind: {kind}, with a note)");
    }
    let kind = match real.iter().find(|(_, caught)| !**caught) {
        Some((version, _)) => Some(format!("**missed on kind {version}**")),
        None => (!real.is_empty()).then(|| "kind".to_owned()),
    };
    // Every `cargo test` asserts the results on the simulation.
    let caught: Vec<String> =
        on.contains(&ProviderKind::Sim).then(|| "sim".to_owned()).into_iter().chain(kind).collect();
    vec![format!("[{name}](../../suites/controls/{name}.yaml)"), why, experiment, due, caught.join(", ")]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_shows_a_control_that_a_real_cluster_missed() {
        let text = "{why: w, experiment: e, on: [sim, kind], expect: {verdict: fail, onKind: pass}}";
        let spec = || yaml::parse("control.yaml", text).unwrap();
        let real = BTreeMap::from([("v1".to_owned(), false)]);
        assert_eq!(
            row("a", spec(), real)[3..],
            ["FAIL (kind: PASS, with a note)", "sim, **missed on kind v1**"]
        );
        assert_eq!(row("a", spec(), BTreeMap::new())[4], "sim");
    }
}
