//! The failures in the result of a scenario.

use recoup_model::{
    cluster::json::text,
    result::{Diagnostics, ExperimentResult, ReasonKind, Verdict, Violation},
    state::{
        RuleName,
        canaries::{self, Operation},
    },
    time::Offset,
    yaml::slug,
};
use serde_json::json;

/// One failure of one run: the violation of a rule, or a failed assertion or invariant.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Identifies what failed, in the same way in every run, for example `job-pods-extra-pod`.
    pub(crate) symptom: String,
    /// A description in one sentence.
    pub message: String,
    pub(crate) violation: Option<Violation>,
    pub(crate) experiment: String,
    /// Whether the verdict of the run was Fail, and not Inconclusive.
    pub(crate) has_failed_run: bool,
    /// The start of the first fault.
    pub(crate) origin: Offset,
    /// The indices of the steps whose faults did not take effect.
    pub(crate) ineffective_steps: Vec<usize>,
    /// Where the logs of the run are.
    pub diagnostics: Option<Diagnostics>,
}

impl Failure {
    /// Returns all failures of a run. A failure counts even if the run was inconclusive for another reason.
    pub(crate) fn all_in(result: &ExperimentResult) -> Vec<Failure> {
        let ineffective =
            result.faults.iter().filter(|fault| fault.evidence.iter().any(|(_, held, _)| !held));
        let failure = |symptom: String, message: String, violation: Option<&Violation>| Failure {
            symptom: slug(&symptom),
            message,
            violation: violation.cloned(),
            experiment: result.id.clone(),
            has_failed_run: result.verdict == Verdict::Fail,
            origin: result.faults.first().map_or(result.started, |fault| fault.from),
            ineffective_steps: ineffective.clone().map(|fault| fault.step as usize - 1).collect(),
            diagnostics: result.diagnostics.clone(),
        };
        let violations = result.violations().iter().filter(|one| one.fails);
        let mut all: Vec<Failure> = violations
            .map(|one| failure(format!("{} {}", one.rule, one.symptom), one.describe(), Some(one)))
            .collect();
        // The violation describes a crash better than its side effects do.
        let has_crash = result
            .violations()
            .iter()
            .any(|violation| violation.fails && violation.rule == RuleName::ComponentsKeepRunning);
        for reason in result.standing_failures() {
            let is_consequence =
                has_crash && matches!(reason.kind(), ReasonKind::ContainerRestarts | ReasonKind::LeaseMoves);
            if reason.kind() != ReasonKind::State && !is_consequence {
                // In `coredns on worker2`, the node differs from run to run.
                let subject = reason.ground.topic.subject.split(" on ").next().unwrap_or_default();
                all.push(failure(format!("{} {subject}", json!(reason.kind())), reason.text.clone(), None));
            }
        }
        all
    }

    /// The id of the known issue that the failure matches.
    pub(crate) fn known_issue(&self) -> Option<&str> {
        Some(&self.violation.as_ref()?.known_issue.as_ref()?.id)
    }

    /// The name of the known issue, or else the symptom.
    pub(crate) fn signature(&self) -> String {
        self.known_issue().map_or_else(|| self.symptom.clone(), slug)
    }

    /// The canary of the violating object. A controller derives the names of dependents from the name of their owner.
    pub(crate) fn canary(&self) -> Option<&'static String> {
        let object = format!("{}-", self.violation.as_ref()?.object.rsplit_once('/')?.1);
        let creates_it = |operation: &Operation| match operation {
            Operation::Create(manifest) | Operation::StaticPod(Some(manifest)) => {
                object.starts_with(&format!("{}-", text(&manifest["metadata"]["name"])))
            }
            _ => false,
        };
        canaries::all().iter().find(|(_, canary)| canary.install.iter().any(creates_it)).map(|(name, _)| name)
    }
}
