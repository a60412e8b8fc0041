//! Writes to stderr on a separate thread. A blocked terminal (Ctrl-S, a full pipe) must not delay probes, undos or
//! the signal handler. Lines that do not fit into the queue are dropped and counted.

use std::{
    io::{self, Write},
    path::PathBuf,
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc::{Receiver, SendError, Sender, channel},
    },
    thread,
    time::Duration,
};

use recoup_model::{humanize::count, secrets};
use recoup_report::printable;

use super::print::{is_verbose, with_program};
use crate::output::bars::{Bars, Status};

/// The maximum number of queued lines: about 1 MB.
const LINES: usize = 4096;
/// The terminal is lagging if this number of messages is queued.
const LAGGING: usize = 8;
/// How long to wait at exit for queued lines.
const END_LIMIT: Duration = Duration::from_secs(2);

/// The terminal of this process.
pub struct Terminal {
    messages: Sender<OutputMessage>,
    /// The number of messages queued so far. `done` is the number written.
    sent: AtomicUsize,
    done: AtomicUsize,
    /// The number of lines dropped since the last queued line.
    dropped: AtomicUsize,
    /// The value of `done` when a wait for the terminal last timed out.
    stuck_at: AtomicUsize,
}

enum OutputMessage {
    Line(String),
    Status(Status),
    EndBars,
    /// Confirms that everything before it is written.
    Flush(Sender<()>),
}

/// [`Terminal::say`] as a function.
pub fn say(text: &str) {
    terminal().say(text);
}

/// Prints the path of a run's HTML report or, with `--verbose`, the paths of all its reports.
pub fn say_reports(paths: &[PathBuf]) {
    for path in paths {
        if is_verbose() {
            say(&format!("written: {}", path.display()));
        } else if path.ends_with("report.html") {
            say(&format!("report: {}", path.display()));
        }
    }
}

pub fn terminal() -> &'static Terminal {
    static TERMINAL: LazyLock<Terminal> = LazyLock::new(|| {
        let (new, messages) = Terminal::new();
        let is_done = || {
            terminal().done.fetch_add(1, Relaxed);
        };
        let writing = move || write_all(&messages, Bars::new().as_ref(), &mut io::stderr(), is_done);
        // If the thread cannot be spawned, the queue is closed, and `say` writes directly.
        thread::Builder::new().name("terminal".into()).spawn(writing).ok();
        new
    });
    &TERMINAL
}

impl Terminal {
    fn new() -> (Terminal, Receiver<OutputMessage>) {
        let (messages, queue) = channel();
        let [sent, done, dropped] = [const { AtomicUsize::new(0) }; 3];
        (Terminal { messages, sent, done, dropped, stuck_at: AtomicUsize::new(usize::MAX) }, queue)
    }

    fn send(&self, message: OutputMessage) {
        self.sent.fetch_add(1, Relaxed);
        if let Err(SendError(OutputMessage::Line(line))) = self.messages.send(message) {
            writeln!(io::stderr(), "{line}").ok();
        }
    }

    fn waiting(&self) -> usize {
        self.sent.load(Relaxed).saturating_sub(self.done.load(Relaxed))
    }

    /// Writes a line, as [`printable`] text without secrets. Never blocks.
    pub fn say(&self, text: &str) {
        if self.waiting() >= LINES {
            self.dropped.fetch_add(1, Relaxed);
        } else {
            self.report_dropped();
            self.send(OutputMessage::Line(printable(&with_program(&secrets::hide(text)))));
        }
    }

    fn report_dropped(&self) {
        let dropped = self.dropped.swap(0, Relaxed);
        if dropped > 0 {
            let lines = count(dropped, "line");
            self.send(OutputMessage::Line(format!("… {lines} omitted, because the terminal was too slow")));
        }
    }

    /// Draws the progress bars, unless stderr is not a terminal or is lagging.
    pub fn show(&self, status: Status) {
        if self.waiting() < LAGGING {
            self.send(OutputMessage::Status(status));
        }
    }

    /// Removes the progress bars, and waits up to [`END_LIMIT`] until everything is written. Does not wait again for a terminal
    /// that has read nothing since the last time.
    pub fn finish(&self) {
        self.report_dropped();
        self.send(OutputMessage::EndBars);
        let (done, flushed) = channel();
        self.send(OutputMessage::Flush(done));
        let is_stuck = self.stuck_at.load(Relaxed) == self.done.load(Relaxed);
        if !is_stuck && flushed.recv_timeout(END_LIMIT).is_err() {
            self.stuck_at.store(self.done.load(Relaxed), Relaxed);
        }
    }
}

fn write_all(
    messages: &Receiver<OutputMessage>,
    bars: Option<&Bars>,
    to: &mut impl Write,
    is_done: impl Fn(),
) {
    for message in messages {
        // Ignore write errors: the command continues even if stderr is closed.
        match (message, bars) {
            (OutputMessage::Line(line), Some(bars)) => bars.write_line(&line).unwrap_or_default(),
            (OutputMessage::Line(line), None) => {
                to.write_all(format!("{line}\n").as_bytes()).unwrap_or_default()
            }
            (OutputMessage::Status(status), Some(bars)) => bars.show(&status),
            (OutputMessage::EndBars, Some(bars)) => bars.clear(),
            (OutputMessage::Flush(flushed), _) => flushed.send(()).unwrap_or_default(),
            (OutputMessage::Status(_) | OutputMessage::EndBars, None) => {}
        }
        is_done();
    }
}

/// Writes each message of the libraries' diagnostics as a line.
#[derive(Clone, Copy, Debug, Default)]
pub struct Diagnostics;

impl Write for Diagnostics {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        terminal().say(String::from_utf8_lossy(bytes).trim_end_matches('\n'));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_lines_are_replaced_by_their_count() {
        let (terminal, messages) = Terminal::new();
        (0..LINES + 12).for_each(|number| terminal.say(&number.to_string()));
        // The terminal reads again.
        messages.iter().take(LINES - 2).for_each(drop);
        terminal.done.fetch_add(LINES - 2, Relaxed);
        terminal.say("last");
        drop(terminal);
        let mut text = Vec::new();
        write_all(&messages, None, &mut text, || {});
        let expected = "4094\n4095\n… 12 lines omitted, because the terminal was too slow\nlast\n";
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }
}
