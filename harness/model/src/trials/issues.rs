//! The table of which issues occurred on which Kubernetes versions.

use std::fmt;

use serde::Serialize;

use super::repetition::group;
use crate::result::{ExperimentResult, IssueRef, Verdict, Violation};

/// A known issue, or an unknown violation of a rule, on every version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IssueRow {
    /// The id of the known issue, or else the rule and the symptom.
    pub name: String,
    /// The known issue, if the violation is or resembles one.
    pub issue: Option<IssueRef>,
    /// The status on each version.
    pub cells: Vec<IssueStatus>,
}

/// The status of an issue on one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum IssueStatus {
    /// No experiment that shows the issue has a verdict on this version.
    NotTested,
    /// An experiment that can reproduce the issue ran, but the issue did not occur.
    NotSeen,
    /// The version has the issue, as expected.
    Known,
    /// The violation occurred on this version, and no known issue covers it.
    Violated,
}

impl fmt::Display for IssueStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            IssueStatus::NotTested => "not tested",
            IssueStatus::NotSeen => "not seen",
            IssueStatus::Known => "known issue",
            IssueStatus::Violated => "VIOLATED",
        })
    }
}

fn issue_of(violation: &Violation) -> Option<&IssueRef> {
    violation.known_issue.as_ref().or(violation.regression_of.as_ref())
}

fn name_of(violation: &Violation) -> String {
    issue_of(violation)
        .map_or_else(|| format!("{} ({})", violation.rule, violation.symptom), |issue| issue.id.clone())
}

/// The rows for the results of each version.
pub(super) fn issue_rows(columns: &[(&str, Vec<&ExperimentResult>)]) -> Vec<IssueRow> {
    let results = columns.iter().flat_map(|(_, results)| results);
    let all =
        results.flat_map(|result| result.violations().iter().map(|one| (name_of(one), (&result.id, one))));
    let mut rows: Vec<IssueRow> = Vec::new();
    for (name, sightings) in group(all) {
        let first = sightings[0].1;
        let status = |result: &&ExperimentResult| {
            let could_show = sightings.iter().any(|(id, _)| **id == result.id)
                && matches!(result.verdict, Verdict::Pass | Verdict::Fail)
                && result.state.as_ref().is_some_and(|state| state.checked.contains(&first.rule));
            match result.violations().iter().find(|one| name_of(one) == name) {
                Some(violation) if violation.known_issue.is_some() => IssueStatus::Known,
                Some(_) => IssueStatus::Violated,
                None if could_show => IssueStatus::NotSeen,
                None => IssueStatus::NotTested,
            }
        };
        let cells = columns
            .iter()
            .map(|(_, results)| results.iter().map(status).max().unwrap_or(IssueStatus::NotTested));
        rows.push(IssueRow { cells: cells.collect(), issue: issue_of(first).cloned(), name });
    }
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}
