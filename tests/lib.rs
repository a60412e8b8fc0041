//! Shared test code: runs on simulated clusters, and a cluster that misbehaves on purpose.

pub mod faulty;
pub mod offline;

use std::path::Path;

use recoup::internal::Defaults;

/// The defaults of runs of the built-in experiments in this checkout.
#[must_use]
pub fn defaults() -> Defaults {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    Defaults { runs: here.parent().unwrap_or(here).join("recoup-runs"), built_in: true, app: None }
}
