//! Schedules the trials, repeats those that fail, and groups their symptoms. The verdicts come from the
//! judge.

mod confirm;
mod explanation;
mod findings;
mod guidance;
mod headline;
mod job;
mod kind_names;
mod naming;
mod outcome;
mod schedule;
mod selection;
mod state;
mod story;
mod vary;

use std::{cell::RefCell, time::Duration};

use futures::future::{Either, join_all, ready};
use recoup_model::{
    humanize::count,
    plan::{Plan, shard::Shard},
    result::{CheckResult, CheckTrial, TrialOutcome, TrialSet},
    time::Span,
};
use recoup_search::run_jobs;

pub use self::selection::misspelled_type;
use self::{
    job::CheckWorker,
    state::{Conclusion, SearchState, variation_entry},
};
use crate::{
    AppModel, TestEnvironment,
    catalogue::trials,
    learn::{Stop, Variation, last_errors},
};

/// The time limit for the required set if `--for` is not set.
const DEFAULT_TIMEOUT: Duration = Duration::from_hours(1);
const ENDED_EARLY: &str = "the check stopped early";

/// Selects the trials that a check runs, and limits its duration.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The time for the required and then the extended set. None runs only the required set. A failure is confirmed even if
    /// that takes longer.
    pub time: Option<Duration>,
    /// Chooses the pairs of faults.
    pub seed: u64,
    /// The shard whose trials are run, or `None` for all trials.
    pub shard: Option<Shard>,
    /// The trial names and fault types to run. If empty, all trials are selected.
    pub only: Vec<String>,
}

/// The check of one application.
#[derive(Debug)]
pub struct Check {
    limits: Limits,
    state: RefCell<SearchState>,
    /// The partial result. [`Check::finish`] adds the trials and findings.
    result: CheckResult,
}

impl Check {
    /// A check that has not begun.
    pub fn new(known: AppModel, limits: Limits) -> Check {
        let result = CheckResult { application: known.name().to_owned(), ..CheckResult::default() };
        let mut state = SearchState::new(known, limits.time.unwrap_or(DEFAULT_TIMEOUT));
        state.schedule.runs_extended = limits.time.is_some() || !limits.only.is_empty();
        Check { state: RefCell::new(state), limits, result }
    }

    /// Returns a plan that only installs the application. Additional jobs run it while the first job learns.
    pub fn installation(&self, job: usize) -> Plan {
        self.state.borrow().known.installation(&format!("learn/installation-{job}"))
    }

    /// Learns what the application does, and plans its trials.
    pub async fn plan<L: TestEnvironment>(&mut self, environment: &mut L) -> Result<(), L::Error> {
        let known = &mut self.state.get_mut().known;
        let learned = known.learn(environment).await;
        if matches!(learned, Err(Stop::Problem(_))) || !known.inconclusive_reasons.is_empty() {
            self.result.last_errors = last_errors(&environment.logs().await);
        }
        match learned {
            Ok(()) => {}
            Err(Stop::TestEnvironment(error)) => return Err(error),
            Err(Stop::Problem(why)) => {
                self.result.problem = Some(why);
                return Ok(());
            }
        }
        self.result.learned = known.sentences();
        self.result.caveats = known.coverage_gaps();
        self.result
            .learned
            .iter()
            .chain(&known.inconclusive_reasons)
            .for_each(|sentence| environment.say(sentence));
        self.result.file = environment.keep(known.name(), &known.application_text(&environment.setup()))?;
        let only = &self.limits.only;
        let is_selected = |resource: &str| {
            only.is_empty()
                || only.iter().any(|word| {
                    word == selection::VARIATIONS
                        || ["switch", "change", "unset"]
                            .iter()
                            .any(|sort| word.starts_with(&format!("{resource}-{sort}")))
                })
        };
        let variations = known.variations(is_selected, environment).await?;
        self.note_untested();
        self.select_trials(&variations);
        self.select_variations(variations);
        Ok(())
    }

    fn select_variations(&mut self, mut variations: Vec<Variation>) {
        let Limits { shard, only, .. } = &self.limits;
        let state = self.state.get_mut();
        state.only.clone_from(only);
        variations.retain(|variation| shard.is_none_or(|shard| selection::has_name(shard, &variation.name)));
        let mut has_excluded: bool = false;
        for variation in variations {
            if only.is_empty() || only.iter().any(|word| selection::is_of_variation(word, &variation)) {
                state.schedule.variations.push(variation);
            } else {
                state.trials.push(variation_entry(&variation, selection::EXCLUDED_BY_ONLY));
                has_excluded = true;
            }
        }
        if has_excluded && let Some(word) = only.iter().find(|word| selection::is_fault_type(word)) {
            state.known.untested.push(format!(
                "the option `--only {word}` covers the main exercise, but not its variations, such as \
                 recreating or scaling an object; add `--only variations` to test those"
            ));
        }
    }

    fn select_trials(&mut self, variations: &[Variation]) {
        let Limits { seed, shard, only, .. } = &self.limits;
        let state = self.state.get_mut();
        let mut trials = trials(&state.known, *seed);
        let selectable = trials.partition_point(|trial| trial.pruned.is_none());
        state.required.select(&mut trials[..selectable]);
        state.reached = state.known.reach();
        if let Some(shard) = shard {
            selection::keep_shard(&mut trials, *shard);
        }
        for rule in trials.iter().filter_map(|trial| trial.pruned) {
            *self.result.pruned.entry(rule.reason().to_owned()).or_default() += 1;
        }
        trials.retain(|trial| trial.pruned.is_none());
        if shard.is_none()
            && let Some(word) = selection::unknown_word(&trials, variations, only)
        {
            self.result.problem = Some(format!(
                "--only {word} selects no trial; use --list to see the trial names and fault types"
            ));
        }
        for trial in selection::keep_only(&mut trials, only) {
            state.conclude(&trial, Conclusion::new(TrialOutcome::NotTried, selection::EXCLUDED_BY_ONLY));
        }

        state.schedule.waiting = trials;
    }

    /// Returns the pending trials and variations in order, or `None` if the check cannot continue.
    pub fn waiting(&self) -> Option<Vec<CheckTrial>> {
        let state = self.state.borrow();
        let listed = state
            .schedule
            .waiting
            .iter()
            .map(|trial| Conclusion::new(TrialOutcome::NotTried, "").entry(trial));
        let variations = state.schedule.variations.iter().map(|variation| variation_entry(variation, ""));
        let mut all: Vec<CheckTrial> = listed.chain(variations).collect();
        all.sort_by_key(|trial| trial.set);
        self.result.problem.is_none().then_some(all)
    }

    /// Runs the trials in all test environments concurrently.
    ///
    /// `first` is the environment that ran [`Check::plan`]. Each of `further` joins when its future resolves.
    /// After an error, [`Check::finish`] still returns the findings so far.
    pub async fn search<'l, L: TestEnvironment + 'l>(
        &mut self,
        first: &mut L,
        further: Vec<impl Future<Output = Option<&'l mut L>>>,
    ) -> Result<(), L::Error> {
        if self.result.problem.is_some() {
            join_all(further).await;
            return Ok(());
        }
        let has_further = !further.is_empty();
        self.state.get_mut().schedule.jobs = 1 + further.len();
        first.say(&self.describe_estimate(first.elapsed()));
        let state = &self.state;
        let first = Either::Left(ready(Some(CheckWorker::new(1, first, state))));
        let further = (2..).zip(further).map(|(number, environment)| {
            Either::Right(async move { Some(CheckWorker::new(number, environment.await?, state)) })
        });
        let mut workers = run_jobs(std::iter::once(first).chain(further)).await?;
        self.state.borrow_mut().give_up_waiting("");
        if has_further {
            workers[0].retry_alone().await?;
        }
        Ok(())
    }

    fn describe_estimate(&self, elapsed: Duration) -> String {
        let state = self.state.borrow();
        let schedule = &state.schedule;
        let required = schedule.waiting.iter().filter(|trial| trial.set == TrialSet::Required).count();
        let variations =
            schedule.variations.iter().filter(|variation| variation.set == TrialSet::Required).count();
        let more = if variations > 0 {
            format!(", and {} of the exercise may add more", count(variations, "variation"))
        } else {
            String::new()
        };
        let estimate = schedule.estimate(&state.known);
        let limit = if estimate > state.left(elapsed) { ", which exceeds the time limit" } else { "" };
        format!(
            "{} to run{more}; estimated time: {} min{limit}",
            count(required, "required trial"),
            estimate.as_secs().div_ceil(60)
        )
    }

    /// Returns the result, including the trials that did not run. `problem` is the error that stopped the
    /// check, if any.
    pub fn finish(self, took: Duration, problem: Option<String>) -> CheckResult {
        let mut state = self.state.into_inner();
        state.give_up_waiting(ENDED_EARLY);
        let mut result = CheckResult {
            learned: [self.result.learned, state.sentences_on_variations()].concat(),
            took: Span::seconds(took.as_secs()),
            problem: self.result.problem.or(problem).or_else(|| state.unused_word()),
            caveats: [state.known.caveats(), self.result.caveats].concat(),
            inconclusive_reasons: state.known.inconclusive_reasons,
            narrowed: !state.only.is_empty(),
            advice: state.known.advice,
            findings: state.findings.all,
            trials: state.trials,
            ..self.result
        };
        if self.limits.time.is_none() && result.missing().any(|trial| trial.detail.is_empty()) {
            result
                .problem
                .get_or_insert_with(|| "the required trials did not finish within an hour".to_owned());
        }
        result.sort_findings();
        result
    }

    /// Adds advice about what the trials do not cover.
    fn note_untested(&mut self) {
        let known = &mut self.state.get_mut().known;
        if let Some(first) = known.proposal.first() {
            known.advice.push(format!(
                "recoup did not create this cluster, so it did not modify your objects. It only proposed \
                 an exercise, which starts with {}. Review `spec.exercise` in {}, then run the check on \
                 that file",
                first.title(),
                self.result.file
            ));
        }
        for (workload, seen) in &known.workloads {
            if seen.watches.values().any(|watched| watched.timeout.is_some()) {
                let name = &workload.name;
                known.advice.push(format!(
                    "recoup did not test silent watches for the watches of {name} that have a timeout, because \
                     the client reconnects when that timeout expires"
                ));
            }
        }
    }
}
