//! `recoup reap`: the reaper of a run, see [`recoup_engine::reaper`].

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use anyhow::Result;
use recoup_clusters::{
    Provider, driver,
    existing::{ExistingProvider, KubeconfigOptions},
    select::provider,
};
use recoup_engine::{reaper, runtime};
use recoup_model::cluster::topology::ProviderKind;

use crate::{args, exit::Exit};

/// The command that starts this program as a run's reaper. `kubeconfig` locates the run's cluster, if it uses one.
/// The reaper may run the same drivers as this process.
pub fn command(dir: &Path, kubeconfig: &KubeconfigOptions) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap_or_default());
    command.arg("reap").arg(dir);
    if let Some(context) = &kubeconfig.context {
        command.arg("--context").arg(context);
    }
    if let Some(file) = &kubeconfig.file {
        command.arg("--kubeconfig").arg(file);
    }
    for driver in driver::allowed() {
        command.arg("--driver").arg(driver);
    }
    command
}

pub fn reap(args: &args::Reap) -> Result<Exit> {
    watch(&args.dir, &args.reached.options(), &args.driver, std::io::stdout())
}

/// Watches the run in `dir` until stdin is closed. Says to `ready` when it has begun.
pub fn watch(
    dir: &Path,
    kubeconfig: &KubeconfigOptions,
    drivers: &[PathBuf],
    ready: impl Write,
) -> Result<Exit> {
    for path in drivers {
        // The other undos do not depend on a driver that is gone.
        if let Err(error) = driver::allow(path) {
            tracing::error!(%error, "the driver {} cannot be used", path.display());
        }
    }
    let provider = |kind| -> Arc<dyn Provider> {
        match kind {
            ProviderKind::Existing => Arc::new(ExistingProvider::new(kubeconfig.clone(), None, false)),
            kind => provider(kind),
        }
    };
    let watching = reaper::watch(dir, std::io::stdin(), ready, provider);
    let left = runtime::real_time()?.block_on(watching)?;
    Ok(if left == 0 { Exit::Passed } else { Exit::Unhealed })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn the_reaper_inherits_the_drivers_that_the_run_may_use() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let allowed = driver::allow(file.path()).unwrap();
        let command = command(Path::new("run"), &KubeconfigOptions { file: None, context: None });
        let parsed = args::Cli::parse_from(std::iter::once(command.get_program()).chain(command.get_args()));
        let args::Command::Reap(reap) = parsed.command else { panic!("{parsed:?}") };
        assert_eq!(reap.driver, [Path::new(&allowed)]);
    }
}
