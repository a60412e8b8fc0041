//! The operations that only a cluster's vendor can carry out, through an executable of the vendor's own: its driver.
//!
//! `DRIVER describe` prints the names of its operations. `DRIVER inject NAME` carries one out, `DRIVER evidence NAME`
//! ends with status 0 while it is in effect, or has been carried out, and `DRIVER undo NAME` ends it. `undo` must do
//! nothing if there is nothing to undo.
//!
//! Suites and undo logs can name a driver, and either may come from somebody else. So a
//! driver is started only in one place, and only by [`Drivers`] that allow it.

use std::{
    collections::BTreeSet,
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

use crate::{
    ClusterError,
    subprocess::{self, command_line},
};

/// Time limit of `describe` and `evidence`.
const ANSWER_LIMIT: Duration = Duration::from_secs(30);
/// How many of the driver's last output lines go into an error.
const KEPT_LINES: usize = 10;

/// The drivers that the user allows; by default, none. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Drivers(Arc<Mutex<Consent>>);

/// Drivers by their real paths.
#[derive(Debug, Default)]
struct Consent {
    allowed: BTreeSet<String>,
    refused: BTreeSet<String>,
}

impl Drivers {
    fn consent(&self) -> MutexGuard<'_, Consent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows a driver, and returns its real path. Call it only if the user has asked for that.
    ///
    /// # Errors
    /// If there is no such file.
    pub fn allow(&self, driver: &Path) -> io::Result<String> {
        let path = real_path(driver)?;
        self.consent().allowed.insert(path.clone());
        Ok(path)
    }

    /// The real paths of the drivers that may run.
    pub fn allowed(&self) -> Vec<String> {
        self.consent().allowed.iter().cloned().collect()
    }

    /// The drivers that were not run because they are not allowed.
    pub fn refused(&self) -> Vec<String> {
        self.consent().refused.iter().cloned().collect()
    }

    /// The real path of a driver that may run.
    ///
    /// # Errors
    /// If it is not allowed.
    pub fn check(&self, driver: &str) -> Result<String, ClusterError> {
        let path = real_path(Path::new(driver)).unwrap_or_else(|_| driver.to_owned());
        let mut consent = self.consent();
        if consent.allowed.contains(&path) {
            return Ok(path);
        }
        let missing = format!("the command line does not allow the program {}", quoted(&path));
        let remedy = format!("if you trust it, add {}", option(&path));
        consent.refused.insert(path);
        Err(ClusterError::Missing { missing, remedy })
    }

    /// The operations that a driver knows: the words that `DRIVER describe` prints.
    ///
    /// # Errors
    /// If the driver is not [allowed](Drivers::allow), cannot be run, fails, or does not end within 30 s.
    pub async fn operations(&self, driver: &str) -> Result<BTreeSet<String>, ClusterError> {
        let words = self.succeed(driver, &["describe"], ANSWER_LIMIT).await?;
        Ok(String::from_utf8_lossy(&words).split_whitespace().map(str::to_owned).collect())
    }

    /// Has a driver carry out a command.
    ///
    /// # Errors
    /// As [`Drivers::operations`], with the action's own time limit.
    pub async fn operate(&self, operation: &DriverAction) -> Result<ActionReport, ClusterError> {
        let DriverAction { driver, name, command, within } = operation;
        let evidence = ["evidence", name.as_str()];
        let changed = match command {
            DriverCommand::Inject => self.succeed(driver, &["inject", name], within.0).await.map(|_| true)?,
            DriverCommand::Evidence => self.run(driver, &evidence, ANSWER_LIMIT).await?.status.success(),
            DriverCommand::Undo => {
                // The operation is undone even if the driver cannot say whether it is in effect.
                let answer = self.run(driver, &evidence, ANSWER_LIMIT).await;
                let in_effect = answer.is_ok_and(|ended| ended.status.success());
                self.succeed(driver, &["undo", name], within.0).await?;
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
    ) -> Result<subprocess::Ended, ClusterError> {
        let mut command = Command::new(self.check(driver)?);
        command.args(arguments);
        let line = command_line(&[[driver].as_slice(), arguments].concat());
        subprocess::run(command, &line, limit, &mut |_| ()).await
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
        let last = &ended.lines[ended.lines.len().saturating_sub(KEPT_LINES)..];
        let command = command_line(&[[driver].as_slice(), arguments].concat());
        Err(ClusterError::Command { command, status: ended.status.to_string(), output: last.join("\n") })
    }
}

/// The option of the command line that allows a driver, ready for a shell.
pub fn option(driver: &str) -> String {
    format!("--driver={}", quoted(driver))
}

/// The file of that name, or else the program of that name in the PATH, without symbolic links.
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

    /// A driver whose operation `fail-over` is a file, `hangs` never ends, and others are unknown.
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
        let refused = ask("fail-over", DriverCommand::Inject).await.unwrap_err().to_string();
        assert!(refused.contains("does not allow the program") && refused.contains("--driver="), "{refused}");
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
        assert!(unknown.contains("inject x") && unknown.contains("no such operation: x"), "{unknown}");
        let hangs = ask("hangs", DriverCommand::Inject).await.unwrap_err();
        assert!(matches!(hangs, ClusterError::TimedOut { .. }), "{hangs}");
        let known = drivers.operations(&driver.display().to_string()).await.unwrap();
        assert_eq!(known.into_iter().collect::<Vec<_>>(), ["fail-over", "hangs"]);
    }
}
