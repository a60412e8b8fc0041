//! Live progress on stderr: a line for each change of state, with progress bars if it is a terminal. No colours.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use recoup_engine::Listener;

use crate::{narrator::Narrator, terminal::terminal};

/// The shortest time between two updates of the bars.
const DRAW_PERIOD: Duration = Duration::from_millis(100);

/// Prints the progress that a session records. Never blocks on the terminal.
pub fn listener() -> Listener {
    let state = Mutex::new((Narrator::default(), Instant::now()));
    Arc::new(move |record| {
        // Held while lines are queued, so that those of two records keep their order.
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        let (narrator, drawn) = &mut *state;
        for line in narrator.describe(record) {
            // Text from a cluster must not send control characters to the terminal.
            let line: String = line.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
            terminal().say(&format!("{:>9}  {line}", record.at.to_string()));
        }
        if drawn.elapsed() >= DRAW_PERIOD {
            *drawn = Instant::now();
            terminal().show(narrator.status());
        }
    })
}
