//! Lists of known issues: violations that are reported, but do not fail a run.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::{RuleName, version::VersionRange};
use crate::{
    action::Process,
    yaml::{self, Metadata, ProblemCollector, SuiteError},
};

/// A known bug. A violation matches it if the rule, the symptom, the trigger and the version all match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KnownIssue {
    /// A short name, for example `kubernetes#100277`.
    pub id: String,
    /// One sentence that describes the bug.
    pub title: String,
    /// The URL of the bug report.
    pub link: String,
    /// The rule that the bug violates.
    pub rule: RuleName,
    /// The symptom, if the bug causes only one of the rule's symptoms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub symptom: Option<String>,
    /// The faults that must all have begun before the violation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trigger: Vec<Trigger>,
    /// The affected versions.
    #[serde(default)]
    pub versions: VersionRange,
    /// The experiments that reliably reproduce the bug. They report when it does not appear on an affected
    /// version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reproduced_by: Vec<String>,
}

/// A type of fault. A fault of a node, kubelet or container runtime must be on the node of the violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Trigger {
    /// The component was killed or stopped, alone or with its node.
    Restart(Process),
    /// The component's watches were delayed or interrupted.
    StaleCache(Process),
    /// The node was powered off and on.
    NodeReboot,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct KnownIssuesFile {
    api_version: String,
    kind: String,
    #[serde(default, rename = "metadata")]
    _metadata: Option<Metadata>,
    #[serde(deserialize_with = "crate::defaults::if_empty")]
    issues: Vec<KnownIssue>,
}

/// Parses a file of `kind: KnownIssues`. `symptoms` returns the symptoms of a rule.
///
/// # Errors
/// The problems of the file, with their locations.
pub fn load(
    file: &str,
    text: &str,
    symptoms: fn(RuleName) -> &'static [&'static str],
) -> Result<Vec<KnownIssue>, SuiteError> {
    let document = yaml::only_document(file, text)?;
    document.expect_kind("KnownIssues")?;
    let parsed: KnownIssuesFile = document.read()?;
    let mut found = ProblemCollector::new(&document);
    found.check_header(&parsed.api_version, &parsed.kind, "KnownIssues");
    for (index, issue) in parsed.issues.iter().enumerate() {
        let at = |field: &str| format!("issues[{index}].{field}");
        found.reject_if(issue.id.trim().is_empty(), at("id"), "must not be empty");
        let is_url = issue.link.starts_with("https://") || issue.link.starts_with("http://");
        found.reject_if(!is_url, at("link"), "must be the URL of the bug report, beginning with https://");
        let is_empty = issue.versions.fixed_in.iter().any(|fix| Some(*fix) <= issue.versions.from);
        found.reject_if(is_empty, at("versions.fixedIn"), "must be later than `from`");
        let valid = symptoms(issue.rule);
        if let Some(symptom) = issue.symptom.as_deref().filter(|symptom| !valid.contains(symptom)) {
            let choices = crate::similar::choices(symptom, valid);
            found
                .add(at("symptom"), format!("the rule {} has no symptom {symptom:?}; {choices}", issue.rule));
        }
    }
    SuiteError::check(found.into_problems())?;
    Ok(parsed.issues)
}

/// The known issues of upstream Kubernetes. A test validates the file.
pub fn builtin() -> &'static [KnownIssue] {
    static ISSUES: LazyLock<Vec<KnownIssue>> = LazyLock::new(|| {
        let file = yaml::parse::<KnownIssuesFile>("known-issues.yaml", recoup_suites::KNOWN_ISSUES);
        file.map(|file| file.issues).unwrap_or_default()
    });
    &ISSUES
}
