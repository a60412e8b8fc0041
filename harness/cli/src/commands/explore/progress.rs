//! Shows the progress of a search: a line for each scenario and, on a terminal, a progress bar.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use recoup_engine::Listener;
use recoup_explore::{Purpose, Search, Task};
use recoup_model::{
    humanize::count,
    record::event::Event,
    result::{ExperimentResult, Verdict},
    time::Span,
};

use crate::output::{bars::Status, describe::join_lines, is_verbose, progress, terminal::terminal};

#[derive(Clone, Copy)]
pub(super) struct Progress {
    began: Instant,
    time: Duration,
}

impl Progress {
    pub fn start(time: Duration, seed: u64) -> Progress {
        let progress = Progress { began: Instant::now(), time };
        progress.say(&format!("exploring for {} with --seed {seed}", Span(time).written()));
        progress
    }

    pub fn elapsed(self) -> Duration {
        self.began.elapsed()
    }

    pub fn say(self, text: &str) {
        progress::say_at(self.elapsed(), &join_lines(text));
    }

    /// Updates the progress bar, which counts minutes.
    pub fn show_task(self, task: &Task, search: &Search) {
        let minutes = self.time.as_secs().div_ceil(60) as usize;
        let done = minutes.min(self.elapsed().as_secs() as usize / 60);
        let text = format!(
            "min, {}, {}, {}; running: {}",
            count(search.totals().scenarios as usize, "scenario"),
            search.totals().coverage(),
            count(search.investigations().len(), "finding"),
            task.scenario.title()
        );
        terminal().show(Status { experiment: Some((done + 1, minutes, text)), ..Status::default() });
    }

    /// `occurred` has the indices of the investigations whose failures occurred.
    pub fn show_result(
        self,
        task: &Task,
        result: &ExperimentResult,
        occurred: &BTreeSet<usize>,
        search: &Search,
    ) {
        let name = |index: &usize| search.investigations()[*index].name.as_str();
        let outcome = match (task.investigation, result.verdict) {
            (Some((index, _)), _) if occurred.contains(&index) => "the failure occurred".to_owned(),
            (Some(_), Verdict::Pass | Verdict::Fail) => "the failure did not occur".to_owned(),
            (None, _) if !occurred.is_empty() => {
                format!("FAIL: {}", Vec::from_iter(occurred.iter().map(name)).join(", "))
            }
            (_, verdict) => {
                result.reasons.first().map_or(verdict.to_string(), |reason| format!("{verdict}: {reason}"))
            }
        };
        let activity = match task.investigation {
            None => format!("scenario {}", search.totals().scenarios),
            Some((index, Purpose::Repeat)) => format!("repeating {}", name(&index)),
            Some((index, Purpose::Shrink)) => format!("shrinking {}", name(&index)),
            Some((index, Purpose::Control)) => format!("control run of {}", name(&index)),
        };
        self.say(&format!("{activity} ({}): {outcome}", task.scenario.title()));
    }

    /// Without `--verbose`, the listener reports only the start of the search.
    pub fn listener(self) -> Listener {
        if is_verbose() {
            return progress::listener();
        }
        let has_started = AtomicBool::new(false);
        Arc::new(move |record| match &record.event {
            Event::ClusterReady { fingerprint, created, .. } if *created || !has_started.load(Relaxed) => {
                self.say(&progress::cluster_ready(fingerprint));
            }
            Event::ExperimentStarted { .. } => has_started.store(true, Relaxed),
            Event::ClusterProgress { message }
                if !has_started.load(Relaxed) && !message.starts_with("explore/") =>
            {
                self.say(message)
            }
            _ => {}
        })
    }
}
