//! Tries faults for as long as there is time. Their outcomes are the judge's verdicts: this only chooses, repeats and groups.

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
mod vary;

use std::{cell::RefCell, time::Duration};

use futures::future::join_all;
use recoup_model::{
    plan::{Plan, shard::Shard},
    result::{CheckResult, CheckTrial, TrialOutcome},
    time::Span,
};

use self::{
    board::{Board, Conclusion, variation_entry},
    job::Job,
};
use crate::{
    Knowledge, Lab,
    catalogue::trials,
    learn::{Stop, Variation},
};

const ENDED_EARLY: &str = "the check ended early";

/// How much a check tries.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Its time. A suspect is repeated even if that takes longer.
    pub time: Duration,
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
        Check { board: RefCell::new(Board::new(known, limits.time)), limits, result }
    }

    /// What the lab of a further job can run while the first one learns: it installs the application.
    pub fn installation(&self, job: usize) -> Plan {
        self.board.borrow().known.installation(&format!("learn/installation-{job}"))
    }

    /// Learns what the application does, and plans its trials.
    pub async fn plan<L: Lab>(&mut self, lab: &mut L) -> Result<(), L::Error> {
        let known = &mut self.board.get_mut().known;
        match known.learn(lab).await {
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
        let variations = known.variations(lab).await;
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
        trials.retain(|trial| shard.is_none_or(|shard| selection::is_in_shard(trial, shard)));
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
        board.planned = trials.len();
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
        self.result.problem.is_none().then(|| listed.chain(variations).collect())
    }

    /// Tries the faults, in all labs at once. The first lab is the one that has planned. After an error, [`Check::finish`]
    /// still has what was found.
    pub async fn search<L: Lab>(&mut self, labs: Vec<&mut L>) -> Result<(), L::Error> {
        if self.result.problem.is_some() {
            return Ok(());
        }
        self.board.get_mut().schedule.jobs = labs.len();
        let mut jobs: Vec<Job<'_, L>> =
            (1..).zip(labs).map(|(number, lab)| Job::new(number, lab, &self.board)).collect();
        // No job is dropped for another one's error: each must undo its faults.
        for ended in join_all(jobs.iter_mut().map(Job::work)).await {
            ended?;
        }
        self.board.borrow_mut().give_up_waiting("");
        if let [first, _, ..] = &mut jobs[..] {
            first.retry_alone().await?;
        }
        Ok(())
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
