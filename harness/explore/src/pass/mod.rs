//! The complete pass: learns the requests of each component, faults each of them, and confirms the failures.
//!
//! A trial is not required if its request fails to appear in two attempts.

mod batches;
mod confirmation;
mod definition;
mod derivation;
#[cfg(test)]
mod tests;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use recoup_model::{
    cluster::client::Client,
    plan::{
        batch::{Batch, BatchOutcome, Reference},
        shard::Shard,
    },
    result::{CheckTrial, TrialOutcome, TrialSet, Violation},
    yaml::slug,
};

use self::{
    batches::{Queue, REFERENCE_RUNS},
    confirmation::UnconfirmedFinding,
    definition::{SharedFault, definition},
    trial::{Trial, TrialFault},
};
use crate::{
    failure::Failure,
    investigation::{Investigation, Purpose},
    scenario::{Scenario, ScenarioStep, canary_of},
};

/// The trials of one component, which one job runs.
#[derive(Clone, Debug)]
pub struct PassTask {
    /// The component.
    pub client: Client,
    /// The canaries of its trials.
    pub canaries: Vec<String>,
}

/// The state of the complete pass.
#[derive(Default)]
pub struct CompletePass {
    waiting: Vec<Queue>,
    running: BTreeMap<Client, Queue>,
    trials: Vec<Trial>,
    /// The result of each trial in its batch.
    entries: Vec<CheckTrial>,
    retried: BTreeSet<usize>,
    confirmations: Vec<UnconfirmedFinding>,
}

impl CompletePass {
    /// Plans the runs without a fault. Shards divide the canaries, so that each change is learned once.
    pub(crate) fn new(focus: &[String], shard: Shard) -> CompletePass {
        let mut pass = CompletePass::default();
        let mut shards = (1..=shard.of).cycle();
        for component in definition()
            .components
            .iter()
            .filter(|component| focus.is_empty() || focus.contains(&component.name))
        {
            let changes = component.changes();
            let own = changes
                .chunk_by(|a, b| canary_of(a) == canary_of(b))
                .filter(|_| shards.next() == Some(shard.number));
            let lists = own.flatten().flat_map(|first| {
                let seconds = definition().second_changes.get(first).into_iter().flatten();
                let pairs =
                    seconds.map(move |second| vec![first.clone(), format!("{}/{second}", canary_of(first))]);
                std::iter::once(vec![first.clone()]).chain(pairs)
            });
            let waiting = pass
                .add(lists.map(|changes| Trial { component, changes, fault: TrialFault::None }).collect());
            pass.waiting.extend((!waiting.is_empty()).then(|| Queue::new(component, waiting)));
        }
        pass
    }

    fn add(&mut self, trials: Vec<Trial>) -> Vec<usize> {
        let first = self.trials.len();
        self.entries.extend(trials.iter().map(Trial::entry));
        self.trials.extend(trials);
        (first..self.trials.len()).collect()
    }

    /// Adds a trial without a result for each change that failed without a fault. Otherwise, its trials would be missing
    /// unnoticed if the confirmation runs pass.
    fn note_unlearned(&mut self, queue: &Queue) {
        let failed = self
            .trials
            .iter()
            .zip(&self.entries)
            .filter(|(_, entry)| entry.outcome == TrialOutcome::Undecided)
            .map(|(trial, _)| trial);
        let unlearned = failed.filter(|trial| {
            trial.component.name == queue.component.name && !queue.references.contains_key(&trial.changes)
        });
        for index in self.add(
            unlearned
                .map(|trial| Trial { fault: TrialFault::Shared(SharedFault::Down), ..trial.clone() })
                .collect(),
        ) {
            self.entries[index].outcome = TrialOutcome::Unmeasured;
            "the change fails even without a fault, so none of its trials ran"
                .clone_into(&mut self.entries[index].detail);
        }
    }

    /// Takes the next component.
    pub(crate) fn start(&mut self) -> Option<PassTask> {
        let client: Client =
            serde_json::from_value(self.waiting.first()?.component.name.clone().into()).ok()?;
        let queue = self.waiting.remove(0);
        let canaries =
            BTreeSet::from_iter(queue.waiting.iter().map(|index| self.trials[*index].canary().to_owned()));
        self.running.insert(client.clone(), queue);
        Some(PassTask { client, canaries: canaries.into_iter().collect() })
    }

    /// Whether a job is running trials, which may still lead to confirmation runs.
    pub fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// The next batch of a component, and its description.
    pub fn next_batch(&mut self, task: &PassTask) -> Option<(Batch, String)> {
        let mut queue = self.running.remove(&task.client)?;
        if queue.waiting.is_empty() && !std::mem::replace(&mut queue.has_learned, true) {
            queue.references.retain(|_, reference| reference.requests.len() >= REFERENCE_RUNS);
            // Without enough correct final states, only the rules judge the trials.
            for reference in
                queue.references.values_mut().filter(|reference| reference.changed.len() < REFERENCE_RUNS)
            {
                Arc::make_mut(reference).changed.clear();
            }
            self.note_unlearned(&queue);
            queue.waiting = self.add(derivation::trials(queue.component, &queue.references));
        }
        let batch = queue.next_batch(&self.trials);
        let names = BTreeSet::from_iter(queue.current.iter().map(|index| self.trials[*index].fault_name()));
        let count = recoup_model::humanize::count(BTreeSet::from_iter(&queue.current).len(), "trial");
        let activity = if queue.has_learned {
            Vec::from_iter(names).join(", ")
        } else {
            "learning its requests".to_owned()
        };
        self.running.insert(task.client.clone(), queue);
        Some((batch?, format!("{}: {activity} ({count})", task.client)))
    }

    /// Records the result of a copy in the current batch. Returns a message if the trial needs attention.
    pub fn record(&mut self, task: &PassTask, copy: usize, outcome: BatchOutcome) -> Option<String> {
        let queue = self.running.get_mut(&task.client)?;
        let index = *queue.current.get(copy)?;
        let (trial, entry) = (&self.trials[index], &mut self.entries[index]);
        let BatchOutcome::Judged { violations, final_state, learned } = outcome else {
            if matches!(entry.outcome, TrialOutcome::Passed | TrialOutcome::Undecided) {
                return None;
            }
            let is_retried = self.retried.insert(index);
            queue.waiting.extend(is_retried.then_some(index));
            (entry.set, entry.outcome, entry.detail) = match outcome {
                BatchOutcome::Unmeasured(why) => (TrialSet::Required, TrialOutcome::Unmeasured, why),
                _ => (
                    TrialSet::Inapplicable,
                    TrialOutcome::NotTried,
                    "the component did not send the request again".to_owned(),
                ),
            };
            return (is_retried && entry.outcome == TrialOutcome::Unmeasured)
                .then(|| format!("will retry {}: {}", entry.fault, entry.detail));
        };
        entry.set = TrialSet::Required;
        let mut is_complete = true;
        if trial.fault == TrialFault::None
            && violations.iter().all(|violation| violation.known_issue.is_some())
        {
            let Reference { installed, changed, requests } =
                Arc::make_mut(queue.references.entry(trial.changes.clone()).or_default());
            installed.extend(learned.installed);
            if violations.is_empty() {
                changed.extend(learned.changed);
            }
            requests.extend(learned.requests);
            is_complete = requests.len() >= REFERENCE_RUNS;
        }
        if trial.fault == TrialFault::None
            && violations.iter().any(|violation| violation.known_issue.is_none())
            && self.retried.insert(index)
        {
            queue.waiting.push(index);
        }
        let failure = violations
            .iter()
            .filter(|violation| violation.fails)
            .min_by_key(|violation| (violation.known_issue.is_some(), violation.at));
        match failure {
            // Another copy has failed already.
            _ if entry.outcome == TrialOutcome::Undecided => None,
            Some(violation) => {
                let mut scenario = trial.scenario();
                // The second copy of a reference does not pause between its changes.
                if trial.fault == TrialFault::None && queue.current[..copy].last() == Some(&index) {
                    scenario = scenario.with_steps(|_, step| !matches!(step, ScenarioStep::Wait(_)));
                }
                self.add_failure(index, violation, Scenario { final_state, ..scenario })
            }
            None if !is_complete || (entry.outcome == TrialOutcome::Passed && violations.is_empty()) => None,
            None => {
                let known = violations.iter().find_map(|violation| violation.known_issue.as_ref());
                entry.outcome = TrialOutcome::Passed;
                entry.detail = known
                    .map(|issue| format!("KNOWN ISSUE {}: {}", issue.id, issue.title))
                    .unwrap_or_default();
                None
            }
        }
    }

    fn add_failure(&mut self, index: usize, violation: &Violation, scenario: Scenario) -> Option<String> {
        let (trial, entry) = (&self.trials[index], &mut self.entries[index]);
        (entry.outcome, entry.detail) = (TrialOutcome::Undecided, violation.describe());
        let kind = violation.object.split(' ').next().unwrap_or_default();
        let (component, rule): (&'static str, _) = (&trial.component.name, violation.rule);
        let cause = violation.known_issue.as_ref().map_or_else(
            || format!("{kind} {} after {}", violation.symptom, trial.cause()),
            |issue| issue.id.clone(),
        );
        let mut open = self.confirmations.iter().filter(|other| other.outcome != TrialOutcome::NotRepeated);
        let is_taken = open
            .any(|other| other.name == slug(&cause) && (other.component, other.rule) != (component, rule));
        let name = slug(&if is_taken { format!("{cause} {component} {rule}") } else { cause });
        let known = self
            .confirmations
            .iter()
            .position(|other| other.name == name && other.outcome != TrialOutcome::NotRepeated);
        let position = known.unwrap_or(self.confirmations.len());
        self.confirmations.extend(known.is_none().then(|| UnconfirmedFinding::new(name, component, rule)));
        let members = &mut self.confirmations[position].members;
        members.push((index, scenario));
        members.sort_by_key(|(index, _)| (self.trials[*index].rule().map(|rule| rule.nth), *index));
        known.is_none().then(|| format!("unconfirmed finding in {}: {}", entry.fault, entry.detail))
    }

    /// Ends the trials of a component.
    pub(crate) fn finish(&mut self, task: &PassTask) {
        self.running.remove(&task.client);
    }

    /// Takes a confirmation run. Returns the name of the unconfirmed finding too.
    pub(crate) fn next_confirmation(&mut self) -> Option<(String, Purpose, Scenario)> {
        self.confirmations.iter_mut().find_map(|confirmation| {
            let (purpose, scenario) = confirmation.next_run()?;
            confirmation.is_running = true;
            Some((confirmation.name.clone(), purpose, scenario))
        })
    }

    pub(crate) fn has_confirmation_run(&self) -> bool {
        self.confirmations.iter().any(|confirmation| confirmation.next_run().is_some())
    }

    /// Records a confirmation run. See [`UnconfirmedFinding::record`].
    pub(crate) fn confirm(
        &mut self,
        name: &str,
        scenario: &Scenario,
        failures: &mut Vec<Failure>,
        is_conclusive: bool,
        took: Duration,
    ) -> Option<Investigation> {
        let confirmation = self
            .confirmations
            .iter_mut()
            .find(|confirmation| confirmation.name == name && confirmation.is_running)?;
        let mut investigation = confirmation.record(scenario, failures, is_conclusive, took);
        investigation.iter_mut().for_each(|new| new.scenarios = confirmation.members.len() as u32);
        let untested = confirmation.split_off_untested();
        self.confirmations.extend(untested);
        investigation
    }

    /// The results of all trials that are known so far.
    pub(crate) fn entries(&self) -> Vec<CheckTrial> {
        let mut entries = self.entries.clone();
        for confirmation in &self.confirmations {
            for (index, _) in &confirmation.members {
                entries[*index].outcome = confirmation.outcome;
                entries[*index].detail += &format!(" ({})", confirmation.name);
            }
        }
        entries
    }
}
