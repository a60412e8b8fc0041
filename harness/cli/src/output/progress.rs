//! Live progress on stderr, with progress bars if it is a terminal. No colours.

use std::{
    io::{self, IsTerminal},
    sync::{Arc, Mutex, PoisonError, Weak},
    thread,
    time::{Duration, Instant},
};

use recoup_engine::Listener;
use recoup_model::{cluster::topology::Fingerprint, record::event::Record, time::Offset};

use crate::output::{
    describe::join_lines, is_verbose, narrator::Narrator, overview::Overview, terminal::terminal,
};

/// The shortest time between two updates of the bars.
const DRAW_PERIOD: Duration = Duration::from_millis(100);

/// How often recoup checks whether it has been silent for too long.
const TICK: Duration = Duration::from_secs(1);

/// The progress of one session.
struct Printer {
    narrator: Narrator,
    /// `None` with `--verbose`.
    overview: Option<Overview>,
    /// The time of the last record, on the run's clock and on this host's.
    last: (Offset, Instant),
    drawn: Instant,
    said: Instant,
}

impl Printer {
    fn record(&mut self, record: &Record) {
        self.last = (record.at, Instant::now());
        let mut lines: Vec<String> = self.narrator.describe(record);
        if let Some(overview) = &mut self.overview {
            lines = overview.select(&record.event, &self.narrator, lines);
        }
        lines.iter().for_each(|line| self.say(record.at, line));
        if self.drawn.elapsed() >= DRAW_PERIOD {
            self.drawn = Instant::now();
            terminal().show(self.narrator.status());
        }
    }

    /// Shows that recoup is still waiting, even if nothing is recorded meanwhile.
    fn tick(&mut self) {
        let now: Offset = self.last.0.plus(self.last.1.elapsed());
        self.narrator.advance(now);
        let reminder = |overview: &Overview| overview.reminder(&self.narrator, self.said.elapsed());
        if let Some(line) = self.overview.as_ref().and_then(reminder) {
            self.say(now, &line);
        }
        if self.narrator.status().experiment.is_some() {
            terminal().show(self.narrator.status());
        }
    }

    fn say(&mut self, at: Offset, line: &str) {
        self.said = Instant::now();
        let indent: &str = &line[..line.len() - line.trim_start_matches(' ').len()];
        terminal().say(&format!("{:>9}  {indent}{}", at.to_string(), join_lines(line)));
    }
}

/// Prints the progress that a session records: the start and the verdict of each experiment, or with `--verbose` each
/// change of state. Never blocks on the terminal.
pub fn listener() -> Listener {
    let now: Instant = Instant::now();
    // The lock is held while lines are queued, so that the lines of two records stay in order.
    let printer: Arc<Mutex<Printer>> = Arc::new(Mutex::new(Printer {
        narrator: Narrator::default(),
        overview: (!is_verbose()).then(|| Overview::new(io::stderr().is_terminal())),
        last: (Offset::default(), now),
        drawn: now,
        said: now,
    }));
    let weak: Weak<Mutex<Printer>> = Arc::downgrade(&printer);
    let tick = move || {
        while let Some(printer) = weak.upgrade() {
            printer.lock().unwrap_or_else(PoisonError::into_inner).tick();
            drop(printer);
            thread::sleep(TICK);
        }
    };
    // Without the thread, only the reminders are missing.
    thread::Builder::new().name("progress".into()).spawn(tick).ok();
    Arc::new(move |record| printer.lock().unwrap_or_else(PoisonError::into_inner).record(record))
}

/// Prints a progress line, prefixed with the time since the command started.
pub fn say_at(elapsed: Duration, text: &str) {
    terminal().say(&format!("{:>9}  {text}", Offset::default().plus(elapsed).to_string()));
}

/// The short progress message for a cluster that became ready.
pub fn cluster_ready(cluster: &Fingerprint) -> String {
    format!("cluster {} is ready: Kubernetes {}", cluster.cluster, cluster.kubernetes)
}
