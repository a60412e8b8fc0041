//! The progress messages of a search, on stderr.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use recoup_engine::Listener;
use recoup_model::record::event::{Activity, Event};

use crate::output::{bars::Status, describe::join_lines, is_verbose, progress, terminal::terminal};

/// Prints the progress of one job.
#[derive(Clone, Copy)]
pub struct JobProgress {
    /// The job's number, starting at 1. `None` if the search has only one job.
    job: Option<usize>,
    began: Instant,
}

impl JobProgress {
    pub fn new(job: usize, jobs: usize, began: Instant) -> JobProgress {
        JobProgress { job: (jobs > 1).then_some(job), began }
    }

    /// The time since the search began.
    pub fn elapsed(self) -> Duration {
        self.began.elapsed()
    }

    pub fn say(self, text: &str) {
        let job = self.job.map(|job| format!("[{job}] ")).unwrap_or_default();
        progress::say_at(self.elapsed(), &format!("{job}{text}"));
    }

    /// Updates the progress bar if stderr is a terminal.
    pub fn show(self, done: usize, total: usize, text: String) {
        terminal().show(Status { experiment: Some((done + 1, total, text)), ..Status::default() });
    }

    /// Without `--verbose`, the listener reports only cluster creation and the first job's first
    /// installation. The search itself reports each trial and its result.
    pub fn listener(self) -> Listener {
        if is_verbose() {
            return progress::listener();
        }
        let is_quiet = AtomicBool::new(false);
        Arc::new(move |record| match &record.event {
            Event::ClusterReady { fingerprint, created, .. }
                if *created || !is_quiet.load(Ordering::Relaxed) =>
            {
                is_quiet.fetch_or(self.job > Some(1), Ordering::Relaxed);
                self.say(&progress::cluster_ready(fingerprint));
            }
            Event::ExperimentStarted { .. } => is_quiet.store(true, Ordering::Relaxed),
            Event::ClusterProgress { message, about } => {
                let is_of_start: bool = !is_quiet.load(Ordering::Relaxed) && *about != Activity::Preparation;
                if is_of_start || *about == Activity::Application {
                    self.say(&join_lines(message));
                }
            }
            _ => {}
        })
    }
}
