//! What the verdict on a trial means for the check.

use recoup_model::result::{Kind, Verdict};

use super::{
    explanation::failed_action,
    naming::{NamedHarm, named},
};
use crate::Ran;

/// The result of one run of a trial.
#[derive(Debug)]
pub(super) enum Outcome {
    /// The experiment passed.
    Harmless,
    /// The application showed symptoms. `open` describes another condition that was inconclusive.
    Harmed { harms: Vec<NamedHarm>, open: Option<String> },
    /// The application worked, but the fault matched no request.
    Missed { why: String },
    /// The experiment was inconclusive, or the cluster itself failed.
    NoResult { why: String, is_before_fault: bool },
    /// The cluster does not support the trial.
    Skipped { why: String },
}

impl Outcome {
    pub fn of(ran: &Ran) -> Outcome {
        let result = &ran.result;
        match result.verdict {
            Verdict::Pass => Outcome::Harmless,
            Verdict::Skipped => Outcome::Skipped { why: ran.reason() },
            Verdict::Fail if !ran.harms.is_empty() => {
                let open = result
                    .typed_reasons()
                    .into_iter()
                    .find(|reason| reason.ground.verdict == Verdict::Inconclusive);
                let mut harms = named(&ran.harms);
                for harm in &mut harms {
                    harm.controller = failed_action(&harm.kind)
                        .and_then(|index| ran.kind_of_action(index))
                        .unwrap_or_default();
                }
                Outcome::Harmed { harms, open: open.map(|reason| reason.text) }
            }
            Verdict::Inconclusive if result.has_missed() && result.seen().is_empty() => {
                Outcome::Missed { why: ran.reason() }
            }
            Verdict::Fail | Verdict::Inconclusive => {
                let has_hit =
                    result.faults.iter().flat_map(|fault| &fault.evidence).any(|(_, is_shown, _)| *is_shown);
                let is_machine = result.grounds.iter().any(|ground| ground.topic.kind == Kind::BusyMachine);
                Outcome::NoResult { why: ran.reason(), is_before_fault: !has_hit && !is_machine }
            }
        }
    }
}
