//! Generates the table of controls: where recoup has detected each deliberate defect.

use recoup_model::{cluster::topology::ProviderKind, yaml};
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
    on: Vec<ProviderKind>,
}

/// The controls, grouped by where they have run.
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
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for file in files {
        let Control { spec } = yaml::parse(&file.display().to_string(), &read(&file)?)?;
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        let real: BTreeMap<String, bool> = caught.remove(&*name).unwrap_or_default();
        groups.entry(status(&spec, &real)).or_default().push(format!("`{name}`"));
    }
    anyhow::ensure!(caught.is_empty(), "{CAUGHT} lists unknown controls: {:?}", caught.keys());
    Ok(table(
        &["Status", "Controls"],
        groups.into_iter().map(|(status, names)| vec![status, names.join(", ")]),
    ))
}

/// `real` has the results on real clusters, by Kubernetes version.
fn status(spec: &Spec, real: &BTreeMap<String, bool>) -> String {
    if let Some((version, _)) = real.iter().find(|(_, caught)| !**caught) {
        return format!("**Missed on kind {version}**");
    }
    // Every `cargo test` asserts the results on the simulation.
    let status: &str = match (!real.is_empty(), spec.on.contains(&ProviderKind::Sim)) {
        (true, true) => "Detected on kind and on the simulation",
        (true, false) => "Detected on kind",
        (false, true) => "Detected only on the simulation",
        (false, false) => "Never run",
    };
    status.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_shows_a_control_that_a_real_cluster_missed() {
        let spec = Spec { on: vec![ProviderKind::Sim, ProviderKind::Kind] };
        assert_eq!(status(&spec, &BTreeMap::from([("v1".to_owned(), false)])), "**Missed on kind v1**");
        assert_eq!(status(&spec, &BTreeMap::new()), "Detected only on the simulation");
    }
}
