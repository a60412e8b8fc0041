//! The command of `recoup observe -- COMMAND`. Its arguments and its output may contain secrets, so neither is
//! recorded.

use std::{
    collections::BTreeSet,
    env,
    ffi::{OsStr, OsString},
    io::{self, IsTerminal},
    path::Path,
    pin::pin,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use recoup_clusters::driver::{in_path, is_program};
use recoup_engine::recorder::Recorder;
use recoup_model::{
    credentials::{HIDDEN, SHORT, Secrets},
    humanize,
    time::Span,
};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::unix::pipe,
    process::Command,
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{
    exit::{CliError, Exit},
    output::terminal::say,
};

/// How long an interrupted command may take to clean up. `recoup run` may need 35 s for in-flight actions, and 120 s to
/// remove its objects.
const GRACE: Duration = Duration::from_secs(180);

/// How long the cluster is observed before and after the command.
const MARGIN: Duration = Duration::from_secs(5);

/// Why an observation is incomplete: it was interrupted, or the observed command failed.
#[derive(Debug)]
pub struct IncompleteObservation {
    /// The exit code, unless a budget was exceeded.
    pub exit: Exit,
    /// The explanation for the reports.
    pub reason: String,
}

impl IncompleteObservation {
    /// The observation was interrupted by a signal. `when` is a phrase such as `before the command began`.
    pub fn interrupted(when: &str) -> IncompleteObservation {
        IncompleteObservation {
            exit: Exit::Interrupted,
            reason: format!("the observation was interrupted {when}"),
        }
    }
}

/// Rejects a command that cannot be started, before anything is created on the cluster.
pub fn check_exists(program: &OsStr) -> Result<(), CliError> {
    let text = program.to_string_lossy();
    let path = Path::new(program);
    let is_path = text.contains('/');
    // Without a PATH, the system has a default of its own.
    let is_found =
        if is_path { is_program(path) } else { in_path(path).is_some() || env::var_os("PATH").is_none() };
    if is_found {
        return Ok(());
    }
    let (problem, help) = if is_path && path.exists() {
        ("is not executable", "pass an executable, or make the file executable with `chmod +x`")
    } else {
        ("does not exist", "pass an executable in the PATH, or a path; use `sh -c` for a shell command line")
    };
    // Print only the first word: a quoted command line or a variable assignment may contain secrets.
    let first = text.split([' ', '=']).next().unwrap_or_default();
    let more = if first.len() < text.len() { "…" } else { "" };
    Err(CliError::new(Exit::Usage, format!("the command `{first}{more}` {problem}"), help))
}

/// Runs the command, and shows what it prints.
///
/// # Errors
/// If the command fails, cannot be started, or is interrupted.
pub async fn run(
    program: &OsStr,
    arguments: &[OsString],
    interrupted: &CancellationToken,
    recorder: &Recorder,
) -> Result<(), IncompleteObservation> {
    let line = format!("{}{}", program.to_string_lossy(), format!(" {HIDDEN}").repeat(arguments.len()));
    // The record shows the cluster before the command, and the end of the last outage.
    if interrupted.run_until_cancelled(sleep(MARGIN)).await.is_none() {
        return Err(IncompleteObservation::interrupted("before the command began"));
    }
    recorder.progress(format!("starting: {line}"));
    let began = Instant::now();
    let secrets = secrets_in(arguments);
    let stop = async {
        interrupted.cancelled().await;
        recorder.progress(format!("interrupted: the command has {} to exit", Span(GRACE)));
    };
    let status =
        execute(program, arguments, stop, |printed| say(&format!("output: {}", secrets.hide(&printed))))
            .await;
    if let Ok(status) = status {
        recorder.note(format!("`{line}` exited after {}: {status}", humanize::duration(began.elapsed())));
    }
    let ended = match status {
        Err(error) => {
            let reason = format!("`{line}` could not be run or stopped: {error}");
            return Err(IncompleteObservation { exit: Exit::Usage, reason });
        }
        Ok(_) if interrupted.is_cancelled() => {
            Err(IncompleteObservation::interrupted("while the command ran"))
        }
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(IncompleteObservation {
            exit: Exit::of_failed_command(status),
            reason: format!("`{line}` failed: {status}"),
        }),
    };
    interrupted.run_until_cancelled(sleep(MARGIN)).await;
    ended
}

/// The parts of the arguments to redact. A command may echo them, for example in a shell trace or a usage
/// error.
fn secrets_in(arguments: &[OsString]) -> Secrets {
    let mut all = BTreeSet::new();
    for argument in arguments.iter().map(|argument| argument.to_string_lossy()) {
        let words = argument.split(|c: char| c.is_whitespace() || "'\";".contains(c));
        for word in argument.lines().map(str::trim).chain(words) {
            let value = word.split_once('=').map(|(_, value)| value);
            // For example, `-pVALUE`.
            let attached = word.strip_prefix('-').filter(|rest| !rest.starts_with('-'));
            let parts =
                word.split(['=', ':', '@', '/', ',', '&', '?', '#']).filter(|part| part.len() >= SHORT);
            let full_word = Some(word).filter(|word| word.len() >= SHORT || *word == argument);
            let texts = [full_word, value, attached.and_then(|rest| rest.get(1..))].into_iter().flatten();
            all.extend(texts.chain(parts).filter(|text| !text.is_empty()).map(str::to_owned));
        }
    }
    Secrets::new(all)
}

/// Runs a command to completion. `print` receives the non-empty lines of its stdout and stderr. After `stop`,
/// the
/// command has time to clean up before it is killed. If this future is dropped, the command keeps running.
async fn execute(
    program: &OsStr,
    arguments: &[OsString],
    stop: impl Future<Output = ()>,
    mut print: impl FnMut(String),
) -> io::Result<ExitStatus> {
    let (reader, writer) = io::pipe()?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
    // At a terminal, Ctrl-C reaches all processes of the command, and the command can prompt for a password
    // there.
    let at_terminal = io::stdin().is_terminal();
    if !at_terminal {
        command.process_group(0);
    }
    // Unlike Ctrl-C, SIGTERM reaches only recoup.
    let mut terminated = signal(SignalKind::terminate())?;
    let mut child = command.spawn()?;
    let pid = child.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
    // `command` holds the pipe open, and a last line without a line break is only read once the pipe is closed.
    drop(command);
    let mut lines = BufReader::new(pipe::Receiver::from_owned_fd(reader.into())?).split(b'\n');
    let mut print_line = |line: Vec<u8>| {
        let line = String::from_utf8_lossy(&line).trim_end().to_owned();
        if !line.is_empty() {
            print(line);
        }
    };
    let mut overdue = pin!(async {
        stop.await;
        // Signal the process group: a shell runs its trap only after its foreground child has exited.
        if let Some(group) = pid.filter(|_| !at_terminal) {
            kill_process_group(group, Signal::TERM).ok();
        }
        tokio::select! {
            () = sleep(GRACE) => {}
            Some(()) = terminated.recv(), if at_terminal => {
                if let Some(pid) = pid {
                    kill_process(pid, Signal::TERM).ok();
                }
                sleep(GRACE).await;
            }
        }
    });
    let status = loop {
        tokio::select! {
            Ok(Some(line)) = lines.next_segment() => print_line(line),
            status = child.wait() => break status,
            () = &mut overdue => {
                child.kill().await?;
                break child.wait().await;
            }
        }
    };
    // Read the remaining output with a timeout, because a background process may keep the pipe open.
    let rest = async {
        while let Ok(Some(line)) = lines.next_segment().await {
            print_line(line);
        }
    };
    timeout(Duration::from_millis(100), rest).await.ok();
    status
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use recoup_engine::recorder::Clock;
    use recoup_model::record::event::Event;

    use super::*;

    /// The clock is paused, because the cluster is observed for [`MARGIN`] before and after the command.
    #[tokio::test(start_paused = true)]
    async fn a_command_is_recorded_with_its_status_but_without_its_output() {
        let dir = tempfile::tempdir().unwrap();
        let recorder =
            Recorder::create(&dir.path().join("events"), Clock::start(), Arc::new(|_| ())).unwrap();
        let script = dir.path().join("script");
        // The last line has no line break.
        std::fs::write(&script, "echo one; echo two >&2; printf three; exit 3").unwrap();
        let ended = run("sh".as_ref(), &[script.into()], &CancellationToken::new(), &recorder).await;
        assert_eq!(ended.unwrap_err().reason, "`sh ***` failed: exit status: 3");
        let messages = recorder.experiment().into_iter().filter_map(|record| match record.event {
            Event::ClusterProgress { message, .. } | Event::Note { message } => Some(message),
            _ => None,
        });
        let messages: Vec<String> = messages.collect();
        assert!(messages.len() == 2 && messages[1].ends_with("exit status: 3"), "{messages:?}");
    }

    #[test]
    fn an_argument_that_the_command_repeats_is_hidden_whatever_it_is_called() {
        for (argument, printed, hidden) in [
            ("--frob=hunter2", "unknown flag --frob=hunter2, or hunter2", "unknown flag ***, or ***"),
            ("hunter2", "xhunter2x", "x***x"),
            ("-phunter2", "denied: hunter2", "denied: ***"),
            ("--pin=123", "pin 123 of 1234", "pin *** of 1234"),
            ("two wörds", "got two wörds.", "got ***."),
            ("login -u me:hunter2 'sésame'", "hunter2, sésame", "***, ***"),
            ("-----KEY\nAbCdEf\n", "bad line AbCdEf", "bad line ***"),
            ("", "nothing", "nothing"),
        ] {
            assert_eq!(secrets_in(&[argument.into()]).hide(printed), hidden, "{argument}");
        }
    }
}
