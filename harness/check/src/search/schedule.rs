//! The work that waits, and which job gets which part of it.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use recoup_model::result::TrialSet;

use super::naming::NamedHarm;
use crate::{
    Knowledge,
    learn::Variation,
    trial::{Downtime, FaultKind, Trial},
};

/// Each variation gets so many trials before the next one is learned.
const FIRST_TRIALS: usize = 2;

/// A screening that has shown harm.
#[derive(Debug)]
pub(super) struct Suspicion {
    pub trial: Trial,
    pub harms: Vec<NamedHarm>,
    /// The names of the new findings that they would be.
    pub findings: Vec<String>,
    /// The id of the screening.
    pub experiment: String,
    /// A condition that could not be judged beside the harms.
    pub open: Option<String>,
}

/// What a job does next.
pub(super) enum Task {
    Screen(Trial),
    Confirm(Suspicion),
    Vary(Variation),
    /// What is left depends on the work of another job.
    Wait,
    End,
}

/// The task that a job has taken.
#[derive(Debug)]
struct Taken {
    trial: String,
    /// The findings that it may confirm.
    findings: Vec<String>,
}

/// The trials and the suspicions that wait.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// In the order in which a single job would try them.
    pub waiting: Vec<Trial>,
    /// Those that are yet to be learned, in their order.
    pub variations: Vec<Variation>,
    /// The number of jobs.
    pub jobs: usize,
    /// Whether the extended set follows the required one.
    pub runs_extended: bool,
    /// The number of trials that have been given out.
    pub started: usize,
    suspicions: Vec<Suspicion>,
    /// By the number of the job.
    taken: BTreeMap<usize, Taken>,
    begun: BTreeSet<FaultKind>,
    /// The number of trials that have begun, by variation.
    turns: BTreeMap<String, usize>,
    /// The causes that have done harm. More of the same comes last.
    harmful: BTreeSet<String>,
    /// The main exercise and the variations take turns.
    is_turn_of_variations: bool,
    /// The jobs whose last trial has left a back-off, which a restart resets.
    in_backoff: BTreeSet<usize>,
    has_confirmed: bool,
    is_stopped: bool,
}

impl Schedule {
    /// The next task of the job with this number, whose last one is over. `left` is the time for further trials.
    pub fn next(&mut self, job: usize, known: &Knowledge, left: Duration) -> Task {
        self.taken.remove(&job);
        if self.is_stopped {
            return Task::End;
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
            && let Some(suspicion) = self.take_suspicion()
        {
            let taken = Taken { trial: suspicion.trial.name.clone(), findings: suspicion.findings.clone() };
            self.taken.insert(job, taken);
            self.has_confirmed = true;
            return Task::Confirm(suspicion);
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
            return Task::Vary(variation);
        }
        let Some(index) = index else {
            return if self.taken.is_empty() { Task::End } else { Task::Wait };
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
        Task::Screen(trial)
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

    /// The required set comes first.
    /// Every kind of fault is tried once before any is tried twice. The first job begins with the quick trials, which need
    /// the CPU, while the others sit out the longest waits.
    fn choose(&self, job: usize, known: &Knowledge, left: Duration) -> Option<&Trial> {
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
                self.harmful.contains(&trial.cause),
                is_out_of_turn,
                self.turns_of(trial),
                Reverse(wait),
            )
        })
    }

    /// The number of trials that its variation has had; none for the main exercise.
    fn turns_of(&self, trial: &Trial) -> Option<usize> {
        Some(self.turns.get(trial.variation.as_ref()?).copied().unwrap_or_default())
    }

    /// The next variation is learned when the others have had their first trials.
    fn has_first_trials(&self, set: TrialSet) -> bool {
        let mut promising =
            self.waiting.iter().filter(|trial| trial.set == set && !self.harmful.contains(&trial.cause));
        promising.any(|trial| self.turns_of(trial).is_some_and(|turns| turns < FIRST_TRIALS))
    }

    /// The parts of a fault come before the whole.
    fn index_of_first_part(&self, trial: &Trial) -> Option<usize> {
        let mut names = trial.parts.iter().chain([&trial.name]);
        names.find_map(|name| self.waiting.iter().position(|other| other.name == *name))
    }

    fn is_under_way(&self, trial: &str) -> bool {
        self.taken.values().any(|taken| taken.trial == trial)
            || self.suspicions.iter().any(|suspicion| suspicion.trial.name == trial)
    }

    /// The first suspect is confirmed at once. Further ones must leave a job for the kinds that are yet to be tried.
    fn can_spare_job(&self) -> bool {
        let confirming = self.taken.values().filter(|taken| !taken.findings.is_empty()).count();
        !self.has_confirmed || confirming + 1 < self.jobs
    }

    /// No two jobs confirm the same finding.
    fn take_suspicion(&mut self) -> Option<Suspicion> {
        let is_taken = |name: &String| self.taken.values().any(|taken| taken.findings.contains(name));
        let index = self.suspicions.iter().position(|suspicion| !suspicion.findings.iter().any(is_taken))?;
        Some(self.suspicions.remove(index))
    }

    /// Adds these trials to the required set.
    pub fn require(&mut self, trials: &[Trial]) {
        self.waiting.retain(|waiting| trials.iter().all(|trial| trial.name != waiting.name));
        self.waiting.extend(trials.iter().map(|trial| Trial { set: TrialSet::Required, ..trial.clone() }));
    }

    pub fn add(&mut self, suspicion: Suspicion) {
        self.suspicions.push(suspicion);
    }

    /// Puts the trials with a cause last, because it has done harm.
    pub fn postpone(&mut self, cause: &str) {
        self.harmful.insert(cause.to_owned());
    }

    /// Gives out no further task.
    pub fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// The number of trials that have begun, and are not over.
    pub fn under_way(&self) -> usize {
        self.taken.len() + self.suspicions.len()
    }

    /// About how long the jobs need for the trials that wait.
    pub fn estimate(&self, known: &Knowledge) -> Duration {
        let all: Duration = self.runnable().map(|trial| trial.estimate(known)).sum();
        let variations = self.variations.iter().filter(|variation| self.includes(variation.set)).count();
        // All trials of a variation take about three times as long as learning it. Most add little to the required set.
        let factor = if self.runs_extended { 4.0 } else { 1.0 };
        let unlearned = known.time_to_vary().mul_f64(factor * variations as f64);
        (all + unlearned).div_f64(self.jobs.max(1) as f64)
    }
}
