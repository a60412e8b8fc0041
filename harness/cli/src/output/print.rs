//! Prints results to stdout, and messages to stderr.

use std::{
    io::{self, ErrorKind, Write},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
};

use anyhow::{Context, Result};
use recoup_engine::EngineError;
use recoup_model::{remedy::through_cargo, result::RunResult, secrets};
use recoup_report::printable;
use tokio::sync::oneshot;

static VERBOSE: AtomicBool = AtomicBool::new(false);

/// Sets `--verbose` for all output of the process.
pub fn set_verbose(verbose: bool) {
    VERBOSE.store(verbose, Relaxed);
}

/// Whether `--verbose` is set.
pub fn is_verbose() -> bool {
    VERBOSE.load(Relaxed)
}

/// Rewrites suggested commands to `cargo recoup` if recoup was started by cargo in its checkout, where
/// `recoup` may not be in the PATH.
pub fn with_program(message: &str) -> String {
    match std::env::var("CARGO_PKG_NAME").as_deref() {
        Ok("recoup" | "recoup-tests") => through_cargo(message),
        _ => message.to_owned(),
    }
}

/// Prints a result that recommends commands.
pub fn advise(text: &str) -> Result<()> {
    print(&with_program(&secrets::hide(text)))
}

/// Formats the results of a run, with details if `--verbose` is set.
pub fn results_text(run: &RunResult) -> String {
    with_program(&if is_verbose() { recoup_report::terminal(run) } else { recoup_report::brief(run) })
}

/// Prints the command's result, as [`printable`] text. A closed pipe (`| head`) is not an error.
pub fn print(text: &str) -> Result<()> {
    let mut out = io::stdout().lock();
    match out.write_all(printable(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("stdout"),
        _ => Ok(()),
    }
}

/// Writes a line to stderr, as [`printable`] text. It may block: while experiments run, use [`super::terminal`].
pub fn tell(text: &str) {
    // The command continues even if stderr is closed.
    writeln!(io::stderr(), "{}", printable(&with_program(&secrets::hide(text)))).ok();
}

/// Writes each message of a log as [`printable`] text.
pub struct Filtered<W>(pub W);

impl<W: Write> Write for Filtered<W> {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        self.0.write_all(printable(&secrets::hide(&String::from_utf8_lossy(message))).as_bytes())?;
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Prints on a separate thread, so that a slow reader cannot block the exit. `interrupted` cancels the wait.
pub async fn print_until(text: String, interrupted: impl Future<Output = ()>) -> Result<()> {
    let (done, printed) = oneshot::channel();
    // The receiver is gone after an interrupt.
    thread::spawn(move || drop(done.send(print(&text))));
    tokio::select! {
        printed = printed => printed.unwrap_or(Ok(())),
        () = interrupted => Err(EngineError::Interrupted.into()),
    }
}
