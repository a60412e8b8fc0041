//! The exit codes, and how an error is turned into a code and a message.

use std::{
    error::Error,
    num::NonZeroU8,
    os::unix::process::ExitStatusExt,
    process::{ExitCode, ExitStatus},
};

use recoup_clusters::{ClusterError, ProfileError, driver};
use recoup_engine::{EngineError, reader::ReadError, undo_log::UndoLogError};
use recoup_judge::run::RecordError;
use recoup_model::{
    remedy::{Remedy, RunOn},
    result::Verdict,
    yaml::SuiteError,
};
use recoup_runner::RunnerError;

/// The end of `recoup --help`; a test compares it with [`Exit`].
pub const HELP: &str = "\
Exit codes:
  0    everything that was requested was tested and passed
  1    at least one experiment failed
  2    invalid arguments, or an invalid suite file
  3    inconclusive: nothing failed, but something that was requested has no result
  4    no usable cluster, Docker or kind, or the cluster is in use by another run
  5    a cluster with that name exists, but recoup did not create it
  6    unreadable record: corrupt, truncated, or written by another version
  7    disk or other input/output error
  8    some faults could not be undone; the message shows the command that undoes them
  130  interrupted; all faults were undone";

/// The exit code of the command; see [`HELP`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Passed,
    Failed,
    Usage,
    Inconclusive,
    NoCluster,
    Foreign,
    Record,
    Io,
    Unhealed,
    Interrupted,
    /// The non-zero exit code of an observed command.
    Command(NonZeroU8),
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit.code())
    }
}

impl Exit {
    fn code(self) -> u8 {
        match self {
            Exit::Passed => 0,
            Exit::Failed => 1,
            Exit::Usage => 2,
            Exit::Inconclusive => 3,
            Exit::NoCluster => 4,
            Exit::Foreign => 5,
            Exit::Record => 6,
            Exit::Io => 7,
            Exit::Unhealed => 8,
            Exit::Interrupted => 130,
            Exit::Command(code) => code.get(),
        }
    }

    /// The exit code of a failed command, as a shell reports it: 128 + N after signal N.
    pub fn of_failed_command(status: ExitStatus) -> Exit {
        let code = status.code().or_else(|| Some(128 + status.signal()?));
        code.and_then(|code| NonZeroU8::new(u8::try_from(code).ok()?)).map_or(Exit::Failed, Exit::Command)
    }

    pub fn of_verdict(verdict: Verdict) -> Exit {
        match verdict {
            Verdict::Fail => Exit::Failed,
            Verdict::Inconclusive | Verdict::Skipped => Exit::Inconclusive,
            Verdict::Pass => Exit::Passed,
        }
    }

    /// The exit code of the first error in the chain that maps to one.
    pub fn of_error(error: &anyhow::Error) -> Exit {
        error.chain().find_map(|cause| find_code(unwrap(cause))).unwrap_or(Exit::Io)
    }
}

/// The cluster, undo log or record error inside an engine error. The engine error's `source` skips it.
fn unwrap<'a>(cause: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    match cause.downcast_ref::<EngineError>() {
        Some(EngineError::Cluster(error)) => error,
        Some(EngineError::UndoLog(error)) => error,
        Some(EngineError::Read(error)) => error,
        _ => cause,
    }
}

fn find_code(cause: &(dyn Error + 'static)) -> Option<Exit> {
    if let Some(error) = cause.downcast_ref::<CliError>() {
        Some(error.exit)
    } else if let Some(error) = cause.downcast_ref() {
        advice_on_rejection(error).map(|_| Exit::Usage)
    } else if let Some(error) = cause.downcast_ref::<EngineError>() {
        match error {
            EngineError::Interrupted => Some(Exit::Interrupted),
            EngineError::Unhealed { .. } => Some(Exit::Unhealed),
            _ => Some(Exit::Io),
        }
    } else if let Some(error) = cause.downcast_ref::<ClusterError>() {
        match error {
            ClusterError::Foreign { .. } => Some(Exit::Foreign),
            ClusterError::File { .. } => Some(Exit::Io),
            ClusterError::Name { .. } | ClusterError::Stream { .. } => Some(Exit::Usage),
            _ => Some(Exit::NoCluster),
        }
    } else if let Some(error) = cause.downcast_ref::<UndoLogError>() {
        let unreadable = matches!(error, UndoLogError::Line { .. } | UndoLogError::PendingUndos { .. });
        Some(if unreadable { Exit::Record } else { Exit::Io })
    } else if let Some(error) = cause.downcast_ref::<ReadError>() {
        Some(if matches!(error, ReadError::File(..)) { Exit::Io } else { Exit::Record })
    } else if cause.is::<SuiteError>() || cause.is::<ProfileError>() {
        Some(Exit::Usage)
    } else {
        cause.is::<RecordError>().then_some(Exit::Record)
    }
}

/// An error of the command itself.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct CliError {
    exit: Exit,
    message: String,
    help: String,
}

impl CliError {
    /// An error with its exit code, and what to do about it.
    pub fn new(exit: Exit, message: impl Into<String>, help: impl Into<String>) -> CliError {
        CliError { exit, message: message.into(), help: help.into() }
    }
}

/// Marks an error that has been printed already.
#[derive(Debug, thiserror::Error)]
#[error("see above")]
pub struct Printed;

/// The error with all its causes, and what to do about it on a second line.
pub fn explain(error: &anyhow::Error) -> String {
    let help = error.chain().find_map(|cause| find_help(unwrap(cause)));
    let help = help.map(|help| format!("\n  help: {help}")).unwrap_or_default();
    format!("error: {}{help}", with_causes(error))
}

/// The error with all its causes.
pub fn with_causes(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if text.is_empty() {
            text = cause;
        } else if !text.ends_with(&cause) {
            // Many errors contain the text of their source.
            text = format!("{text}: {cause}");
        }
    }
    text
}

/// The suggested fix if the runner rejected its input. `None` for other errors, whose sources have their own
/// advice.
fn advice_on_rejection(error: &RunnerError) -> Option<String> {
    let help = match error {
        RunnerError::RealAndSimulated(_) => {
            "remove --disrupt to use the simulation, or pass --cluster auto to use the real cluster; \
             nothing was run"
        }
        RunnerError::Driver { path: named, .. } => {
            &format!("if you trust that executable, add {}; nothing was run", driver::option(named))
        }
        RunnerError::HostAccess(_) => "if you trust that file, add --allow-host-access; nothing was run",
        RunnerError::TwoClusters { .. } => "run the experiments of each profile separately",
        RunnerError::Operations(_) => {
            "a driver must print the names of its operations if it is called with `describe`"
        }
        RunnerError::Manifest(_) | RunnerError::Incompatible(_) => "nothing was run",
        _ => return None,
    };
    Some(help.to_owned())
}

fn find_help(cause: &(dyn Error + 'static)) -> Option<String> {
    if let Some(error) = cause.downcast_ref::<CliError>() {
        return Some(error.help.clone());
    }
    if let Some(error) = cause.downcast_ref() {
        return advice_on_rejection(error);
    }
    if cause.is::<SuiteError>() {
        return Some("docs/reference/fields.md lists every field; nothing was run".to_owned());
    }
    if let Some(ProfileError::File(_)) = cause.downcast_ref() {
        return Some(
            "docs/reference/clusters.md describes kind configurations; nothing was created".to_owned(),
        );
    }
    let doctor = Remedy::Doctor;
    let simulate = Remedy::Run(RunOn::Simulation);
    if let Some(error) = cause.downcast_ref::<ClusterError>() {
        return match error {
            ClusterError::Docker { .. } => Some(format!(
                "start Docker or set DOCKER_HOST to its socket; `{doctor}` shows what else is missing, and `{simulate}` \
                 needs no Docker"
            )),
            ClusterError::NotSimulated { .. } => {
                Some(format!("`{doctor}` shows what is missing; `{simulate}` runs the simulation"))
            }
            ClusterError::Missing { .. } => Some(format!("`{doctor}` shows everything that is needed")),
            ClusterError::Foreign { .. } => Some(format!(
                "nothing was changed; `{}` shows which clusters recoup created",
                Remedy::ClusterList
            )),
            ClusterError::InUse { .. } => Some(format!(
                "nothing was changed; wait for the other process, or use another cluster: `{}`",
                Remedy::Run(RunOn::Named("NAME".to_owned()))
            )),
            ClusterError::Command { .. }
            | ClusterError::Kubernetes { .. }
            | ClusterError::TimedOut { .. } => {
                Some(format!("`{doctor}` checks whether this host can run the cluster"))
            }
            _ => None,
        };
    }
    let help = match cause.downcast_ref::<ReadError>()? {
        ReadError::Version(..) => {
            "use the version of recoup that wrote the record; the reports in the same directory show that \
             version"
        }
        ReadError::Damaged { .. } => {
            "the record was changed after it was written; junit.xml and results.json in its directory may \
             be intact"
        }
        ReadError::Empty(_) => "the run was killed before its first event",
        ReadError::File(..) => {
            "pass a run name or a run directory, for example recoup-runs/20260131T120000Z-42"
        }
        ReadError::LongLine(..) | ReadError::Large(..) => "docs/reference/fields.md lists the limits",
        ReadError::Inconsistent(..) => "the beginning of the record is missing, or it was edited by hand",
    };
    Some(help.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_every_code() {
        let all = [
            Exit::Passed,
            Exit::Failed,
            Exit::Usage,
            Exit::Inconclusive,
            Exit::NoCluster,
            Exit::Foreign,
            Exit::Record,
            Exit::Io,
            Exit::Unhealed,
            Exit::Interrupted,
        ];
        let codes = HELP.lines().skip(1).filter_map(|line| line.split_whitespace().next()?.parse().ok());
        assert_eq!(codes.collect::<Vec<u8>>(), all.map(Exit::code));
    }

    #[test]
    fn a_docker_timeout_exits_as_no_cluster() {
        let waited = std::time::Duration::from_secs(5);
        let what = String::new();
        let last = String::new();
        let error = ClusterError::TimedOut { waited, what, last };
        assert_eq!(Exit::of_error(&error.into()), Exit::NoCluster);
    }

    #[test]
    fn faults_that_are_left_keep_their_code_and_their_message_through_the_runner() {
        let error = RunnerError::from(EngineError::Unhealed { left: 2, dir: "runs/1".into() }).into();
        assert_eq!(Exit::of_error(&error), Exit::Unhealed);
        assert_eq!(explain(&error), "error: 2 faults could not be undone; run: recoup heal --runs runs");
    }

    #[test]
    fn a_cause_deep_in_the_chain_gives_the_code_and_the_help() {
        let error = EngineError::Cluster(ClusterError::Foreign { name: "prod".into() });
        let error = anyhow::Error::new(error).context("etcd/leader-loss/kill");
        assert_eq!(Exit::of_error(&error), Exit::Foreign);
        let text = explain(&error);
        assert!(text.starts_with("error: etcd/leader-loss/kill: cluster \"prod\" already exists"), "{text}");
        assert_eq!(text.matches("prod").count(), 2, "once as a name and once in the command: {text}");
        assert!(text.contains("\n  help: nothing was changed"), "{text}");
    }
}
