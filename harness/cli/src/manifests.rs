//! Reads the manifests of all experiments before a cluster is touched.

use std::path::PathBuf;

use anyhow::Result;
use recoup_clusters::manifests::{self, Programs};
use recoup_engine::runtime;
use recoup_model::{faults::Apply, plan::Plan, suite::SetupStep};

use crate::exit::{CliError, Exit};

/// Puts the files of `--setup` first into every set-up, and reads or renders what the plans apply.
pub fn read(plans: &mut [Plan], setup: &[PathBuf], allow_programs: bool) -> Result<()> {
    let programs = if allow_programs { Programs::Allowed } else { Programs::Refused };
    let runtime = runtime::real_time()?;
    for plan in plans {
        if allow_programs {
            recoup_model::streams::allow_commands(&mut plan.declared);
        }
        let given = setup.iter().map(|file| Apply::of_files(vec![file.display().to_string()]));
        plan.setup.splice(..0, given.map(|apply| SetupStep::Apply(Box::new(apply))));
        let read = runtime.block_on(manifests::load(plan, programs));
        read.map_err(|error| CliError::new(Exit::Usage, error.to_string(), "nothing was run"))?;
    }
    Ok(())
}

/// Reads the files that the plans apply, only to report their problems. Runs no program.
pub fn check_files(plans: &[Plan]) -> Result<()> {
    let mut plans = plans.to_vec();
    for apply in plans.iter_mut().flat_map(Plan::applies_mut) {
        (apply.helm, apply.kustomize) = (None, None);
        apply.loaded = apply.files.is_empty().then(Vec::new);
    }
    read(&mut plans, &[], false)
}
