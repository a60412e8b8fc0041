//! Creates cluster providers for runs, for the reaper and for `recoup heal`.

use std::{
    io::{Write, stdin},
    path::{Path, PathBuf},
    sync::Arc,
};

use recoup_clusters::{
    Provider,
    driver::Drivers,
    existing::{ExistingProvider, KubeconfigOptions, PodSource},
    kind::KindProvider,
    sim::SimProvider,
};
use recoup_engine::{EngineError, reaper, runtime};
use recoup_model::{cluster::topology::ProviderKind, plan::Plan};

use crate::error::RunnerError;

/// An existing cluster, selected by its kubeconfig context.
#[derive(Clone, Default)]
pub struct Existing {
    /// The kubeconfig file and context. Without a context, no existing cluster is selected.
    pub kubeconfig: KubeconfigOptions,
    /// Where the binary of recoup's own pods comes from, if the user's options say so.
    pub pods: Option<PodSource>,
    /// Run a privileged agent on every node.
    pub node_agent: bool,
}

impl Existing {
    /// The kubeconfig context, if one was selected.
    pub fn context(&self) -> Option<&str> {
        self.kubeconfig.context.as_deref()
    }

    /// The source of the pods for a run of these plans. Without an option, recoup delivers its binary only if the user
    /// has named an experiment that cannot run without pods.
    pub fn pods_for(&self, plans: &[Plan]) -> Option<PodSource> {
        let is_needed: bool =
            plans.iter().any(|plan| plan.is_named && (plan.needs_own_pods() || plan.maintains_node()));
        self.pods.clone().or(is_needed.then_some(PodSource::Delivered))
    }
}

/// Creates a provider. Call this in the runtime that will use the provider, because connections belong to a
/// runtime.
pub fn provider(kind: ProviderKind, existing: &Existing, drivers: &Drivers) -> Arc<dyn Provider> {
    let Existing { kubeconfig, pods, node_agent } = existing.clone();
    match kind {
        ProviderKind::Existing => {
            Arc::new(ExistingProvider::new(kubeconfig, pods, node_agent).with_drivers(drivers.clone()))
        }
        ProviderKind::Kind => Arc::new(KindProvider { drivers: drivers.clone() }),
        ProviderKind::Sim => Arc::new(SimProvider::default()),
    }
}

/// Acts as the [`reaper`] of the run in `dir` until stdin is closed. Writes to `ready` once it is watching.
/// Returns false if a fault could not be undone.
pub fn reap(
    dir: &Path,
    kubeconfig: KubeconfigOptions,
    allowed: &[PathBuf],
    ready: impl Write,
) -> Result<bool, RunnerError> {
    let existing = Existing { kubeconfig, ..Existing::default() };
    let drivers = Drivers::default();
    for path in allowed {
        // A missing driver must not prevent the other undos.
        if let Err(error) = drivers.allow(path) {
            tracing::error!(%error, "the driver {} cannot be used", path.display());
        }
    }
    let watching = reaper::watch(dir, stdin(), ready, |kind| provider(kind, &existing, &drivers));
    Ok(runtime::real_time()?.block_on(watching).map_err(EngineError::from)? == 0)
}
