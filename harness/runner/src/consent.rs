//! What suites and kind configurations, which may come from others, are allowed to do on this machine.

use std::path::{Path, PathBuf};

use recoup_clusters::{Profile, driver::Drivers};
use recoup_engine::runtime;
use recoup_model::{faults::Step, plan::Plan};

use crate::error::RunnerError;

/// What the user allows. By default, that is nothing.
#[derive(Clone, Default)]
pub struct Consent {
    /// The driver of the operations that name none.
    pub driver: Option<PathBuf>,
    /// The drivers that the suites name may run.
    pub named_drivers: bool,
    /// `helm`, `kubectl`, the `process` of a set-up and the commands of `exec` streams may run.
    pub programs: bool,
    /// The kind configurations that suites name may reach into this machine.
    pub host_access: bool,
    /// Gets the drivers that the fields above allow, as plans are prepared.
    pub drivers: Drivers,
}

impl Consent {
    /// Refuses the kind configuration of a plan if it reaches into this machine, unless that is allowed.
    pub(crate) fn check_host_access(&self, Plan { id, profile, .. }: &Plan) -> Result<(), RunnerError> {
        let access = Profile::load(profile)?.kind_config.map(|config| config.host_access().join(" and "));
        let Some(access) = access.filter(|access| !access.is_empty() && !self.host_access) else {
            return Ok(());
        };
        Err(RunnerError::HostAccess(format!(
            "{id} would create privileged containers from {profile}, which {access}"
        )))
    }

    /// Gives every operation its driver: the one that its suite names, or else the given one if that knows the operation.
    /// If one is refused, no program has run.
    pub(crate) fn assign_drivers(&self, plans: &mut [Plan]) -> Result<(), RunnerError> {
        let allow = |path: &Path| {
            self.drivers
                .allow(path)
                .map_err(|error| RunnerError::System(format!("the driver {}", path.display()), error))
        };
        let given = self.driver.as_deref().map(allow).transpose()?;
        let mut unassigned = Vec::new();
        for Plan { id, steps, .. } in plans {
            for step in steps {
                let Step::Operation(operation) = step else { continue };
                operation.driver = match operation.driver.take() {
                    Some(path) if self.named_drivers => Some(allow(Path::new(&path))?),
                    Some(path) => Some(
                        self.drivers
                            .check(&path)
                            .map_err(|_| RunnerError::Driver { id: id.clone(), path })?,
                    ),
                    None => None,
                };
                if operation.driver.is_none() || operation.driver == given {
                    unassigned.push(operation);
                }
            }
        }
        let Some(given) = given else { return Ok(()) };
        let known = runtime::real_time()?
            .block_on(self.drivers.operations(&given))
            .map_err(RunnerError::Operations)?;
        for operation in unassigned {
            operation.driver = known.contains(&operation.name).then(|| given.clone());
        }
        Ok(())
    }

    /// Why a plan cannot run, if one of its operations has got no driver.
    pub(crate) fn missing_driver(&self, plan: &Plan) -> Option<String> {
        plan.steps.iter().find_map(|step| match step {
            Step::Operation(operation) if operation.driver.is_none() => Some(match self.driver {
                Some(_) => format!("the vendor's driver has no operation {}", operation.name),
                None => "it needs the vendor's driver (--driver)".to_owned(),
            }),
            _ => None,
        })
    }
}
