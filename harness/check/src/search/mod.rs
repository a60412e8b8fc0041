//! Tries faults for as long as there is time. Their outcomes are the judge's verdicts: this only chooses, repeats and groups.

mod confirm;
mod naming;
mod outcome;
mod queue;

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    plan::{Plan, shard::Shard},
    result::{CheckResult, CheckTrial, Kind, Measure, TrialOutcome},
    time::Span,
};

use self::{naming::NamedHarm, outcome::Outcome, queue::Queue};
use crate::{
    Knowledge, Lab, Progress, Ran,
    catalogue::{NOTICED, trials},
    learn::Stop,
    trial::{FaultKind, Trial},
};

/// No trial begins in the last eighth of the time, or in this much of it: the clean-up needs it.
const RESERVE: Duration = Duration::from_secs(30);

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
    known: Knowledge,
    limits: Limits,
    queue: Queue,
    /// By trial: the harms that it has done, each with the name of its finding.
    harms: BTreeMap<String, BTreeMap<String, String>>,
    /// The last trial, if it has passed and its installation is still in use.
    previous: Option<Trial>,
    result: CheckResult,
}

/// What came of a trial, and why.
struct Conclusion(TrialOutcome, String);

impl Check {
    /// A check that has not begun.
    pub fn new(known: Knowledge, limits: Limits) -> Check {
        let result = CheckResult { application: known.name().to_owned(), ..CheckResult::default() };
        Check { known, limits, queue: Queue::default(), harms: BTreeMap::new(), previous: None, result }
    }

    /// Learns what the application does, and plans its trials.
    pub async fn plan<L: Lab>(&mut self, lab: &mut L) -> Result<(), L::Error> {
        match self.known.learn(lab).await {
            Ok(()) => {}
            Err(Stop::Lab(error)) => return Err(error),
            Err(Stop::Problem(why)) => {
                self.result.problem = Some(why);
                return Ok(());
            }
        }
        self.result.learned = self.known.sentences();
        self.result.learned.iter().chain(&self.known.doubts).for_each(|sentence| lab.say(sentence));
        self.result.file = lab.keep(self.known.name(), &self.known.application_text(&lab.setup()))?;
        self.note_what_is_left_out();
        self.queue = Queue::of(trials(&self.known, self.limits.seed), self.limits.shard);
        if self.limits.shard.is_none()
            && let Some(word) = self.queue.unknown_word(&self.limits.only)
        {
            self.result.problem =
                Some(format!("--only {word} selects no trial; --list shows their names and kinds"));
            return Ok(());
        }
        for trial in self.queue.keep_only(&self.limits.only) {
            self.note(&trial, Conclusion(TrialOutcome::NotTried, "--only leaves them out".to_owned()));
        }
        Ok(())
    }

    /// The trials that wait, in their order; none if the check cannot go on.
    pub fn waiting(&self) -> Option<Vec<CheckTrial>> {
        let listed =
            self.queue.iter().map(|trial| entry(trial, Conclusion(TrialOutcome::NotTried, String::new())));
        self.result.problem.is_none().then(|| listed.collect())
    }

    /// Tries one fault after the other. After an error, [`Check::finish`] still has what was found.
    pub async fn search<L: Lab>(&mut self, lab: &mut L) -> Result<(), L::Error> {
        if self.result.problem.is_some() {
            return Ok(());
        }
        let time = self.limits.time;
        let last_start = time - RESERVE.min(time / 8);
        let all = self.queue.iter().count();
        let mut number = 0;
        while let Some(trial) = self.queue.next(&self.known, last_start.saturating_sub(lab.elapsed())) {
            number += 1;
            let conclusion = match self.reason_to_skip(&trial) {
                Some(why) => Conclusion(TrialOutcome::NotTried, why.to_owned()),
                None => {
                    let left = time.saturating_sub(lab.elapsed());
                    lab.show(Progress {
                        trial: number,
                        trials: all,
                        fault: &trial.fault,
                        findings: self.result.findings.len(),
                        left,
                    });
                    self.try_one(&trial, lab).await?
                }
            };
            self.queue.remove(&trial);
            self.note(&trial, conclusion);
        }
        self.leave_out("");
        Ok(())
    }

    /// The result, with the trials that were not reached. `problem` is the error that has ended the check, if any.
    pub fn finish(mut self, took: Duration, problem: Option<String>) -> CheckResult {
        self.leave_out("the check ended early");
        CheckResult {
            took: Span::seconds(took.as_secs()),
            problem: self.result.problem.or(problem),
            doubts: self.known.doubts,
            advice: self.known.advice,
            ..self.result
        }
    }

    /// Gives up the trials that wait. `why` is empty if there is no time for them.
    fn leave_out(&mut self, why: &str) {
        for trial in std::mem::take(&mut self.queue).iter() {
            self.note(trial, Conclusion(TrialOutcome::NotTried, why.to_owned()));
        }
    }

    fn note(&mut self, trial: &Trial, conclusion: Conclusion) {
        let entry = entry(trial, conclusion);
        match self.result.trials.iter_mut().find(|known| known.id == entry.id) {
            Some(known) => *known = entry,
            None => self.result.trials.push(entry),
        }
    }

    /// Says what there are no trials for.
    fn note_what_is_left_out(&mut self) {
        let known = &mut self.known;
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

    fn reason_to_skip(&self, trial: &Trial) -> Option<&'static str> {
        let mut of_parts = trial.parts.iter().filter_map(|part| self.harms.get(part));
        let cannot_differ = of_parts.any(|harms| harms.contains_key(naming::LOST_WATCH));
        trial.refusal.or(cannot_differ.then_some("a part of their fault is enough to end the watch"))
    }

    /// Runs a plan, and sees to it that the next one gets a sound installation.
    async fn run<L: Lab>(&mut self, plan: Plan, lab: &mut L) -> Result<(Outcome, Ran), L::Error> {
        let ran = lab.run(plan).await?;
        let outcome = Outcome::of(&ran);
        if matches!(outcome, Outcome::Harmed { .. } | Outcome::NoResult { .. }) {
            lab.reinstall("the last trial may have damaged it");
        }
        Ok((outcome, ran))
    }

    /// Screens a trial, once more if that gives no result, and confirms its harms.
    async fn try_one<L: Lab>(&mut self, trial: &Trial, lab: &mut L) -> Result<Conclusion, L::Error> {
        let mut conclusion = Conclusion(TrialOutcome::Unmeasured, String::new());
        for area in ["check", "again"] {
            let previous = self.previous.take();
            let plan = trial.screening(format!("{area}/{}", trial.name), &self.known);
            let (outcome, ran) = self.run(plan, lab).await?;
            conclusion = match (outcome, trial.may_miss) {
                (Outcome::Harmless, _) => {
                    self.advise_on_timeouts(trial, &ran);
                    self.previous = Some(trial.clone());
                    return Ok(Conclusion(TrialOutcome::Harmless, String::new()));
                }
                (Outcome::Skipped { why }, _) => return Ok(Conclusion(TrialOutcome::NotTried, why)),
                // Its library decides how a client lists, so a second try would miss too.
                (Outcome::Missed { .. }, Some(why)) if trial.kind == FaultKind::OldView => {
                    lab.say(&format!("  not tried: {why}"));
                    return Ok(Conclusion(TrialOutcome::NotTried, why.to_owned()));
                }
                (Outcome::Missed { .. }, Some(why)) => Conclusion(TrialOutcome::NotTried, why.to_owned()),
                (Outcome::Missed { why }, None) => {
                    lab.reinstall("a request did not come");
                    Conclusion(TrialOutcome::Unmeasured, why)
                }
                (Outcome::NoResult { why, is_before_fault }, _) => {
                    if is_before_fault && let Some(previous) = previous {
                        self.look_for_late_harm(&previous, &why, lab).await?;
                    }
                    Conclusion(TrialOutcome::Unmeasured, why)
                }
                (Outcome::Harmed { harms, open }, _) => {
                    match (self.confirm(trial, harms, &ran.result.id, lab).await?, open) {
                        // An accepted harm must not hide what could not be judged beside it.
                        (Conclusion(TrialOutcome::Harmful, _), Some(why)) if self.is_accepted(trial) => {
                            Conclusion(TrialOutcome::Undecided, why)
                        }
                        (conclusion, _) => return Ok(conclusion),
                    }
                }
            };
            lab.say(&format!("  no result: {}", conclusion.1));
        }
        Ok(conclusion)
    }

    /// True if all findings of a trial are accepted.
    fn is_accepted(&self, trial: &Trial) -> bool {
        let mut findings = self.harms.get(&trial.name).into_iter().flat_map(BTreeMap::values);
        findings.all(|name| self.known.file.spec.accepted.contains(name))
    }

    /// The name of the finding for a harm of this trial: that of a part of its fault, if that is enough to do it.
    fn finding_name(&self, trial: &Trial, harm: &NamedHarm) -> String {
        let of_part = trial.parts.iter().find_map(|part| self.harms.get(part)?.get(&harm.name));
        of_part.cloned().unwrap_or_else(|| format!("{}-after-{}", harm.name, trial.cause))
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
                "after {}, it recovers only after {longest}, when its watches time out; give them a shorter `timeoutSeconds` \
                 (in kube-rs, `watcher::Config::timeout`)",
                trial.fault
            ));
        }
    }
}

fn entry(trial: &Trial, Conclusion(outcome, detail): Conclusion) -> CheckTrial {
    CheckTrial {
        id: format!("check/{}", trial.name),
        group: trial.kind.title().to_owned(),
        fault: trial.fault.clone(),
        outcome,
        detail,
    }
}
