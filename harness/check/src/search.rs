//! Tries faults for as long as there is time, and repeats, shrinks and groups those that do harm.

use std::{collections::VecDeque, time::Duration};

use recoup_model::{
    figure,
    hash::stable,
    plan::shard::Shard,
    result::{CheckResult, CheckTrial, Finding, TrialOutcome},
    time::Span,
};

use crate::{
    Knowledge, Lab,
    catalogue::trials,
    harm::{Harm, Outcome, outcome},
    trial::Trial,
};

/// No trial begins in the last eighth of the time, or in this much of it: a suspect may need it, and the clean-up does.
const RESERVE: Duration = Duration::from_secs(150);
/// Once so many more faults have shown a finding, the rest of its group comes last.
const ENOUGH: usize = 2;

/// How much a check tries.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Its time. A suspect is repeated even if that takes longer.
    pub time: Duration,
    /// Orders trials that are equally likely to do harm.
    pub seed: u64,
    /// Its share of the trials.
    pub shard: Option<Shard>,
}

/// The check of one application.
#[derive(Debug)]
pub struct Check {
    known: Knowledge,
    limits: Limits,
    waiting: VecDeque<Trial>,
    result: CheckResult,
}

/// What the repetition of a suspect has shown.
enum Repeated {
    Found(Finding),
    /// It needs no fault of the control plane, which is advice.
    Plain(String),
    Not(String),
    Undecided(String),
}

impl Check {
    /// A check that has not begun.
    pub fn new(known: Knowledge, limits: Limits) -> Check {
        let (application, advice) = (known.file.metadata.name.clone(), known.advice.clone());
        let result = CheckResult { application, advice, ..CheckResult::default() };
        Check { known, limits, waiting: VecDeque::new(), result }
    }

    /// Learns, and then tries one fault after the other. After an error, [`Check::finish`] still has what was found.
    pub async fn run<L: Lab>(&mut self, lab: &mut L) -> Result<(), L::Error> {
        if let Err(why) = self.known.learn(lab).await? {
            self.result.problem = Some(why);
            return Ok(());
        }
        self.result.learned = self.known.sentences();
        self.result.learned.iter().for_each(|sentence| lab.say(sentence));
        self.result.file = lab.keep(&self.result.application, &self.known.application_text(&lab.setup()))?;
        self.advise_on_watches();
        let Limits { time, seed, shard } = self.limits;
        // By the name alone, because each shard learns for itself and may find other trials.
        let is_own = |one: &Trial| {
            shard.is_none_or(|own| stable(0, &one.name) % u64::from(own.of) + 1 == u64::from(own.number))
        };
        self.waiting = trials(&self.known, seed).into_iter().filter(is_own).collect();
        let last_start = time - RESERVE.min(time / 8);
        loop {
            let left = last_start.saturating_sub(lab.elapsed());
            let fitting = self.waiting.iter().position(|one| one.estimate(&self.known) <= left.as_secs());
            let Some(index) = fitting else {
                self.leave_out("");
                return Ok(());
            };
            let (trial, done) = (self.waiting[index].clone(), self.result.trials.len());
            let (all, left) = (
                done + self.waiting.len(),
                figure::duration(Duration::from_secs(time.saturating_sub(lab.elapsed()).as_secs())),
            );
            lab.say(&format!("trial {} of {all}, {left} left: {}", done + 1, trial.fault));
            let (outcome, detail) = self.try_one(&trial, lab).await?;
            self.waiting.retain(|other| other.name != trial.name);
            self.note(&trial, outcome, detail);
        }
    }

    /// The result, with the trials that were not reached. `problem` is the error that has ended the check, if any.
    pub fn finish(mut self, took: Duration, problem: Option<String>) -> CheckResult {
        self.leave_out("the check ended early");
        CheckResult {
            took: Span::seconds(took.as_secs()),
            problem: self.result.problem.clone().or(problem),
            ..self.result
        }
    }

    /// Gives up the trials that wait. `why` is empty if there is no time for them.
    fn leave_out(&mut self, why: &str) {
        for trial in std::mem::take(&mut self.waiting) {
            self.note(&trial, TrialOutcome::NotTried, why.to_owned());
        }
    }

    fn advise_on_watches(&mut self) {
        let with_limit =
            self.known.workloads.iter().filter(|(_, seen)| seen.watches.values().any(|has| *has));
        self.result.advice.extend(with_limit.map(|(workload, _)| {
            format!(
                "{} notices a silent watch only when that watch's timeout ends, so this was not tried",
                workload.name
            )
        }));
    }

    fn note(&mut self, trial: &Trial, outcome: TrialOutcome, detail: String) {
        let (id, group) = (format!("check/{}", trial.name), trial.group.title.to_owned());
        self.result.trials.push(CheckTrial { id, group, fault: trial.fault.clone(), outcome, detail });
    }

    /// Runs a trial, and sees to it that the next one gets a sound installation.
    async fn attempt<L: Lab>(
        &self,
        id: String,
        trial: &Trial,
        only_for: Option<&Harm>,
        lab: &mut L,
    ) -> Result<Result<Outcome, String>, L::Error> {
        let ran = lab.run(&trial.suite(id, &self.known, only_for).text()).await?;
        let outcome = ran.map(|ran| outcome(&ran, trial, &self.known, only_for));
        if matches!(outcome, Ok(Outcome::Harmed(_) | Outcome::Open(_) | Outcome::Unmeasured(_, true))) {
            lab.reinstall("the last trial may have damaged it");
        }
        Ok(outcome)
    }

    async fn try_one<L: Lab>(
        &mut self,
        trial: &Trial,
        lab: &mut L,
    ) -> Result<(TrialOutcome, String), L::Error> {
        let mut id = format!("check/{}", trial.name);
        let mut outcome = self.attempt(id.clone(), trial, None, lab).await?;
        if let Ok(Outcome::Open(why)) = &outcome {
            lab.say(&format!("  trying it again: {why}"));
            id = format!("again/{}", trial.name);
            outcome = self.attempt(id.clone(), trial, None, lab).await?;
        }
        let (harm, evidence) = match outcome {
            Ok(Outcome::Open(why)) => {
                lab.say(&format!("  undecided: {why}"));
                return Ok((TrialOutcome::Undecided, why));
            }
            Err(lacks) => return Ok((TrialOutcome::NotTried, lacks)),
            Ok(Outcome::Harmless) => return Ok((TrialOutcome::Harmless, String::new())),
            Ok(Outcome::Unmeasured(why, _)) => {
                lab.say(&format!("  no result: {why}"));
                return Ok((TrialOutcome::Unmeasured, why));
            }
            Ok(Outcome::Harmed(mut harms)) => harms.remove(0),
        };
        let mut finding = self.finding(trial, &harm, evidence.clone(), id);
        if !finding.accepted && self.result.findings.iter().all(|known| known.name != finding.name) {
            lab.say(&format!("  suspect: {evidence}"));
            match self.repeat(trial, &harm, lab).await? {
                Repeated::Found(found) => finding = found,
                Repeated::Plain(advice) => {
                    self.result.advice.push(advice);
                    return Ok((TrialOutcome::Harmless, evidence));
                }
                Repeated::Not(why) => {
                    lab.say(&format!("  dropped: {why}"));
                    return Ok((TrialOutcome::NotRepeated, format!("{evidence}; {why}")));
                }
                Repeated::Undecided(why) => {
                    return Ok((TrialOutcome::Undecided, format!("{evidence}; {why}")));
                }
            }
        }
        lab.say(&format!("  finding: {}", finding.name));
        self.add(finding, trial);
        Ok((TrialOutcome::Harmful, evidence))
    }

    fn finding(&self, trial: &Trial, harm: &Harm, evidence: String, experiment: String) -> Finding {
        let name = format!("{}-after-{}", harm.name(), trial.group.cause);
        let sentence = format!("After {}, {}.", trial.fault, harm.describe(&self.result.application));
        let accepted = self.known.file.spec.accepted.contains(&name);
        Finding { name, sentence, evidence, experiment, accepted, ..Finding::default() }
    }

    /// Adds a finding, or the trial to the one of that name.
    fn add(&mut self, finding: Finding, trial: &Trial) {
        let Some(known) = self.result.findings.iter_mut().find(|known| known.name == finding.name) else {
            return self.result.findings.push(finding);
        };
        known.also.push(trial.fault.clone());
        if known.also.len() >= ENOUGH {
            self.waiting.make_contiguous().sort_by_key(|other| other.group == trial.group);
        }
    }

    /// Repeats a suspect on a fresh installation, in the smallest form that does the same harm. That suite is kept.
    async fn repeat<L: Lab>(
        &mut self,
        trial: &Trial,
        harm: &Harm,
        lab: &mut L,
    ) -> Result<Repeated, L::Error> {
        if matches!(harm, Harm::Objects { .. }) {
            match self.known.control(&trial.name, lab).await? {
                Some(true) => {}
                Some(false) => {
                    lab.reinstall("its objects were not as expected");
                    return Ok(Repeated::Not("its objects also vary without a fault".to_owned()));
                }
                None => {
                    return Ok(Repeated::Undecided("the exercise without a fault gave no result".to_owned()));
                }
            }
        }
        let is_cleared = |one: &&Trial| {
            self.result
                .with(TrialOutcome::Harmless)
                .any(|done| done.id.strip_prefix("check/") == Some(&one.name))
        };
        let smaller = trial.smaller.iter().filter(|one| !is_cleared(one));
        let mut forms: Vec<(&Trial, Option<&Harm>)> =
            smaller.chain([trial]).map(|one| (one, Some(harm))).collect();
        // Without the other expectations, an exercise has another pace.
        forms.extend(trial.needs_exercise.then_some((trial, None)));
        let mut undecided = None;
        let on = if self.known.file.spec.setup.is_empty() { "" } else { " on a fresh installation" };
        for (number, (form, only_for)) in (1..).zip(forms) {
            lab.say(&format!("  repeating it{on}: {}", form.fault));
            lab.reinstall("a suspect is repeated");
            let id = format!("repeat/{}-{number}", trial.name);
            let harms = match self.attempt(id.clone(), form, only_for, lab).await? {
                Ok(Outcome::Harmed(harms)) => harms,
                Ok(Outcome::Harmless) => Vec::new(),
                Ok(Outcome::Open(why) | Outcome::Unmeasured(why, _)) | Err(why) => {
                    undecided = Some(why).filter(|_| form.name == trial.name);
                    continue;
                }
            };
            undecided = None;
            let Some((harm, evidence)) = harms.into_iter().find(|(again, _)| again.name() == harm.name())
            else {
                continue;
            };
            let mut finding = self.finding(form, &harm, evidence, id);
            if form.is_plain && matches!(harm, Harm::Outage { .. }) {
                return Ok(Repeated::Plain(format!(
                    "its start is slow: after {}, {}",
                    form.fault, finding.evidence
                )));
            }
            if self.result.findings.iter().all(|known| known.name != finding.name) {
                let mut suite = form.suite(
                    format!("{}/{}", self.result.application, finding.name),
                    &self.known,
                    only_for,
                );
                suite.setup = lab.setup();
                let path = lab.keep(&finding.name, &format!("# {}\n{}", finding.sentence, suite.text()))?;
                finding.replay = lab.command(&path);
            }
            return Ok(Repeated::Found(finding));
        }
        Ok(match undecided {
            Some(why) => Repeated::Undecided(format!("its repetition gave no result: {why}")),
            None => Repeated::Not(format!("it did not happen again{on}")),
        })
    }
}
