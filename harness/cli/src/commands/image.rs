//! `recoup image`: the image of recoup's own pods.

use std::path::Path;

use anyhow::{Context, Result};
use recoup_clusters::{agent, kind::Archive};

use crate::output::{print, tell};

/// Writes the image in the format of `docker save`.
pub fn save(file: &Path) -> Result<()> {
    let Archive { name, content } = Archive::workload()?;
    std::fs::write(file, content).with_context(|| file.display().to_string())?;
    tell(&format!(
        "the image runs on {} nodes; for other architectures, set RECOUP_NODE_BIN (docs/reference/clusters.md)",
        agent::architecture()
    ));
    print(&format!("{name}\n"))
}
