//! Progress bars at the bottom of a terminal. Any call may block on the terminal.

use std::{
    io::{self, IsTerminal},
    time::Duration,
};

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use recoup_model::humanize;
use recoup_report::printable;

/// What the bars show.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The current experiment: its number from 1, the total, and its id.
    pub experiment: Option<(usize, usize, String)>,
    /// The phase, and its duration so far.
    pub phase: Option<(String, Duration)>,
    /// The latest progress message of the phase.
    pub activity: Option<String>,
    /// The important streams that are failing, and for how long.
    pub outages: Vec<(String, Duration)>,
}

impl Status {
    /// What the current experiment is doing, for example `fault 12.0 s | failing: api 3.10 s`.
    pub fn text(&self) -> String {
        let seconds = |length: &Duration| humanize::duration(Duration::from_secs(length.as_secs()));
        let phase: Option<String> =
            self.phase.as_ref().map(|(phase, length)| format!("{phase} {}", seconds(length)));
        let outages: String = humanize::some(
            self.outages.iter().map(|(name, length)| format!("{name} {}", humanize::duration(*length))),
        );
        let failing: Option<String> = (!outages.is_empty()).then(|| format!("failing: {outages}"));
        [phase, self.activity.clone(), failing].into_iter().flatten().collect::<Vec<String>>().join(" | ")
    }
}

pub struct Bars {
    all: MultiProgress,
    run: ProgressBar,
    phase: ProgressBar,
}

impl Bars {
    /// Bars for stderr; `None` if stderr is not a terminal.
    pub fn new() -> Option<Bars> {
        if !io::stderr().is_terminal() {
            return None;
        }
        let all = MultiProgress::new();
        let run = ProgressStyle::with_template("[{bar:24}] {pos}/{len} {msg}").ok()?.progress_chars("=> ");
        let run = all.add(ProgressBar::new(0).with_style(run));
        let phase = ProgressStyle::with_template("{spinner} {wide_msg}").ok()?.tick_chars("-\\|/ ");
        let phase = all.add(ProgressBar::new_spinner().with_style(phase));
        Some(Bars { all, run, phase })
    }

    /// Writes a line above the bars.
    pub fn write_line(&self, text: &str) -> io::Result<()> {
        self.all.println(text)
    }

    pub fn clear(&self) {
        self.run.finish_and_clear();
        self.phase.finish_and_clear();
    }

    pub fn show(&self, status: &Status) {
        let Some((number, total, id)) = &status.experiment else { return };
        self.run.set_length(*total as u64);
        self.run.set_position(number.saturating_sub(1) as u64);
        self.run.set_message(printable(id));
        self.phase.set_message(printable(&status.text()));
        self.phase.tick();
    }
}
