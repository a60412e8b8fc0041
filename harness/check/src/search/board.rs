//! What the jobs of a check share. They take turns on one thread.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::objects::ObjectRef,
    result::{CheckTrial, TrialOutcome, TrialSet},
};

use super::{
    findings::Findings,
    schedule::{Schedule, Suspicion, Task},
    selection::VARIATIONS,
};
use crate::{
    Knowledge, Progress,
    catalogue::RequiredSet,
    learn::{ContentField, Reach, Variation},
    trial::Trial,
};

/// No trial begins in the last eighth of the time, or in this much of it: the clean-up needs it.
const RESERVE: Duration = Duration::from_secs(30);

const UNRELIABLE: &str = "their exercise has other consequences from time to time, even without a fault";

/// What came of a trial.
#[derive(Debug)]
pub(super) struct Conclusion {
    pub outcome: TrialOutcome,
    /// The harm, or why there is no result.
    pub detail: String,
}

impl Conclusion {
    pub fn new(outcome: TrialOutcome, detail: impl Into<String>) -> Conclusion {
        Conclusion { outcome, detail: detail.into() }
    }

    pub fn is_open(&self) -> bool {
        matches!(self.outcome, TrialOutcome::Undecided | TrialOutcome::Unmeasured)
    }

    /// As the result of a check lists it.
    pub fn entry(self, trial: &Trial) -> CheckTrial {
        CheckTrial {
            id: format!("check/{}", trial.name),
            group: trial.kind.title().to_owned(),
            fault: trial.fault.clone(),
            request: trial.request().unwrap_or_default(),
            set: if trial.refusal.is_some() { TrialSet::Inapplicable } else { trial.set },
            outcome: self.outcome,
            detail: self.detail,
        }
    }
}

/// The state of the search.
#[derive(Debug)]
pub(super) struct Board {
    /// With the main exercise.
    pub known: Knowledge,
    /// With each variation that was learned, by its name.
    pub varied: BTreeMap<String, Knowledge>,
    /// Why variations have given no trials.
    pub unfit: Vec<String>,
    /// The names of the variations that have failed without a fault.
    pub unreliable: Vec<String>,
    /// The words of `--only`.
    pub only: Vec<String>,
    /// For those that are about variations: whether they have selected a trial.
    pub used_words: BTreeMap<String, bool>,
    pub schedule: Schedule,
    pub findings: Findings,
    pub trials: Vec<CheckTrial>,
    /// The trials that have run, and have no result.
    pub open: Vec<Trial>,
    /// By trial: the suspicions whose confirmations gave no result.
    pub undecided: BTreeMap<String, Suspicion>,
    pub required: RequiredSet,
    /// The writes of the main exercise and of the required variations.
    pub reached: Reach,
    /// The variations, or none for the main exercise, whose expected objects a control has shown to last.
    pub controlled: Vec<Option<String>>,
    /// The time of the check.
    time: Duration,
    /// The last number of the experiments whose ids begin alike.
    numbers: BTreeMap<String, u32>,
}

impl Board {
    pub fn new(known: Knowledge, time: Duration) -> Board {
        Board {
            findings: Findings::new(&known),
            known,
            varied: BTreeMap::new(),
            unfit: Vec::new(),
            unreliable: Vec::new(),
            only: Vec::new(),
            used_words: BTreeMap::new(),
            schedule: Schedule::default(),
            trials: Vec::new(),
            open: Vec::new(),
            undecided: BTreeMap::new(),
            required: RequiredSet::default(),
            reached: Reach::default(),
            controlled: Vec::new(),
            time,
            numbers: BTreeMap::new(),
        }
    }

    /// What is known with the exercise of a trial.
    pub fn known_for(&self, trial: &Trial) -> &Knowledge {
        trial.variation.as_ref().and_then(|name| self.varied.get(name)).unwrap_or(&self.known)
    }

    /// True if the exercise of a trial has failed without a fault.
    fn is_unreliable(&self, trial: &Trial) -> bool {
        trial.variation.as_ref().is_some_and(|name| self.unreliable.contains(name))
    }

    /// Why a trial is not to be run, and the set in which the result lists it.
    pub fn refusal(&self, trial: &Trial) -> Option<(&'static str, TrialSet)> {
        if self.findings.has_lost_watch_in_part_of(trial) {
            Some(("a part of their fault is enough to end the watch", TrialSet::Inapplicable))
        } else if self.is_unreliable(trial) {
            Some((UNRELIABLE, trial.set))
        } else {
            Some((trial.refusal?, trial.set))
        }
    }

    /// The time that is left for trials.
    pub fn left(&self, elapsed: Duration) -> Duration {
        (self.time - RESERVE.min(self.time / 8)).saturating_sub(elapsed)
    }

    pub fn next_task(&mut self, job: usize, elapsed: Duration) -> Task {
        let left = self.left(elapsed);
        self.schedule.next(job, &self.known, left)
    }

    /// The progress when a trial has been taken.
    pub fn progress<'t>(&self, trial: &'t Trial, elapsed: Duration) -> Progress<'t> {
        let begun = self.schedule.started;
        let needed = self.schedule.estimate(&self.known).max(trial.estimate(&self.known));
        Progress {
            trial: begun,
            done: begun.saturating_sub(self.schedule.under_way()),
            trials: begun + self.schedule.runnable().count(),
            fault: &trial.fault,
            findings: self.findings.all.len(),
            left: needed.min(self.left(elapsed)),
        }
    }

    /// An id that no experiment of any job has.
    pub fn new_id(&mut self, stem: &str) -> String {
        let number = self.numbers.entry(stem.to_owned()).or_default();
        *number += 1;
        format!("{stem}-{number}")
    }

    /// Sets what came of a trial.
    pub fn conclude(&mut self, trial: &Trial, conclusion: Conclusion) {
        self.open.retain(|open| open.name != trial.name);
        if conclusion.is_open() {
            self.open.push(trial.clone());
        }
        let entry = conclusion.entry(trial);
        match self.trials.iter_mut().find(|known| known.id == entry.id) {
            Some(known) => *known = entry,
            None => self.trials.push(entry),
        }
    }

    /// Gives up the trials that wait. `why` is empty if there is no time for them.
    pub fn give_up_waiting(&mut self, why: &str) {
        for trial in std::mem::take(&mut self.schedule.waiting) {
            self.conclude(&trial, Conclusion::new(TrialOutcome::NotTried, why));
        }
        for variation in std::mem::take(&mut self.schedule.variations) {
            self.trials.push(variation_entry(&variation, why));
        }
    }

    /// Takes over the doubts and the advice of a job.
    pub fn add_remarks(&mut self, of_job: &Knowledge) {
        of_job.doubts.iter().for_each(|doubt| self.known.doubt(doubt.clone()));
        for advice in &of_job.advice {
            if !self.known.advice.contains(advice) {
                self.known.advice.push(advice.clone());
            }
        }
    }

    /// Lets these objects change in all exercises, and also those that may change in the main one.
    pub fn except(&mut self, objects: Vec<ObjectRef>) {
        self.known.except(objects);
        let all = self.known.untouched.as_ref().map(|untouched| untouched.except.clone()).unwrap_or_default();
        self.varied.values_mut().for_each(|varied| varied.except(all.clone()));
    }

    /// Stops comparing these fields, in all exercises.
    pub fn forget_content(&mut self, fields: &[ContentField]) {
        for known in self.varied.values_mut().chain([&mut self.known]) {
            known.forget_content(fields);
        }
    }

    /// Takes over what a job has found to vary by itself.
    pub fn correct(&mut self, of_job: &Knowledge) {
        if let Some(variation) = &of_job.variation {
            self.varied.insert(variation.name.clone(), of_job.clone());
            return;
        }
        let former = std::mem::replace(&mut self.known, of_job.clone());
        self.add_remarks(&former);
    }
}

/// A variation that was not learned, as the result lists it. `why` is empty if there was no time for it.
pub(super) fn variation_entry(variation: &Variation, why: &str) -> CheckTrial {
    CheckTrial {
        id: format!("check/{}", variation.name),
        group: VARIATIONS.to_owned(),
        fault: format!("faults when {}", variation.title),
        request: String::new(),
        set: variation.set,
        outcome: TrialOutcome::NotTried,
        detail: why.to_owned(),
    }
}
