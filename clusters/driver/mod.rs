//! Runs drivers: executables from a cluster's vendor that perform operations such as a control plane
//! failover.
//!
//! - `DRIVER describe` prints the names of the operations.
//! - `DRIVER inject NAME` performs an operation.
//! - `DRIVER evidence NAME` exits with code 0 if the operation is in effect or was performed.
//! - `DRIVER undo NAME` reverts the operation. It must do nothing if there is nothing to undo.
//!
//! A driver can also be a file of `kind: PowerDriver`, whose only operation is [`POWER_OFF`].
//!
//! Suites and undo logs can refer to a driver, and both may come from an untrusted source. Drivers are
//! therefore started in only one place, and only if [`Drivers`] allows them.

mod fence;
mod ipmitool;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use recoup_model::{
    action::ActionReport,
    actions::{DriverAction, DriverCommand},
    remedy::quoted,
};
use tokio::process::Command;

use self::fence::is_driver_file;
pub use self::fence::{FenceDriver, FenceError};
use crate::{
    ClusterError,
    subprocess::{self, command_line},
};

/// The name of the operation that powers a node off.
pub const POWER_OFF: &str = "power-off-node";
/// The name of the operation that shuts a node down cleanly. [`POWER_OFF`] provides its evidence and its undo.
pub const SHUT_DOWN: &str = "shut-down-node";
/// Time limit of `describe` and `evidence`.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// How many of the driver's last output lines are shown after a failure.
const ERROR_LINES: usize = 10;

/// The allowlist of drivers, which is empty by default. Clones share the same list.
#[derive(Clone, Debug, Default)]
pub struct Drivers(Arc<Mutex<Allowlist>>);

/// The allowed and the rejected drivers, by canonical path.
#[derive(Debug, Default)]
struct Allowlist {
    allowed: BTreeSet<String>,
    rejected: BTreeSet<String>,
    /// Each driver file is read once, so that an undo uses the same parameters as its fault.
    opened: BTreeMap<String, Arc<FenceDriver>>,
}

impl Drivers {
    fn allowlist(&self) -> MutexGuard<'_, Allowlist> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows a driver, and returns its canonical path. Call this only at the user's request.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn allow(&self, driver: &Path) -> io::Result<String> {
        let path = real_path(driver)?;
        self.allowlist().allowed.insert(path.clone());
        Ok(path)
    }

    /// Returns the canonical paths of the allowed drivers.
    pub fn allowed(&self) -> Vec<String> {
        self.allowlist().allowed.iter().cloned().collect()
    }

    /// The drivers that were not run because they are not allowed.
    pub fn rejected(&self) -> Vec<String> {
        self.allowlist().rejected.iter().cloned().collect()
    }

    /// Checks that a driver is allowed, and returns its canonical path.
    ///
    /// # Errors
    /// Fails if the driver is not allowed.
    pub fn check(&self, driver: &str) -> Result<String, ClusterError> {
        let path = real_path(Path::new(driver)).unwrap_or_else(|_| driver.to_owned());
        let mut allowlist = self.allowlist();
        if allowlist.allowed.contains(&path) {
            return Ok(path);
        }
        let missing = format!("the command line does not allow the driver {}", quoted(&path));
        let remedy = format!("if you trust it, add {}", option(&path));
        allowlist.rejected.insert(path);
        Err(ClusterError::Missing { missing, remedy })
    }

    /// Returns the operations that a driver supports, which `DRIVER describe` prints.
    ///
    /// # Errors
    /// Fails if the driver is not [allowed](Drivers::allow), cannot be started, fails, or does not exit
    /// within 30 s.
    pub async fn operations(&self, driver: &str) -> Result<BTreeSet<String>, ClusterError> {
        if self.fence(driver).await?.is_some() {
            return Ok(BTreeSet::from([POWER_OFF.to_owned()]));
        }
        let words = self.succeed(driver, &["describe"], ANSWER_LIMIT).await?;
        Ok(String::from_utf8_lossy(&words).split_whitespace().map(str::to_owned).collect())
    }

    /// Opens an allowed driver file. Returns `None` if the driver is an executable.
    pub(crate) async fn fence(&self, driver: &str) -> Result<Option<Arc<FenceDriver>>, ClusterError> {
        let path: String = self.check(driver)?;
        let known: Option<Arc<FenceDriver>> = self.allowlist().opened.get(&path).cloned();
        if known.is_some() || !is_driver_file(Path::new(&path)) {
            return Ok(known);
        }
        let opened = Arc::new(FenceDriver::open(&path).await?);
        self.allowlist().opened.insert(path, Arc::clone(&opened));
        Ok(Some(opened))
    }

    /// Returns an allowed driver that supports the operation.
    ///
    /// # Errors
    /// If no driver does, and a driver file cannot be opened.
    pub(crate) async fn supporting(&self, operation: &str) -> Result<Option<String>, ClusterError> {
        let mut outcome: Result<Option<String>, ClusterError> = Ok(None);
        for driver in self.allowed() {
            match self.operations(&driver).await {
                Ok(known) if known.contains(operation) => return Ok(Some(driver)),
                Err(error @ ClusterError::Fence(_)) => outcome = Err(error),
                _ => {}
            }
        }
        outcome
    }

    /// Runs a driver's `inject`, `evidence` or `undo` command.
    ///
    /// # Errors
    /// Fails like [`Drivers::operations`], but with the action's own time limit.
    pub async fn operate(&self, operation: &DriverAction) -> Result<ActionReport, ClusterError> {
        self.operate_on(operation, None).await
    }

    /// Like [`Drivers::operate`], with a node's name as a further argument.
    pub(crate) async fn operate_on(
        &self,
        operation: &DriverAction,
        node: Option<&str>,
    ) -> Result<ActionReport, ClusterError> {
        let DriverAction { driver, name, command, within } = operation;
        if let Some(fence) = self.fence(driver).await? {
            let host: &str = node.ok_or_else(|| ClusterError::Missing {
                missing: format!("{driver} only powers nodes off"),
                remedy: "use the step `stopNode` instead of `operation`".to_owned(),
            })?;
            let changed: bool = match command {
                DriverCommand::Inject => fence.power_off(host).await.map(|()| true)?,
                DriverCommand::Evidence => !fence.is_on(host).await?,
                DriverCommand::Undo => fence.power_on(host).await?,
            };
            return Ok(ActionReport { changed, ..ActionReport::default() });
        }
        let [inject, evidence, undo]: [Vec<&str>; 3] =
            ["inject", "evidence", "undo"].map(|verb| [verb, name].into_iter().chain(node).collect());
        let changed = match command {
            DriverCommand::Inject => self.succeed(driver, &inject, within.0).await.map(|_| true)?,
            DriverCommand::Evidence => self.run(driver, &evidence, ANSWER_LIMIT).await?.status.success(),
            DriverCommand::Undo => {
                // Undo the operation even if `evidence` fails.
                let response = self.run(driver, &evidence, ANSWER_LIMIT).await;
                let in_effect = response.is_ok_and(|ended| ended.status.success());
                self.succeed(driver, &undo, within.0).await?;
                in_effect
            }
        };
        Ok(ActionReport { changed, ..ActionReport::default() })
    }

    async fn run(
        &self,
        driver: &str,
        arguments: &[&str],
        limit: Duration,
    ) -> Result<subprocess::ProcessOutput, ClusterError> {
        let mut command = Command::new(self.check(driver)?);
        command.args(arguments);
        let line = command_line(&[[driver].as_slice(), arguments].concat());
        match arguments {
            // After a SIGKILL of recoup, the driver must not cut the power that the reaper has just restored.
            ["inject", POWER_OFF | SHUT_DOWN, _] => {
                subprocess::run_tethered(command, &line, limit, None).await
            }
            _ => subprocess::run(command, &line, limit, &mut |_| ()).await,
        }
    }

    /// Like [`Drivers::run`], but a non-zero exit status is an error. Returns what the driver printed.
    async fn succeed(
        &self,
        driver: &str,
        arguments: &[&str],
        limit: Duration,
    ) -> Result<Vec<u8>, ClusterError> {
        let ended = self.run(driver, arguments, limit).await?;
        if ended.status.success() {
            return Ok(ended.stdout);
        }
        let last = &ended.lines[ended.lines.len().saturating_sub(ERROR_LINES)..];
        let command = command_line(&[[driver].as_slice(), arguments].concat());
        // recoup does not know the credentials of an executable, so its output stays out of errors and records.
        last.iter().for_each(|line| tracing::error!(target: "driver", "{line}"));
        let output: &str =
            if last.is_empty() { "it printed nothing" } else { "recoup has logged its output to stderr" };
        Err(ClusterError::Command { command, status: ended.status.to_string(), output: output.to_owned() })
    }
}

/// Returns the shell-quoted command-line option that allows a driver.
pub fn option(driver: &str) -> String {
    format!("--driver={}", quoted(driver))
}

/// Returns the canonical path of a driver. Searches the PATH if no file has that name.
fn real_path(driver: &Path) -> io::Result<String> {
    let path = driver.canonicalize().or_else(|error| in_path(driver).ok_or(error)?.canonicalize())?;
    Ok(path.display().to_string())
}

/// The file that a shell would run for a name without a `/`.
pub fn in_path(program: &Path) -> Option<PathBuf> {
    let dirs = std::env::var_os("PATH").filter(|_| !program.to_string_lossy().contains('/'))?;
    std::env::split_paths(&dirs).map(|dir| dir.join(program)).find(|file| is_program(file))
}

/// True for a file that can be executed.
pub fn is_program(file: &Path) -> bool {
    file.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use recoup_model::time::Span;

    use super::*;
    use crate::subprocess::write_program;

    /// A driver whose `fail-over` operation creates a file, and whose `hangs` operation times out.
    const DRIVER: &str = r#"#!/bin/sh
case "$1 $2" in
    "describe ") echo "fail-over hangs" ;;
    "inject fail-over") touch "$0.on" ;;
    "evidence fail-over") test -e "$0.on" ;;
    "undo fail-over") rm -f "$0.on" ;;
    "inject hangs") sleep 60 ;;
    *) echo "no such operation: $2" >&2; exit 2 ;;
esac
"#;

    #[tokio::test]
    async fn operations_are_injected_and_undone_once_and_a_failing_or_hanging_driver_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let driver = dir.path().join("driver");
        write_program(&driver, DRIVER);
        let drivers = &Drivers::default();
        let ask = |name: &str, command| {
            let driver = driver.display().to_string();
            let within = Span::millis(500);
            let operation = DriverAction { driver, name: name.to_owned(), command, within };
            async move { drivers.operate(&operation).await }
        };
        let rejected = ask("fail-over", DriverCommand::Inject).await.unwrap_err().to_string();
        assert!(
            rejected.contains("does not allow the driver") && rejected.contains("--driver="),
            "{rejected}"
        );
        assert!(
            ask("fail-over", DriverCommand::Undo).await.is_err() && !dir.path().join("driver.on").exists()
        );
        assert!(drivers.operations(&driver.display().to_string()).await.is_err());
        drivers.allow(&driver).unwrap();
        let changed = |command| async move { ask("fail-over", command).await.unwrap().changed };
        assert!(!changed(DriverCommand::Evidence).await && !changed(DriverCommand::Undo).await);
        assert!(changed(DriverCommand::Inject).await && changed(DriverCommand::Evidence).await);
        assert!(changed(DriverCommand::Undo).await && !changed(DriverCommand::Undo).await);
        let unknown = ask("x", DriverCommand::Inject).await.unwrap_err().to_string();
        assert!(unknown.contains("inject x") && !unknown.contains("no such operation"), "{unknown}");
        let hangs = ask("hangs", DriverCommand::Inject).await.unwrap_err();
        assert!(matches!(hangs, ClusterError::TimedOut { .. }), "{hangs}");
        let known = drivers.operations(&driver.display().to_string()).await.unwrap();
        assert_eq!(known.into_iter().collect::<Vec<_>>(), ["fail-over", "hangs"]);
    }
}
