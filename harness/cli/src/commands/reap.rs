//! `recoup reap`: the reaper of a run, see [`recoup_engine::reaper`].

use std::{path::Path, process::Command};

use anyhow::Result;
use recoup_clusters::{driver::Drivers, existing::KubeconfigOptions};

use crate::{args, exit::Exit};

/// The command that starts this binary as a run's reaper. `kubeconfig` locates the run's cluster, if it uses
/// one.
pub fn command(dir: &Path, kubeconfig: &KubeconfigOptions, drivers: &Drivers) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap_or_default());
    command.arg("reap").arg(dir);
    if let Some(context) = &kubeconfig.context {
        command.arg("--context").arg(context);
    }
    if let Some(file) = &kubeconfig.file {
        command.arg("--kubeconfig").arg(file);
    }
    for driver in drivers.allowed() {
        command.arg("--driver").arg(driver);
    }
    command
}

pub fn reap(args: &args::Reap) -> Result<Exit> {
    let is_healed = recoup_runner::reap(&args.dir, args.reached.options(), &args.driver, std::io::stdout())?;
    Ok(if is_healed { Exit::Passed } else { Exit::Unhealed })
}
