//! Starts the reaper as a child process, and stops it when the run finishes normally.

use std::{
    fs::OpenOptions,
    io::{self, BufRead, BufReader, Write},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc,
    time::{Duration, Instant},
};

use super::{END, LOG, WATCHING};

/// The reaper is ready within about 20 ms; a busy host needs longer.
const START_LIMIT: Duration = Duration::from_secs(10);
/// A dismissed reaper exits within milliseconds.
const END_LIMIT: Duration = Duration::from_secs(2);

/// A running reaper. It cleans up when this process exits without [`Reaper::dismiss`].
#[derive(Debug)]
pub struct Reaper {
    child: Child,
    // The standard library closes the pipe on exec, so that no child of the harness holds it open.
    pipe: ChildStdin,
}

impl Reaper {
    /// Starts a process that calls [`super::watch`] for the run in `dir`, and waits until it is ready.
    ///
    /// # Errors
    /// If the reaper cannot be started. Only the nodes' own deadlines and `recoup heal` then clean up after a
    /// killed run.
    pub fn start(mut process: Command, dir: &Path) -> io::Result<Reaper> {
        let log = OpenOptions::new().create(true).append(true).open(dir.join(LOG))?;
        process.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        // A separate process group, so that the reaper survives Ctrl-C and any other signal to the harness'
        // group.
        process.process_group(0);
        let mut child = process.spawn()?;
        let gone = || io::Error::other("the process exited immediately");
        let pipe = child.stdin.take().ok_or_else(gone)?;
        let stdout = child.stdout.take().map(BufReader::new).ok_or_else(gone)?;
        match read_line(stdout, START_LIMIT) {
            Some(line) if line == WATCHING => Ok(Reaper { child, pipe }),
            other => {
                drop(pipe);
                // Killing the reaper is safe, because it has nothing to undo yet.
                child.kill().and_then(|()| child.wait()).map(drop).unwrap_or_default();
                let said = other.filter(|line| !line.is_empty()).unwrap_or_else(|| "nothing".into());
                Err(io::Error::other(format!(
                    "the process did not become ready (it printed {:?})",
                    said.trim()
                )))
            }
        }
    }

    /// Tells the reaper that the run finished normally, and waits for it to exit.
    pub fn dismiss(mut self) -> io::Result<()> {
        let written = self.pipe.write_all(END.as_bytes());
        drop(self.pipe);
        let deadline = Instant::now() + END_LIMIT;
        // Leave no zombie process.
        while self.child.try_wait()?.is_none() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
        written
    }
}

/// Reads the first line. Returns `None` if it does not arrive within `limit`.
fn read_line(mut from: impl BufRead + Send + 'static, limit: Duration) -> Option<String> {
    let (tell, lines) = mpsc::channel();
    std::thread::spawn(move || {
        let mut line = String::new();
        if from.read_line(&mut line).is_ok() {
            // The receiver is gone after the time limit.
            tell.send(line).ok();
        }
    });
    lines.recv_timeout(limit).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script with the run's directory as `$1`.
    fn start(script: &str, dir: &tempfile::TempDir) -> io::Result<Reaper> {
        let mut command = Command::new("sh");
        command.args(["-c", script, "reaper"]).arg(dir.path());
        Reaper::start(command, dir.path())
    }

    #[test]
    fn the_reaper_can_distinguish_an_orderly_end_from_a_crash() {
        for (orderly, expected) in [(true, "end\n"), (false, "")] {
            let dir = tempfile::tempdir().expect("a directory");
            let script = r#"echo watching; cat > "$1/heard"; touch "$1/over""#;
            let reaper = start(script, &dir).expect("it watches");
            if orderly {
                reaper.dismiss().expect("it listened");
            } else {
                // Simulate the death of the harness, when the kernel closes the pipe.
                let Reaper { mut child, pipe } = reaper;
                drop(pipe);
                child.wait().expect("it ended");
            }
            assert!(dir.path().join("over").exists());
            assert_eq!(std::fs::read_to_string(dir.path().join("heard")).expect("text"), expected);
        }
    }

    #[test]
    fn a_reaper_that_cannot_watch_is_an_error() {
        let dir = tempfile::tempdir().expect("a directory");
        for script in ["exit 3", "echo no"] {
            start(script, &dir).expect_err("it cannot");
        }
        Reaper::start(Command::new("/nonexistent"), dir.path()).expect_err("there is none");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn no_child_of_the_harness_holds_the_pipe() {
        let dir = tempfile::tempdir().expect("a directory");
        let reaper = start("echo watching; cat > /dev/null", &dir);
        let Reaper { child: mut watching, pipe } = reaper.expect("it watches");
        let mut other = Command::new("sleep").arg("60").spawn().expect("started");
        drop(pipe);
        let deadline = Instant::now() + Duration::from_secs(10);
        while watching.try_wait().expect("known").is_none() {
            assert!(Instant::now() < deadline, "somebody else holds the pipe");
            std::thread::sleep(Duration::from_millis(5));
        }
        other.kill().and_then(|()| other.wait()).expect("ended");
    }
}
