//! `recoup reap`: the reaper of a run, see [`recoup_engine::reaper`].

use std::{path::Path, process::Command, sync::Arc};

use anyhow::Result;
use recoup_clusters::{
    Provider,
    existing::{ExistingProvider, KubeconfigOptions},
    select::provider,
};
use recoup_engine::{reaper, runtime};
use recoup_model::cluster::topology::ProviderKind;

use crate::{args, exit::Exit};

/// The command that starts this program as a run's reaper. `kubeconfig` locates the run's cluster, if it uses one.
pub fn command(dir: &Path, kubeconfig: &KubeconfigOptions) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap_or_default());
    command.arg("reap").arg(dir);
    if let Some(context) = &kubeconfig.context {
        command.arg("--context").arg(context);
    }
    if let Some(file) = &kubeconfig.file {
        command.arg("--kubeconfig").arg(file);
    }
    command
}

pub fn reap(args: &args::Reap) -> Result<Exit> {
    let provider = |kind| -> Arc<dyn Provider> {
        match kind {
            ProviderKind::Existing => Arc::new(ExistingProvider::new(args.reached.options(), None, false)),
            kind => provider(kind),
        }
    };
    let watching = reaper::watch(&args.dir, std::io::stdin(), std::io::stdout(), provider);
    let left = runtime::real_time()?.block_on(watching)?;
    Ok(if left == 0 { Exit::Passed } else { Exit::Unhealed })
}
