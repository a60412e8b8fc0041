//! What the verdict on a trial means for the check.

use recoup_model::result::{ReasonKind, Verdict};

use super::{
    explanation::failed_action,
    naming::{NamedSymptom, named},
};
use crate::ExperimentRun;

/// The result of one run of a trial.
#[derive(Debug)]
pub(super) enum TrialVerdict {
    /// The experiment passed.
    Passed,
    /// The application showed symptoms. `open` describes another condition that was inconclusive.
    Failed { symptoms: Vec<NamedSymptom>, open: Option<String> },
    /// The application worked, but the fault matched no request.
    Missed { why: String },
    /// The experiment was inconclusive, or the cluster itself failed.
    NoResult { why: String, is_before_fault: bool },
    /// The cluster does not support the trial.
    Skipped { why: String },
}

impl TrialVerdict {
    pub fn of(ran: &ExperimentRun) -> TrialVerdict {
        let result = &ran.result;
        match result.verdict {
            Verdict::Pass => TrialVerdict::Passed,
            Verdict::Skipped => TrialVerdict::Skipped { why: ran.reason() },
            Verdict::Fail if !ran.symptoms.is_empty() => {
                let open =
                    result.reasons.iter().find(|reason| reason.ground.verdict == Verdict::Inconclusive);
                let mut symptoms = named(&ran.symptoms);
                for symptom in &mut symptoms {
                    symptom.controller = failed_action(&symptom.kind)
                        .and_then(|index| ran.kind_of_action(index))
                        .unwrap_or_default();
                }
                TrialVerdict::Failed { symptoms, open: open.map(|reason| reason.text.clone()) }
            }
            Verdict::Inconclusive if result.has_missed() && result.seen().is_empty() => {
                TrialVerdict::Missed { why: ran.reason() }
            }
            Verdict::Fail | Verdict::Inconclusive => {
                let took_effect =
                    result.faults.iter().flat_map(|fault| &fault.evidence).any(|(_, is_shown, _)| *is_shown);
                let is_contended = result.has_reason(ReasonKind::BusyMachine);
                TrialVerdict::NoResult { why: ran.reason(), is_before_fault: !took_effect && !is_contended }
            }
        }
    }
}
