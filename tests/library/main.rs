//! Tests the library as a user's crate would use it, without Docker. Environment variables are process-wide,
//! so each test runs this binary in a child process. The child runs either the suites in a directory or one
//! of the tests in `faults`.

mod faults;
mod suites;

use std::{
    env,
    path::Path,
    process::{Command, ExitCode},
};

use libtest_mimic::{Arguments, Trial};

/// If this variable is set, the binary runs the suites in the directory that it names.
const SUITES: &str = "LIBRARY_SUITES";
/// If this variable is set, the binary runs the named test of [`faults::TESTS`].
const FAULTS: &str = "LIBRARY_FAULTS";

fn main() -> ExitCode {
    if let Some(dir) = env::var_os(SUITES) {
        return recoup::test_suites(dir);
    }
    if let Ok(expected) = env::var(FAULTS) {
        faults::TESTS.iter().find(|(name, _)| *name == expected).unwrap().1();
        return ExitCode::SUCCESS;
    }
    let suites = suites::TESTS.iter().map(|(name, test)| {
        Trial::test(format!("suites::{name}"), || {
            test();
            Ok(())
        })
    });
    let faults = faults::TESTS.iter().map(|(name, _)| {
        Trial::test(format!("faults::{name}"), || {
            let dir = tempfile::tempdir()?;
            let (passed, text) = again(dir.path(), &[(FAULTS, name), ("RECOUP_CLUSTER", "sim")], &[]);
            if passed { Ok(()) } else { Err(text.into()) }
        })
    });
    libtest_mimic::run(&Arguments::from_args(), suites.chain(faults).collect()).exit_code()
}

/// Runs this binary in `dir`, with only these variables. Returns whether it succeeded, and its output.
fn again(dir: &Path, variables: &[(&str, &str)], arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(env::current_exe().unwrap());
    command.env_clear().env("DOCKER_HOST", format!("unix://{}/no.sock", dir.display())).env("HOME", dir);
    let output = command.envs(variables.iter().copied()).args(arguments).current_dir(dir).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Pairs each test function with its name.
#[macro_export]
#[doc(hidden)]
macro_rules! named {
    ($($test:ident),* $(,)?) => { &[$((stringify!($test), $test)),*] };
}
