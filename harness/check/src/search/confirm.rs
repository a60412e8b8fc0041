//! Confirms findings. A symptom must appear again on a fresh installation, and must not appear without the
//! fault.

use recoup_judge::HarmKind;
use recoup_model::{
    faults::Difference,
    plan::Plan,
    result::{Finding, TrialOutcome},
    suite::Assertion,
};

use super::{
    explanation::{compare_writes, log_lines},
    job::Job,
    naming::NamedHarm,
    outcome::Outcome,
    schedule::Suspicion,
    story,
};
use crate::{
    Lab, Ran,
    files::suite_text,
    knowledge::{is_about, with_short_names},
    learn::Control,
    trial::Trial,
};

/// The maximum number of confirmation runs per trial.
const MOST_CONFIRMATIONS: u32 = 3;
/// An unconfirmed symptom is dropped after this many confirmation runs without it.
const CLEARED: u32 = 2;

/// A symptom that was seen once and is not confirmed yet.
struct Suspect {
    harm: NamedHarm,
    /// The number of confirmation runs that did not show the symptom.
    absent: u32,
    /// Whether a run without the fault also showed the symptom.
    is_explained: bool,
}

/// The result of a trial's confirmation runs, apart from the findings.
enum Confirmation {
    /// Each symptom is a finding, or also occurs without the fault.
    Decided,
    /// A symptom did not occur again. The text has the evidence and the rate.
    Flaky(String),
    /// There is no result, for this reason.
    Undecided(String),
}

fn evidence_of(harms: &[NamedHarm]) -> String {
    let mut all: Vec<String> = harms.iter().map(NamedHarm::evidence).collect();
    all.dedup();
    all.join("; ")
}

impl<L: Lab> Job<'_, L> {
    /// Records the symptoms of a first pass that belong to known findings, and queues the others for
    /// confirmation. Returns a reason if the first pass must be repeated.
    pub(super) fn suspect(
        &self,
        trial: &Trial,
        harms: Vec<NamedHarm>,
        open: Option<String>,
        ran: &Ran,
    ) -> Option<String> {
        let experiment = ran.result.id.clone();
        let needs_reference = trial.differs_only_in_content(ran, self.board.borrow().known_for(trial));
        let trial = &Trial { needs_reference, ..trial.clone() };
        let mut findings = Vec::new();
        for harm in &harms {
            let draft = self.draft(trial, harm, &experiment);
            if !self.file_if_known(trial, harm, &draft) {
                if findings.is_empty() {
                    self.lab.say(&format!("  unconfirmed finding: {}", draft.evidence));
                }
                findings.push(draft.name);
            }
        }
        self.board.borrow_mut().schedule.postpone(&trial.cause);
        let suspicion = Suspicion { trial: trial.clone(), harms, findings, experiment, open };
        if suspicion.findings.is_empty() {
            return self.conclude_harmful(&suspicion);
        }
        self.conclude(
            trial,
            TrialOutcome::Undecided,
            format!("{}; no confirmation run completed", evidence_of(&suspicion.harms)),
        );
        self.board.borrow_mut().schedule.add(suspicion);
        None
    }

    /// Records a failed trial. If all its findings are accepted and another condition was inconclusive, the
    /// trial is undecided instead, and the reason is returned.
    fn conclude_harmful(&self, suspicion: &Suspicion) -> Option<String> {
        let trial = &suspicion.trial;
        let is_accepted = self.board.borrow().findings.accepts(trial);
        if is_accepted && let Some(why) = &suspicion.open {
            self.conclude(trial, TrialOutcome::Undecided, why);
            return Some(why.clone());
        }
        self.conclude(trial, TrialOutcome::Harmful, evidence_of(&suspicion.harms));
        None
    }

    /// Repeats a trial until each symptom is confirmed as a finding or dropped.
    pub(super) async fn confirm(&mut self, suspicion: Suspicion) -> Result<(), L::Error> {
        let trial = &suspicion.trial;
        self.known = self.board.borrow().known_for(trial).clone();
        let evidence = evidence_of(&suspicion.harms);
        let confirmation = self.repeat(&suspicion).await?;
        let has_finding = self.board.borrow().findings.has(trial);
        let fails_check = !self.board.borrow().findings.accepts(trial);
        match confirmation {
            Confirmation::Undecided(reason) => {
                self.lab.say(&format!("  undecided: {reason}"));
                self.conclude(trial, TrialOutcome::Undecided, format!("{evidence}; {reason}"));
                self.board.borrow_mut().undecided.insert(trial.name.clone(), suspicion);
            }
            Confirmation::Flaky(detail) if !fails_check => {
                self.lab.say(&format!("  flaky: {detail}"));
                self.conclude(trial, TrialOutcome::NotRepeated, detail);
            }
            _ if has_finding => drop(self.conclude_harmful(&suspicion)),
            _ => {
                self.lab.say("  not a finding: the symptom also occurs without the fault");
                self.conclude(
                    trial,
                    TrialOutcome::Harmless,
                    format!("{evidence}; this also occurs without the fault"),
                );
            }
        }
        Ok(())
    }

    /// Executes the confirmation runs and records the findings.
    async fn repeat(&mut self, suspicion: &Suspicion) -> Result<Confirmation, L::Error> {
        let trial = &suspicion.trial;
        let mut waived = Vec::new();
        // Another job may have confirmed these symptoms by now.
        let unknown = self.unknown(trial, suspicion.harms.clone(), &suspicion.experiment, &mut waived);
        let mut suspects: Vec<Suspect> =
            unknown.into_iter().map(|harm| Suspect { harm, absent: 0, is_explained: false }).collect();
        if suspects.is_empty() {
            return Ok(Confirmation::Decided);
        }
        self.lab.reinstall("a confirmation run needs a fresh installation");
        let mut obstacle = "the confirmation runs showed different symptoms".to_owned();
        let mut confirmation = Confirmation::Decided;
        for _ in 0..MOST_CONFIRMATIONS {
            self.lab.say(&format!("confirmation run: {}", trial.fault));
            let id = self.board.borrow_mut().new_id(&format!("repeat/{}", trial.name));
            let plan = without(trial.experiment(id, &self.known), &waived);
            let (outcome, ran) = self.run(plan.clone()).await?;
            let (mut harms, open) = match outcome {
                Outcome::Harmless => (Vec::new(), None),
                Outcome::Harmed { harms, open } => (harms, open),
                Outcome::Missed { why } | Outcome::NoResult { why, .. } | Outcome::Skipped { why } => {
                    (Vec::new(), Some(why))
                }
            };
            if trial.needs_reference {
                let varying = self.known.varying_content(&ran);
                let varies = |harm: &NamedHarm| matches!(&harm.kind, HarmKind::Objects { difference: Difference::Field { object, path, .. }, .. } if varying.contains(&(object.clone(), path.clone())));
                harms.retain(|harm| !varies(harm));
                suspects.iter_mut().for_each(|suspect| suspect.is_explained |= varies(&suspect.harm));
                self.known.forget_content(&varying);
                self.board.borrow_mut().forget_content(&varying);
            }
            match open {
                Some(why) => obstacle = format!("the confirmation run was inconclusive: {why}"),
                None => suspects.iter_mut().for_each(|suspect| suspect.absent += 1),
            }
            for harm in self.unknown(trial, harms, &plan.id, &mut waived) {
                // This may be another symptom of the finding that this run just confirmed.
                if self.file_if_known(trial, &harm, &self.draft(trial, &harm, &plan.id)) {
                    continue;
                }
                let Some(index) = suspects.iter().position(|suspect| suspect.harm.name == harm.name) else {
                    suspects.push(Suspect { harm, absent: 0, is_explained: false });
                    continue;
                };
                match self.control(trial, &harm, &ran).await? {
                    Control::Holds => {
                        suspects.remove(index);
                        self.add_finding(trial, &harm, &plan, &ran)?;
                    }
                    // The next confirmation run ignores this difference, which may reveal other symptoms.
                    Control::Varies => {
                        suspects[index].absent = CLEARED - 1;
                        suspects[index].is_explained = true;
                        self.board.borrow_mut().correct(&self.known);
                    }
                    Control::Fails(why) => {
                        self.lab.reinstall("the application failed without a fault");
                        self.board.borrow_mut().unreliable.extend(trial.variation.clone());
                        return Ok(Confirmation::Undecided(format!(
                            "the control run without the fault also failed: {why}"
                        )));
                    }
                }
            }
            suspects.retain(|suspect| {
                !self.file_if_known(trial, &suspect.harm, &self.draft(trial, &suspect.harm, &plan.id))
            });
            let cleared: Vec<Suspect> =
                suspects.extract_if(.., |suspect| suspect.absent >= CLEARED).collect();
            if let Some(suspect) = cleared.iter().find(|suspect| !suspect.is_explained) {
                let draft = self.draft(trial, &suspect.harm, &plan.id);
                confirmation = Confirmation::Flaky(format!(
                    "{} occurred in 1 of {} runs: {}",
                    draft.name,
                    suspect.absent + 1,
                    draft.evidence
                ));
            }
            if suspects.is_empty() {
                return Ok(confirmation);
            }
        }
        Ok(Confirmation::Undecided(obstacle))
    }

    /// Checks whether a symptom also appears without the fault.
    ///
    /// Unfinished work may be due to the current state of the cluster, so it always needs a control run. For
    /// incorrect objects, one control run per exercise is enough.
    async fn control(
        &mut self,
        trial: &Trial,
        harm: &NamedHarm,
        confirmation: &Ran,
    ) -> Result<Control, L::Error> {
        let is_wrong_work =
            matches!(&harm.kind, HarmKind::Objects { difference, .. } if !difference.may_be_lateness());
        if is_wrong_work
            && (trial.race.is_some() || self.board.borrow().controlled.contains(&trial.variation))
        {
            return Ok(Control::Holds);
        }
        let lasted = confirmation.result.ended.since(confirmation.result.started);
        let id = self.board.borrow_mut().new_id(&format!("control/{}-{}", trial.name, harm.name));
        let control = self.known.control(&id, &harm.kind, lasted, self.lab).await?;
        if is_wrong_work && matches!(control, Control::Holds) {
            self.board.borrow_mut().controlled.push(trial.variation.clone());
        }
        Ok(control)
    }

    /// Records the symptoms that need no confirmation, and returns the others. The assertions of accepted
    /// symptoms are added to `waived`, so that the replay of another finding passes once that finding is
    /// fixed.
    fn unknown(
        &self,
        trial: &Trial,
        mut harms: Vec<NamedHarm>,
        experiment: &str,
        waived: &mut Vec<Assertion>,
    ) -> Vec<NamedHarm> {
        harms.retain(|harm| {
            let draft = self.draft(trial, harm, experiment);
            if draft.accepted {
                // `unchanged` is never waived, because it detects many different symptoms.
                let own =
                    harm.assertions.iter().filter(|assertion| !matches!(assertion, Assertion::Unchanged(_)));
                waived.extend(own.cloned());
            }
            !self.file_if_known(trial, harm, &draft)
        });
        harms
    }

    fn draft(&self, trial: &Trial, harm: &NamedHarm, experiment: &str) -> Finding {
        let mut draft = self.board.borrow().findings.draft(trial, harm, experiment);
        draft.sentence = with_short_names(&draft.sentence, &self.known);
        draft.evidence = with_short_names(&draft.evidence, &self.known);
        draft
    }

    fn file_if_known(&self, trial: &Trial, harm: &NamedHarm, draft: &Finding) -> bool {
        let is_known = self.board.borrow().findings.is_known(trial, harm, draft);
        if is_known && self.board.borrow_mut().findings.file(trial, harm, draft.clone()) {
            self.lab.say(&format!("  known finding: {}, triggered by {}", draft.name, trial.fault));
        }
        is_known
    }

    fn add_finding(
        &mut self,
        trial: &Trial,
        harm: &NamedHarm,
        plan: &Plan,
        ran: &Ran,
    ) -> Result<(), L::Error> {
        let mut finding = self.draft(trial, harm, &plan.id);
        finding.writes = compare_writes(trial, &harm.kind, ran, &self.known);
        let description = self.board.borrow().findings.headlines.describe_symptom(trial, harm);
        finding.steps = story::steps(trial, harm, &description, ran, &self.known);
        finding.log = log_lines(ran);
        let replay = Plan {
            id: format!("{}/{}", self.known.name(), finding.name),
            setup: self.lab.setup(),
            ..plan.clone()
        };
        let path =
            self.lab.keep(&finding.name, &format!("# {}\n{}", finding.sentence, suite_text(&replay)))?;
        finding.replay = self.lab.command(&path);
        self.lab.say(&format!("  finding: {}", finding.name));
        self.board.borrow_mut().findings.file(trial, harm, finding);
        Ok(())
    }
}

/// Removes the `waived` assertions from `plan`, and the streams that no remaining assertion reads.
fn without(mut plan: Plan, waived: &[Assertion]) -> Plan {
    if plan.assertions.iter().any(|assertion| !waived.contains(assertion)) {
        plan.assertions.retain(|assertion| !waived.contains(assertion));
        plan.declared.retain(|name, _| plan.assertions.iter().any(|assertion| is_about(assertion, name)));
    }
    plan
}
