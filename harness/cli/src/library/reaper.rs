//! Runs a test binary as its own reaper (see [`recoup_engine::reaper`]), for users who have no `recoup`
//! command. The reaper
//! inherits the variables that chose the cluster.

use std::{
    env,
    fs::File,
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::{Result, ensure};

use super::{environment, error::describe};
use crate::output::tell;

/// Passes the run's directory to its reaper.
const REAP: &str = "RECOUP_REAP";

/// The command that starts this binary as a reaper. Its `main` must call [`reap_if_asked`].
pub fn this_program(run: &Path) -> Command {
    let mut command = Command::new(env::current_exe().unwrap_or_default());
    command.env(REAP, run);
    command
}

/// Watches the run if this process was started as a reaper; otherwise returns `None`. Call it first in `main`.
pub fn reap_if_asked() -> Option<ExitCode> {
    Some(exit_code(reap(Path::new(&env::var_os(REAP)?), io::stdout())))
}

fn reap(run: &Path, ready: impl Write) -> Result<()> {
    let drivers: Vec<PathBuf> = environment::driver().into_iter().collect();
    let is_healed = recoup_runner::reap(run, environment::kubeconfig(), &drivers, ready)?;
    ensure!(is_healed, "some faults could not be undone");
    Ok(())
}

fn exit_code(reaped: Result<()>) -> ExitCode {
    reaped
        .inspect_err(|error| tell(&format!("error: {}", describe(error))))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// How a test binary starts the process that undoes its faults if it is killed. [`reaper!`](crate::reaper!)
/// defines one.
///
/// ```no_run
/// recoup::reaper!(REAPER);
///
/// async fn cluster() -> Result<recoup::Cluster, recoup::Error> {
///     recoup::Cluster::get("single", REAPER).await
/// }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Reaper {
    /// The path of the test, with its crate.
    test: &'static str,
}

impl Reaper {
    #[doc(hidden)]
    pub const fn of_test(test: &'static str) -> Reaper {
        Reaper { test }
    }

    /// The body of the `recoup_reaper` test.
    #[doc(hidden)]
    pub fn run() -> ExitCode {
        let Some(run) = env::var_os(REAP) else { return ExitCode::SUCCESS };
        let ready = File::options().write(true).open("/dev/fd/3");
        exit_code(ready.map_err(anyhow::Error::from).and_then(|ready| reap(Path::new(&run), ready)))
    }

    /// The command that runs only the reaper test of this binary. libtest writes to stdout and exits if the
    /// reader is gone, so the run's pipe is moved to file descriptor 3.
    pub(super) fn command(self, run: &Path) -> Command {
        let name = self.test.split_once("::").map_or(self.test, |(_, name)| name);
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#"exec "$0" "$@" 3>&1 >/dev/null"#]).arg(env::current_exe().unwrap_or_default());
        command.args([name, "--exact", "--ignored", "--nocapture"]).env(REAP, run);
        command
    }
}

/// Defines a constant [`Reaper`] of that name, for [`Cluster::get`](crate::Cluster::get). Use it once in a test file,
/// outside of any function.
///
/// It also defines the ignored test `recoup_reaper`. recoup runs that test in a second process, which undoes the faults
/// if the tests are killed.
#[macro_export]
macro_rules! reaper {
    ($name:ident) => {
        const $name: $crate::Reaper = $crate::Reaper::of_test(concat!(module_path!(), "::recoup_reaper"));

        #[test]
        #[ignore = "recoup runs this test itself, to undo faults if the tests are killed"]
        fn recoup_reaper() -> ::std::process::ExitCode {
            $crate::Reaper::run()
        }
    };
}

#[cfg(test)]
mod tests {
    use recoup_engine::reaper::{self, LOG};

    reaper!(REAPER);

    #[test]
    fn a_program_with_libtests_harness_is_its_own_reaper() {
        let dir = tempfile::tempdir().unwrap();
        reaper::Reaper::start(REAPER.command(dir.path()), dir.path()).unwrap().dismiss().unwrap();
        let log = std::fs::read_to_string(dir.path().join(LOG)).unwrap();
        assert!(log.contains("the run ended normally"), "{log}");
    }
}
