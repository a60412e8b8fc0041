//! Runs the first pass of trials on one cluster.

use std::{cell::RefCell, time::Duration};

use recoup_model::{
    plan::Plan,
    result::{Measure, ReasonKind, Topic, TrialOutcome, TrialSet},
    time::Span,
};
use recoup_search::{Job, Next, run_job};

use super::{
    outcome::TrialVerdict,
    schedule::Task,
    state::{Conclusion, SearchState},
};
use crate::{
    AppModel, ExperimentRun, TestEnvironment,
    catalogue::NOTICED,
    trial::{FaultType, Miss, Trial},
};

/// The extra observation time when a trial is repeated because the next trial found the application broken.
const AFTERMATH: Span = Span::seconds(30);
/// The recovery timeout of a quick trial that will probably only reproduce a known finding.
const SHORT_RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// A worker that runs trials on one cluster. `--jobs` sets the number of workers.
pub(super) struct CheckWorker<'a, L> {
    pub environment: &'a mut L,
    pub state: &'a RefCell<SearchState>,
    /// A copy of the shared application model, taken at the start of the current task.
    pub known: AppModel,
    /// The job's number, counted from 1. Job 1 ran the learning phase.
    number: usize,
    /// Whether the exercise has run on this job's installation.
    is_warm: bool,
    /// The last trial, if it has passed and its installation is still in use.
    pub previous: Option<Trial>,
}

impl<L: TestEnvironment> Job for CheckWorker<'_, L> {
    type Task = Task;
    type Error = L::Error;

    fn next_task(&mut self) -> Next<Task> {
        self.state.borrow_mut().next_task(self.number, self.environment.elapsed())
    }

    async fn perform(&mut self, task: Task) -> Result<(), L::Error> {
        let outcome = match task {
            Task::FirstPass(trial) => self.begin().try_trial(&trial).await,
            Task::Confirm(pending) => self.confirm(pending).await,
            Task::Vary(variation) => self.begin().vary(&variation).await,
        };
        self.state.borrow_mut().add_remarks(&self.known);
        outcome
    }

    async fn pause(&self) {
        self.environment.pause().await;
    }

    /// The other jobs stop when their current tasks finish.
    fn on_error(&self, _: &L::Error) {
        self.state.borrow_mut().schedule.stop();
    }
}

impl<'a, L: TestEnvironment> CheckWorker<'a, L> {
    pub fn new(number: usize, environment: &'a mut L, state: &'a RefCell<SearchState>) -> CheckWorker<'a, L> {
        let known = state.borrow().known.clone();
        CheckWorker { environment, state, known, number, is_warm: number == 1, previous: None }
    }

    /// Retries the inconclusive trials after the other jobs have finished, because those may have caused CPU
    /// contention. Past the time limit, it continues only while the check can still pass.
    pub async fn retry_alone(&mut self) -> Result<(), L::Error> {
        let open = self.state.borrow().open.clone();
        let mut has_helped = true;
        for trial in open {
            let has_time = !self.state.borrow().left(self.environment.elapsed()).is_zero();
            let may_pass =
                has_helped && self.state.borrow().findings.all.iter().all(|finding| finding.accepted);
            if !has_time && !may_pass {
                break;
            }
            self.environment.say(&format!("retrying without parallel jobs: {}", trial.fault));
            let pending = self.state.borrow_mut().undecided.remove(&trial.name);
            match pending {
                Some(pending) => self.confirm(pending).await?,
                None => self.begin().first_pass_with_retries(&trial, &["alone"]).await?,
            }
            self.state.borrow_mut().add_remarks(&self.known);
            run_job(self).await?;
            has_helped &= self.state.borrow().open.iter().all(|open| open.name != trial.name);
        }
        Ok(())
    }

    fn begin(&mut self) -> &mut Self {
        self.known = self.state.borrow().known.clone();
        self
    }

    pub fn conclude(&self, trial: &Trial, outcome: TrialOutcome, detail: impl Into<String>) {
        self.state.borrow_mut().conclude(trial, Conclusion::new(outcome, detail));
    }

    /// Runs a plan, and requests a reinstallation if the plan may have broken the application.
    pub async fn run(&mut self, plan: Plan) -> Result<(TrialVerdict, ExperimentRun), L::Error> {
        self.previous = None;
        let ran = self.environment.run(plan).await?;
        let outcome = TrialVerdict::of(&ran);
        if matches!(outcome, TrialVerdict::Failed { .. } | TrialVerdict::NoResult { .. }) {
            self.environment.reinstall("the previous trial may have broken the application");
        }
        Ok((outcome, ran))
    }

    /// Exercises a fresh installation once without a fault.
    pub async fn warm_up(&mut self) -> Result<(), L::Error> {
        if self.environment.will_install() || !self.is_warm {
            let id = self.state.borrow_mut().new_id("learn/warm-up");
            let varying = self.known.warm_up(&id, self.environment).await?;
            self.state.borrow_mut().forget_content(&varying);
            self.is_warm = true;
        }
        Ok(())
    }

    async fn run_first_pass(
        &mut self,
        trial: &Trial,
        area: &str,
    ) -> Result<(TrialVerdict, ExperimentRun), L::Error> {
        self.warm_up().await?;
        let mut trial = trial.clone();
        if !trial.is_long() && self.state.borrow().findings.has_failure_like(&trial) {
            trial.recovery_timeout = SHORT_RECOVERY_TIMEOUT.max(trial.lasts * 2);
        }
        let plan = trial.first_pass(format!("{area}/{}", trial.name), self.state.borrow().known_for(&trial));
        self.run(plan).await
    }

    async fn try_trial(&mut self, trial: &Trial) -> Result<(), L::Error> {
        let skip_reason = self.state.borrow().skip_reason(trial);
        if let Some((why, set)) = skip_reason {
            self.conclude(&Trial { set, ..trial.clone() }, TrialOutcome::NotTried, why);
            return Ok(());
        }
        self.conclude(trial, TrialOutcome::NotTried, super::ENDED_EARLY);
        self.environment.show(self.state.borrow().progress(trial, self.environment.elapsed()));
        self.first_pass_with_retries(trial, &["check", "again"]).await
    }

    /// Repeats the first pass of a trial until it has a result. `areas` holds the id prefix of each attempt.
    async fn first_pass_with_retries(&mut self, trial: &Trial, areas: &[&str]) -> Result<(), L::Error> {
        let inapplicable = Trial { set: TrialSet::Inapplicable, ..trial.clone() };
        let mut seen: Vec<String> = Vec::new();
        for area in areas {
            let previous = self.previous.take();
            let (outcome, ran) = self.run_first_pass(trial, area).await?;
            let (outcome, why) = match (outcome, trial.may_miss) {
                (TrialVerdict::Passed, _) => {
                    self.advise_on_timeouts(trial, &ran);
                    self.previous = Some(trial.clone());
                    let mut detail =
                        if *area == "check" { "" } else { "passed when it was retried" }.to_owned();
                    detail.extend(seen.iter().map(|failure| format!("; in an invalid execution, {failure}")));
                    self.conclude(trial, TrialOutcome::Passed, detail);
                    break;
                }
                // The proxy has worked on this cluster before, so this is a failure of recoup.
                (TrialVerdict::Skipped { why }, _) if ran.has_started && trial.rules().next().is_some() => {
                    (TrialOutcome::Unmeasured, why)
                }
                (TrialVerdict::Skipped { why }, _) => {
                    self.conclude(trial, TrialOutcome::NotTried, why);
                    break;
                }
                (TrialVerdict::Missed { .. }, Some(Miss::Always(why))) => {
                    self.state.borrow_mut().schedule.require(&trial.members);
                    self.conclude(&inapplicable, TrialOutcome::NotTried, why);
                    break;
                }
                (TrialVerdict::Missed { .. }, Some(Miss::Sometimes(why))) => {
                    self.conclude(&inapplicable, TrialOutcome::NotTried, why);
                    continue;
                }
                (TrialVerdict::Missed { why }, None) => {
                    self.environment.reinstall("the application did not send an expected request");
                    (TrialOutcome::Unmeasured, why)
                }
                (TrialVerdict::NoResult { why, is_before_fault }, _) => {
                    if !is_before_fault && let Some(failure) = ran.result.standing_failures().pop() {
                        self.state.borrow_mut().standing_failures.insert(trial.name.clone(), failure.text);
                    }
                    seen.extend(ran.result.seen());
                    if is_before_fault && let Some(previous) = previous {
                        let was_broken = ran
                            .result
                            .reasons
                            .iter()
                            .any(|reason| reason.ground.topic == Topic::broken_application())
                            || !ran.result.seen().is_empty();
                        self.look_for_delayed_symptom(previous, &why, was_broken).await?;
                    }
                    (TrialOutcome::Unmeasured, why)
                }
                (TrialVerdict::Failed { symptoms, open }, _) => {
                    match self.unconfirmed(trial, symptoms, open, &ran) {
                        Some(why) => (TrialOutcome::Undecided, why),
                        None => break,
                    }
                }
            };
            self.environment.say(&format!("  no result: {why}"));
            self.conclude(trial, outcome, why);
        }
        Ok(())
    }

    /// Repeats `trial` with a longer observation, because the application was broken before the next fault.
    /// If `was_broken` is false, recoup itself may have failed instead.
    pub async fn look_for_delayed_symptom(
        &mut self,
        trial: Trial,
        why: &str,
        was_broken: bool,
    ) -> Result<(), L::Error> {
        self.environment.say(&format!("  repeating the previous trial with a longer observation: {why}"));
        let longer = Trial { aftermath: Some(AFTERMATH), ..trial };
        if let (TrialVerdict::Failed { symptoms, open }, ran) = self.run_first_pass(&longer, "longer").await?
        {
            self.unconfirmed(&longer, symptoms, open, &ran);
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
    fn advise_on_timeouts(&mut self, trial: &Trial, ran: &ExperimentRun) {
        let resumed =
            ran.result.assertions.iter().filter(|assertion| assertion.kind() == ReasonKind::Resumes);
        let times = resumed.filter_map(|assertion| match assertion.measure? {
            Measure::Measured { value, .. } => Some(value),
            _ => None,
        });
        let longest = times.max().unwrap_or_default();
        if trial.kind == FaultType::DeadConnections && trial.recovery_timeout > NOTICED && longest.0 > NOTICED
        {
            self.known.advice.push(format!(
                "after {}, the application took {longest} to recover, because it waited for its watches to \
                 time out; set a shorter `timeoutSeconds` (in kube-rs, `watcher::Config::timeout`)",
                trial.fault
            ));
        }
    }
}
