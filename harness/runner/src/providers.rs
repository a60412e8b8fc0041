//! The providers of a run, and of those who undo its faults.

use std::{
    io::{Write, stdin},
    path::{Path, PathBuf},
    sync::Arc,
};

use recoup_clusters::{
    Provider,
    driver::Drivers,
    existing::{ExistingProvider, KubeconfigOptions},
    kind::KindProvider,
    sim::SimProvider,
};
use recoup_engine::{EngineError, reaper, runtime};
use recoup_model::cluster::topology::ProviderKind;

use crate::error::RunnerError;

/// A cluster that is known by its kubeconfig.
#[derive(Clone, Default)]
pub struct Existing {
    /// Without a context, there is no such cluster.
    pub kubeconfig: KubeconfigOptions,
    /// The image of recoup's own pods.
    pub image: Option<String>,
    /// Run a privileged agent on every node.
    pub node_agent: bool,
}

impl Existing {
    /// Its context, if one is named.
    pub fn context(&self) -> Option<&str> {
        self.kubeconfig.context.as_deref()
    }
}

/// Creates a provider. Connections belong to a runtime, so call this in the one that uses it.
pub fn provider(kind: ProviderKind, existing: &Existing, drivers: &Drivers) -> Arc<dyn Provider> {
    let Existing { kubeconfig, image, node_agent } = existing.clone();
    match kind {
        ProviderKind::Existing => {
            Arc::new(ExistingProvider::new(kubeconfig, image, node_agent).with_drivers(drivers.clone()))
        }
        ProviderKind::Kind => Arc::new(KindProvider { drivers: drivers.clone() }),
        ProviderKind::Sim => Arc::new(SimProvider::default()),
    }
}

/// Is the [`reaper`] of the run in `dir` until stdin is closed. Says to `ready` when it has begun. False if something
/// could not be undone.
pub fn reap(
    dir: &Path,
    kubeconfig: KubeconfigOptions,
    allowed: &[PathBuf],
    ready: impl Write,
) -> Result<bool, RunnerError> {
    let existing = Existing { kubeconfig, ..Existing::default() };
    let drivers = Drivers::default();
    for path in allowed {
        // The other undos do not depend on a driver that is gone.
        if let Err(error) = drivers.allow(path) {
            tracing::error!(%error, "the driver {} cannot be used", path.display());
        }
    }
    let watching = reaper::watch(dir, stdin(), ready, |kind| provider(kind, &existing, &drivers));
    Ok(runtime::real_time()?.block_on(watching).map_err(EngineError::from)? == 0)
}
