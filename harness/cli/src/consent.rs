//! Which programs the command line allows recoup to run. [`recoup_clusters::driver`] refuses all others.

use std::{env, path::Path};

use anyhow::{Context, Result};
use recoup_clusters::driver;
use recoup_engine::runtime;
use recoup_model::{
    faults::Step,
    plan::Plan,
    remedy::{Remedy, quoted},
};

use crate::exit::{CliError, Exit};

/// Allows a driver, and returns its real path.
pub fn allow(path: &Path) -> Result<String> {
    driver::allow(path).with_context(|| path.display().to_string())
}

/// Allows the drivers that the suites name.
pub fn allow_named(plans: &[Plan]) -> Result<()> {
    for plan in plans {
        for named in driver::named_by(plan) {
            allow(Path::new(named)).with_context(|| format!("the driver of {}", plan.id))?;
        }
    }
    Ok(())
}

/// Gives every operation its driver: the one that its suite names, or else `given` if that one knows the operation.
///
/// # Errors
/// If a suite names a program that is not allowed. No program has run then.
pub fn assign_drivers(plans: &mut [Plan], given: Option<&Path>) -> Result<()> {
    let given = given.map(allow).transpose()?;
    let mut unassigned = Vec::new();
    for Plan { id, steps, .. } in plans {
        for step in steps {
            let Step::Operation(operation) = step else { continue };
            let named = operation.driver.as_deref().map(|named| check(id, named)).transpose()?;
            operation.driver = named;
            if operation.driver.is_none() || operation.driver == given {
                unassigned.push(operation);
            }
        }
    }
    let Some(given) = given else { return Ok(()) };
    let known = runtime::real_time()?.block_on(driver::operations(&given)).map_err(|error| {
        let help = "a driver must print the names of its operations if it is called with `describe`";
        CliError::new(Exit::Usage, error.to_string(), help)
    })?;
    for operation in unassigned {
        operation.driver = known.contains(&operation.name).then(|| given.clone());
    }
    Ok(())
}

/// The real path of the driver that an experiment names, if it is allowed.
fn check(id: &str, named: &str) -> Result<String, CliError> {
    driver::check(named).map_err(|_| {
        let program = quoted(named);
        let message = format!(
            "{id} would run the program {program} on this machine, which the command line does not allow"
        );
        let help = format!("if you trust that program, add {}; nothing was run", driver::option(named));
        CliError::new(Exit::Usage, message, help)
    })
}

/// How to heal again with the drivers that this process has refused to run; none if there are none.
pub fn advise_heal() -> Option<String> {
    let refused = driver::refused();
    let given = env::args_os().map(|word| quoted(&word.to_string_lossy()));
    let words = given.skip_while(|word| word != "heal").skip(1);
    let words: Vec<String> = words.chain(refused.iter().map(|path| driver::option(path))).collect();
    let again = format!("{} {}", Remedy::Heal(None), words.join(" "));
    (!refused.is_empty()).then(|| format!("if you trust the programs above, run `{again}`"))
}
