//! Runs the first pass of trials on one cluster.

use std::{cell::RefCell, time::Duration};

use recoup_model::{
    plan::Plan,
    result::{BEFORE_ANY_FAULT, Kind, Measure, TrialOutcome, TrialSet},
    time::Span,
};

use super::{
    board::{Board, Conclusion},
    outcome::Outcome,
    schedule::Task,
};
use crate::{
    Knowledge, Lab, Ran,
    catalogue::NOTICED,
    trial::{FaultKind, Miss, Trial},
};

/// The extra observation time when a trial is repeated because the next trial found the application broken.
const AFTERMATH: Span = Span::seconds(30);
/// The recovery timeout of a quick trial that will probably only reproduce a known finding.
const SHORT_PATIENCE: Duration = Duration::from_secs(20);

/// A worker that runs trials on one cluster. `--jobs` sets the number of workers.
pub(super) struct Job<'a, L> {
    pub lab: &'a mut L,
    pub board: &'a RefCell<Board>,
    /// A copy of the shared application model, taken at the start of the current task.
    pub known: Knowledge,
    /// The job's number, counted from 1. Job 1 ran the learning phase.
    number: usize,
    /// Whether the exercise has run on this job's installation.
    is_warm: bool,
    /// The last trial, if it has passed and its installation is still in use.
    pub previous: Option<Trial>,
}

impl<'a, L: Lab> Job<'a, L> {
    pub fn new(number: usize, lab: &'a mut L, board: &'a RefCell<Board>) -> Job<'a, L> {
        let known = board.borrow().known.clone();
        Job { lab, board, known, number, is_warm: number == 1, previous: None }
    }

    /// Runs tasks until none are left. After an error, the other jobs stop when their current tasks finish.
    pub async fn work(&mut self) -> Result<(), L::Error> {
        loop {
            let task = self.board.borrow_mut().next_task(self.number, self.lab.elapsed());
            let ended = match task {
                Task::Screen(trial) => self.begin().try_trial(&trial).await,
                Task::Confirm(suspicion) => self.confirm(suspicion).await,
                Task::Vary(variation) => self.begin().vary(&variation).await,
                Task::Wait => {
                    self.lab.pause().await;
                    continue;
                }
                Task::End => return Ok(()),
            };
            let mut board = self.board.borrow_mut();
            board.add_remarks(&self.known);
            ended.inspect_err(|_| board.schedule.stop())?;
        }
    }

    /// Retries the inconclusive trials after the other jobs have finished, because those may have caused CPU
    /// contention. Past the time limit, it continues only while the check can still pass.
    pub async fn retry_alone(&mut self) -> Result<(), L::Error> {
        let open = self.board.borrow().open.clone();
        let mut has_helped = true;
        for trial in open {
            let has_time = !self.board.borrow().left(self.lab.elapsed()).is_zero();
            let may_pass =
                has_helped && self.board.borrow().findings.all.iter().all(|finding| finding.accepted);
            if !has_time && !may_pass {
                break;
            }
            self.lab.say(&format!("retrying without parallel jobs: {}", trial.fault));
            let suspicion = self.board.borrow_mut().undecided.remove(&trial.name);
            match suspicion {
                Some(suspicion) => self.confirm(suspicion).await?,
                None => self.begin().screen(&trial, &["alone"]).await?,
            }
            self.board.borrow_mut().add_remarks(&self.known);
            self.work().await?;
            has_helped &= self.board.borrow().open.iter().all(|open| open.name != trial.name);
        }
        Ok(())
    }

    fn begin(&mut self) -> &mut Self {
        self.known = self.board.borrow().known.clone();
        self
    }

    pub fn conclude(&self, trial: &Trial, outcome: TrialOutcome, detail: impl Into<String>) {
        self.board.borrow_mut().conclude(trial, Conclusion::new(outcome, detail));
    }

    /// Runs a plan, and requests a reinstallation if the plan may have broken the application.
    pub async fn run(&mut self, plan: Plan) -> Result<(Outcome, Ran), L::Error> {
        self.previous = None;
        let ran = self.lab.run(plan).await?;
        let outcome = Outcome::of(&ran);
        if matches!(outcome, Outcome::Harmed { .. } | Outcome::NoResult { .. }) {
            self.lab.reinstall("the previous trial may have broken the application");
        }
        Ok((outcome, ran))
    }

    /// Exercises a fresh installation once without a fault.
    pub async fn warm_up(&mut self) -> Result<(), L::Error> {
        if self.lab.will_install() || !self.is_warm {
            let id = self.board.borrow_mut().new_id("learn/warm-up");
            let varying = self.known.warm_up(&id, self.lab).await?;
            self.board.borrow_mut().forget_content(&varying);
            self.is_warm = true;
        }
        Ok(())
    }

    async fn run_screening(&mut self, trial: &Trial, area: &str) -> Result<(Outcome, Ran), L::Error> {
        self.warm_up().await?;
        let mut trial = trial.clone();
        if !trial.is_long() && self.board.borrow().findings.has_failure_like(&trial) {
            trial.patience = SHORT_PATIENCE.max(trial.lasts * 2);
        }
        let plan = trial.screening(format!("{area}/{}", trial.name), self.board.borrow().known_for(&trial));
        self.run(plan).await
    }

    async fn try_trial(&mut self, trial: &Trial) -> Result<(), L::Error> {
        let refusal = self.board.borrow().refusal(trial);
        if let Some((why, set)) = refusal {
            self.conclude(&Trial { set, ..trial.clone() }, TrialOutcome::NotTried, why);
            return Ok(());
        }
        self.conclude(trial, TrialOutcome::NotTried, super::ENDED_EARLY);
        self.lab.show(self.board.borrow().progress(trial, self.lab.elapsed()));
        self.screen(trial, &["check", "again"]).await
    }

    /// Repeats the first pass of a trial until it has a result. `areas` holds the id prefix of each attempt.
    async fn screen(&mut self, trial: &Trial, areas: &[&str]) -> Result<(), L::Error> {
        let inapplicable = Trial { set: TrialSet::Inapplicable, ..trial.clone() };
        for area in areas {
            let previous = self.previous.take();
            let (outcome, ran) = self.run_screening(trial, area).await?;
            let (outcome, why) = match (outcome, trial.may_miss) {
                (Outcome::Harmless, _) => {
                    self.advise_on_timeouts(trial, &ran);
                    self.previous = Some(trial.clone());
                    self.conclude(
                        trial,
                        TrialOutcome::Harmless,
                        if *area == "check" { "" } else { "passed when it was retried" },
                    );
                    break;
                }
                // The proxy has worked on this cluster before, so this is a failure of recoup.
                (Outcome::Skipped { why }, _) if ran.has_started && trial.rules().next().is_some() => {
                    (TrialOutcome::Unmeasured, why)
                }
                (Outcome::Skipped { why }, _) => {
                    self.conclude(trial, TrialOutcome::NotTried, why);
                    break;
                }
                (Outcome::Missed { .. }, Some(Miss::Always(why))) => {
                    self.board.borrow_mut().schedule.require(&trial.members);
                    self.conclude(&inapplicable, TrialOutcome::NotTried, why);
                    break;
                }
                (Outcome::Missed { .. }, Some(Miss::Sometimes(why))) => {
                    self.conclude(&inapplicable, TrialOutcome::NotTried, why);
                    continue;
                }
                (Outcome::Missed { why }, None) => {
                    self.lab.reinstall("the application did not send an expected request");
                    (TrialOutcome::Unmeasured, why)
                }
                (Outcome::NoResult { why, is_before_fault }, _) => {
                    if is_before_fault && let Some(previous) = previous {
                        let was_broken = why.contains(BEFORE_ANY_FAULT) || !ran.result.seen().is_empty();
                        self.look_for_late_harm(previous, &why, was_broken).await?;
                    }
                    (TrialOutcome::Unmeasured, why)
                }
                (Outcome::Harmed { harms, open }, _) => match self.suspect(trial, harms, open, &ran) {
                    Some(why) => (TrialOutcome::Undecided, why),
                    None => break,
                },
            };
            self.lab.say(&format!("  no result: {why}"));
            self.conclude(trial, outcome, why);
        }
        Ok(())
    }

    /// Repeats `trial` with a longer observation, because the application was broken before the next fault.
    /// If `was_broken` is false, recoup itself may have failed instead.
    pub async fn look_for_late_harm(
        &mut self,
        trial: Trial,
        why: &str,
        was_broken: bool,
    ) -> Result<(), L::Error> {
        self.lab.say(&format!("  repeating the previous trial with a longer observation: {why}"));
        let longer = Trial { aftermath: Some(AFTERMATH), ..trial };
        if let (Outcome::Harmed { harms, open }, ran) = self.run_screening(&longer, "longer").await? {
            self.suspect(&longer, harms, open, &ran);
        } else if was_broken {
            self.conclude(
                &longer,
                TrialOutcome::NotRepeated,
                format!("the application was broken afterwards in 1 of 2 runs: {why}"),
            );
        }
        Ok(())
    }

    /// A client that waits for its watch's timeout recovers by design, but much later than it could.
    fn advise_on_timeouts(&mut self, trial: &Trial, ran: &Ran) {
        let resumed = ran.result.assertions.iter().filter(|assertion| assertion.kind() == Kind::Resumes);
        let times = resumed.filter_map(|assertion| match assertion.measure? {
            Measure::Measured { value, .. } => Some(value),
            _ => None,
        });
        let longest = times.max().unwrap_or_default();
        if trial.kind == FaultKind::DeadConnections && trial.patience > NOTICED && longest.0 > NOTICED {
            self.known.advice.push(format!(
                "after {}, the application took {longest} to recover, because it waited for its watches to \
                 time out; set a shorter `timeoutSeconds` (in kube-rs, `watcher::Config::timeout`)",
                trial.fault
            ));
        }
    }
}
