//! Live progress on stderr, with progress bars if it is a terminal. No colours.

use std::{
    io::{self, IsTerminal},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use recoup_engine::Listener;
use recoup_model::{cluster::topology::Fingerprint, time::Offset};

use crate::output::{
    describe::join_lines, is_verbose, narrator::Narrator, overview::Overview, terminal::terminal,
};

/// The shortest time between two updates of the bars.
const DRAW_PERIOD: Duration = Duration::from_millis(100);

/// Prints the progress that a session records: the start and the verdict of each experiment, or with `--verbose` for each change of state.
/// Never blocks on the terminal.
pub fn listener() -> Listener {
    let overview = (!is_verbose()).then(|| Overview::new(io::stderr().is_terminal()));
    let state = Mutex::new((Narrator::default(), overview, Instant::now(), Instant::now()));
    Arc::new(move |record| {
        // Hold the lock while queuing lines, so that the lines of two records stay in order.
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let (narrator, overview, drawn, said) = &mut *state;
        let mut lines = narrator.describe(record);
        if let Some(overview) = overview {
            lines = overview.select(&record.event, narrator, lines);
            if lines.is_empty() {
                lines.extend(overview.reminder(narrator, said.elapsed()));
            }
        }
        for line in lines {
            *said = Instant::now();
            let indent = &line[..line.len() - line.trim_start_matches(' ').len()];
            terminal().say(&format!("{:>9}  {indent}{}", record.at.to_string(), join_lines(&line)));
        }
        if drawn.elapsed() >= DRAW_PERIOD {
            *drawn = Instant::now();
            terminal().show(narrator.status());
        }
    })
}

/// Prints a progress line, prefixed with the time since the command started.
pub fn say_at(elapsed: Duration, text: &str) {
    terminal().say(&format!("{:>9}  {text}", Offset::default().plus(elapsed).to_string()));
}

/// The short progress message for a cluster that became ready.
pub fn cluster_ready(cluster: &Fingerprint) -> String {
    format!("cluster {} is ready: Kubernetes {}", cluster.cluster, cluster.kubernetes)
}
