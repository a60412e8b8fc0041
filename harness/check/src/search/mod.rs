//! Runs the trials. Their outcomes are the judge's verdicts: this only chooses, repeats and groups.

mod board;
mod confirm;
mod explanation;
mod findings;
mod guidance;
mod job;
mod naming;
mod outcome;
mod schedule;
mod selection;
mod story;
mod vary;

use std::{cell::RefCell, time::Duration};

use futures::future::{join, join_all};
use recoup_model::{
    figure::count,
    plan::{Plan, shard::Shard},
    result::{CheckResult, CheckTrial, TrialOutcome, TrialSet},
    time::Span,
};

pub use self::selection::misspelled_type;
use self::{
    board::{Board, Conclusion, variation_entry},
    job::Job,
};
use crate::{
    Knowledge, Lab,
    catalogue::trials,
    learn::{Stop, Variation, last_errors},
};

/// The time for the required set, if the user gives none.
const DEFAULT_TIMEOUT: Duration = Duration::from_hours(1);
const ENDED_EARLY: &str = "the check ended early";

/// How much a check tries.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The time for the required and then the extended set. None runs only the required set. A failure is confirmed even if
    /// that takes longer.
    pub time: Option<Duration>,
    /// Chooses the pairs of faults.
    pub seed: u64,
    /// Its share of the trials.
    pub shard: Option<Shard>,
    /// Only the trials with these names or kinds; all if it is empty.
    pub only: Vec<String>,
}

/// The check of one application.
#[derive(Debug)]
pub struct Check {
    limits: Limits,
    board: RefCell<Board>,
    /// Without what the board has.
    result: CheckResult,
}

impl Check {
    /// A check that has not begun.
    pub fn new(known: Knowledge, limits: Limits) -> Check {
        let result = CheckResult { application: known.name().to_owned(), ..CheckResult::default() };
        let mut board = Board::new(known, limits.time.unwrap_or(DEFAULT_TIMEOUT));
        board.schedule.runs_extended = limits.time.is_some() || !limits.only.is_empty();
        Check { board: RefCell::new(board), limits, result }
    }

    /// What the lab of a further job can run while the first one learns: it installs the application.
    pub fn installation(&self, job: usize) -> Plan {
        self.board.borrow().known.installation(&format!("learn/installation-{job}"))
    }

    /// Learns what the application does, and plans its trials.
    pub async fn plan<L: Lab>(&mut self, lab: &mut L) -> Result<(), L::Error> {
        let known = &mut self.board.get_mut().known;
        let learned = known.learn(lab).await;
        if matches!(learned, Err(Stop::Problem(_))) || !known.doubts.is_empty() {
            self.result.last_errors = last_errors(&lab.logs().await);
        }
        match learned {
            Ok(()) => {}
            Err(Stop::Lab(error)) => return Err(error),
            Err(Stop::Problem(why)) => {
                self.result.problem = Some(why);
                return Ok(());
            }
        }
        self.result.learned = known.sentences();
        self.result.learned.iter().chain(&known.doubts).for_each(|sentence| lab.say(sentence));
        self.result.file = lab.keep(known.name(), &known.application_text(&lab.setup()))?;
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
        let variations = known.variations(is_selected, lab).await?;
        self.note_what_is_left_out();
        self.select_trials(&variations);
        self.select_variations(variations);
        Ok(())
    }

    fn select_variations(&mut self, mut variations: Vec<Variation>) {
        let Limits { shard, only, .. } = &self.limits;
        let board = self.board.get_mut();
        board.only.clone_from(only);
        variations.retain(|variation| shard.is_none_or(|shard| selection::has_name(shard, &variation.name)));
        for variation in variations {
            if only.is_empty() || only.iter().any(|word| selection::is_of_variation(word, &variation)) {
                board.schedule.variations.push(variation);
            } else {
                board.trials.push(variation_entry(&variation, selection::LEFT_OUT));
            }
        }
    }

    fn select_trials(&mut self, variations: &[Variation]) {
        let Limits { seed, shard, only, .. } = &self.limits;
        let board = self.board.get_mut();
        let mut trials = trials(&board.known, *seed);
        let selectable = trials.partition_point(|trial| trial.pruned.is_none());
        board.required.select(&mut trials[..selectable]);
        board.reached = board.known.reach();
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
            self.result.problem =
                Some(format!("--only {word} selects no trial; --list shows their names and kinds"));
        }
        for trial in selection::keep_only(&mut trials, only) {
            board.conclude(&trial, Conclusion::new(TrialOutcome::NotTried, selection::LEFT_OUT));
        }

        board.schedule.waiting = trials;
    }

    /// The trials and the variations that wait, in their order; none if the check cannot go on.
    pub fn waiting(&self) -> Option<Vec<CheckTrial>> {
        let board = self.board.borrow();
        let listed = board
            .schedule
            .waiting
            .iter()
            .map(|trial| Conclusion::new(TrialOutcome::NotTried, "").entry(trial));
        let variations = board.schedule.variations.iter().map(|variation| variation_entry(variation, ""));
        let mut all: Vec<CheckTrial> = listed.chain(variations).collect();
        all.sort_by_key(|trial| trial.set);
        self.result.problem.is_none().then_some(all)
    }

    /// Tries the faults, in all labs at once. `first` is the lab that has planned. Each further lab joins when its future
    /// yields it. After an error, [`Check::finish`] still has what was found.
    pub async fn search<'l, L: Lab + 'l>(
        &mut self,
        first: &mut L,
        further: Vec<impl Future<Output = Option<&'l mut L>>>,
    ) -> Result<(), L::Error> {
        if self.result.problem.is_some() {
            join_all(further).await;
            return Ok(());
        }
        let has_further = !further.is_empty();
        self.board.get_mut().schedule.jobs = 1 + further.len();
        first.say(&self.describe_estimate(first.elapsed()));
        let board = &self.board;
        let mut first = Job::new(1, first, board);
        let further = (2..).zip(further).map(|(number, lab)| async move {
            match lab.await {
                Some(lab) => Job::new(number, lab, board).work().await,
                None => Ok(()),
            }
        });
        // No job is dropped for another one's error: each must undo its faults.
        let (ended, others) = join(first.work(), join_all(further)).await;
        others.into_iter().fold(ended, Result::and)?;
        self.board.borrow_mut().give_up_waiting("");
        if has_further {
            first.retry_alone().await?;
        }
        Ok(())
    }

    fn describe_estimate(&self, elapsed: Duration) -> String {
        let board = self.board.borrow();
        let schedule = &board.schedule;
        let required = schedule.waiting.iter().filter(|trial| trial.set == TrialSet::Required).count();
        let variations =
            schedule.variations.iter().filter(|variation| variation.set == TrialSet::Required).count();
        let more = if variations > 0 {
            format!(", and {} may add more", count(variations, "variation"))
        } else {
            String::new()
        };
        let estimate = schedule.estimate(&board.known);
        let limit = if estimate > board.left(elapsed) { ", which exceeds the time limit" } else { "" };
        format!(
            "{} to run{more}; the estimate is {} min{limit}",
            count(required, "required trial"),
            estimate.as_secs().div_ceil(60)
        )
    }

    /// The result, with the trials that were not reached. `problem` is the error that has ended the check, if any.
    pub fn finish(self, took: Duration, problem: Option<String>) -> CheckResult {
        let mut board = self.board.into_inner();
        board.give_up_waiting(ENDED_EARLY);
        let mut result = CheckResult {
            learned: [self.result.learned, board.sentences_on_variations()].concat(),
            took: Span::seconds(took.as_secs()),
            problem: self.result.problem.or(problem).or_else(|| board.unused_word()),
            caveats: board.known.caveats(),
            doubts: board.known.doubts,
            advice: board.known.advice,
            findings: board.findings.all,
            trials: board.trials,
            ..self.result
        };
        if self.limits.time.is_none() && result.missing().any(|trial| trial.detail.is_empty()) {
            result.problem.get_or_insert_with(|| "an hour was not enough for the required set".to_owned());
        }
        result.sort_findings();
        result
    }

    /// Says what there are no trials for.
    fn note_what_is_left_out(&mut self) {
        let known = &mut self.board.get_mut().known;
        if let Some(first) = known.proposal.first() {
            known.advice.push(format!(
                "recoup did not create this cluster, so it has left your objects alone, and has only proposed an exercise that \
                 begins with {}; read it in {}, and check that file to run it",
                first.title(),
                self.result.file
            ));
        }
        for (workload, seen) in &known.workloads {
            if seen.watches.values().any(|watched| watched.timeout.is_some()) {
                let name = &workload.name;
                known.advice.push(format!(
                    "{name} notices a silent watch only when that watch's timeout ends, so this was not tried"
                ));
            }
        }
    }
}
