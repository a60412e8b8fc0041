//! The queue of pending work, and its assignment to jobs.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::result::TrialSet;
use recoup_search::Next;

use super::naming::NamedSymptom;
use crate::{
    AppModel,
    learn::Variation,
    trial::{Downtime, FaultType, Trial},
};

/// The number of trials that each variation runs before the next variation is learned.
const FIRST_TRIALS: usize = 2;

/// A failed first pass that needs a confirmation run.
#[derive(Debug)]
pub(super) struct PendingConfirmation {
    pub trial: Trial,
    pub symptoms: Vec<NamedSymptom>,
    /// The names of the new findings, if the symptoms are confirmed.
    pub findings: Vec<String>,
    /// The experiment id of the first pass.
    pub experiment: String,
    /// A condition that was inconclusive in the first pass.
    pub open: Option<String>,
}

/// A task of a job.
pub(super) enum Task {
    FirstPass(Trial),
    Confirm(PendingConfirmation),
    Vary(Variation),
}

/// The task that a job has taken.
#[derive(Debug)]
struct Taken {
    trial: String,
    /// The findings that the task may confirm.
    findings: Vec<String>,
}

/// The pending trials, variations and confirmation runs.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The pending trials, in the order in which a single job would run them.
    pub waiting: Vec<Trial>,
    /// The variations that have not been learned yet, in order.
    pub variations: Vec<Variation>,
    /// The number of jobs.
    pub jobs: usize,
    /// Whether the extended set follows the required one.
    pub runs_extended: bool,
    /// The number of trials that have been assigned to jobs.
    pub started: usize,
    pending_confirmations: Vec<PendingConfirmation>,
    /// The current task of each job, by job number.
    taken: BTreeMap<usize, Taken>,
    begun: BTreeSet<FaultType>,
    /// The number of trials that have begun, by variation.
    turns: BTreeMap<String, usize>,
    /// The causes of failed trials. Other trials with these causes run last.
    failed_causes: BTreeSet<String>,
    /// The main exercise and the variations take turns.
    is_turn_of_variations: bool,
    /// The jobs whose last trial left the application in backoff, which a restart resets.
    in_backoff: BTreeSet<usize>,
    has_confirmed: bool,
    is_stopped: bool,
}

impl Schedule {
    /// Marks the current task of `job` as finished and returns its next task. `left` is the time remaining
    /// for trials.
    pub fn next(&mut self, job: usize, known: &AppModel, left: Duration) -> Next<Task> {
        self.taken.remove(&job);
        if self.is_stopped {
            return Next::End;
        }
        let choice = self.choose(job, known, left);
        let is_deferred = choice.is_some_and(|trial| self.is_deferred(job, trial));
        let next_set = choice.map(|trial| trial.set);
        let is_new_kind = choice.is_some_and(|trial| {
            !self.is_deferred(job, trial)
                && trial.set == TrialSet::Required
                && !self.begun.contains(&trial.kind)
        });
        let index = choice.and_then(|trial| self.index_of_first_part(trial));
        if (!is_new_kind || self.can_spare_job())
            && let Some(pending) = self.take_confirmation()
        {
            let taken = Taken { trial: pending.trial.name.clone(), findings: pending.findings.clone() };
            self.taken.insert(job, taken);
            self.has_confirmed = true;
            return Next::Run(Task::Confirm(pending));
        }
        self.variations.sort_by_key(|variation| variation.set);
        let is_due = |variation: &Variation| match next_set {
            Some(set) if set == variation.set => {
                is_deferred || (!is_new_kind && self.is_turn_of_variations && !self.has_first_trials(set))
            }
            set => self.includes(variation.set) && set.is_none_or(|set| variation.set < set),
        };
        if self.variations.first().is_some_and(is_due) && known.time_to_vary() * 2 <= left {
            let variation = self.variations.remove(0);
            self.is_turn_of_variations = false;
            self.taken.insert(job, Taken { trial: variation.name.clone(), findings: Vec::new() });
            return Next::Run(Task::Vary(variation));
        }
        let Some(index) = index else {
            return if self.taken.is_empty() { Next::End } else { Next::Wait };
        };
        let trial = self.waiting.remove(index);
        self.begun.insert(trial.kind);
        self.started += 1;
        if trial.kind.leaves_backoff() {
            self.in_backoff.insert(job);
        } else {
            self.in_backoff.remove(&job);
        }
        if let Some(variation) = &trial.variation {
            *self.turns.entry(variation.clone()).or_default() += 1;
        }
        self.is_turn_of_variations = trial.variation.is_none();
        self.taken.insert(job, Taken { trial: trial.name.clone(), findings: Vec::new() });
        Next::Run(Task::FirstPass(trial))
    }

    fn includes(&self, set: TrialSet) -> bool {
        self.runs_extended || set == TrialSet::Required
    }

    /// If everything will run anyway, the first job leaves the long waits to the other jobs, or to the end.
    fn is_deferred(&self, job: usize, trial: &Trial) -> bool {
        job == 1 && !self.runs_extended && trial.is_long()
    }

    /// The waiting trials that will run if there is time.
    pub fn runnable(&self) -> impl Iterator<Item = &Trial> {
        self.waiting.iter().filter(|trial| self.includes(trial.set))
    }

    /// Chooses the next trial for `job`.
    ///
    /// The required set comes first, and every fault type runs once before any type runs twice. The first job
    /// starts with the quick, CPU-intensive trials, while the other jobs take those that mostly wait.
    fn choose(&self, job: usize, known: &AppModel, left: Duration) -> Option<&Trial> {
        let possible = self.runnable().filter(|trial| {
            trial.estimate(known) <= left && !trial.parts.iter().any(|part| self.is_under_way(part))
        });
        possible.min_by_key(|trial| {
            let wait = if job > 1 && trial.is_long() { trial.lasts } else { Duration::ZERO };
            let is_out_of_turn = trial.variation.is_some() != self.is_turn_of_variations;
            (
                trial.set,
                self.in_backoff.contains(&job) && trial.downtime != Downtime::Restart,
                self.is_deferred(job, trial),
                self.begun.contains(&trial.kind),
                self.failed_causes.contains(&trial.cause),
                is_out_of_turn,
                self.turns_of(trial),
                Reverse(wait),
            )
        })
    }

    /// The number of started trials in the variation of `trial`, or `None` for the main exercise.
    fn turns_of(&self, trial: &Trial) -> Option<usize> {
        Some(self.turns.get(trial.variation.as_ref()?).copied().unwrap_or_default())
    }

    /// Whether a learned variation has yet to run its [`FIRST_TRIALS`], which delays learning the next
    /// variation.
    fn has_first_trials(&self, set: TrialSet) -> bool {
        let mut promising = self
            .waiting
            .iter()
            .filter(|trial| trial.set == set && !self.failed_causes.contains(&trial.cause));
        promising.any(|trial| self.turns_of(trial).is_some_and(|turns| turns < FIRST_TRIALS))
    }

    /// Returns the index of the first pending part of `trial`, or else of `trial` itself. Parts run before
    /// the combined fault.
    fn index_of_first_part(&self, trial: &Trial) -> Option<usize> {
        let mut names = trial.parts.iter().chain([&trial.name]);
        names.find_map(|name| self.waiting.iter().position(|other| other.name == *name))
    }

    fn is_under_way(&self, trial: &str) -> bool {
        self.taken.values().any(|taken| taken.trial == trial)
            || self.pending_confirmations.iter().any(|pending| pending.trial.name == trial)
    }

    /// Whether a job can start a confirmation run. The first one starts immediately. Later ones must leave a
    /// job free for untested fault types.
    fn can_spare_job(&self) -> bool {
        let confirming = self.taken.values().filter(|taken| !taken.findings.is_empty()).count();
        !self.has_confirmed || confirming + 1 < self.jobs
    }

    /// Takes the next unconfirmed finding that no other job is confirming.
    fn take_confirmation(&mut self) -> Option<PendingConfirmation> {
        let is_taken = |name: &String| self.taken.values().any(|taken| taken.findings.contains(name));
        let index =
            self.pending_confirmations.iter().position(|pending| !pending.findings.iter().any(is_taken))?;
        Some(self.pending_confirmations.remove(index))
    }

    /// Adds these trials to the required set.
    pub fn require(&mut self, trials: &[Trial]) {
        self.waiting.retain(|waiting| trials.iter().all(|trial| trial.name != waiting.name));
        self.waiting.extend(trials.iter().map(|trial| Trial { set: TrialSet::Required, ..trial.clone() }));
    }

    pub fn add(&mut self, pending: PendingConfirmation) {
        self.pending_confirmations.push(pending);
    }

    /// Moves the trials with `cause` to the end, because one of them already failed.
    pub fn postpone(&mut self, cause: &str) {
        self.failed_causes.insert(cause.to_owned());
    }

    /// Stops assigning tasks.
    pub fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// The number of trials in progress.
    pub fn under_way(&self) -> usize {
        self.taken.len() + self.pending_confirmations.len()
    }

    /// The estimated time that the jobs need for the pending trials.
    pub fn estimate(&self, known: &AppModel) -> Duration {
        let all: Duration = self.runnable().map(|trial| trial.estimate(known)).sum();
        let variations = self.variations.iter().filter(|variation| self.includes(variation.set)).count();
        // All trials of a variation take about three times as long as learning it. Most add little to the required set.
        let factor = if self.runs_extended { 4.0 } else { 1.0 };
        let unlearned = known.time_to_vary().mul_f64(factor * variations as f64);
        (all + unlearned).div_f64(self.jobs.max(1) as f64)
    }
}
