//! From a suspect to a finding: the same harm in an ordinary experiment on a fresh installation, and not without the fault.

use recoup_model::{
    plan::Plan,
    result::{Finding, TrialOutcome},
    suite::Assertion,
    time::Span,
};

use super::{Check, Conclusion, naming::NamedHarm, outcome::Outcome};
use crate::{Lab, files::suite_text, knowledge::is_about, learn::Control, trial::Trial};

/// The most repetitions of a trial.
const MOST_REPETITIONS: u32 = 3;
/// A suspect is dropped once so many of them have not shown it.
const CLEARED: u32 = 2;
/// For how long a trial is observed further if the next one has found the application broken.
const AFTERMATH: Span = Span::seconds(30);

/// A harm that was seen once.
struct Suspect {
    harm: NamedHarm,
    /// The number of repetitions that have not shown it.
    absent: u32,
}

impl Check {
    /// Repeats a trial until each of its harms is a finding or is dropped. `experiment` is the id of the one that has shown them.
    pub(super) async fn confirm<L: Lab>(
        &mut self,
        trial: &Trial,
        harms: Vec<NamedHarm>,
        experiment: &str,
        lab: &mut L,
    ) -> Result<Conclusion, L::Error> {
        let evidence = harms.iter().map(NamedHarm::evidence).collect::<Vec<_>>().join("; ");
        let mut waived = Vec::new();
        let mut suspects = Vec::new();
        for harm in harms {
            if !self.file_if_known(trial, &harm, experiment, &mut waived, lab) {
                lab.say(&format!("  suspect: {}", harm.evidence()));
                suspects.push(Suspect { harm, absent: 0 });
            }
        }
        let mut obstacle = "its repetitions did not agree".to_owned();
        let mut rounds = 1..=MOST_REPETITIONS;
        while !suspects.is_empty()
            && let Some(round) = rounds.next()
        {
            lab.say("  repeating it in an ordinary experiment");
            let plan =
                without(trial.experiment(format!("repeat/{}-{round}", trial.name), &self.known), &waived);
            let (outcome, ran) = self.run(plan.clone(), lab).await?;
            let (harms, open) = match outcome {
                Outcome::Harmless => (Vec::new(), None),
                Outcome::Harmed { harms, open } => (harms, open),
                Outcome::Missed { why } | Outcome::NoResult { why, .. } | Outcome::Skipped { why } => {
                    (Vec::new(), Some(why))
                }
            };
            match open {
                Some(why) => obstacle = format!("its repetition gave no result: {why}"),
                None => suspects.iter_mut().for_each(|suspect| suspect.absent += 1),
            }
            for harm in harms {
                if self.file_if_known(trial, &harm, &plan.id, &mut waived, lab) {
                    continue;
                }
                let Some(index) = suspects.iter().position(|suspect| suspect.harm.name == harm.name) else {
                    suspects.push(Suspect { harm, absent: 0 });
                    continue;
                };
                let lasted = ran.result.ended.since(ran.result.started);
                let id = format!("control/{}-{}-{round}", trial.name, harm.name);
                match self.known.control(&id, &harm.kind, lasted, lab).await? {
                    Control::Holds => {
                        suspects.remove(index);
                        self.add_finding(trial, &harm, &plan, lab)?;
                    }
                    // The next repetition does without it, and shows what it has hidden.
                    Control::Varies => suspects[index].absent = CLEARED - 1,
                    Control::Fails(why) => {
                        lab.reinstall("it has failed without a fault");
                        return Ok(Conclusion(
                            TrialOutcome::Undecided,
                            format!("{evidence}; and without the fault, {why}"),
                        ));
                    }
                }
            }
            suspects.retain(|suspect| suspect.absent < CLEARED);
        }
        Ok(if !suspects.is_empty() {
            Conclusion(TrialOutcome::Undecided, format!("{evidence}; {obstacle}"))
        } else if self.harms.contains_key(&trial.name) {
            Conclusion(TrialOutcome::Harmful, evidence)
        } else {
            lab.say("  dropped: its repetitions have passed");
            Conclusion(TrialOutcome::NotRepeated, format!("{evidence}; its repetitions have passed"))
        })
    }

    /// The application was broken before the next fault, so the trial before it may have ended too early to show its harm.
    pub(super) async fn look_for_late_harm<L: Lab>(
        &mut self,
        trial: &Trial,
        why: &str,
        lab: &mut L,
    ) -> Result<(), L::Error> {
        lab.say(&format!("  trying the trial before it again, and for longer: {why}"));
        let longer = Trial { aftermath: Some(AFTERMATH), ..trial.clone() };
        let plan = longer.screening(format!("longer/{}", trial.name), &self.known);
        if let (Outcome::Harmed { harms, .. }, ran) = self.run(plan, lab).await? {
            let conclusion = self.confirm(&longer, harms, &ran.result.id, lab).await?;
            self.note(trial, conclusion);
        }
        Ok(())
    }

    /// Files a harm that needs no repetition, because its finding exists or is accepted. The assertions of an accepted one are
    /// waived, so that the replay of another finding passes once that is fixed.
    fn file_if_known<L: Lab>(
        &mut self,
        trial: &Trial,
        harm: &NamedHarm,
        experiment: &str,
        waived: &mut Vec<Assertion>,
        lab: &L,
    ) -> bool {
        let finding = self.finding(trial, harm, experiment);
        let is_filed = self.harms.get(&trial.name).is_some_and(|harms| harms.contains_key(&harm.name));
        if finding.accepted {
            // `unchanged` stands for harms of many names.
            waived.extend(
                harm.assertions
                    .iter()
                    .filter(|assertion| !matches!(assertion, Assertion::Unchanged(_)))
                    .cloned(),
            );
        }
        match self.result.findings.iter_mut().find(|known| known.name == finding.name) {
            _ if is_filed => return true,
            Some(known) => known.also.push(trial.fault.clone()),
            None if finding.accepted => self.result.findings.push(finding.clone()),
            None => return false,
        }
        self.attribute(trial, harm, finding.name, lab);
        true
    }

    fn add_finding<L: Lab>(
        &mut self,
        trial: &Trial,
        harm: &NamedHarm,
        plan: &Plan,
        lab: &mut L,
    ) -> Result<(), L::Error> {
        let mut finding = self.finding(trial, harm, &plan.id);
        let replay = Plan {
            id: format!("{}/{}", self.known.name(), finding.name),
            setup: lab.setup(),
            ..plan.clone()
        };
        let path = lab.keep(&finding.name, &format!("# {}\n{}", finding.sentence, suite_text(&replay)))?;
        finding.replay = lab.command(&path);
        self.attribute(trial, harm, finding.name.clone(), lab);
        self.result.findings.push(finding);
        Ok(())
    }

    fn finding(&self, trial: &Trial, harm: &NamedHarm, experiment: &str) -> Finding {
        let name = self.finding_name(trial, harm);
        Finding {
            accepted: self.known.file.spec.accepted.contains(&name),
            name,
            sentence: format!("After {}, {}.", trial.fault, harm.describe(self.known.name())),
            evidence: harm.evidence(),
            experiment: experiment.to_owned(),
            ..Finding::default()
        }
    }

    fn attribute<L: Lab>(&mut self, trial: &Trial, harm: &NamedHarm, finding: String, lab: &L) {
        lab.say(&format!("  finding: {finding}"));
        self.harms.entry(trial.name.clone()).or_default().insert(harm.name.clone(), finding);
        self.queue.postpone(&trial.cause);
    }
}

/// The plan without these assertions, and without the streams that only they have read.
fn without(mut plan: Plan, waived: &[Assertion]) -> Plan {
    if plan.assertions.iter().any(|assertion| !waived.contains(assertion)) {
        plan.assertions.retain(|assertion| !waived.contains(assertion));
        plan.declared.retain(|name, _| plan.assertions.iter().any(|assertion| is_about(assertion, name)));
    }
    plan
}
