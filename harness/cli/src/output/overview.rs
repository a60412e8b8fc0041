//! Progress without `--verbose`: which experiment runs, its verdict, and warnings. The summary at the end has the
//! causes.

use std::{collections::HashSet, time::Duration};

use recoup_model::{
    record::event::{Activity, Event},
    result::{Reason, Verdict},
};

use crate::output::narrator::Narrator;

/// The longest time without a line, unless bars show the progress.
const SILENCE: Duration = Duration::from_secs(15);

/// Chooses the lines of a run's progress.
#[derive(Default)]
pub struct Overview {
    /// Bars show the current experiment, so its line can wait for the verdict.
    has_bars: bool,
    /// The run has started, and has not finished.
    is_active: bool,
    /// An experiment is between its start and its result.
    running: bool,
    /// The experiment has no faults, so all its progress is shown.
    observing: bool,
    /// The last verdict that was printed for this repetition.
    verdict: Option<Verdict>,
    /// The last experiment could not start, so the following ones are skipped for the same reason.
    stopped: bool,
    /// Messages, reasons and names of clusters that were printed.
    said: HashSet<String>,
}

impl Overview {
    pub fn new(has_bars: bool) -> Overview {
        Overview { has_bars, ..Overview::default() }
    }

    /// The line that ends this time without one. During an experiment, bars replace it.
    pub fn reminder(&self, narrator: &Narrator, silence: Duration) -> Option<String> {
        let is_due: bool = silence >= SILENCE && self.is_active && !(self.running && self.has_bars);
        let text: String = is_due.then(|| narrator.status().text())?;
        Some(format!("... {}", if text.is_empty() { "preparing the cluster" } else { &text }))
    }

    /// Selects the lines to print for an event. `all` has the narrator's lines for it.
    pub fn select(&mut self, event: &Event, narrator: &Narrator, all: Vec<String>) -> Vec<String> {
        self.is_active = !matches!(event, Event::RunFinished { .. });
        match event {
            Event::ExperimentStarted { plan } => {
                self.running = true;
                self.observing = plan.steps.is_empty();
                if plan.earlier.is_empty() {
                    self.verdict = None;
                }
                match self.observing {
                    true => all,
                    false if self.has_bars || !plan.earlier.is_empty() => Vec::new(),
                    false => vec![narrator.title(&plan.id, plan.trial)],
                }
            }
            _ if self.observing => all,
            Event::ExperimentFinished { result } => {
                self.running = false;
                self.stopped = result.never_began();
                let is_said = self.verdict.replace(result.verdict) == Some(result.verdict);
                let line = format!("{}: {}", narrator.title(&result.id, result.trial), result.verdict);
                if is_said { Vec::new() } else { vec![line] }
            }
            Event::ExperimentSkipped { reasons, .. } => {
                let is_new = !self.stopped && self.said.insert(Reason::join(reasons));
                if is_new { all } else { Vec::new() }
            }
            Event::ClusterProgress { message, .. } | Event::Note { message } => {
                let is_selected: bool = match event {
                    Event::ClusterProgress { about: Activity::Setup | Activity::Application, .. } => true,
                    Event::ClusterProgress { about: Activity::Preparation, .. } => false,
                    _ => !self.running,
                };
                if is_selected && self.said.insert(message.clone()) { all } else { Vec::new() }
            }
            // A retry connects again.
            Event::ClusterReady { fingerprint, created, .. } => {
                if self.said.insert(fingerprint.cluster.clone()) || *created { all } else { Vec::new() }
            }
            Event::RunStarted { .. } | Event::Inspected { .. } | Event::RunFinished { .. } => all,
            _ => Vec::new(),
        }
    }
}
