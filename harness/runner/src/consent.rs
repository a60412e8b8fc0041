//! What untrusted suites and kind configurations may do on this host.

use std::path::{Path, PathBuf};

use recoup_clusters::{ClusterError, Profile, driver::Drivers};
use recoup_engine::runtime;
use recoup_model::{
    faults::Step,
    plan::Plan,
    result::{Reason, ReasonKind},
};

use crate::error::RunnerError;

/// The permissions that the user granted. By default, nothing is allowed.
#[derive(Clone, Default)]
pub struct Consent {
    /// The driver for operations that do not specify one.
    pub driver: Option<PathBuf>,
    /// Suites may run the drivers that they specify.
    pub named_drivers: bool,
    /// `helm`, `kubectl`, the `process` of a setup and the commands of `exec` streams may run.
    pub programs: bool,
    /// The kind configurations of suites may access this host, for example through mounts.
    pub host_access: bool,
    /// Every experiment may take nodes of an existing cluster away.
    pub node_loss: bool,
    /// Every experiment may run on a cluster that has only control plane nodes.
    pub no_workers: bool,
    /// Every experiment may disrupt a majority of etcd or all API servers of an existing cluster.
    pub api_outage: bool,
    /// Every experiment may drain the nodes of an existing cluster.
    pub drain: bool,
    /// `maintainNode` may evict pods with an `emptyDir`.
    pub empty_dirs: bool,
    /// `failover` may take more nodes away from a cluster that recoup did not create.
    pub full_failover: bool,
    /// The allowed drivers. Filled from the fields above while plans are prepared.
    pub drivers: Drivers,
}

impl Consent {
    /// Rejects a plan whose kind configuration accesses this host without permission.
    pub(crate) fn check_host_access(&self, Plan { id, profile, .. }: &Plan) -> Result<(), RunnerError> {
        let access = Profile::load(profile)?.kind_config.map(|config| config.host_access().join(" and "));
        let Some(access) = access.filter(|access| !access.is_empty() && !self.host_access) else {
            return Ok(());
        };
        Err(RunnerError::HostAccess(format!(
            "{id} would create privileged containers from {profile}, which {access}"
        )))
    }

    /// Assigns a driver to every operation: the driver in its suite, or else `self.driver` if that supports
    /// the operation. All drivers are checked before any of them is executed.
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
        let known =
            runtime::real_time()?.block_on(self.drivers.operations(&given)).map_err(|error| match error {
                ClusterError::Fence(error) => RunnerError::Incompatible(error.to_string()),
                error => RunnerError::Operations(error),
            })?;
        for operation in unassigned {
            operation.driver = known.contains(&operation.name).then(|| given.clone());
        }
        Ok(())
    }

    /// Why a plan cannot run, if one of its operations has no driver.
    pub fn missing_driver(&self, plan: &Plan) -> Option<Reason> {
        plan.steps.iter().find_map(|step| match step {
            Step::Operation(operation) if operation.driver.is_none() => {
                Some(ReasonKind::Unmet.skip(match self.driver {
                    Some(_) => format!("the vendor's driver has no operation {}", operation.name),
                    None => "the experiment needs the vendor's driver (--driver)".to_owned(),
                }))
            }
            _ => None,
        })
    }
}
